//! Completes the comparison for a failed release with the pods of the version that Belay went back
//! to.
//!
//! If the old pods were gone or failing at the time of the failure, nothing showed whether the
//! release was to blame. The Rollback's pods show it. If they fail too, the release is excused and
//! may get another try. If they serve for a bake's time, it is to blame. The Rollback does not wait
//! for this, and the release stays blocked meanwhile.
//!
//! A comparison goes through the [`State`]s in this way:
//!
//! | in the state | if the previous version's pods | it becomes |
//! | --- | --- | --- |
//! | `Undecided` | have served all along | `Decided`: to blame |
//! | `Undecided` | fail while the release's pods still run | `BothFail` |
//! | `Undecided` | are ready no sooner than the release's | `Decided`: excused |
//! | any | keep failing without the release's pods | `Decided`: excused |
//! | any | lose their readiness twice without the release's pods | `Decided`: excused |
//! | any | lack the same Secret or ConfigMap as the release's | `Decided`: excused |
//! | `BothFail` | still fail when the release's pods have gone | `PreviousFailsAlone` |
//! | `BothFail` | serve for a bake's time | `Decided`: excused |
//! | `Undecided`, `PreviousFailsAlone` | serve for a bake's time | `Decided`: to blame |

use belay_api::{
    Release,
    reasons::{AtFaultReason, BlockedReason, HealthyReason},
};
use jiff::{SignedDuration, Timestamp};

use super::comparison;
use crate::{
    advice::failure,
    history::{
        Evidence, end_time, excuse, from_release_name, has_failed, healthy_since, is_healthy,
        is_system, last_activation, reason, succeeded_time, tag, was_kept_from_starting,
    },
    judge::{ContainerFacts, PodFacts, REPEATED_RESTARTS, health, pods},
    plan::{
        Step,
        common::objects::{update_release, write_block},
        findings::Findings,
        target_view::Target,
    },
    stored::{
        blocked::Block,
        comparison::{Comparison, PodSample},
    },
    support::time,
};

/// Pods that recover together report it up to one default probe period apart.
const PROBE_PERIOD: SignedDuration = SignedDuration::from_secs(10);

/// How far a comparison has come.
#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    /// Nothing has shown yet who is to blame. The release is blamed until something does.
    Undecided,
    /// The old pods have failed beside those of the release. That excuses the release for the
    /// moment, although it may have caused their failure.
    BothFail,
    /// After that, the old pods were still failing when those of the release had gone. If they
    /// recover soon, the release was the cause.
    PreviousFailsAlone,
    /// The finding will not change.
    Decided,
}

impl State {
    fn from_stored(stored: &Comparison) -> Self {
        match (stored.finding, stored.provisional, stored.release_gone) {
            (None, _, _) => Self::Undecided,
            (Some(_), true, None) => Self::BothFail,
            (Some(_), true, Some(_)) => Self::PreviousFailsAlone,
            (Some(_), false, _) => Self::Decided,
        }
    }
}

/// Which pods of the previous version there are to look at.
#[derive(Clone, Copy, PartialEq, Eq)]
enum PreviousPods {
    /// The Rollback has started all of them.
    New,
    /// Some are from before the update, and pods of the release still run beside them.
    OldBesideRelease,
    /// Some are from before the update, and the pods of the release have gone.
    OldAndAlone,
}

/// Returns the next write that completes the comparison, if an automatic Rollback has brought the
/// active Release back.
pub(super) fn record(target: &Target<'_>, findings: &mut Findings) -> Option<Step> {
    let previous = target.active?;
    let rollback = target.history.rollback_to(previous).filter(|rollback| is_system(rollback))?;
    let release = target.history.release(from_release_name(rollback)?)?;
    let run = last_activation(release)?;
    let block = target.block_of_run(release, run.ordinal)?;
    let started = run.start_time.0;
    let rolled_back = end_time(run)?;
    let look = SecondLook { target, release, previous, started, rolled_back };

    let stored = Comparison::from_release(release, &target.operator.prefix);
    let Some(stored) = stored.filter(|stored| stored.ordinal == run.ordinal) else {
        if excuse(release).is_some() || target.evidence(release) == Evidence::Excused {
            return None;
        }
        // The run has no comparison, for example because a policy or an analysis has caused the
        // Rollback. The release is blamed already, so only an excuse is worth storing.
        let empty = Comparison::for_run(release, run.ordinal, &target.operator.prefix);
        let new = look.revise(&empty, findings).filter(|new| !new.did_worse())?;
        return Some(comparison::write(release, &new));
    };

    // The condition and the block first catch up with the stored comparison, before it changes
    // again.
    update_release(release, |status| {
        comparison::copy_finding(Some(&stored), tag(previous), status, target.now);
    })
    .or_else(|| adjust_block(target, release, block))
    .or_else(|| Some(comparison::write(release, &look.revise(&stored, findings)?)))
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
    /// The Release that the Rollback went to, which is the active one.
    previous: &'l Release,
    /// When the failed run began.
    started: Timestamp,
    /// When the failed run ended.
    rolled_back: Timestamp,
}

impl SecondLook<'_> {
    /// Revises the stored comparison by the pods as they are now. Returns `None` if there is
    /// nothing new to store.
    fn revise(&self, stored: &Comparison, findings: &mut Findings) -> Option<Comparison> {
        let state = State::from_stored(stored);
        let target = self.target;
        // Since the Rollback, the "new" pods are those of the previous version.
        let all_pods = target.pods().unwrap_or_default();

        // This also overturns a finding from old pods, which did not have to start.
        let is_blamed = state == State::Undecided || stored.did_worse();
        if is_blamed && !stored.release.crashed {
            let lacking = PodSample::from_pods(pods::new_pods(all_pods), |pod| {
                self.lacks_the_same(stored, pod)
            });
            if lacking.failed > 0 {
                return Some(conclude(stored, AtFaultReason::PreviousFailedToo, lacking));
            }
        }
        if state == State::Decided {
            return None;
        }

        let previous_now =
            PodSample::from_pods(pods::new_pods(all_pods), |pod| pod.is_failing(self.rolled_back));

        if let Some(revised) = self.count_interruption(stored, all_pods) {
            return Some(revised);
        }
        if self.bake_end(stored).is_some_and(|end| findings.is_due_or_wake(end, target.now)) {
            // In `BothFail`, the old pods have recovered beside those of the release, so the
            // release was not the cause.
            return Some(if state == State::BothFail {
                conclude(stored, AtFaultReason::PreviousFailedToo, stored.previous.clone())
            } else {
                conclude(stored, AtFaultReason::DidWorse, previous_now)
            });
        }

        if target.has_pods() {
            findings.watch_pods();
        }
        if target.observed.limitations.pods_pending {
            return None;
        }
        self.compare_before_bake_ends(stored, all_pods, previous_now, findings)
    }

    /// Stores that the previous version's pods have lost their readiness. Once may be a missed
    /// probe. If it happens again, they do not serve throughout either, which excuses the release.
    fn count_interruption(&self, stored: &Comparison, all_pods: &[PodFacts]) -> Option<Comparison> {
        if self.previous_pods(all_pods) == PreviousPods::OldBesideRelease {
            return None;
        }

        // Pods that one interruption hits report it at different times.
        let after = match stored.previous_unready {
            Some(first) => time::after_signed(first, self.unready_tolerance()),
            None => stored.release_gone.unwrap_or(self.rolled_back),
        };
        let unready = PodSample::from_pods(pods::new_pods(all_pods), |pod| {
            pod.lost_readiness_at() > Some(after)
        });
        if !unready.is_as_bad_as(&stored.release) {
            return None;
        }

        if stored.previous_unready.is_some() {
            return Some(conclude(stored, AtFaultReason::PreviousFailedToo, unready));
        }
        let previous_unready =
            pods::new_pods(all_pods).filter_map(PodFacts::lost_readiness_at).max();
        Some(Comparison { previous_unready, ..stored.clone() })
    }

    /// When the previous version will have served for a bake's time. An interruption starts that
    /// over, with enough time to see another one.
    fn bake_end(&self, stored: &Comparison) -> Option<Timestamp> {
        let bake = self.target.settings.bake;
        let end = time::after(healthy_since(self.previous)?, bake);
        let Some(interrupted) = stored.previous_unready else { return Some(end) };

        let wait = time::signed(bake).max(self.unready_tolerance().saturating_mul(2));
        Some(end.max(time::after_signed(interrupted, wait)))
    }

    /// Whether a pod lacks the Secret or ConfigMap that the release's pods lacked.
    fn lacks_the_same(&self, stored: &Comparison, pod: &PodFacts) -> bool {
        let mut errors = pod.containers.iter().filter_map(ContainerFacts::config_error);
        errors.any(|error| stored.had_config_error(error, failure(self.release)))
    }

    /// What the pods show before the previous version has served for a bake's time.
    fn compare_before_bake_ends(
        &self,
        stored: &Comparison,
        all_pods: &[PodFacts],
        previous_now: PodSample,
        findings: &mut Findings,
    ) -> Option<Comparison> {
        let state = State::from_stored(stored);
        let previous_pods = self.previous_pods(all_pods);

        // If the rollback keeps pods from before the release, only the image had changed.
        if state == State::Undecided
            && previous_pods != PreviousPods::New
            && stored.previous.serves()
        {
            return Some(conclude(stored, AtFaultReason::DidWorse, stored.previous.clone()));
        }

        // The release's pods may have made the old ones fail, for example by overloading a
        // database. So the old ones get time to recover, which counts from when they are alone.
        let unready = PodSample::from_pods(pods::new_pods(all_pods), |pod| !pod.ready);
        if previous_pods == PreviousPods::OldAndAlone
            && stored.release_gone.is_none()
            && unready.is_as_bad_as(&stored.release)
        {
            return Some(Comparison { release_gone: Some(self.target.now), ..stored.clone() });
        }

        let failing = PodSample::from_pods(pods::new_pods(all_pods), |pod| {
            self.keeps_failing(pod, stored, findings)
        })
        .with_ended(pods::count_ended(all_pods, |pod| pod.is_new, self.rolled_back));
        if failing.is_as_bad_as(&stored.release) {
            return match (previous_pods, state) {
                (PreviousPods::OldBesideRelease, State::Undecided) => {
                    Some(both_fail(stored, failing))
                }
                (PreviousPods::OldBesideRelease, _) => None,
                _ => Some(conclude(stored, AtFaultReason::PreviousFailedToo, failing)),
            };
        }
        if state != State::Undecided {
            return None;
        }

        // The previous version's failed verdict counts as well, even if its pods have not been
        // failing for long enough to count above.
        if self.has_previous_failed(&previous_now, stored) {
            return Some(match previous_pods {
                PreviousPods::New => {
                    conclude(stored, AtFaultReason::PreviousFailedToo, previous_now)
                }
                _ => both_fail(stored, previous_now),
            });
        }
        if self.has_release_recovered(all_pods, &stored.release) {
            return Some(conclude(stored, AtFaultReason::PodsRecovered, previous_now));
        }
        None
    }

    fn previous_pods(&self, all_pods: &[PodFacts]) -> PreviousPods {
        if pods::new_pods(all_pods).all(|pod| pod.created >= self.started) {
            PreviousPods::New
        } else if self.pods_of_release(all_pods).next().is_some() {
            PreviousPods::OldBesideRelease
        } else {
            PreviousPods::OldAndAlone
        }
    }

    /// The pods that the failed run created, and that still exist.
    fn pods_of_release<'p>(&self, all_pods: &'p [PodFacts]) -> impl Iterator<Item = &'p PodFacts> {
        let run = self.started..=self.rolled_back;
        all_pods
            .iter()
            .filter(move |pod| !pod.is_new && !pod.disrupted && run.contains(&pod.created))
    }

    /// Whether the previous version's rollout has failed, although its pods could start.
    fn has_previous_failed(&self, previous_now: &PodSample, stored: &Comparison) -> bool {
        // An image or a Secret that only the previous version lacks says nothing about the release.
        has_failed(self.previous)
            && !was_kept_from_starting(self.previous)
            && (previous_now.pods == 0 || previous_now.is_as_bad_as(&stored.release))
    }

    /// Whether a pod of the previous version fails for longer than a missed probe or a normal
    /// start. This does not wait for its verdict, because an outage may end before that.
    fn keeps_failing(&self, pod: &PodFacts, stored: &Comparison, findings: &mut Findings) -> bool {
        let now = self.target.now;
        // This looks for a new crash loop. A minimum uptime only prolongs one that is known.
        let min_uptime = None;
        let crash_loops = health::find_crash_loops([pod], min_uptime, now);
        findings.wake_if_set(crash_loops.wake);
        if !crash_loops.pods.is_empty() {
            // A container may still wait out the back-off of a crash that the release caused.
            let exits = pod.containers.iter().filter_map(|container| container.exit.as_ref());
            let last_crashed_start = exits.filter_map(|exit| exit.started).max();
            return match (stored.release_gone, last_crashed_start) {
                (None, _) => true,
                (Some(gone), Some(started)) => started > gone,
                (Some(gone), None) => {
                    findings.is_due_or_wake(time::after_signed(gone, self.unready_tolerance()), now)
                }
            };
        }

        let restarts_after_its_bake = |container: &ContainerFacts| {
            container.restarts >= REPEATED_RESTARTS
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
        let running_since = unready.filter_map(|container| container.started).min()?;
        let unready_since = pod.ready_changed.unwrap_or(self.rolled_back);
        let alone_since = stored.release_gone.unwrap_or(Timestamp::MIN);
        let since = running_since.max(unready_since).max(alone_since);

        // A pod that is not starting for the first time gets as long as a pod gets during a bake.
        let is_old = pod.created < self.rolled_back;
        let has_lost_readiness = unready_since > running_since && self.has_rolled_out();
        if is_old || has_lost_readiness {
            return Some(time::after_signed(since, self.unready_tolerance()));
        }

        // A new pod is more than slow if it takes longer than the release's whole rollout did. If
        // the release's pods crashed, the pod gets more time. If they were only unready too, a
        // small margin is enough.
        let rollout_duration = match succeeded_time(self.release) {
            Some(succeeded) => time::between(self.started, succeeded),
            None => time::signed(self.target.settings.deadline),
        };
        let margin =
            if stored.release.crashed { self.unready_tolerance() } else { PROBE_PERIOD / 2 };
        Some(time::after_signed(time::after_signed(since, rollout_duration), margin))
    }

    /// How long a pod of the release may be unready during its bake.
    fn unready_tolerance(&self) -> SignedDuration {
        time::signed(self.target.operator.timings.early_failure_after)
    }

    /// Whether the Rollback's rollout has completed, although its bake may not have.
    fn has_rolled_out(&self) -> bool {
        is_healthy(self.previous) || succeeded_time(self.previous).is_some()
    }

    /// Whether pods that became unready during the bake are Ready again, and no later than those of
    /// the previous version. `at_verdict` describes the release's pods when it failed.
    fn has_release_recovered(&self, all_pods: &[PodFacts], at_verdict: &PodSample) -> bool {
        let was_only_unready = !at_verdict.crashed
            && reason(self.release, "Healthy") == Some(HealthyReason::BakeFailed);
        let previous_recovered_first = pods::new_pods(all_pods).any(|pod| {
            let is_long_ago = |changed| time::after_signed(changed, PROBE_PERIOD) < self.target.now;
            pod.ready && pod.ready_changed.is_some_and(is_long_ago)
        });
        let ready_now = self.pods_of_release(all_pods).filter(|pod| pod.ready).count();
        let ready_at_verdict = at_verdict.pods.saturating_sub(at_verdict.failed);

        // The Rollback is deleting the release's pods, so not all of them can still become Ready.
        let has_recovered = at_verdict.failed > 0
            && ready_now > ready_at_verdict
            && self.pods_of_release(all_pods).all(|pod| pod.ready || pod.deleting);
        was_only_unready && has_recovered && !previous_recovered_first
    }
}

/// The stored comparison with its final finding.
fn conclude(stored: &Comparison, finding: AtFaultReason, previous: PodSample) -> Comparison {
    Comparison { previous, finding: Some(finding), provisional: false, ..stored.clone() }
}

/// The stored comparison with an excuse that may still be taken back.
fn both_fail(stored: &Comparison, previous: PodSample) -> Comparison {
    Comparison { provisional: true, ..conclude(stored, AtFaultReason::PreviousFailedToo, previous) }
}
