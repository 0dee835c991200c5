//! The criteria for the success and the failure of a rollout, and their deadlines.
//!
//! A rollout has two phases. First all pods must be replaced and become available, with no longer
//! than the deadline between two signs of progress. Then they must stay available for the bake.

use belay_api::{
    Duration,
    reasons::{ContainersStartedReason, HealthyReason},
    release::Progress,
};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::{
    Facts, Failure, Judgement, KindFacts, PodFacts, RolloutState, Terms, Trouble, TroubleKind,
    pods::{self, Unready},
    stuck,
};
use crate::time;

/// The timestamps of Kubernetes conditions are whole seconds.
const RESOLUTION: SignedDuration = SignedDuration::from_secs(1);
/// How far ahead a node's clock may be. A restart with a later timestamp is ignored until then.
const CLOCK_SKEW: SignedDuration = SignedDuration::from_mins(1);

/// Judges the rollout of Belay's image at `now`. `progress` comes from the previous judgement of
/// this activation, and is empty for a new activation.
pub fn judge(facts: &Facts, terms: &Terms, progress: &Progress, now: Timestamp) -> Judgement {
    let judge = Judge { facts, terms, now };
    if facts.kind == KindFacts::CronJob {
        return Judgement {
            state: RolloutState::Healthy,
            progress: Progress::default(),
            wake: None,
        };
    }
    if facts.paused {
        return paused(progress);
    }
    if facts.wanted == 0 {
        return judge.scaled_to_zero(progress);
    }
    match progress.succeeded_time.clone() {
        Some(Time(succeeded)) => judge.after_success(progress, succeeded),
        None => judge.before_success(progress),
    }
}

struct Judge<'a> {
    facts: &'a Facts,
    terms: &'a Terms,
    now: Timestamp,
}

impl Judge<'_> {
    /// The pods, or none if they are unknown.
    fn known_pods(&self) -> &[PodFacts] {
        self.facts.pods.as_deref().unwrap_or_default()
    }

    /// Whether the replica counts in the status describe Belay's image.
    ///
    /// This compares with the current generation, which is never below that of Belay's apply. If
    /// somebody else changes the workload, the evidence is only missing for a moment.
    fn is_current(&self) -> bool {
        let facts = self.facts;
        facts.is_observed() && facts.images_are_stored
    }

    /// How many new pods must be available: the replicas at the start, or fewer if the workload was
    /// scaled in since. A scale-out must not delay the verdict.
    fn needed(&self, progress: &Progress) -> i32 {
        let first = progress.wanted.unwrap_or(self.facts.wanted);
        self.facts.wanted.min(first).max(1)
    }

    /// Whether fewer pods are available than the workload's strategy promises.
    fn is_degraded(&self, progress: &Progress) -> bool {
        let promised = self.needed(progress).saturating_sub(self.facts.max_unavailable);
        self.facts.available < promised.max(1)
    }

    fn is_success(&self, progress: &Progress) -> bool {
        let facts = self.facts;
        let needed = self.needed(progress);
        // `availableReplicas` includes old pods, so it means something only once all pods are new.
        self.is_current()
            && facts.wanted > 0
            && facts.replicas == facts.updated
            && facts.updated >= needed
            && facts.available >= needed
    }

    /// Without replicas there is no evidence and no deadline runs, but the time already baked is
    /// kept. Any remaining pods are only waiting to terminate.
    fn scaled_to_zero(&self, progress: &Progress) -> Judgement {
        let baked = self.baked(progress);
        let kept =
            Progress { bake_total: (baked.as_secs() > 0).then_some(baked), ..Progress::default() };
        Judgement { state: RolloutState::ScaledToZero, progress: kept, wake: None }
    }

    fn before_success(&self, progress: &Progress) -> Judgement {
        let mut progress = progress.clone();
        progress.wanted.get_or_insert(self.facts.wanted);
        if self.is_success(&progress) {
            progress.succeeded_time = Some(Time(self.now));
            self.start_bake(&mut progress);
            self.record_progress(&mut progress);
            return self.baking(progress, self.now);
        }

        self.record_progress(&mut progress);
        if stuck::is_blocked(self.facts, self.terms, self.now) {
            // The deadline starts over once the pods are gone.
            progress.last_progress_time = None;
            let state = RolloutState::Rolling { trouble: None, deadline: None };
            return Judgement { state, progress, wake: None };
        }

        let since = progress.last_progress_time.get_or_insert(Time(self.now));
        // The deadline counts from the end of the old pods' grace period. Store that time, because
        // an old pod disappears a moment before the status shows its successor.
        since.0 = self.old_pods_end().map_or(since.0, |end| end.max(since.0));
        let deadline =
            time::plus(time::after(since.0, self.terms.deadline), self.facts.min_ready());

        let is_degraded = self.is_degraded(&progress);
        let early = match &self.facts.pods {
            Some(pods) if self.is_current() => pods::early_failure(pods, self.terms, is_degraded),
            _ => None,
        };
        let is_late = self.now >= deadline || self.kubernetes_gave_up();
        let stuck_from =
            stuck::parallel_from(self.facts, self.terms).filter(|from| *from > self.now);
        let mut wake = stuck_from.map_or(deadline, |from| from.min(deadline));
        if let Some(early) = early {
            // Most problems may clear up before the deadline: registries replicate, Secrets arrive
            // and migrations end. An invalid image name never does.
            let is_urgent = is_degraded
                || self.terms.fail_fast
                || early.failure.reason == HealthyReason::InvalidImageName;
            let ends = if is_urgent { early.due } else { deadline };
            if is_late || self.now >= ends {
                return failed(progress, early.failure);
            }
            wake = wake.min(ends);
        }

        let trouble = pods::trouble(self.facts);
        if is_late {
            let failure = self.out_of_time(trouble, &progress);
            return failed(progress, failure);
        }
        let state = RolloutState::Rolling { trouble, deadline: Some(deadline) };
        Judgement { state, progress, wake: Some(wake) }
    }

    /// When the last grace period of a StatefulSet's old pods ends. A new pod reuses the name of
    /// the old one, so it cannot be created until that is gone.
    fn old_pods_end(&self) -> Option<Timestamp> {
        let KindFacts::StatefulSet(_) = self.facts.kind else { return None };
        let old = self.facts.pods.iter().flatten().filter(|pod| !pod.is_new);
        old.filter_map(|pod| pod.grace_ends).max()
    }

    /// Whether `progressDeadlineSeconds` has passed for *this* rollout. The condition of an earlier
    /// rollout remains until the controller sees progress, so it counts only if it was set at least
    /// one deadline after Belay's apply. It is ignored if Belay's own deadline is longer.
    fn kubernetes_gave_up(&self) -> bool {
        let Some(condition) = &self.facts.progressing else { return false };
        let Some(last_update) = condition.last_update else { return false };
        let Some(seconds) =
            self.facts.progress_deadline.and_then(|seconds| u64::try_from(seconds).ok())
        else {
            return false;
        };

        let own = Duration::from_secs(seconds);
        let earliest = time::plus(time::after(self.terms.applied, own), -RESOLUTION);
        self.is_current()
            && condition.reason == "ProgressDeadlineExceeded"
            && last_update >= earliest
            && self.terms.deadline <= own
    }

    /// The failure of a rollout that has reached its deadline.
    fn out_of_time(&self, trouble: Option<Trouble>, progress: &Progress) -> Failure {
        // A container that is running again after one or two restarts only counts as not ready.
        if let Some(trouble) = trouble
            && (trouble.kind != TroubleKind::Crash || pods::is_down(self.known_pods()))
        {
            return Failure::new(trouble.kind.healthy_reason(), trouble.message);
        }

        let Unready { cause, never_started } = self.why_unready(progress);
        Failure {
            reason: HealthyReason::DeadlineExceeded,
            message: format!("no progress for {}: {cause}", self.terms.deadline),
            not_started: never_started.then_some(ContainersStartedReason::EnvironmentNotReady),
        }
    }

    fn why_unready(&self, progress: &Progress) -> Unready {
        if let Some(unready) = pods::unready(self.known_pods(), self.terms) {
            return unready;
        }

        let never_started = progress.updated.unwrap_or_default() == 0;
        let cause =
            if let Some(pod) = stuck::unready_old_pods(self.facts, self.terms, self.now).next() {
                format!("the StatefulSet waits for its old pod {} to be ready", pod.name)
            } else if never_started {
                "no new pod was created; old pods may still be ending".to_owned()
            } else {
                let Facts { updated, wanted, available, .. } = self.facts;
                format!("{updated} of {wanted} pods are new, {available} available in all")
            };
        Unready { cause, never_started }
    }

    /// Records progress: more new pods, more available new pods, or fewer old pods. The counts of
    /// another generation are ignored.
    fn record_progress(&self, progress: &mut Progress) {
        if !self.is_current() {
            return;
        }

        let facts = self.facts;
        let old = facts.replicas.saturating_sub(facts.updated).max(0);
        // At least this many of the available pods are new.
        let available = facts.available.saturating_sub(old).max(0);

        // The first observation is not progress. It starts the deadline anyway.
        let has_moved = progress.updated.is_some_and(|before| facts.updated > before)
            || progress.available.is_some_and(|before| available > before)
            || progress.old.is_some_and(|before| old < before);
        if has_moved {
            progress.last_progress_time = Some(Time(self.now));
        }

        // Keep the best counts so far, so that a pod which flaps does not count as progress.
        progress.updated = progress.updated.max(Some(facts.updated));
        progress.available = progress.available.max(Some(available));
        progress.old = Some(progress.old.map_or(old, |before| before.min(old)));
    }

    fn after_success(&self, progress: &Progress, succeeded: Timestamp) -> Judgement {
        let mut progress = progress.clone();
        if !self.is_current() {
            // Somebody scaled or annotated the workload, so its status is out of date for a moment.
            return self.baking(progress, succeeded);
        }

        let known = self.known_pods();
        // Somebody has changed the pod template, and the release's own pods still serve, so only
        // that change can be failing. A rollback would keep the change, and take the working pods
        // away.
        if pods::own_pods_serve(known) && !self.is_degraded(&progress) {
            let interrupted =
                Progress { bake_since: None, bake_total: None, broken_since: None, ..progress };
            return self.baking(interrupted, succeeded);
        }

        // A few failing pods only interrupt the bake. Their node may be the cause, and if the
        // release is, more will follow.
        let only_few_fail = pods::only_few_fail(known, succeeded, self.facts.max_unavailable);
        if !only_few_fail
            && let Some(message) = pods::keeps_restarting(known, succeeded, self.terms)
        {
            return failed(progress, Failure::new(HealthyReason::BakeFailed, message));
        }

        if self.is_success(&progress) {
            progress.broken_since = None;
            self.start_bake(&mut progress);
            return self.baking(progress, succeeded);
        }

        progress.bake_since = None;
        progress.bake_total = None;
        // While the pods are unknown, `broken_since` is neither set nor cleared, and nothing fails.
        if let Some(pods) = &self.facts.pods {
            let evidence = if only_few_fail {
                None
            } else {
                pods::evidence_against(pods, succeeded, self.terms)
            };
            if let Some(message) = evidence {
                let since = progress.broken_since.get_or_insert(Time(self.now)).0;
                if self.now >= time::after(since, self.terms.fast) {
                    return failed(progress, Failure::new(HealthyReason::BakeFailed, message));
                }
            } else {
                progress.broken_since = None;
            }
        }
        self.baking(progress, succeeded)
    }

    /// Starts the bake, and restarts it whenever a container restarts.
    fn start_bake(&self, progress: &mut Progress) {
        if self.terms.awaits_resume {
            return;
        }
        if self.old_pods_deadline(progress).is_some() {
            progress.bake_since = None;
            return;
        }

        let since = progress.bake_since.get_or_insert(Time(self.now)).0;
        if let Some((restarted, _)) = self.last_restart().filter(|(time, _)| *time > since) {
            progress.bake_since = Some(Time(restarted));
            progress.bake_total = None;
        }
    }

    /// Until when the bake waits for the old pods. While they shut down, they may do all the work:
    /// a consumer, for example, keeps its partitions.
    fn old_pods_deadline(&self, progress: &Progress) -> Option<Timestamp> {
        let deadline = time::after(progress.succeeded_time.as_ref()?.0, self.terms.deadline);
        let waits = !self.terms.is_rollback
            && self.terms.bake.as_secs() > 0
            && self.now < deadline
            && pods::old_pods_remain(self.facts.pods.as_deref()?);
        waits.then_some(deadline)
    }

    fn last_restart(&self) -> Option<(Timestamp, String)> {
        pods::last_restart(self.facts.pods.as_deref()?, time::plus(self.now, CLOCK_SKEW))
    }

    /// Decides whether the rollout is still baking, is healthy, or has been unstable for too long.
    fn baking(&self, progress: Progress, succeeded: Timestamp) -> Judgement {
        let bake = self.terms.bake;
        let until = progress.bake_since.as_ref().map(|since| {
            let earlier = progress.bake_total.unwrap_or_default();
            let remaining = bake.as_secs().saturating_sub(earlier.as_secs());
            time::after(since.0, Duration::from_secs(remaining))
        });
        if self.is_success(&progress) && until.is_some_and(|until| self.now >= until) {
            // Only pods show restarts, and an operator that has just started has not listed them
            // yet.
            let waits = self.facts.pods_pending && bake.as_secs() > 0;
            let state = if waits { RolloutState::Baking { until } } else { RolloutState::Healthy };
            return Judgement { state, progress, wake: None };
        }

        let unstable = self.unstable_at(succeeded);
        // If the bake only began after that time, the operator was not watching and saw no
        // instability. A status that the controller has not updated yet does not count against the
        // workload either. And only the pods show whether the release or the cluster is at fault.
        let is_late_bake = progress.bake_since.as_ref().is_some_and(|since| since.0 >= unstable);
        if self.now >= unstable && self.is_current() && !is_late_bake && !self.facts.pods_pending {
            let failure = self.instability(&progress, succeeded);
            return failed(progress, failure);
        }

        let broken =
            progress.broken_since.as_ref().map(|since| time::after(since.0, self.terms.fast));
        // A time may be past, for example while the pods are unknown. Waking for it would decide
        // nothing.
        let times = [until, broken, Some(unstable), self.old_pods_deadline(&progress)];
        let wake = times.into_iter().flatten().filter(|time| *time > self.now).min();
        Judgement { state: RolloutState::Baking { until }, progress, wake }
    }

    /// When a rollout fails if its bake has still not ended. Until then, there is time for three
    /// bakes and one deadline.
    fn unstable_at(&self, succeeded: Timestamp) -> Timestamp {
        let window = time::signed(self.terms.bake)
            .saturating_mul(3)
            .saturating_add(time::signed(self.terms.deadline))
            .saturating_add(self.facts.min_ready())
            .saturating_add(time::signed(self.terms.resume));
        self.with_time_for_replacements(time::plus(succeeded, window), succeeded)
    }

    /// The failure of a rollout whose bake never ended.
    fn instability(&self, progress: &Progress, succeeded: Timestamp) -> Failure {
        let bake = self.terms.bake;
        let summary = format!("the pods were never continuously available for {bake}");
        let restart = self.last_restart().filter(|(time, _)| *time > succeeded);

        // A restart that is more than a bake ago is not what keeps the bake from ending.
        let is_restarting =
            restart.as_ref().is_some_and(|(time, _)| self.now < time::after(*time, bake));
        if !is_restarting && let Some((reason, cause)) = self.disruption(progress, succeeded) {
            let not_started = Some(ContainersStartedReason::EnvironmentNotReady);
            return Failure { reason, message: format!("{summary}; {cause}"), not_started };
        }

        let message = match restart {
            Some((_, restart)) => format!("{summary}; {restart}"),
            None => summary,
        };
        Failure::new(HealthyReason::BakeUnstable, message)
    }

    /// Extends `limit` so that a replacement pod which started late has time to become ready and to
    /// bake. The extension is at most one deadline plus one bake, however many pods are replaced.
    fn with_time_for_replacements(&self, limit: Timestamp, succeeded: Timestamp) -> Timestamp {
        let pods = self.known_pods();
        let Some(started) = pods::last_replacement(pods, succeeded) else { return limit };
        let ready = time::after(started.min(limit), self.terms.deadline);
        time::after(ready, self.terms.bake).max(limit)
    }

    /// Why pods are missing from the bake, if the cluster is the cause and not the release.
    fn disruption(
        &self,
        progress: &Progress,
        succeeded: Timestamp,
    ) -> Option<(HealthyReason, String)> {
        let pods = self.known_pods();
        if self.is_success(progress)
            || pods::evidence_against(pods, succeeded, self.terms).is_some()
        {
            return None;
        }
        if let Some(Trouble { kind, message }) = pods::trouble(self.facts) {
            return (kind != TroubleKind::Crash).then(|| (kind.healthy_reason(), message));
        }

        let cause = if let Some(unready) = pods::unready(pods, self.terms) {
            if !unready.never_started {
                return None;
            }
            unready.cause
        } else {
            let lost = pods.iter().find(|pod| pod.is_new && pod.disrupted)?;
            format!("pod {} was evicted, or its node is lost", lost.name)
        };
        Some((HealthyReason::BakeUnstable, cause))
    }

    /// The total time baked so far.
    fn baked(&self, progress: &Progress) -> Duration {
        let current = match &progress.bake_since {
            Some(since) => time::unsigned(time::between(since.0, self.now)),
            None => Duration::default(),
        };
        let before = progress.bake_total.unwrap_or_default();
        Duration::from_secs(before.as_secs().saturating_add(current.as_secs()))
    }
}

/// A paused rollout runs no deadline and no bake. Both start over when it resumes.
fn paused(progress: &Progress) -> Judgement {
    let progress = Progress {
        last_progress_time: None,
        succeeded_time: None,
        bake_since: None,
        bake_total: None,
        broken_since: None,
        ..progress.clone()
    };
    Judgement { state: RolloutState::Paused, progress, wake: None }
}

fn failed(progress: Progress, failure: Failure) -> Judgement {
    Judgement { state: RolloutState::Failed(failure), progress, wake: None }
}
