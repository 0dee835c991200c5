//! The criteria for success and failure, and their deadlines.

use belay_api::{
    Duration,
    reasons::{ContainersStartedReason, HealthyReason},
    release::Progress,
};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::{
    Facts, Failure, Judgement, KindFacts, RolloutState, Terms, Trouble, TroubleKind, pods, stuck,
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
    /// Whether the replica counts in the status describe Belay's image.
    ///
    /// This compares with the current generation, which is never below that of Belay's apply. If
    /// somebody else changes the workload, the evidence is only missing for a moment.
    fn is_current(&self) -> bool {
        let facts = self.facts;
        facts.observed_generation >= facts.generation && facts.images_are_stored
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
        // The deadline counts from the end of the old pods' grace period. Store that time, because an old
        // pod disappears a moment before the status shows its successor.
        since.0 = self.old_pods_end().map_or(since.0, |end| end.max(since.0));
        let deadline =
            time::plus(time::after(since.0, self.terms.deadline), self.facts.min_ready());
        let is_degraded = self.is_degraded(&progress);
        let early = self
            .facts
            .pods
            .as_deref()
            .filter(|_| self.is_current())
            .and_then(|pods| pods::early_failure(pods, self.terms, is_degraded));
        let is_late = self.now >= deadline || self.kubernetes_gave_up();
        let stuck_from = stuck::parallel_from(self.facts, self.terms).filter(|at| *at > self.now);
        let mut wake = stuck_from.map_or(deadline, |at| at.min(deadline));
        if let Some(early) = early {
            // Most problems may clear up before the deadline: registries replicate, Secrets arrive and
            // migrations end. An invalid image name never does.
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

    /// When the last grace period of a StatefulSet's old pods ends. A new pod reuses the name of the old
    /// one, so it cannot be created until that is gone.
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
        let own = self.facts.progress_deadline.and_then(|seconds| u64::try_from(seconds).ok());
        let Some((own, last_update)) = own.map(Duration::from_secs).zip(condition.last_update)
        else {
            return false;
        };
        let earliest = time::plus(time::after(self.terms.applied, own), -RESOLUTION);
        self.is_current()
            && condition.reason == "ProgressDeadlineExceeded"
            && last_update >= earliest
            && self.terms.deadline <= own
    }

    fn out_of_time(&self, trouble: Option<Trouble>, progress: &Progress) -> Failure {
        let Facts { updated, wanted, available, .. } = self.facts;
        let known = self.facts.pods.as_deref().unwrap_or_default();
        // A container that is running again after one or two restarts only counts as not ready.
        let trouble = trouble.filter(|one| one.kind != TroubleKind::Crash || pods::is_down(known));
        if let Some(trouble) = trouble {
            return Failure::new(trouble.kind.healthy_reason(), trouble.message);
        }
        let (cause, never_started) = pods::stuck(known, self.terms).unwrap_or_else(|| {
            if let Some(pod) = stuck::unready_old_pods(self.facts, self.terms, self.now).next() {
                let cause =
                    format!("the StatefulSet waits for its old pod {} to be ready", pod.name);
                return (cause, progress.updated.unwrap_or_default() == 0);
            }
            if progress.updated.unwrap_or_default() == 0 {
                let cause = "no new pod was created; old pods may still be ending";
                return (cause.to_owned(), true);
            }
            (format!("{updated} of {wanted} pods are new, {available} available in all"), false)
        });
        Failure {
            reason: HealthyReason::DeadlineExceeded,
            message: format!("no progress for {}: {cause}", self.terms.deadline),
            not_started: never_started.then_some(ContainersStartedReason::EnvironmentNotReady),
        }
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
        let mut moved = false;
        let mut raise = |mark: &mut Option<i32>, value: i32| {
            if mark.is_none_or(|mark| value > mark) {
                // The first observation is not progress. It starts the deadline anyway.
                moved |= mark.is_some();
                *mark = Some(value);
            }
        };
        raise(&mut progress.updated, facts.updated);
        raise(&mut progress.available, available);
        if progress.old.is_none_or(|mark| old < mark) {
            moved |= progress.old.is_some();
            progress.old = Some(old);
        }
        if moved {
            progress.last_progress_time = Some(Time(self.now));
        }
    }

    fn after_success(&self, progress: &Progress, succeeded: Timestamp) -> Judgement {
        let mut progress = progress.clone();
        if !self.is_current() {
            // Somebody scaled or annotated the workload, so its status is out of date for a moment.
            return self.baking(progress, succeeded);
        }
        let known = self.facts.pods.as_deref().unwrap_or_default();
        // Only the pods of somebody else's change can be failing. A rollback would keep that
        // change, and take the working pods away.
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
        let evidence = match self.facts.pods.as_deref() {
            Some(pods) => {
                let evidence = if only_few_fail {
                    None
                } else {
                    pods::evidence_against(pods, succeeded, self.terms)
                };
                if evidence.is_none() {
                    progress.broken_since = None;
                }
                evidence
            }
            // While the pods are unknown, `broken_since` is neither set nor cleared, and nothing
            // fails.
            None => None,
        };
        if let Some(message) = evidence {
            let since = progress.broken_since.get_or_insert(Time(self.now)).0;
            if self.now >= time::after(since, self.terms.fast) {
                return failed(progress, Failure::new(HealthyReason::BakeFailed, message));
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
            // Only pods show restarts, and an operator that has just started has not listed them yet.
            let waits = self.facts.pods_pending && bake.as_secs() > 0;
            let state = if waits { RolloutState::Baking { until } } else { RolloutState::Healthy };
            return Judgement { state, progress, wake: None };
        }
        let window = time::signed(bake)
            .saturating_mul(3)
            .saturating_add(time::signed(self.terms.deadline))
            .saturating_add(self.facts.min_ready())
            .saturating_add(time::signed(self.terms.resume));
        let unstable = self.with_time_for_replacements(time::plus(succeeded, window), succeeded);
        // If the bake only began after this window, the operator was not watching and saw no
        // instability. A status that the controller has not updated yet does not count against the
        // workload either.
        let is_late_bake = progress.bake_since.as_ref().is_some_and(|since| since.0 >= unstable);
        let restart = self.last_restart().filter(|(time, _)| *time > succeeded);
        // Only the pods show whether the release or the cluster is at fault.
        if self.now >= unstable && self.is_current() && !is_late_bake && !self.facts.pods_pending {
            let mut message = format!("the pods were never continuously available for {bake}");
            // A restart before the last bake time is not what keeps the bake from ending.
            let is_restarting =
                restart.as_ref().is_some_and(|(at, _)| self.now < time::after(*at, bake));
            if !is_restarting && let Some((reason, cause)) = self.disruption(&progress, succeeded) {
                let message = format!("{message}; {cause}");
                let not_started = Some(ContainersStartedReason::EnvironmentNotReady);
                return failed(progress, Failure { reason, message, not_started });
            }
            if let Some((_, restart)) = restart {
                message = format!("{message}; {restart}");
            }
            return failed(progress, Failure::new(HealthyReason::BakeUnstable, message));
        }
        let broken =
            progress.broken_since.as_ref().map(|since| time::after(since.0, self.terms.fast));
        // This time is already past if the pods are unknown. Waking for it would decide nothing.
        let broken = broken.filter(|ends| *ends > self.now);
        let wake = [until.filter(|until| *until > self.now), broken].into_iter().flatten().min();
        let unstable = (unstable > self.now).then_some(unstable);
        let wake = [wake, unstable, self.old_pods_deadline(&progress)].into_iter().flatten().min();
        Judgement { state: RolloutState::Baking { until }, progress, wake }
    }

    /// Extends `limit` so that a replacement pod which started late has time to become ready and to bake.
    /// The extension is at most one deadline plus one bake, however many pods are replaced.
    fn with_time_for_replacements(&self, limit: Timestamp, succeeded: Timestamp) -> Timestamp {
        let pods = self.facts.pods.as_deref().unwrap_or_default();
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
        let pods = self.facts.pods.as_deref().unwrap_or_default();
        if self.is_success(progress)
            || pods::evidence_against(pods, succeeded, self.terms).is_some()
        {
            return None;
        }
        if let Some(Trouble { kind, message }) = pods::trouble(self.facts) {
            return (kind != TroubleKind::Crash).then(|| (kind.healthy_reason(), message));
        }
        let cause = if let Some((cause, never_started)) = pods::stuck(pods, self.terms) {
            never_started.then_some(cause)?
        } else {
            let lost = pods.iter().find(|pod| pod.is_new && pod.disrupted)?;
            format!("pod {} was evicted, or its node is lost", lost.name)
        };
        Some((HealthyReason::BakeUnstable, cause))
    }

    /// The total time baked so far.
    fn baked(&self, progress: &Progress) -> Duration {
        let now = match &progress.bake_since {
            Some(since) => time::unsigned(time::between(since.0, self.now)),
            None => Duration::default(),
        };
        let before = progress.bake_total.unwrap_or_default();
        Duration::from_secs(before.as_secs().saturating_add(now.as_secs()))
    }
}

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
