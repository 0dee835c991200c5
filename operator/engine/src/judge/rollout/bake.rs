//! Judges the bake: the time after a rollout has succeeded, during which its pods must stay
//! available.
//!
//! Pods also go missing for reasons outside the release, such as a node that is drained. So a
//! missing pod only makes the bake start over. The release fails if its own pods show that it is
//! broken, or if the bake has not ended after several tries.
//!
//! `Progress` stores three times for this. `bake_since` is when the current stretch of the bake
//! began. `bake_total` is the time that was baked before the workload was scaled to zero, which
//! still counts. `broken_since` is when the pods began to show that the release is broken.

use belay_api::{
    Duration,
    reasons::{ContainersStartedReason, HealthyReason},
    release::Progress,
};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::{Judge, failed};
use crate::{
    judge::{
        Judgement, RolloutFailure, RolloutState, Trouble, TroubleKind,
        pods::{self, Restart},
    },
    support::time,
};

/// How far ahead a node's clock may be. A restart with a later timestamp is ignored until then.
const CLOCK_SKEW: SignedDuration = SignedDuration::from_mins(1);
/// For how many bakes there is time before a rollout counts as unstable.
const BAKE_TRIES: i32 = 3;

/// Why pods are missing from the bake, if the cluster is the cause and not the release.
struct Disruption {
    reason: HealthyReason,
    cause: String,
}

impl Judge<'_> {
    /// Judges a rollout whose new pods were all available at the time `succeeded`.
    pub(super) fn judge_after_success(
        &self,
        progress: &Progress,
        succeeded: Timestamp,
    ) -> Judgement {
        let mut progress = progress.clone();
        if !self.is_status_current() {
            // Somebody scaled or annotated the workload, so its status is out of date for a moment.
            return self.judge_bake(progress, succeeded);
        }

        let known_pods = self.known_pods();
        // Somebody has changed the pod template, and the release's own pods still serve, so only
        // that change can be failing. A rollback would keep the change, and take the working pods
        // away.
        if pods::earlier_template_serves(known_pods) && !self.is_degraded(&progress) {
            let interrupted =
                Progress { bake_since: None, bake_total: None, broken_since: None, ..progress };
            return self.judge_bake(interrupted, succeeded);
        }

        // A few failing pods only interrupt the bake. Their node may be the cause, and if the
        // release is, more will follow.
        let only_few_fail = pods::only_few_fail(known_pods, succeeded, self.facts.max_unavailable);
        if !only_few_fail
            && let Some(message) = pods::describe_restarting_pod(known_pods, succeeded, self.limits)
        {
            return failed(progress, RolloutFailure::new(HealthyReason::BakeFailed, message));
        }
        if !only_few_fail && let Some(ending) = pods::find_ending_pods(known_pods, self.limits) {
            return failed(progress, ending.failure);
        }

        if self.is_rolled_out(&progress) {
            progress.broken_since = None;
            self.start_bake(&mut progress);
            return self.judge_bake(progress, succeeded);
        }

        progress.bake_since = None;
        progress.bake_total = None;
        // While the pods are unknown, `broken_since` is neither set nor cleared, and nothing fails.
        if self.facts.pods.is_none() {
            return self.judge_bake(progress, succeeded);
        }

        if !only_few_fail
            && let Some(message) = pods::evidence_against(known_pods, succeeded, self.limits)
        {
            let broken_since = progress.broken_since.get_or_insert(Time(self.now)).0;
            if self.now >= time::after(broken_since, self.limits.early_failure_after) {
                return failed(progress, RolloutFailure::new(HealthyReason::BakeFailed, message));
            }
        } else {
            progress.broken_since = None;
        }
        self.judge_bake(progress, succeeded)
    }

    /// Starts the bake, and restarts it whenever a container restarts.
    pub(super) fn start_bake(&self, progress: &mut Progress) {
        // The bake should test the release with autoscaling at work, so it begins only once KEDA
        // has resumed after Belay's pause.
        if self.limits.awaits_autoscaling {
            return;
        }
        if self.old_pods_deadline(progress).is_some() {
            progress.bake_since = None;
            return;
        }

        let since = progress.bake_since.get_or_insert(Time(self.now)).0;
        if let Some(restart) = self.last_restart_after(since) {
            progress.bake_since = Some(Time(restart.time));
            progress.bake_total = None;
        }
    }

    /// Until when the bake waits for the old pods. While they shut down, they may do all the work:
    /// a consumer, for example, keeps its partitions.
    fn old_pods_deadline(&self, progress: &Progress) -> Option<Timestamp> {
        // A rollback must end quickly, and without a bake there is nothing to delay.
        if self.limits.is_rollback || self.limits.bake.as_secs() == 0 {
            return None;
        }

        let succeeded = progress.succeeded_time.as_ref()?.0;
        let deadline = time::after(succeeded, self.limits.deadline);
        let is_waiting = self.now < deadline && pods::old_pods_remain(self.known_pods());
        if is_waiting { Some(deadline) } else { None }
    }

    fn last_restart_after(&self, since: Timestamp) -> Option<Restart> {
        let restart =
            pods::last_restart(self.known_pods(), time::after_signed(self.now, CLOCK_SKEW))?;
        if restart.time > since { Some(restart) } else { None }
    }

    /// Decides whether the rollout is still baking, is healthy, or has been unstable for too long.
    pub(super) fn judge_bake(&self, progress: Progress, succeeded: Timestamp) -> Judgement {
        let until = self.bake_end(&progress);
        if self.is_rolled_out(&progress) && until.is_some_and(|until| self.now >= until) {
            // Only pods show restarts, and an operator that has just started has not listed them
            // yet.
            let awaits_pods = self.facts.pods_pending && self.limits.bake.as_secs() > 0;
            let state =
                if awaits_pods { RolloutState::Baking { until } } else { RolloutState::Healthy };
            return Judgement { state, progress, wake: None };
        }

        let unstable_at = self.unstable_at(succeeded);
        // If the bake only began after that time, the operator was not watching and saw no
        // instability.
        let began_late = progress.bake_since.as_ref().is_some_and(|since| since.0 >= unstable_at);
        // A status that the controller has not updated yet does not count against the workload. And
        // only the pods show whether the release or the cluster is at fault.
        let has_evidence = self.is_status_current() && !self.facts.pods_pending;
        if self.now >= unstable_at && has_evidence && !began_late {
            let failure = self.instability_failure(&progress, succeeded);
            return failed(progress, failure);
        }

        let fails_at = progress
            .broken_since
            .as_ref()
            .map(|since| time::after(since.0, self.limits.early_failure_after));
        // A time may be past, for example while the pods are unknown. Waking for it would decide
        // nothing.
        let times = [until, fails_at, Some(unstable_at), self.old_pods_deadline(&progress)];
        let wake = times.into_iter().flatten().filter(|time| *time > self.now).min();
        Judgement { state: RolloutState::Baking { until }, progress, wake }
    }

    /// When the bake ends. Returns `None` while it is interrupted.
    fn bake_end(&self, progress: &Progress) -> Option<Timestamp> {
        let since = progress.bake_since.as_ref()?.0;
        let baked_earlier = progress.bake_total.unwrap_or_default();
        let remaining = self.limits.bake.as_secs().saturating_sub(baked_earlier.as_secs());
        Some(time::after(since, Duration::from_secs(remaining)))
    }

    /// When a rollout fails if its bake has still not ended. Until then, there is time for several
    /// bakes and one deadline.
    fn unstable_at(&self, succeeded: Timestamp) -> Timestamp {
        let allowed = time::signed(self.limits.bake)
            .saturating_mul(BAKE_TRIES)
            .saturating_add(time::signed(self.limits.deadline))
            .saturating_add(self.facts.min_ready())
            .saturating_add(time::signed(self.limits.autoscaling_timeout));
        let limit = time::after_signed(succeeded, allowed);

        // A replacement pod that started late gets time to become ready and to bake. That adds at
        // most one deadline and one bake, however many pods are replaced.
        let Some(started) = pods::last_replacement(self.known_pods(), succeeded) else {
            return limit;
        };
        let ready = time::after(started.min(limit), self.limits.deadline);
        time::after(ready, self.limits.bake).max(limit)
    }

    /// The failure of a rollout whose bake never ended.
    fn instability_failure(&self, progress: &Progress, succeeded: Timestamp) -> RolloutFailure {
        let bake = self.limits.bake;
        let summary = format!("the pods were never continuously available for {bake}");
        let restart = self.last_restart_after(succeeded);

        // A restart that is more than a bake ago is not what keeps the bake from ending.
        let is_restarting =
            restart.as_ref().is_some_and(|restart| self.now < time::after(restart.time, bake));
        if !is_restarting && let Some(disruption) = self.disruption(progress, succeeded) {
            return RolloutFailure {
                reason: disruption.reason,
                message: format!("{summary}; {}", disruption.cause),
                not_started: Some(ContainersStartedReason::EnvironmentNotReady),
                quotes_ended_pod: false,
            };
        }

        let message = match restart {
            Some(restart) => format!("{summary}; {}", restart.description),
            None => summary,
        };
        RolloutFailure::new(HealthyReason::BakeUnstable, message)
    }

    fn disruption(&self, progress: &Progress, succeeded: Timestamp) -> Option<Disruption> {
        let known_pods = self.known_pods();
        // The cluster is not the cause if no pod is missing, or if one shows that the release is
        // broken.
        if self.is_rolled_out(progress)
            || pods::evidence_against(known_pods, succeeded, self.limits).is_some()
        {
            return None;
        }

        if let Some(Trouble { kind, message }) =
            pods::find_trouble(self.facts, &self.limits.followed_containers)
        {
            if kind == TroubleKind::Crash {
                return None;
            }
            return Some(Disruption { reason: kind.healthy_reason(), cause: message });
        }

        let cause = match pods::explain_unready(known_pods, self.limits) {
            Some(unready) if unready.never_started => unready.cause,
            // The release has started in this pod, so it may be why the pod is not ready.
            Some(_) => return None,
            None => {
                let lost = known_pods.iter().find(|pod| pod.is_new && pod.disrupted)?;
                format!("pod {} was evicted or rejected, or its node is lost", lost.name)
            }
        };
        Some(Disruption { reason: HealthyReason::BakeUnstable, cause })
    }

    /// The total time baked so far.
    pub(super) fn baked_time(&self, progress: &Progress) -> Duration {
        let current = match &progress.bake_since {
            Some(since) => time::unsigned(time::between(since.0, self.now)),
            None => Duration::default(),
        };
        let earlier = progress.bake_total.unwrap_or_default();
        Duration::from_secs(earlier.as_secs().saturating_add(current.as_secs()))
    }
}
