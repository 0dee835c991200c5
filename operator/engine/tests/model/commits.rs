//! A CI job deploys commits, which have no order of their own.

use belay_engine::{
    observed::ReleaseLimit, plan::Lookup, stored::deploy::RefusalKind, workload::WorkloadKind,
};
use rstest::rstest;
use serde_json::json;

use crate::{
    deploy::{FORCED, PLAIN},
    namespace::{HOUR, Namespace},
    operator::Crash,
    rules::tag,
    scenarios::ready,
    searches,
    world::{REPOSITORY, World, at, image, value_mut},
};

/// In the order in which they were made. Some look like numbers, and not like rising ones.
pub(crate) const COMMITS: [[&str; 5]; 3] = [
    ["f41c9a2", "0b7e3d1", "9c2d4e8", "3a6f0b9", "71de5c4"],
    ["sha-8f3c1a2", "sha-9123456", "sha-1234567", "sha-7e12345", "sha-0d4b6aa"],
    ["main-e4f5a6b", "main-2b8c9d0", "main-c1d2e3f", "main-5a4b3c2", "main-0f9e8d7"],
];

pub(crate) fn member(name: &str, kind: WorkloadKind, commit: &str) -> World {
    let mut world = World::new(3, false);
    world.settings.kinds = WorkloadKind::FOLLOWABLE.into();
    world.deployment.kind = kind;
    world.deployment.pods.clear();
    world.write_image("helm", &image(commit));
    world.annotate("target", Some(name));
    world.annotate("repo", Some(&format!("oci://{REPOSITORY}")));
    world.annotate("mode", Some("manual"));
    world
}

/// Helm has installed the first commit, and the job has deployed the next two.
fn shop_with(commits: [&str; 5], is_group: bool) -> Namespace {
    let mut shop = Namespace::default();
    shop.members.push(member("web", WorkloadKind::Deployment, commits[0]));
    if is_group {
        shop.members.push(member("jobs", WorkloadKind::Deployment, commits[0]));
        shop.members.push(member("report", WorkloadKind::CronJob, commits[0]));
        shop.members.iter_mut().for_each(|member| member.settings.migrations = true);
        shop.annotate("group", Some("shop"));
        shop.annotate("before", Some("migrate"));
        shop.jobs.template = vec![image(commits[0])];
    }

    for commit in commits {
        shop.push_image(commit);
    }
    shop.work(200).unwrap();
    for commit in &commits[1..3] {
        assert_eq!(shop.outcome_of(commit, PLAIN), *commit);
    }
    shop
}

impl World {
    pub(crate) fn blocked_tags(&self) -> Vec<&str> {
        self.target().unwrap().status.blocked.iter().map(|block| block.from.as_str()).collect()
    }

    fn name_of(&self, commit: &str) -> String {
        let release = self.releases().find(|release| tag(release) == commit).unwrap();
        release.metadata.name.clone().unwrap()
    }
}

fn roll_back(web: &mut World, _: &str) {
    web.request_rollback("by-hand", String::new(), false);
}

fn undo(web: &mut World, commit: &str) {
    web.write_image("kubectl", &image(commit));
    web.deployment.release = Some(web.name_of(commit));
    web.deployment.release_by = ["kubectl".to_owned()].into();
}

fn set_image(web: &mut World, commit: &str) {
    web.write_image("kubectl-set", &image(commit));
}

fn accept_image(web: &mut World, commit: &str) {
    let images = [image(commit)];
    let start = json!({ "time": at(web.now), "keeps": [web.image()] });
    let mark =
        json!({ "images": [], "accepted": images, "until": at(web.now + 900), "start": start });
    web.annotate("helm-upgrade", Some(&mark.to_string()));
    web.write_image("helm", &images[0]);
}

#[rstest]
fn a_return_to_an_earlier_commit_blocks_the_one_that_was_left(
    #[values(0, searches(1), searches(2))] style: usize,
    #[values(roll_back, undo, set_image, accept_image)] go_back: fn(&mut World, &str),
) {
    let commits @ [_, good, bad, crashing, fix] = COMMITS[style];
    let mut shop = shop_with(commits, false);

    go_back(&mut shop.members[0], good);
    assert_eq!(shop.outcome(), good);
    assert_eq!(shop.members[0].blocked_tags(), [bad]);
    // After `set image`, Belay waits for a person to resume it.
    shop.members[0].adopt();
    assert_eq!(shop.outcome_of(bad, PLAIN), good);
    assert_eq!(shop.members[0].refusal(), Some(RefusalKind::NeedsForce));

    // The commit that was left is no way back either.
    shop.members[0].crashing.insert(image(crashing));
    assert_eq!(shop.outcome_of(crashing, PLAIN), good);
    assert_eq!(shop.outcome_of(fix, PLAIN), fix);
    assert_eq!(ready(&shop.members[0]), "Ready");
}

#[rstest]
fn an_old_commit_that_helm_writes_is_repaired(
    #[values(0, searches(1), searches(2))] style: usize,
    #[values(false, true)] is_group: bool,
) {
    let commits @ [first, _, running, ..] = COMMITS[style];
    let mut shop = shop_with(commits, is_group);
    shop.work(2 * HOUR).unwrap();

    shop.members[0].write_image("helm", &image(first));

    assert_eq!(shop.outcome(), running);
    assert_eq!(shop.members[0].blocked_tags(), [] as [&str; 0]);
}

#[rstest]
fn an_old_job_cannot_downgrade(
    #[values(0, searches(1), searches(2))] style: usize,
    #[values(false, true)] is_group: bool,
) {
    let commits @ [first, second, running, next, _] = COMMITS[style];
    let mut shop = shop_with(commits, is_group);

    for old in [first, second] {
        assert_eq!(shop.outcome_of(old, FORCED), running);
        assert_eq!(shop.members[0].refusal(), Some(RefusalKind::Lower));
        assert!(shop.members[0].why_refused().contains(running));
    }
    assert_eq!(shop.outcome_of(next, PLAIN), next);
}

#[rstest]
fn a_commit_that_a_rollback_has_skipped_is_refused(
    #[values(0, searches(1), searches(2))] style: usize,
    #[values(false, true)] is_group: bool,
) {
    let commits @ [first, skipped, _, fix, next] = COMMITS[style];
    let mut shop = shop_with(commits, is_group);
    let destination = shop.members[0].name_of(first);
    shop.members[0].request_rollback("by-hand", destination, false);
    assert_eq!(shop.outcome(), first);

    for (running, following) in [(first, fix), (fix, next)] {
        assert_eq!(shop.outcome_of(skipped, PLAIN), running);
        assert_eq!(shop.members[0].refusal(), Some(RefusalKind::Lower));
        assert_eq!(shop.outcome_of(following, PLAIN), following);
    }
}

#[rstest]
fn a_new_commit_that_a_tool_writes_stays_and_its_old_one_is_repaired(
    #[values(0, searches(1), searches(2))] style: usize,
    #[values("helm", "kubectl-client-side-apply")] tool: &str,
) {
    let [first, second, third, deployed, last] = COMMITS[style];
    let mut web = member("web", WorkloadKind::Deployment, "replaced");
    web.write_image(tool, &image(first));
    let mut shop = Namespace { members: vec![web], ..Namespace::default() };
    for commit in COMMITS[style] {
        shop.push_image(commit);
    }
    shop.work(200).unwrap();

    for commit in [second, third] {
        shop.members[0].write_image(tool, &image(commit));
        assert_eq!(shop.outcome(), commit);
        assert_eq!(ready(&shop.members[0]), "Ready");
    }
    assert_eq!(shop.outcome_of(deployed, PLAIN), deployed);
    shop.work(2 * HOUR).unwrap();

    shop.members[0].write_image(tool, &image(third));
    assert_eq!(shop.outcome(), deployed);
    shop.members[0].write_image(tool, &image(last));
    assert_eq!(shop.outcome(), last);
}

/// A job gives Helm the same commit for ever, and its Release may have been deleted.
#[rstest]
fn helms_commit_is_repaired_however_many_have_followed(#[values(false, true)] is_deleted: bool) {
    let commits @ [first, ..] = COMMITS[1];
    let mut shop = shop_with(commits, false);
    value_mut(&mut shop.members[0].observed.neighbours).release_limit =
        ReleaseLimit::Set("2".to_owned());
    for number in 0..6 {
        let commit = format!("sha-c0ffee{number}");
        shop.push_image(&commit);
        assert_eq!(shop.outcome_of(&commit, PLAIN), commit);
    }
    shop.work(2 * HOUR).unwrap();
    let web = &mut shop.members[0];
    let kept: Vec<_> = web.releases().map(tag).collect();
    assert!(kept.contains(&first) && !kept.contains(&commits[1]), "{kept:?}");

    if is_deleted {
        value_mut(&mut web.observed.releases).retain(|release| tag(release) != first);
    }
    web.write_image("helm", &image(first));

    assert_eq!(shop.outcome(), "sha-c0ffee5");
}

#[rstest]
fn allow_deploys_nothing_but_lets_one_more_job_pass(#[values(false, true)] is_group: bool) {
    let commits @ [_, _, running, crashing, _] = COMMITS[1];
    let mut shop = shop_with(commits, is_group);
    shop.members[0].crashing.insert(image(crashing));
    assert_eq!(shop.outcome_of(crashing, PLAIN), running);

    shop.resume(0, Some(crashing));
    assert_eq!(shop.outcome(), running);
    assert_eq!(shop.members[0].rollbacks().len(), 1);
    assert_eq!(shop.outcome_of(crashing, PLAIN), running);
    assert_eq!(shop.members[0].rollbacks().len(), 2);

    assert_eq!(shop.outcome_of(crashing, PLAIN), running);
    assert_eq!(shop.members[0].refusal(), Some(RefusalKind::NeedsForce));
}

#[rstest]
fn a_request_does_not_wait_for_a_rollout_of_new_values(#[values(false, true)] is_group: bool) {
    let commits @ [_, _, running, next, _] = COMMITS[0];
    let mut shop = shop_with(commits, is_group);
    for world in &mut shop.members {
        world.deployment.application.start_seconds = 300;
        world.deployment.env += 1;
        world.touch(true);
    }
    shop.work(10).unwrap();
    assert_eq!(
        (shop.members[0].image(), ready(&shop.members[0])),
        (&*image(running), "Progressing".to_owned())
    );

    shop.deploy(0, next, PLAIN);
    shop.migrate(true).unwrap();
    shop.work(10).unwrap();

    assert_eq!(shop.members[0].image(), image(next));
}

#[rstest]
fn a_group_rolls_a_crashing_commit_back_and_takes_the_fix(
    #[values(0, searches(1), searches(2))] style: usize,
) {
    let commits @ [_, _, running, crashing, fix] = COMMITS[style];
    let mut shop = shop_with(commits, true);
    shop.members[1].crashing.insert(image(crashing));

    assert_eq!(shop.outcome_of(crashing, PLAIN), running);
    assert_eq!(shop.outcome_of(fix, PLAIN), fix);

    roll_back(&mut shop.members[0], running);
    assert_eq!(shop.outcome(), running);
}

#[test]
fn a_new_member_joins_on_the_commit_of_its_group() {
    let commits @ [first, _, running, next, _] = COMMITS[0];
    let mut shop = shop_with(commits, true);

    let mut late = member("mailer", WorkloadKind::Deployment, first);
    late.settings.migrations = true;
    late.annotate("group", Some("shop"));
    late.install_beside(&shop.members[0]);
    shop.members.push(late);

    assert_eq!(shop.outcome(), running);
    assert_eq!(shop.outcome_of(next, PLAIN), next);
}

#[test]
fn the_later_request_replaces_one_that_has_not_begun() {
    let commits @ [.., slow, replaced] = COMMITS[0];
    let mut shop = shop_with(commits, false);
    shop.push_image("5e5e5e5");

    for commit in [slow, replaced, "5e5e5e5"] {
        shop.deploy(0, commit, PLAIN);
        shop.work(5).unwrap();
    }

    assert_eq!(shop.outcome(), "5e5e5e5");
    assert!(shop.members[0].has_run(slow) && !shop.members[0].has_run(replaced));
}

#[test]
fn a_healthy_target_asks_nobody_for_anything() {
    let mut shop = shop_with(COMMITS[0], false);
    shop.members[0].settings.timings = belay_engine::settings::Timings::default();
    shop.members[0].forget_memory();

    for _ in 0..3 {
        shop.set_time(shop.now() + 13 * HOUR);
        let (_, plan) = shop.reconcile(0, Crash::Never).unwrap();
        assert_eq!(plan.lookups, [] as [Lookup; 0]);
    }
}

#[test]
fn changing_the_mode_keeps_the_history_and_the_blocks() {
    let mut shop = crate::deploy::alone();
    shop.publish("1.1.0");
    assert_eq!(shop.outcome(), "1.1.0");
    shop.publish("1.2.5");
    assert_eq!(shop.outcome(), "1.1.0");

    shop.annotate("mode", Some("manual"));
    shop.annotate("approval", Some("all"));
    shop.publish("1.3.0");
    shop.publish("1.4.0");
    assert_eq!(shop.outcome_of("1.2.5", PLAIN), "1.1.0");
    assert_eq!(shop.members[0].refusal(), Some(RefusalKind::NeedsForce));
    assert_eq!(shop.outcome_of("1.3.0", PLAIN), "1.3.0");
    assert_eq!(shop.members[0].annotation("hold"), None);
    shop.members[0].crashing.insert(image("1.4.0"));
    assert_eq!(shop.outcome_of("1.4.0", PLAIN), "1.3.0");

    shop.annotate("approval", None);
    shop.annotate("mode", None);
    shop.work(25 * HOUR).unwrap();
    assert_eq!(shop.outcome(), "1.3.0");
    assert_eq!(shop.members[0].rollbacks().len(), 2);
    shop.publish("1.4.1");
    assert_eq!(shop.outcome(), "1.4.1");
}
