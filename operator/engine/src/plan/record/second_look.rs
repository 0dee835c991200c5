//! Completes the comparison for a failed release with the pods of the version that Belay went back
//! to.
//!
//! If the old pods were gone or failing at the time of the failure, nothing showed whether the
//! release was to blame. The Rollback's pods show it. If they fail too, the release is excused and
//! gets another try. If they serve for a bake's time, it is to blame. The Rollback does not wait
//! for this, and the release stays blocked meanwhile.

use std::slice;

use belay_api::{
    Release,
    conditions::CONTAINERS_STARTED,
    reasons::{AtFaultReason, BlockedReason, HealthyReason},
};
use jiff::{SignedDuration, Timestamp};

use super::comparison;
use crate::{
    block::Block,
    history::{
        Evidence, end_time, excuse, from_release_name, has_failed, healthy_since, is_healthy,
        is_system, last_activation, reason, succeeded_time, tag,
    },
    judge::{Comparison, ContainerFacts, PodFacts, PodSample, health, is_environmental, pods},
    plan::{
        Step,
        common::objects::{update_release, write_block},
        findings::Findings,
        target::Target,
    },
    time,
};

/// Pods that recover together report it up to one default probe period apart.
const PROBE_PERIOD: SignedDuration = SignedDuration::from_secs(10);

pub(super) fn record(target: &Target<'_>, findings: &mut Findings) -> Option<Step> {
    let previous = target.active?;
    let rollback = target.history.rollback_to(previous).filter(|rollback| is_system(rollback))?;
    let release = target.history.release(from_release_name(rollback)?)?;
    let run = last_activation(release)?;
    let block = target.block_of_run(release, run.ordinal)?;
    let started = run.start_time.0;
    let rolled_back = end_time(run)?;
    let look = SecondLook { target, release, previous, started, rolled_back };

    let stored = Comparison::from_release(release, &target.settings.prefix);
    let Some(stored) = stored.filter(|stored| stored.ordinal == run.ordinal) else {
        if excuse(release).is_some() || target.evidence(release) == Evidence::Excused {
            return None;
        }
        // A policy, an analysis or an earlier version of Belay left it without counting its pods.
        let uncounted = Comparison { ordinal: run.ordinal, ..Comparison::default() };
        let new = look.update(&uncounted, findings).filter(|new| !new.did_worse())?;
        return Some(comparison::write(release, &new));
    };

    update_release(release, |status| {
        comparison::copy_finding(Some(&stored), tag(previous), status, target.now);
    })
    .or_else(|| adjust_block(target, release, block))
    .or_else(|| Some(comparison::write(release, &look.update(&stored, findings)?)))
}

/// Gives the block the length that follows from the finding.
fn adjust_block(target: &Target<'_>, release: &Release, block: &Block) -> Option<Step> {
    // A user's Rollback that is under way means that the block is to stay.
    if !target.history.pending_rollbacks().all(is_system) {
        return None;
    }

    let (reason, until) = match block.reason {
        BlockedReason::RolloutFailed | BlockedReason::RolledBack if excuse(release).is_some() => {
            (BlockedReason::BlockedTemporarily, target.next_try(release, block.count))
        }
        BlockedReason::BlockedTemporarily if target.evidence(release) == Evidence::Faulty => {
            (BlockedReason::RolloutFailed, None)
        }
        _ => return None,
    };
    Some(write_block(release, &Block { reason, until, ..block.clone() }))
}

/// A failed run, and the version that Belay has rolled back to.
struct SecondLook<'l> {
    target: &'l Target<'l>,
    /// The Release that failed.
    release: &'l Release,
    previous: &'l Release,
    /// When the failed run began.
    started: Timestamp,
    rolled_back: Timestamp,
}

impl SecondLook<'_> {
    /// The comparison, if there is something new to store.
    fn update(&self, stored: &Comparison, findings: &mut Findings) -> Option<Comparison> {
        if stored.is_final() {
            return None;
        }
        let target = self.target;
        let observed = target.pods().unwrap_or_default();
        let at_present =
            PodSample::from_pods(pods::new_pods(observed), |pod| pod.is_failing(self.rolled_back));

        if let Some(healthy) = healthy_since(self.previous)
            && findings.is_due_or_wake(time::after(healthy, target.config.bake), target.now)
        {
            // Old pods that recover only after the release's pods have gone count against it.
            return Some(if stored.provisional && stored.release_gone.is_none() {
                conclude(stored, AtFaultReason::PreviousFailedToo, stored.previous.clone())
            } else {
                conclude(stored, AtFaultReason::DidWorse, at_present)
            });
        }

        if target.has_pods() {
            findings.watch_pods();
        }
        if target.observed.limitations.pods_pending {
            return None;
        }
        self.compare_before_bake_ends(stored, observed, at_present, findings)
    }

    /// What the pods show before the previous version has served for a bake's time.
    fn compare_before_bake_ends(
        &self,
        stored: &Comparison,
        observed: &[PodFacts],
        at_present: PodSample,
        findings: &mut Findings,
    ) -> Option<Comparison> {
        // If the rollback keeps pods from before the release, only the image had changed.
        let keeps_old_pods = pods::new_pods(observed).any(|pod| pod.created < self.started);
        let is_undecided = stored.finding.is_none();
        if is_undecided && keeps_old_pods && stored.previous.serves() {
            return Some(conclude(stored, AtFaultReason::DidWorse, stored.previous.clone()));
        }

        // The release's pods may have made the old ones fail, for example by overloading a
        // database. So the old ones get time to recover once they are alone.
        let are_alone = keeps_old_pods && self.pods_of_release(observed).next().is_none();
        let unready = PodSample::from_pods(pods::new_pods(observed), |pod| !pod.ready);
        if are_alone && stored.release_gone.is_none() && unready.is_as_bad_as(&stored.release) {
            return Some(Comparison { release_gone: Some(self.target.now), ..stored.clone() });
        }

        let lasting = PodSample::from_pods(pods::new_pods(observed), |pod| {
            self.keeps_failing(pod, stored, findings)
        });
        let new = if lasting.is_as_bad_as(&stored.release) {
            let provisional = keeps_old_pods && !are_alone;
            Comparison {
                provisional,
                ..conclude(stored, AtFaultReason::PreviousFailedToo, lasting)
            }
        } else if is_undecided && self.has_previous_failed(&at_present, stored) {
            let provisional = keeps_old_pods;
            Comparison {
                provisional,
                ..conclude(stored, AtFaultReason::PreviousFailedToo, at_present)
            }
        } else if is_undecided && self.has_release_recovered(observed, &stored.release) {
            conclude(stored, AtFaultReason::PodsRecovered, at_present)
        } else {
            return None;
        };
        (is_undecided || new.is_final()).then_some(new)
    }

    /// The pods that the failed run created, and that still exist.
    fn pods_of_release<'p>(&self, observed: &'p [PodFacts]) -> impl Iterator<Item = &'p PodFacts> {
        let run = self.started..=self.rolled_back;
        observed
            .iter()
            .filter(move |pod| !pod.is_new && !pod.disrupted && run.contains(&pod.created))
    }

    /// Whether the previous version's rollout has failed, although its pods could start.
    fn has_previous_failed(&self, at_present: &PodSample, stored: &Comparison) -> bool {
        let not_started = reason(self.previous, CONTAINERS_STARTED);
        // A missing image or Secret of the previous version says nothing about the release, so it
        // counts as a failure to start even with `fail-fast`.
        let fail_fast = false;
        let has_started = reason(self.previous, "Healthy")
            .is_some_and(|cause| !is_environmental(cause, not_started, fail_fast));
        has_failed(self.previous)
            && has_started
            && (at_present.pods == 0 || at_present.is_as_bad_as(&stored.release))
    }

    /// Whether a pod of the previous version fails for longer than a missed probe or a normal
    /// start. This does not wait for its verdict, because an outage may end before that.
    fn keeps_failing(&self, pod: &PodFacts, stored: &Comparison, findings: &mut Findings) -> bool {
        let now = self.target.now;
        let settle = None;
        let crash_loops = health::find_crash_loops(slice::from_ref(pod), settle, now);
        findings.wake_if_set(crash_loops.wake);
        if !crash_loops.pods.is_empty() {
            // A container may still wait out the back-off of a crash that the release caused.
            let last_runs = pod.containers.iter().filter_map(|container| container.exit.as_ref());
            let last_run = last_runs.filter_map(|exit| exit.started).max();
            return match (stored.release_gone, last_run) {
                (None, _) => true,
                (Some(gone), Some(last_run)) => last_run > gone,
                (Some(gone), None) => {
                    findings.is_due_or_wake(time::plus(gone, self.unready_tolerance()), now)
                }
            };
        }

        let restarts_after_its_bake = |container: &ContainerFacts| {
            container.restarts >= health::REPEATED_RESTARTS
                && healthy_since(self.previous)
                    .is_some_and(|healthy| container.started > Some(healthy))
        };
        pod.containers.iter().any(restarts_after_its_bake)
            || self
                .overdue_at(pod, stored)
                .is_some_and(|overdue| findings.is_due_or_wake(overdue, now))
    }

    /// When a pod that runs without being Ready counts as failed.
    fn overdue_at(&self, pod: &PodFacts, stored: &Comparison) -> Option<Timestamp> {
        let unready = pod.containers.iter().filter(|container| !container.ready);
        let running = unready.filter_map(|container| container.started).min()?;
        let changed = pod.ready_changed.unwrap_or(self.rolled_back);
        let since = running.max(changed).max(stored.release_gone.unwrap_or(Timestamp::MIN));
        if pod.created < self.rolled_back || (changed > running && self.has_rolled_out()) {
            return Some(time::plus(since, self.unready_tolerance()));
        }

        // A new pod is more than slow if it takes longer than the release's whole rollout did. If
        // the release's pods crashed, the pod gets more time. If they were only unready too, a
        // small margin is enough.
        let usual = match succeeded_time(self.release) {
            Some(succeeded) => time::between(self.started, succeeded),
            None => time::signed(self.target.config.deadline),
        };
        let margin =
            if stored.release.crashed { self.unready_tolerance() } else { PROBE_PERIOD / 2 };
        Some(time::plus(time::plus(since, usual), margin))
    }

    /// How long a pod of the release may be unready during its bake.
    fn unready_tolerance(&self) -> SignedDuration {
        time::signed(self.target.settings.timings.early_failure_after)
    }

    fn has_rolled_out(&self) -> bool {
        is_healthy(self.previous) || succeeded_time(self.previous).is_some()
    }

    /// Whether pods that became unready during the bake are Ready again, and no later than those of
    /// the previous version.
    fn has_release_recovered(&self, observed: &[PodFacts], at_verdict: &PodSample) -> bool {
        let was_only_unready = !at_verdict.crashed
            && reason(self.release, "Healthy") == Some(HealthyReason::BakeFailed);
        let has_served_alone = pods::new_pods(observed).any(|pod| {
            let is_long_ago = |changed| time::plus(changed, PROBE_PERIOD) < self.target.now;
            pod.ready && pod.ready_changed.is_some_and(is_long_ago)
        });
        let ready = self.pods_of_release(observed).filter(|pod| pod.ready).count();
        was_only_unready
            && !has_served_alone
            && at_verdict.failed > 0
            && ready > at_verdict.pods.saturating_sub(at_verdict.failed)
            && self.pods_of_release(observed).all(|pod| pod.ready || pod.deleting)
    }
}

/// The stored comparison with its final finding.
fn conclude(stored: &Comparison, finding: AtFaultReason, previous: PodSample) -> Comparison {
    Comparison { previous, finding: Some(finding), provisional: false, ..stored.clone() }
}
