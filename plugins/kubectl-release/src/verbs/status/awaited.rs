//! `status --until … --for VERSION`: whether the one version that a pipeline has pushed has arrived.
//!
//! The wait usually begins before the operator has seen that version, so the state of any other one,
//! good or bad, does not end it.

use std::time::Duration;

use belay_api::{
    Release,
    annotations::AnnotationKey,
    reasons::TargetReadyReason,
    target::{CandidateStatus, Gate, StalledReason, TargetStatus, UpdateStep},
};
use belay_engine::{
    annotations::Source,
    history::{self, images, is_healthy, must_roll_back, open_activation},
    image::ImageRef,
    version::{TagPattern, VersionId},
};

use super::{
    args::{StatusArgs, Until},
    view::TargetView,
};
use crate::{
    Error,
    facts::{chain::is_same, plan::image_tag, summary::Summary},
};

/// A poll from just before the push may reach the status this long after the wait began.
const LATE_POLL: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(super) struct Awaited {
    /// A tag, or a digest with or without its algorithm.
    text: String,
    until_rolled_out: bool,
    is_fixed_tag: bool,
    is_in_group: bool,
    pattern: TagPattern,
    /// Whether it has run, or been the fixed tag's digest, during this wait.
    was_there: bool,
    /// The fixed tag's digest before the operator could know of the push.
    before: Option<String>,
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
            pattern: pattern.unwrap_or_default(),
            ..Self::default()
        }))
    }

    /// `None` while the wait goes on. The error says why the version will not arrive.
    pub(super) fn verdict(
        &mut self,
        view: &TargetView<'_>,
        elapsed: Duration,
    ) -> Option<Result<(), String>> {
        let releases: Vec<_> = view.snapshot.releases.values().collect();
        let verdict = self.judge(&view.status, &releases, elapsed)?;
        Some(verdict.map_err(|why| format!("{} {why}", self.text)))
    }

    fn is_version(&self, version: &str) -> bool {
        is_same(version, &self.text) || VersionId::of(version).is_called(&self.text)
    }

    fn is_digest(&self, digest: Option<&String>) -> bool {
        self.text.len() >= "sha256:".len() + 7
            && digest.is_some_and(|it| it.starts_with(&self.text))
    }

    fn judge(
        &mut self,
        status: &TargetStatus,
        releases: &[&Release],
        elapsed: Duration,
    ) -> Option<Result<(), String>> {
        let summary = Summary::of(Some(status));
        let mut own = releases.iter().copied().filter(|one| {
            self.is_version(history::tag(one))
                || self.is_version(&image_tag(one))
                || images(one).iter().any(|image| self.is_digest(image.digest.as_ref()))
        });
        let is_active = |one: &&Release| status.active.as_deref() == Some(history::name(one));
        let (active, release) = (own.clone().find(is_active), own.next());
        let current = status.current.clone().unwrap_or_default();
        let running = current.tag.unwrap_or_default();
        if active.is_some() || self.is_version(&running) || self.is_digest(current.digest.as_ref())
        {
            self.was_there = true;
            return self.judge_rollout(&summary, active);
        }
        let version = release.map_or(&*self.text, history::tag);
        let is_it = |one: &&CandidateStatus| one.tag == version || self.is_version(&one.tag);
        let candidate = status.candidates.iter().find(is_it);
        if let Some(why) = candidate.and_then(refusal).or_else(|| stall(&summary, candidate)) {
            return Some(Err(why));
        }
        let is_replaced = if self.is_fixed_tag {
            // The operator may still finish an update that the tag has left.
            let wanted = status.wanted.as_ref().and_then(|wanted| wanted.tag.as_deref());
            let is_coming = candidate.is_some() || wanted.is_some_and(|it| self.is_version(it));
            let named = status.candidates.first().map(|one| one.tag.clone());
            self.was_there |= is_coming;
            if elapsed < LATE_POLL || self.before.is_none() {
                self.before.clone_from(&named);
            }
            !is_coming && (self.was_there || (named.is_some() && named != self.before))
        } else {
            let active = releases.iter().copied().find(is_active).map(history::tag);
            let rank = |tag| VersionId::of(tag).rank(&self.pattern, None);
            let is_passed = !version.starts_with("sha256:")
                && rank(active.unwrap_or(&running)).is_above(&rank(version));
            self.was_there || is_passed
        };
        if !is_replaced {
            return None;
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
        // may still pull it back.
        let is_healthy =
            active.is_some_and(is_healthy) && !(self.is_in_group && summary.progressing.is_some());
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
    use StalledReason::{
        Broken, InvalidConfig, MigrationFailed, RollbackFailed, SourceUnavailable,
    };

    let cause = summary.stalled.as_ref()?;
    let stops_it = match cause.reason {
        Some(InvalidConfig) => true,
        Some(Broken | MigrationFailed | RollbackFailed | SourceUnavailable) => false,
        _ => candidate.is_some(),
    };
    stops_it.then(|| format!("is not deployed: {}", cause.sentence()))
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;

    use super::*;

    /// `RUNNING READY[:STALL] CANDIDATE[:GATE]…`. A capital letter stands for a digest of `main`.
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
        let candidates: Vec<_> = words.map(candidate).collect();
        let current = json!({ "tag": version(running) });
        let status =
            json!({ "current": current, "candidates": candidates, "conditions": conditions });
        serde_json::from_value(status).unwrap()
    }

    /// The statuses are ten seconds apart, and only the last may end the wait.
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
    #[case::left_while_waiting("bbbbbbb", "A Ready B:InFlight, A Ready C:InFlight", Some(false))]
    fn only_the_awaited_version_ends_the_wait(
        #[case] text: &str,
        #[case] statuses: &str,
        #[case] expected: Option<bool>,
    ) {
        let is_fixed_tag = !text.contains('.');
        let mut awaited = Awaited { text: text.to_owned(), is_fixed_tag, ..Awaited::default() };
        let mut verdict = None;
        for (second, words) in (0..).step_by(10).zip(statuses.split(", ")) {
            assert_eq!(verdict, None, "before {words}");
            verdict = awaited.judge(&status(words), &[], Duration::from_secs(second));
        }
        assert_eq!(verdict.as_ref().map(Result::is_ok), expected, "{verdict:?}");
    }
}
