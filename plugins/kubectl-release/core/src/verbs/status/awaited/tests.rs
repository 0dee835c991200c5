use rstest::rstest;
use serde_json::json;

use super::{
    group::{ListedMember, OtherMember},
    *,
};

/// Builds a status from `RUNNING READY[:STALL] CANDIDATE[:GATE]…`. A capital letter stands for
/// a digest of `main`. The gate `!` stands for a block of a version that need not be a
/// candidate.
fn status(words: &str) -> TargetStatus {
    let version = |word: &str| match word.len() {
        1 => format!("main@sha256:{}", word.to_lowercase().repeat(12)),
        _ => word.to_owned(),
    };
    let mut words = words.split(' ').map(|word| word.split_once(':').unwrap_or((word, "")));
    let (running, _) = words.next().unwrap();
    let (ready, stall) = words.next().unwrap();

    let condition = |type_: &str, reason: &str| {
        json!({
            "type": type_, "status": "True", "reason": reason, "message": "",
            "lastTransitionTime": "2026-01-01T00:00:00Z",
        })
    };
    let mut conditions = vec![condition("Ready", ready)];
    if !stall.is_empty() {
        conditions.push(condition(ready, stall));
    }

    let candidate = |(tag, gate): (&str, &str)| {
        let gate = if gate.is_empty() { None } else { Some(gate) };
        json!({ "tag": version(tag), "gate": gate })
    };
    let (blocked, candidates): (Vec<_>, Vec<_>) = words.partition(|(_, gate)| *gate == "!");
    let candidates: Vec<_> = candidates.into_iter().map(candidate).collect();
    let block =
        |(tag, _): &(&str, &str)| json!({ "from": version(tag), "reason": "RolloutFailed" });
    let blocked: Vec<_> = blocked.iter().map(block).collect();

    let status = json!({
        "current": { "tag": version(running) },
        "candidates": candidates,
        "blocked": blocked,
        "conditions": conditions,
    });
    serde_json::from_value(status).unwrap()
}

#[rstest]
#[case::with_algorithm("sha256:42abcde", true)]
#[case::without_algorithm("42abcde", true)]
#[case::another_digest("42abcdd", false)]
#[case::build_number("42", false)]
#[case::too_few_digits("sha256:42", false)]
fn only_seven_or_more_digits_name_an_index(#[case] text: &str, #[case] expected: bool) {
    let awaited = AwaitedVersion { text: text.to_owned(), ..AwaitedVersion::default() };

    assert_eq!(awaited.matches_index("sha256:42abcdef0123"), expected);
}

fn reading(status: &TargetStatus) -> Reading<'_> {
    Reading { status, workload: WorkloadState::default(), releases: Vec::new() }
}

/// Lets a wait judge statuses that are ten seconds apart, as the polls are. Only the last may end
/// the wait. `=` repeats the previous status, and `| NAME` adds that of another member, which is a
/// CronJob if its name is `report`. With `| ?`, the other members cannot be read.
fn wait(awaited: &mut AwaitedVersion, statuses: &str, last_deadline: Deadline) -> Arrival {
    let start = Instant::now();
    let steps: Vec<_> = statuses.split(", ").collect();
    let mut arrival = Arrival::Pending;
    let mut last = "";
    for (index, words) in (0..).zip(&steps) {
        assert_eq!(arrival, Arrival::Pending, "before {words}");
        last = if *words == "=" { last } else { words };
        let mut parts = last.split(" | ");
        let own = status(parts.next().unwrap());
        let members = parts.filter_map(|words| words.split_once(' '));
        let members: Vec<_> = members.map(|(name, words)| (name, status(words))).collect();

        let failure = last.ends_with('?').then(|| "Bad Gateway".to_owned());
        let mut others = OtherMembers { failure, ..OtherMembers::default() };
        for (name, status) in &members {
            others.listed.push(ListedMember { name: (*name).to_owned(), status });
            others.read.push(OtherMember {
                name,
                reading: Some(reading(status)),
                is_cron_job: *name == "report",
                state: String::new(),
            });
        }

        let elapsed = Duration::from_secs(10) * index;
        let is_last = usize::try_from(index + 1) == Ok(steps.len());
        let progress = WaitProgress {
            now: start + elapsed,
            elapsed,
            poll_interval: Duration::from_secs(10),
            deadline: if is_last { last_deadline } else { Deadline::Ahead },
        };
        arrival = awaited.judge(&reading(&own), &others, progress);
    }
    arrival
}

fn has_arrived(arrival: &Arrival) -> Option<bool> {
    match arrival {
        Arrival::Pending => None,
        Arrival::Arrived => Some(true),
        Arrival::Failed(_) => Some(false),
    }
}

#[rstest]
#[case::arrives(
    "1.1.0",
    "1.0.0 Ready, 1.0.0 Ready v1.1.0:Age, 1.1.0 Progressing:Baking, 1.1.0 Ready",
    Some(true)
)]
#[case::after_a_failure(
    "1.2.0",
    "1.0.0 RolledBack 1.1.0:Blocked, 1.1.0 Stalled:Broken 1.2.0, 1.2.0 Ready",
    Some(true)
)]
#[case::fails("1.1.0", "1.1.0 Progressing:Rolling, 1.0.0 Progressing:RollingBack", Some(false))]
#[case::fails_and_stays("1.1.0", "1.1.0 Progressing:Rolling, 1.1.0 Stalled:Broken", Some(false))]
#[case::a_write_is_refused("1.1.0", "1.0.0 Stalled:WriteRefused 1.1.0", Some(false))]
#[case::a_write_fails("1.1.0", "1.0.0 Stalled:WriteFailed 1.1.0, =, 1.1.0 Ready", Some(true))]
#[case::blocked_before("1.1.0", "1.0.0 RolledBack 1.1.0:Blocked", Some(false))]
#[case::outranked("1.1.0", "1.0.0 Ready, 1.0.0 Ready 1.2.0 1.1.0:Outranked", Some(false))]
#[case::passed("1.1.0", "1.2.0 Ready", Some(false))]
#[case::out_of_range("2.0.0", "1.0.0 Ready 2.0.0:Range", Some(false))]
#[case::just_promoted("1.1.0", "1.0.0 Ready 1.1.0:Prerelease, =, 1.1.0 Ready", Some(true))]
#[case::not_promoted("1.1.0", "1.0.0 Ready 1.1.0:Prerelease, =, =", Some(false))]
#[case::held("1.1.0", "1.0.0 Held, 1.0.0 Held 1.1.0:Hold", Some(false))]
#[case::stalled("1.1.0", "1.0.0 Stalled:BreakerOpen, 1.0.0 Stalled:BreakerOpen 1.1.0", Some(false))]
#[case::digest(
    "sha256:bbbbbbbbbbbb",
    "A Ready A:Lower, A Ready B, B Progressing:Rolling C:InFlight, B Ready",
    Some(true)
)]
#[case::not_yet("bbbbbbb", "A RolledBack C:Blocked, A RolledBack C:Blocked", None)]
#[case::never_seen("bbbbbbb", "A Ready A:Lower, A Ready C", Some(false))]
#[case::blocked_and_left("bbbbbbb", "A Ready B:! C:Approval", Some(false))]
#[case::replaced_before("bbbbbbb", "C Ready C:Lower, =, =, =, =", Some(false))]
#[case::pushed_just_in_time("bbbbbbb", "C Ready C:Lower, =, =, =, C Ready B", None)]
#[case::no_longer_the_latest("1.1.0", "1.0.0 Ready 1.2.0:Approval, =, =, =, =", Some(false))]
#[case::not_yet_the_latest("1.3.0", "1.0.0 Ready 1.2.0:Approval, =, =, =, =", None)]
#[case::blocked_on_a_member(
    "1.1.0",
    "1.0.0 Ready 1.1.0:WaitingForGroup | worker 1.0.0 Ready 1.1.0:WaitingForImage, \
     1.0.0 Ready 1.1.0:WaitingForGroup | worker 1.0.0 RolledBack 1.1.0:Blocked",
    Some(false)
)]
#[case::runs_here_only("1.1.0", "1.1.0 Ready | worker 1.0.0 RolledBack 1.1.0:!", Some(false))]
#[case::held_on_a_member(
    "1.1.0",
    "1.0.0 Ready 1.1.0:WaitingForGroup | worker 1.0.0 Held 1.1.0:Hold",
    Some(false)
)]
#[case::a_member_needs_a_person(
    "1.1.0",
    "1.0.0 Ready 1.1.0:WaitingForGroup | worker 1.0.0 Stalled:BreakerOpen 1.1.0",
    Some(false)
)]
#[case::retried_on_a_member(
    "1.1.0",
    "1.1.0 Ready | worker 1.1.0 Ready 1.1.0:Lower 1.1.0:!",
    Some(true)
)]
#[case::left_while_waiting("bbbbbbb", "A Ready B:InFlight, A Ready C:InFlight", Some(false))]
fn only_the_awaited_version_ends_the_wait(
    #[case] text: &str,
    #[case] statuses: &str,
    #[case] expected: Option<bool>,
) {
    let is_mutable_tag = !text.contains('.');
    let mut awaited =
        AwaitedVersion { text: text.to_owned(), is_mutable_tag, ..AwaitedVersion::default() };

    let arrival = wait(&mut awaited, statuses, Deadline::Ahead);
    assert_eq!(has_arrived(&arrival), expected, "{arrival:?}");
}

#[rstest]
#[case::healthy_later(
    Until::Ready,
    "1.1.0 Ready | worker 1.1.0 Progressing:Baking, 1.1.0 Ready | worker 1.1.0 Ready",
    Some(true)
)]
#[case::crashes(
    Until::Ready,
    "1.1.0 Ready | worker 1.1.0 Progressing:Rolling, 1.1.0 Ready | worker 1.1.0 Stalled:Broken",
    Some(false)
)]
#[case::crashes_before_the_named_one_begins(
    Until::Ready,
    "1.0.0 Ready 1.1.0:WaitingForGroup | worker 1.1.0 Failed",
    Some(false)
)]
#[case::has_not_begun(Until::Ready, "1.1.0 Ready | worker 1.0.0 Ready, =, =, =, =, =", None)]
#[case::failed_on_the_version_before(Until::Ready, "1.1.0 Ready | worker 1.0.0 Failed", None)]
#[case::cron_job(
    Until::Ready,
    "1.1.0 Ready | report 1.0.0 Ready, 1.1.0 Ready | report 1.1.0 Ready",
    Some(true)
)]
#[case::rolled_out(
    Until::RolledOut,
    "1.1.0 Progressing:Baking | worker 1.1.0 Progressing:Rolling | report 1.0.0 Ready, \
     1.1.0 Progressing:Baking | worker 1.1.0 Progressing:Baking | report 1.0.0 Ready",
    Some(true)
)]
#[case::never_readable(Until::Ready, "1.1.0 Progressing:Baking | ?, 1.1.0 Ready | ?", None)]
#[case::unreadable_at_first(
    Until::RolledOut,
    "1.1.0 Ready | ?, 1.1.0 Ready | worker 1.1.0 Ready",
    Some(true)
)]
#[case::unreadable_for_a_moment(
    Until::Ready,
    "1.1.0 Ready | worker 1.1.0 Progressing:Rolling, 1.1.0 Ready | ?, \
     1.1.0 Ready | worker 1.1.0 Failed",
    Some(false)
)]
#[case::no_longer_readable(
    Until::Ready,
    "1.1.0 Ready | worker 1.1.0 Progressing:Rolling, 1.1.0 Ready | ?, =, =, =, =",
    None
)]
fn a_version_must_arrive_on_every_member(
    #[case] until: Until,
    #[case] statuses: &str,
    #[case] expected: Option<bool>,
) {
    let mut awaited = AwaitedVersion {
        text: "1.1.0".to_owned(),
        ends_when_rolled_out: until == Until::RolledOut,
        is_in_group: true,
        ..AwaitedVersion::default()
    };

    let arrival = wait(&mut awaited, statuses, Deadline::Ahead);
    assert_eq!(has_arrived(&arrival), expected, "{arrival:?}");
}

#[rstest]
#[case::failed("Failed", "failed: it crashes (on worker, a member of its group)")]
#[case::healthy("Healthy", "was replaced; 1.0.0 runs")]
fn a_members_release_explains_a_rollback_before_its_status_does(
    #[case] verdict_on_worker: &str,
    #[case] expected: &str,
) {
    let release = |verdict: &str| -> Release {
        let revision = json!({ "name": "application", "id": "1.1.0" });
        let run = json!({
            "ordinal": 1, "startTime": "2026-01-01T00:00:00Z",
            "verdict": verdict, "message": "it crashes",
        });
        let release = json!({
            "metadata": {}, "config": { "targetName": "web", "revisions": [revision] },
            "status": { "activations": [run] },
        });
        serde_json::from_value(release).unwrap()
    };
    let (on_web, on_worker) = (release("Healthy"), release(verdict_on_worker));
    let (web, worker) = (status("1.0.0 Progressing:RollingBack"), status("1.1.0 Progressing"));

    let target = Reading { releases: vec![&on_web], ..reading(&web) };
    let member = OtherMember {
        name: "worker",
        reading: Some(Reading { releases: vec![&on_worker], ..reading(&worker) }),
        is_cron_job: false,
        state: String::new(),
    };
    let others = OtherMembers { read: vec![member], ..OtherMembers::default() };
    let progress = WaitProgress {
        now: Instant::now(),
        elapsed: Duration::ZERO,
        poll_interval: DEFAULT_POLL_INTERVAL,
        deadline: Deadline::Ahead,
    };
    let mut awaited =
        AwaitedVersion { text: "1.1.0".to_owned(), was_seen: true, ..AwaitedVersion::default() };

    assert_eq!(awaited.judge(&target, &others, progress), Arrival::Failed(expected.to_owned()));
}

#[rstest]
#[case::ends_in_time(", =".repeat(11) + ", 1.1.0 Ready", Deadline::Ahead, Some(true))]
#[case::lasts(", =".repeat(12), Deadline::Ahead, Some(false))]
#[case::the_timeout_comes_first(", =".to_owned(), Deadline::Passed, Some(false))]
fn a_wait_outlasts_a_policys_refusal_for_two_minutes_from_when_it_sees_it(
    #[values(
        "1.0.0 Stalled:ApplyRefused 1.1.0",
        "1.0.0 Ready 1.1.0:WaitingForGroup | worker 1.0.0 Stalled:ApplyRefused 1.1.0"
    )]
    refused: &str,
    #[case] afterwards: String,
    #[case] deadline: Deadline,
    #[case] expected: Option<bool>,
) {
    let mut awaited = AwaitedVersion { text: "1.1.0".to_owned(), ..AwaitedVersion::default() };

    let arrival =
        wait(&mut awaited, &format!("1.0.0 Ready, =, =, {refused}{afterwards}"), deadline);
    assert_eq!(has_arrived(&arrival), expected, "{arrival:?}");
    if let Arrival::Failed(why) = arrival {
        assert!(why.contains("ApplyRefused; the operator keeps trying"), "{why}");
    }
}
