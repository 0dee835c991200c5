//! `status --until … --for VERSION`: whether the one version that a pipeline has pushed has arrived.
//!
//! The wait usually begins before the operator has seen that version, so the state of any other one,
//! good or bad, does not end it.

use std::time::Duration;

use belay_api::{
    AnnotationPrefix, Release,
    annotations::AnnotationKey,
    reasons::TargetReadyReason,
    target::{
        CandidateStatus, Gate, Note, ProgressingReason, StalledReason, TargetStatus, UpdateStep,
    },
};
use belay_engine::{
    annotations::Source,
    digests::Digests,
    history::{self, images, is_healthy, must_roll_back, open_activation},
    image::ImageRef,
    version::{TagPattern, VersionId},
};
use kube::ResourceExt as _;
use tokio::time::Instant;

use super::{
    args::{StatusArgs, Until},
    view::TargetView,
};
use crate::{
    Error,
    facts::{
        chain::is_same,
        obstacle::{selected, selection_note},
        plan::image_tag,
        summary::Summary,
    },
};

/// A poll from just before the push may reach the status this long after the wait began.
const LATE_POLL: Duration = Duration::from_secs(5);
/// How long a poll may take, and a push that was still under way when the wait began.
const SLOW_POLL: Duration = Duration::from_secs(30);
/// The chart's `pollInterval`, for an operator whose Lease does not say.
const DEFAULT_POLL_INTERVAL: Duration = Duration::from_mins(1);

#[derive(Default)]
pub(super) struct Awaited {
    /// A tag, or a digest with or without its algorithm.
    text: String,
    until_rolled_out: bool,
    is_fixed_tag: bool,
    is_in_group: bool,
    has_range: bool,
    pattern: TagPattern,
    prefix: AnnotationPrefix,
    /// Whether it has run, or been the fixed tag's digest, during this wait.
    was_there: bool,
    /// The fixed tag's digest before the operator could know of the push.
    before: Option<String>,
    /// Since when the operator has been running and able to read the source, during this wait.
    polled_since: Option<Instant>,
}

/// How far a wait has come.
#[derive(Clone, Copy)]
struct Waited {
    /// For how long the operator has been polling.
    elapsed: Duration,
    poll_interval: Duration,
    /// Whether `--timeout` has passed.
    is_over: bool,
}

impl Awaited {
    pub(super) fn of(args: &StatusArgs, view: &TargetView<'_>) -> Result<Option<Self>, Error> {
        let Some(given) = &args.awaited else { return Ok(None) };
        let image = given.parse::<ImageRef>().ok().filter(|_| !given.starts_with("sha256:"));
        let text = match (given.rsplit_once('@'), &image) {
            (Some((_, digest)), _) if digest.starts_with("sha256:") => digest,
            (_, Some(image)) => image.tag().unwrap_or(given),
            _ => given,
        };
        if args.until == Some(Until::Held) || text.is_empty() {
            return Err(Error::usage(
                "--for needs a tag or digest, and --until ready or rolled-out",
            ));
        }
        let live = view.live.as_ref();
        let source = live.and_then(|live| live.source(&view.prefix));
        let fixed = source.as_ref().and_then(Source::fixed_tag);
        let digits = text.trim_start_matches("sha256:");
        let is_digest = digits.len() >= 7 && digits.bytes().all(|byte| byte.is_ascii_hexdigit());
        if let Some(fixed) = fixed.filter(|fixed| !is_digest || *fixed == text) {
            let name = &view.snapshot.name;
            return Err(Error::usage(format!(
                "--for {given}: {name} follows the tag {fixed}, so only a digest names one push"
            )));
        }
        let annotation = |key| live?.annotation(&view.prefix, key);
        let pattern = annotation(AnnotationKey::TagPattern).and_then(|text| text.parse().ok());
        Ok(Some(Self {
            text: text.to_owned(),
            until_rolled_out: args.until == Some(Until::RolledOut),
            is_fixed_tag: fixed.is_some(),
            is_in_group: annotation(AnnotationKey::Group).is_some(),
            has_range: annotation(AnnotationKey::Range).is_some(),
            pattern: pattern.unwrap_or_default(),
            prefix: view.prefix.clone(),
            ..Self::default()
        }))
    }

    /// `None` while the wait goes on. The error says why the version will not arrive.
    pub(super) fn verdict(
        &mut self,
        view: &TargetView<'_>,
        now: Instant,
        is_over: bool,
    ) -> Option<Result<(), String>> {
        let (snapshot, status) = (view.snapshot, &view.status);
        if snapshot.outage().is_some() || selection_note(status, Note::SourceUnread).is_some() {
            self.polled_since = None;
        }
        let operator = snapshot.lease.of(Some(status)).and_then(|one| one.value());
        let waited = Waited {
            elapsed: now - *self.polled_since.get_or_insert(now),
            poll_interval: operator
                .and_then(|it| it.poll_interval)
                .unwrap_or(DEFAULT_POLL_INTERVAL),
            is_over,
        };
        let releases: Vec<_> = snapshot.releases.values().collect();
        let members = snapshot.group.iter().flat_map(|group| group.members.items());
        let others = members.filter_map(|one| Some((one.target.value.name_any(), one.status()?)));
        let others: Vec<_> = others.filter(|(name, _)| *name != snapshot.name).collect();
        let verdict = self.judge(status, &releases, &others, waited)?;
        Some(verdict.map_err(|why| format!("{} {why}", self.text)))
    }

    /// What keeps the version from being ready, for the message at a timeout.
    pub(super) fn waits_for(&self, view: &TargetView<'_>) -> String {
        let (status, summary) = (&view.status, &view.summary);
        let release = view.snapshot.releases.values().find(|one| self.is_release(one));
        let candidate = self.candidate(status, release);
        let gated =
            candidate.filter(|one| one.known_gate().is_none_or(|gate| gate.step().is_some()));
        if let Some((gate, one)) = gated.and_then(|one| Some((one.gate()?, one))) {
            return format!("it waits at {gate}: {}", one.message.as_deref().unwrap_or_default());
        }
        if candidate.is_some() || release.is_some() {
            return summary.sentence();
        }
        let newest = status.candidates.first().map(|one| format!("the newest is {}", one.tag));
        let why = selection_note(status, Note::SourceUnread).map(str::to_owned).or(newest);
        format!("Belay has not seen it{}", why.map(|why| format!("; {why}")).unwrap_or_default())
    }

    fn is_release(&self, release: &Release) -> bool {
        let is_awaited = |index: &String| {
            self.is_digest(Some(index)) || index.starts_with(&format!("sha256:{}", self.text))
        };
        self.is_version(history::tag(release))
            || self.is_version(&image_tag(release))
            || images(release).iter().any(|image| self.is_digest(image.digest.as_ref()))
            || Digests::of(release, &self.prefix).indexes.iter().any(is_awaited)
    }

    /// Whether `tag` is the awaited version, whose Release may know it by another name.
    fn is_tag(&self, tag: &str, release: Option<&Release>) -> bool {
        self.is_version(tag) || release.is_some_and(|release| history::tag(release) == tag)
    }

    fn candidate<'s>(
        &self,
        status: &'s TargetStatus,
        release: Option<&Release>,
    ) -> Option<&'s CandidateStatus> {
        status.candidates.iter().find(|one| self.is_tag(&one.tag, release))
    }

    /// Why a target has blocked the version. While that is a candidate, only its gate knows of an `allow`.
    fn block(&self, status: &TargetStatus, release: Option<&Release>) -> Option<String> {
        if let Some(candidate) = self.candidate(status, release) {
            return refusal(candidate).filter(|_| candidate.known_gate() == Some(Gate::Blocked));
        }
        let current = status.current.as_ref().and_then(|current| current.tag.as_deref());
        let block = status.blocked.iter().find(|one| self.is_tag(&one.from, release))?;
        current
            .is_none_or(|tag| !is_same(tag, &block.from))
            .then(|| format!("is blocked: {}", block.reason))
    }

    fn is_version(&self, version: &str) -> bool {
        is_same(version, &self.text) || VersionId::from(version).is_called(&self.text)
    }

    fn is_digest(&self, digest: Option<&String>) -> bool {
        self.text.len() >= "sha256:".len() + 7
            && digest.is_some_and(|it| it.starts_with(&self.text))
    }

    fn judge(
        &mut self,
        status: &TargetStatus,
        releases: &[&Release],
        others: &[(String, &TargetStatus)],
        waited: Waited,
    ) -> Option<Result<(), String>> {
        let summary = Summary::of(Some(status));
        let mut own = releases.iter().copied().filter(|one| self.is_release(one));
        let is_active = |one: &&Release| status.active.as_deref() == Some(history::name(one));
        let (active, release) = (own.clone().find(is_active), own.next());
        for (name, member) in others {
            let hold = self.candidate(member, release).filter(|_| active.is_none());
            let hold = hold.filter(|one| one.known_gate() == Some(Gate::Hold)).and_then(refusal);
            if let Some(why) = self.block(member, release).or(hold) {
                return Some(Err(format!("{why} (on {name}, a member of its group)")));
            }
        }
        let current = status.current.clone().unwrap_or_default();
        let running = current.tag.unwrap_or_default();
        if active.is_some() || self.is_version(&running) || self.is_digest(current.digest.as_ref())
        {
            self.was_there = true;
            return self.judge_rollout(&summary, active);
        }
        let version = release.map_or(&*self.text, history::tag);
        let candidate = self.candidate(status, release);
        let refused = candidate.and_then(refusal).or_else(|| self.block(status, release));
        if let Some(why) = refused.or_else(|| stall(&summary, candidate)) {
            return Some(Err(why));
        }
        // The operator may still finish an update that the tag has left.
        let wanted = status.wanted.as_ref().and_then(|wanted| wanted.tag.as_deref());
        let is_coming = candidate.is_some() || wanted.is_some_and(|it| self.is_version(it));
        // `instead` is what Belay found at its last poll, if that rules the awaited version out.
        let (is_replaced, instead) = if self.is_fixed_tag {
            let named = status.candidates.first().map(|one| one.tag.clone());
            self.was_there |= is_coming;
            if waited.elapsed < LATE_POLL || self.before.is_none() {
                self.before.clone_from(&named);
            }
            (!is_coming && (self.was_there || (named.is_some() && named != self.before)), named)
        } else {
            let active = releases.iter().copied().find(is_active).map(history::tag);
            let rank = |tag| VersionId::from(tag).rank(&self.pattern, None);
            let is_above =
                |tag| !version.starts_with("sha256:") && rank(tag).is_above(&rank(version));
            // Without a range, Belay looks no further than the latest release.
            let latest = selected(status).filter(|one| !self.has_range && is_above(&one.tag));
            (
                self.was_there || is_above(active.unwrap_or(&running)),
                latest.map(|it| it.tag.clone()),
            )
        };
        if !is_replaced {
            // Even an image that has run may just have been pushed again, so only a poll can tell.
            let needed = match (release, waited.is_over) {
                (Some(_), true) => Duration::ZERO,
                (Some(_), false) | (None, true) => waited.poll_interval + LATE_POLL,
                (None, false) => waited.poll_interval + SLOW_POLL,
            };
            let instead = instead.filter(|_| !is_coming && waited.elapsed >= needed)?;
            let or = if release.is_some() { "" } else { ", or has not reached the source" };
            return Some(Err(format!("was replaced by {instead} before this wait began{or}")));
        }
        let failed = release.filter(|one| must_roll_back(one));
        let what = if failed.is_some() { "failed" } else { "was replaced" };
        Some(Err(format!("{what}; {running} runs")))
    }

    fn judge_rollout(
        &self,
        summary: &Summary,
        active: Option<&Release>,
    ) -> Option<Result<(), String>> {
        let active = active.filter(|one| open_activation(one).is_some());
        if summary.reason == Some(TargetReadyReason::Failed) || active.is_some_and(must_roll_back) {
            return Some(Err("failed".to_owned()));
        }
        // A hold, or trouble with a later version, takes nothing from this one. But the rest of its group
        // may still pull it back. And the Release gets its verdict a moment before the status does, so the
        // last line of the wait would still say `Baking`.
        let is_unfinished = summary.progressing.as_ref().is_some_and(|cause| {
            self.is_in_group
                || matches!(
                    cause.reason,
                    Some(ProgressingReason::Rolling | ProgressingReason::Baking)
                )
        });
        let is_healthy = active.is_some_and(is_healthy) && !is_unfinished;
        let is_rolled_out = self.until_rolled_out && summary.is_rolled_out();
        if summary.is_ready() || is_healthy || is_rolled_out {
            return Some(Ok(()));
        }
        (summary.is_final() && summary.progressing.is_none())
            .then(|| Err(format!("is not known to be healthy: {}", summary.message)))
    }
}

/// The gate of a candidate that will not start unless somebody acts.
fn refusal(candidate: &CandidateStatus) -> Option<String> {
    let gate = candidate.known_gate()?;
    let is_final =
        matches!(gate, Gate::Blocked | Gate::FailedElsewhere | Gate::Hold | Gate::TagMoved)
            || gate.step().is_none_or(|step| step == UpdateStep::Policy);
    let message = candidate.message.as_deref().unwrap_or_default();
    is_final.then(|| format!("is not deployed: {gate}: {message}"))
}

/// A stall that keeps the version out. Others are about what ran before, and a push may end them.
fn stall(summary: &Summary, candidate: Option<&CandidateStatus>) -> Option<String> {
    let cause = summary.stalled.as_ref()?;
    let stops_it = match cause.reason {
        Some(StalledReason::InvalidConfig) => true,
        Some(StalledReason::SourceUnavailable) => false,
        Some(reason) if reason.is_ended_by_update() => false,
        _ => candidate.is_some(),
    };
    stops_it.then(|| format!("is not deployed: {}", cause.sentence()))
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;

    use super::*;

    /// `RUNNING READY[:STALL] CANDIDATE[:GATE]…`. A capital letter stands for a digest of `main`, and
    /// the gate `!` for a block of a version that need not be a candidate.
    fn status(words: &str) -> TargetStatus {
        let version = |word: &str| match word.len() {
            1 => format!("main@sha256:{}", word.to_lowercase().repeat(12)),
            _ => word.to_owned(),
        };
        let mut words = words.split(' ').map(|word| word.split_once(':').unwrap_or((word, "")));
        let ((running, _), (ready, stall)) = (words.next().unwrap(), words.next().unwrap());
        let condition = |type_: &str, reason: &str| {
            json!({
                "type": type_, "status": "True", "reason": reason, "message": "",
                "lastTransitionTime": "2026-01-01T00:00:00Z",
            })
        };
        let mut conditions = vec![condition("Ready", ready)];
        conditions.extend((!stall.is_empty()).then(|| condition(ready, stall)));
        let candidate = |(tag, gate): (&str, &str)| json!({ "tag": version(tag), "gate": Some(gate).filter(|gate| !gate.is_empty()) });
        let (blocked, candidates): (Vec<_>, Vec<_>) = words.partition(|(_, gate)| *gate == "!");
        let candidates: Vec<_> = candidates.into_iter().map(candidate).collect();
        let block =
            |(tag, _): &(&str, &str)| json!({ "from": version(tag), "reason": "RolloutFailed" });
        let blocked: Vec<_> = blocked.iter().map(block).collect();
        let current = json!({ "tag": version(running) });
        let status = json!({ "current": current, "candidates": candidates, "blocked": blocked, "conditions": conditions });
        serde_json::from_value(status).unwrap()
    }

    /// The statuses are ten seconds apart, as the polls are, and only the last may end the wait. `=` repeats
    /// one, and `|` adds that of another member.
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
    #[case::fails_and_stays(
        "1.1.0",
        "1.1.0 Progressing:Rolling, 1.1.0 Stalled:Broken",
        Some(false)
    )]
    #[case::blocked_before("1.1.0", "1.0.0 RolledBack 1.1.0:Blocked", Some(false))]
    #[case::outranked("1.1.0", "1.0.0 Ready, 1.0.0 Ready 1.2.0 1.1.0:Outranked", Some(false))]
    #[case::passed("1.1.0", "1.2.0 Ready", Some(false))]
    #[case::out_of_range("2.0.0", "1.0.0 Ready 2.0.0:Range", Some(false))]
    #[case::held("1.1.0", "1.0.0 Held, 1.0.0 Held 1.1.0:Hold", Some(false))]
    #[case::stalled(
        "1.1.0",
        "1.0.0 Stalled:BreakerOpen, 1.0.0 Stalled:BreakerOpen 1.1.0",
        Some(false)
    )]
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
        "1.0.0 Ready 1.1.0:WaitingForGroup | 1.0.0 Ready 1.1.0:WaitingForImage, 1.0.0 Ready 1.1.0:WaitingForGroup | 1.0.0 RolledBack 1.1.0:Blocked",
        Some(false)
    )]
    #[case::runs_here_only("1.1.0", "1.1.0 Ready | 1.0.0 RolledBack 1.1.0:!", Some(false))]
    #[case::held_on_a_member(
        "1.1.0",
        "1.0.0 Ready 1.1.0:WaitingForGroup | 1.0.0 Held 1.1.0:Hold",
        Some(false)
    )]
    #[case::retried_on_a_member(
        "1.1.0",
        "1.1.0 Ready | 1.1.0 Ready 1.1.0:Lower 1.1.0:!",
        Some(true)
    )]
    #[case::left_while_waiting("bbbbbbb", "A Ready B:InFlight, A Ready C:InFlight", Some(false))]
    fn only_the_awaited_version_ends_the_wait(
        #[case] text: &str,
        #[case] statuses: &str,
        #[case] expected: Option<bool>,
    ) {
        let is_fixed_tag = !text.contains('.');
        let mut awaited = Awaited { text: text.to_owned(), is_fixed_tag, ..Awaited::default() };
        let (mut verdict, mut last) = (None, "");
        for (second, words) in (0..).step_by(10).zip(statuses.split(", ")) {
            assert_eq!(verdict, None, "before {words}");
            last = if words == "=" { last } else { words };
            let statuses: Vec<_> = last.split(" | ").map(status).collect();
            let others: Vec<_> = statuses[1..].iter().map(|one| (String::new(), one)).collect();
            let [elapsed, poll_interval] = [second, 10].map(Duration::from_secs);
            let waited = Waited { elapsed, poll_interval, is_over: false };
            verdict = awaited.judge(&statuses[0], &[], &others, waited);
        }
        assert_eq!(verdict.as_ref().map(Result::is_ok), expected, "{verdict:?}");
    }
}
