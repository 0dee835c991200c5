//! `status --until … --for VERSION`: decides whether the version that a pipeline has pushed has
//! arrived, is still coming, or will never arrive.
//!
//! The wait usually begins before the operator has seen that version. If a pipeline pushes 1.1.0,
//! the target is still Ready at 1.0.0, or Failed at 1.0.1. Neither state may end the wait.

use std::time::Duration;

use belay_api::{
    AnnotationPrefix, Release,
    annotations::AnnotationKey,
    target::{
        CandidateStatus, Gate, Note, ProgressingReason, StalledReason, TargetStatus, UpdateStep,
    },
};
use belay_engine::{
    annotations::Source,
    digests::Digests,
    history::{self, has_finished_rollout, images, is_same_tag, must_roll_back, open_activation},
    image::ImageRef,
    order::Order,
    version::VersionId,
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
        arrival::{Arrival, WorkloadState, describe_without_replicas},
        history::image_tag,
        obstacle::{describe_gate, note_message, selected_candidate, why_read_only},
        summary::TargetSummary,
    },
    read::Fact,
    verbs::target::is_no_update,
};

/// How long after the start of a wait a poll from just before the push may still appear in the
/// status.
const LATE_POLL_ALLOWANCE: Duration = Duration::from_secs(5);
/// The time allowed for a slow poll, or for a push that was still under way when the wait began.
const SLOW_POLL_ALLOWANCE: Duration = Duration::from_secs(30);
/// The chart's default `pollInterval`. It is assumed if the operator's Lease names none.
const DEFAULT_POLL_INTERVAL: Duration = Duration::from_mins(1);

/// The fewest hexadecimal digits that count as the start of a digest.
const MIN_DIGEST_DIGITS: usize = 7;

/// Whether `--timeout` has passed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Deadline {
    Ahead,
    Passed,
}

/// Another member of the target's group.
struct OtherMember<'a> {
    name: String,
    status: &'a TargetStatus,
}

/// The version that a wait is for, and what the wait has seen so far.
#[derive(Default)]
pub(super) struct AwaitedVersion {
    /// A tag, or a digest with or without its algorithm.
    text: String,
    /// Whether the wait ends before the bake time does, as with `--until rolled-out`.
    ends_when_rolled_out: bool,
    /// Whether the target follows a fixed tag, so that its versions are digests.
    is_fixed_tag: bool,
    is_in_group: bool,
    has_range: bool,
    /// The order of the target's versions at the last reading.
    order: Order,
    prefix: AnnotationPrefix,
    /// Whether the version has run, or has been the fixed tag's digest, during this wait.
    was_seen: bool,
    /// The fixed tag's digest before the operator could know of the push.
    digest_before_push: Option<String>,
    /// Since when the operator has been running and able to read the source, during this wait.
    polled_since: Option<Instant>,
}

/// How far a wait has come.
#[derive(Clone, Copy)]
struct WaitProgress {
    /// For how long the operator has been polling.
    elapsed: Duration,
    poll_interval: Duration,
    deadline: Deadline,
}

impl WaitProgress {
    /// Whether the operator has had the time to poll since the push. Even a version that has a
    /// Release may just have been pushed again, so only a poll can rule it out.
    fn has_polled(self, release: Option<&Release>) -> bool {
        let needed = match (release, self.deadline) {
            // The version is known, and there is no time left to wait for another poll.
            (Some(_), Deadline::Passed) => Duration::ZERO,
            (Some(_), Deadline::Ahead) | (None, Deadline::Passed) => {
                self.poll_interval + LATE_POLL_ALLOWANCE
            }
            // Belay has never seen the version, so its push may still be under way.
            (None, Deadline::Ahead) => self.poll_interval + SLOW_POLL_ALLOWANCE,
        };
        self.elapsed >= needed
    }
}

/// Whether another version has taken the place of the awaited one.
enum Replacement {
    None,
    /// The operator's last poll found this version instead, but that poll may predate the push.
    Suspected(String),
    Certain,
}

impl AwaitedVersion {
    /// Reads the value of `--for`. Returns `None` if that option is not given.
    pub(super) fn from_args(
        args: &StatusArgs,
        view: &TargetView<'_>,
    ) -> Result<Option<Self>, Error> {
        let Some(given) = &args.awaited else { return Ok(None) };
        let text = extract_tag_or_digest(given);
        if args.until == Some(Until::Held) || text.is_empty() {
            return Err(Error::usage(
                "--for needs a tag or digest, and --until ready or rolled-out",
            ));
        }

        let source = view.live.as_ref().and_then(|live| live.source(&view.prefix));
        let fixed_tag = source.as_ref().and_then(Source::fixed_tag);
        let digits = text.trim_start_matches("sha256:");
        let is_digest = digits.len() >= MIN_DIGEST_DIGITS
            && digits.bytes().all(|byte| byte.is_ascii_hexdigit());
        // The name of the fixed tag may itself consist of hexadecimal digits.
        if let Some(fixed_tag) = fixed_tag
            && (!is_digest || fixed_tag == text)
        {
            let name = &view.snapshot.name;
            return Err(Error::usage(format!(
                "--for {given}: {name} follows the tag {fixed_tag}, so only a digest names one push"
            )));
        }

        Ok(Some(Self {
            text,
            ends_when_rolled_out: args.until == Some(Until::RolledOut),
            is_fixed_tag: fixed_tag.is_some(),
            is_in_group: view.annotation(AnnotationKey::Group).is_some(),
            has_range: view.annotation(AnnotationKey::Range).is_some(),
            prefix: view.prefix.clone(),
            ..Self::default()
        }))
    }

    /// Judges the current reading of the target, and remembers what later readings need.
    pub(super) fn check(
        &mut self,
        view: &TargetView<'_>,
        now: Instant,
        deadline: Deadline,
    ) -> Arrival {
        let snapshot = view.snapshot;
        let status = &view.status;
        // The operator cannot see a push while it is down or cannot read the source. The time that
        // it is given for a poll therefore starts again.
        if snapshot.outage().is_some() || note_message(status, Note::SourceUnread).is_some() {
            self.polled_since = None;
        }

        let operator = snapshot.lease.for_status(Some(status)).and_then(Fact::value);
        let progress = WaitProgress {
            elapsed: now - *self.polled_since.get_or_insert(now),
            poll_interval: operator
                .and_then(|operator| operator.poll_interval)
                .unwrap_or(DEFAULT_POLL_INTERVAL),
            deadline,
        };

        self.order = view.order();
        let releases: Vec<_> = snapshot.releases.values().collect();
        let mut others = Vec::new();
        for member in snapshot.group.iter().flat_map(|group| group.members.items()) {
            let name = member.target.value.name_any();
            if let Some(status) = member.status()
                && name != snapshot.name
            {
                others.push(OtherMember { name, status });
            }
        }

        let workload = WorkloadState::from_snapshot(snapshot, &self.prefix);
        match self.judge(status, &workload, &releases, &others, progress) {
            Arrival::Failed(why) => Arrival::Failed(format!("{} {why}", self.text)),
            arrival => arrival,
        }
    }

    /// Says what keeps the version from being ready, for the message at a timeout.
    pub(super) fn describe_wait(&self, view: &TargetView<'_>) -> String {
        let status = &view.status;
        let release = view.snapshot.releases.values().find(|release| self.matches_release(release));
        let candidate = self.find_candidate(status, release);
        if let Some(candidate) = candidate
            && let Some(why) = describe_gate(candidate)
            && !is_no_update(candidate)
        {
            return format!("it waits: {why}");
        }
        if candidate.is_some() || release.is_some() {
            return view.summary.sentence();
        }

        match (note_message(status, Note::SourceUnread), status.candidates.first()) {
            (Some(why), _) => format!("Belay has not seen it; {why}"),
            (None, Some(newest)) => format!("Belay has not seen it; the newest is {}", newest.tag),
            (None, None) => "Belay has not seen it".to_owned(),
        }
    }

    /// Whether this is the awaited version's Release. A user may name that by the Release's tag, by
    /// its image's tag, or by the digest of an image or of an image index.
    fn matches_release(&self, release: &Release) -> bool {
        self.matches_version(history::tag(release))
            || self.matches_version(&image_tag(release))
            || images(release).iter().any(|image| self.matches_digest(image.digest.as_ref()))
            || Digests::from_release(release, &self.prefix)
                .indexes
                .iter()
                .any(|index| self.matches_index(index))
    }

    /// Whether the awaited text is the start of this digest, with or without `sha256:`. A short
    /// tag such as `42` is not, although one digest in 256 starts with those digits.
    fn matches_index(&self, digest: &str) -> bool {
        let typed_digits = self.text.strip_prefix("sha256:").unwrap_or(&self.text);
        typed_digits.len() >= MIN_DIGEST_DIGITS
            && digest.strip_prefix("sha256:").is_some_and(|digits| digits.starts_with(typed_digits))
    }

    /// Whether `tag` is the awaited version, whose Release may know it by another name.
    fn matches_tag(&self, tag: &str, release: Option<&Release>) -> bool {
        self.matches_version(tag) || release.is_some_and(|release| history::tag(release) == tag)
    }

    fn find_candidate<'s>(
        &self,
        status: &'s TargetStatus,
        release: Option<&Release>,
    ) -> Option<&'s CandidateStatus> {
        status.candidates.iter().find(|candidate| self.matches_tag(&candidate.tag, release))
    }

    /// Says why a target has blocked the version. While the version is a candidate, its gate
    /// decides, because the list of blocks does not show that `resume --allow` has lifted one.
    fn describe_block(&self, status: &TargetStatus, release: Option<&Release>) -> Option<String> {
        if let Some(candidate) = self.find_candidate(status, release) {
            return describe_refusal_at(candidate, Gate::Blocked);
        }

        let block = status.blocked.iter().find(|block| self.matches_tag(&block.from, release))?;
        let running = status.current.as_ref().and_then(|current| current.tag.as_deref());
        // The list may still have the block of a version that was allowed and now runs.
        if running.is_some_and(|tag| is_same_tag(tag, &block.from)) {
            return None;
        }
        Some(format!("is blocked: {}", block.reason))
    }

    fn matches_version(&self, version: &str) -> bool {
        is_same_tag(version, &self.text)
            || VersionId::from(version).matches_typed_digest(&self.text)
    }

    /// Whether the awaited text is the start of this digest, including `sha256:`.
    fn matches_digest(&self, digest: Option<&String>) -> bool {
        self.text.len() >= "sha256:".len() + MIN_DIGEST_DIGITS
            && digest.is_some_and(|digest| digest.starts_with(&self.text))
    }

    /// Judges one reading of the target.
    fn judge(
        &mut self,
        status: &TargetStatus,
        workload: &WorkloadState,
        releases: &[&Release],
        others: &[OtherMember<'_>],
        progress: WaitProgress,
    ) -> Arrival {
        let summary = TargetSummary::from_status(Some(status));
        let mut matching = releases.iter().copied().filter(|release| self.matches_release(release));
        let is_active =
            |release: &&Release| status.active.as_deref() == Some(history::name(release));
        let active = matching.clone().find(is_active);
        let release = matching.next();
        if let Some(why) = self.describe_refusal_in_group(others, release, active) {
            return Arrival::Failed(why);
        }

        let current = status.current.clone().unwrap_or_default();
        let running = current.tag.unwrap_or_default();
        if active.is_some()
            || self.matches_version(&running)
            || self.matches_digest(current.digest.as_ref())
        {
            self.was_seen = true;
            let arrival = self.judge_rollout(&summary, workload, active);
            let may_arrive = workload.needs_no_verdict(active)
                || (self.ends_when_rolled_out && summary.is_rolled_out());
            return match why_read_only(status) {
                Some(why) if arrival == Arrival::Pending && !may_arrive => {
                    Arrival::Failed(format!("is not judged: {why}"))
                }
                _ => arrival,
            };
        }
        if let Some(why) = why_read_only(status) {
            return Arrival::Failed(format!("is not deployed: {why}"));
        }

        let candidate = self.find_candidate(status, release);
        let refusal =
            candidate.and_then(describe_refusal).or_else(|| self.describe_block(status, release));
        if let Some(why) = refusal.or_else(|| describe_stall(&summary, candidate)) {
            return Arrival::Failed(why);
        }

        // The operator may still finish an update to a digest that the fixed tag no longer names.
        let wanted = status.wanted.as_ref().and_then(|wanted| wanted.tag.as_deref());
        let is_coming = candidate.is_some() || wanted.is_some_and(|tag| self.matches_version(tag));
        let replacement = if self.is_fixed_tag {
            self.replacement_of_digest(status, is_coming, progress)
        } else {
            let active_tag = releases.iter().copied().find(is_active).map(history::tag);
            self.replacement_of_tag(status, release, active_tag.unwrap_or(&running))
        };

        match replacement {
            Replacement::Certain => {
                let fate =
                    if release.is_some_and(must_roll_back) { "failed" } else { "was replaced" };
                Arrival::Failed(format!("{fate}; {running} runs"))
            }
            Replacement::Suspected(other) if !is_coming && progress.has_polled(release) => {
                let doubt = if release.is_some() { "" } else { ", or has not reached the source" };
                Arrival::Failed(format!("was replaced by {other} before this wait began{doubt}"))
            }
            Replacement::Suspected(_) | Replacement::None => Arrival::Pending,
        }
    }

    /// Says which other member has blocked the version, or is on hold before the version is active.
    fn describe_refusal_in_group(
        &self,
        others: &[OtherMember<'_>],
        release: Option<&Release>,
        active: Option<&Release>,
    ) -> Option<String> {
        for OtherMember { name, status } in others {
            let hold = match self.find_candidate(status, release) {
                Some(candidate) if active.is_none() => describe_refusal_at(candidate, Gate::Hold),
                _ => None,
            };
            if let Some(why) = self.describe_block(status, release).or(hold) {
                return Some(format!("{why} (on {name}, a member of its group)"));
            }
        }
        None
    }

    /// Tells whether the awaited digest was replaced. Digests have no order, so it counts as
    /// replaced if the fixed tag has moved away from it during this wait, or has moved to a third
    /// digest.
    fn replacement_of_digest(
        &mut self,
        status: &TargetStatus,
        is_coming: bool,
        progress: WaitProgress,
    ) -> Replacement {
        let newest = status.candidates.first().map(|candidate| candidate.tag.clone());
        self.was_seen |= is_coming;
        // A poll from before the push may still arrive in the first seconds, so a change during
        // that time does not count as a move of the tag.
        if progress.elapsed < LATE_POLL_ALLOWANCE || self.digest_before_push.is_none() {
            self.digest_before_push.clone_from(&newest);
        }

        let has_moved = newest.is_some() && newest != self.digest_before_push;
        if !is_coming && (self.was_seen || has_moved) {
            return Replacement::Certain;
        }
        match newest {
            Some(digest) => Replacement::Suspected(digest),
            None => Replacement::None,
        }
    }

    /// Tells whether the awaited tag was replaced. It was if it ran earlier in this wait, or if a
    /// higher one runs.
    fn replacement_of_tag(
        &self,
        status: &TargetStatus,
        release: Option<&Release>,
        running: &str,
    ) -> Replacement {
        let version = release.map_or(&*self.text, history::tag);
        let rank = |tag| self.order.rank(tag, None);
        // Digests have no order, so no version is higher than one.
        let is_higher = |tag| !version.starts_with("sha256:") && rank(tag).is_above(&rank(version));
        if self.was_seen || is_higher(running) {
            return Replacement::Certain;
        }

        // Without a range, Belay looks no further than the latest release.
        match selected_candidate(status) {
            Some(latest) if !self.has_range && is_higher(&latest.tag) => {
                Replacement::Suspected(latest.tag.clone())
            }
            _ => Replacement::None,
        }
    }

    /// Judges the rollout of the awaited version, once the workload has its image.
    fn judge_rollout(
        &self,
        summary: &TargetSummary,
        workload: &WorkloadState,
        active: Option<&Release>,
    ) -> Arrival {
        // A healthy version ends the wait even if the target is on hold or a later version has a
        // problem. There are two exceptions. A group that is still progressing may yet roll this
        // member back. And the Release gets its verdict a moment before the status does, so the
        // wait's last line would still say `Baking`.
        let is_unfinished = summary.progressing.as_ref().is_some_and(|cause| {
            self.is_in_group
                || matches!(
                    cause.reason,
                    Some(ProgressingReason::Rolling | ProgressingReason::Baking)
                )
        });
        match workload.judge(summary, active) {
            Arrival::Failed(why) => return Arrival::Failed(format!("failed: {why}")),
            Arrival::Arrived if !is_unfinished => return Arrival::Arrived,
            Arrival::Arrived | Arrival::Pending => {}
        }
        if self.ends_when_rolled_out && summary.is_rolled_out() && workload.is_settled() {
            return Arrival::Arrived;
        }

        // `is_final` is true of every stall, even beside a rollout that may yet end healthy.
        let has_passed = summary.is_ready()
            || active.is_some_and(|active| {
                open_activation(active).is_some() && has_finished_rollout(active)
            });
        if !has_passed && summary.is_final() && summary.progressing.is_none() {
            return Arrival::Failed(format!("is not known to be healthy: {}", summary.message));
        }
        Arrival::Pending
    }

    /// Says so if the version has arrived on a workload without replicas.
    pub(super) fn note_on_arrival(&self, view: &TargetView<'_>) -> Option<String> {
        let state = describe_without_replicas(view.snapshot, &self.prefix)?;
        Some(format!("note: {} {state}", self.text))
    }
}

/// Returns the tag or digest in the value of `--for`, which may also be a whole image.
fn extract_tag_or_digest(given: &str) -> String {
    if let Some((_, digest)) = given.rsplit_once('@')
        && digest.starts_with("sha256:")
    {
        return digest.to_owned();
    }
    if given.starts_with("sha256:") {
        return given.to_owned();
    }

    let image = given.parse::<ImageRef>().ok();
    image.as_ref().and_then(ImageRef::tag).unwrap_or(given).to_owned()
}

/// Works like [`describe_refusal`], but only for a candidate that waits at `gate`.
fn describe_refusal_at(candidate: &CandidateStatus, gate: Gate) -> Option<String> {
    if candidate.known_gate() == Some(gate) { describe_refusal(candidate) } else { None }
}

/// Describes the gate of a candidate that will not be deployed unless somebody acts.
fn describe_refusal(candidate: &CandidateStatus) -> Option<String> {
    let gate = candidate.known_gate()?;
    // Besides these gates, a version stays out if the target's own settings exclude it, which is
    // the step `Policy`, or if it would be no update, in which case its gate has no step.
    let is_final =
        matches!(gate, Gate::Blocked | Gate::FailedElsewhere | Gate::Hold | Gate::TagMoved)
            || gate.step().is_none_or(|step| step == UpdateStep::Policy);
    if !is_final {
        return None;
    }

    Some(format!("is not deployed: {}", describe_gate(candidate)?))
}

/// Describes a stall that keeps the awaited version from being deployed. Other stalls concern the
/// version that ran before, and the push may end them.
fn describe_stall(summary: &TargetSummary, candidate: Option<&CandidateStatus>) -> Option<String> {
    let cause = summary.stalled.as_ref()?;
    let stops_version = match cause.reason {
        Some(StalledReason::InvalidConfig) => true,
        // The operator keeps asking the source, and goes on as soon as that answers.
        Some(StalledReason::SourceUnavailable) => false,
        Some(reason) if reason.is_ended_by_update() => false,
        // Any other stall counts only once the operator has seen the version.
        _ => candidate.is_some(),
    };
    if stops_version { Some(format!("is not deployed: {}", cause.sentence())) } else { None }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;

    use super::*;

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

    /// The statuses are ten seconds apart, as the polls are, and only the last may end the wait.
    /// `=` repeats the previous status, and `|` adds the status of another member.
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
        "1.0.0 Ready 1.1.0:WaitingForGroup | 1.0.0 Ready 1.1.0:WaitingForImage, \
         1.0.0 Ready 1.1.0:WaitingForGroup | 1.0.0 RolledBack 1.1.0:Blocked",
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
        let mut awaited =
            AwaitedVersion { text: text.to_owned(), is_fixed_tag, ..AwaitedVersion::default() };

        let mut arrival = Arrival::Pending;
        let mut last = "";
        for (second, words) in (0..).step_by(10).zip(statuses.split(", ")) {
            assert_eq!(arrival, Arrival::Pending, "before {words}");
            last = if words == "=" { last } else { words };
            let statuses: Vec<_> = last.split(" | ").map(status).collect();
            let others: Vec<_> = statuses[1..]
                .iter()
                .map(|status| OtherMember { name: String::new(), status })
                .collect();
            let progress = WaitProgress {
                elapsed: Duration::from_secs(second),
                poll_interval: Duration::from_secs(10),
                deadline: Deadline::Ahead,
            };
            arrival =
                awaited.judge(&statuses[0], &WorkloadState::default(), &[], &others, progress);
        }

        let has_arrived = match arrival {
            Arrival::Pending => None,
            Arrival::Arrived => Some(true),
            Arrival::Failed(_) => Some(false),
        };
        assert_eq!(has_arrived, expected, "{arrival:?}");
    }
}
