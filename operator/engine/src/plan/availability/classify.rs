//! Classifies the target's availability.

use belay_api::{Release, annotations::Mode, conditions::AVAILABLE, target::Note};
use jiff::{SignedDuration, Timestamp};

use super::healthy_template;
use crate::{
    history::{
        condition, has_failed, has_outage_without_note, is_healthy, is_unavailable, open_activation,
    },
    judge::{PodFacts, Shortage, health, only_ended_pods, pods},
    plan::{
        findings::{Findings, Stall},
        target_view::Target,
    },
    support::time,
};

/// Describes an outage.
pub(super) const UNAVAILABLE: &str = "too few pods have been available for over a minute";

/// How long a workload must be unavailable before Belay reports it. This also bounds the writes
/// for a workload that flaps.
const LOST_AFTER: SignedDuration = SignedDuration::from_mins(1);
/// How long its pods must be Ready again before Belay reports that.
const BACK_AFTER: SignedDuration = SignedDuration::from_secs(10);

/// The state of the target. Each text says what is wrong with the pods.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::plan) enum TargetAvailability {
    /// There is no outage. Pods may have been missing for less than a minute, or be replaced by a
    /// rollout that has no verdict yet.
    Serving,
    /// Too few pods have been available for over a minute, but they are only starting.
    Starting,
    /// A healthy version has lost its pods, and its Release does not say so yet. Only this state
    /// lets a policy act.
    Lost(String),
    /// Any other outage, or one that goes on.
    Down(String),
    /// An outage has ended, and is still stored.
    Recovered,
}

/// What is known about the pods outside the judgement of a rollout.
pub(in crate::plan) struct Assessment {
    pub(in crate::plan) availability: TargetAvailability,
    /// Describes a pod of a healthy version that keeps crashing, even if enough others serve.
    pub(super) crash_loop: Option<String>,
}

/// A pod of the active Release keeps crashing.
struct CrashLoop {
    message: String,
    /// Since when pods have been crashing, if too few others are known to be left.
    outage_since: Option<Timestamp>,
}

/// Why a workload has had too few available pods for over a minute.
enum ShortageCause {
    PodsAreStarting,
    PodsHaveFailed,
}

/// Classifies the target. While Belay only observes it, an outage can end, but not begin.
pub(in crate::plan) fn assess(target: &Target<'_>, findings: &mut Findings) -> Assessment {
    let is_judging = target.has_pods()
        && target.settings.mode != Mode::Observe
        && target.why_read_only().is_none();
    let running = target.active.filter(|active| is_judging && open_activation(active).is_some());
    let healthy = running.filter(|active| is_healthy(active));

    let crash_loop = healthy.and_then(|_| find_crash_loop(target, findings));
    let facts = &target.workload.rollout;
    let lacks_pods = facts.available < facts.desired_replicas || facts.is_unfinished();
    if crash_loop.is_some() || (healthy.is_some() && lacks_pods) {
        findings.watch_pods();
    }

    // A policy acts at that time, although no pod may change.
    findings.wake_if_set(image_suspected_from(target).filter(|from| target.now < *from));

    let is_stuck = is_judging && has_had_only_ended_pods(target, findings);
    let availability = classify(target, running, crash_loop.as_ref(), is_stuck, findings);
    Assessment { availability, crash_loop: crash_loop.map(|crash_loop| crash_loop.message) }
}

fn classify(
    target: &Target<'_>,
    running: Option<&Release>,
    crash_loop: Option<&CrashLoop>,
    is_stuck: bool,
    findings: &mut Findings,
) -> TargetAvailability {
    use TargetAvailability::{Down, Lost, Recovered, Serving, Starting};

    let is_known = target.stored_conditions.note(Note::Outage).is_some()
        || has_outage_without_note(target.stored_status, target.releases());
    if is_known {
        if serves_again(target, findings) {
            return Recovered;
        }
        findings.watch_pods();
    }

    let available = running.filter(|active| is_healthy(active) && !is_unavailable(active));
    // A failure that Belay undoes has notifications of its own.
    let left_failed = running.filter(|active| has_failed(active) && !is_being_undone(target));
    let shortage =
        available.or(left_failed).and_then(|judged| find_shortage(target, judged, findings));

    let crashing_since = crash_loop.and_then(|crash_loop| crash_loop.outage_since);
    let keeps_crashing = crashing_since.is_some_and(|since| is_overdue(target, since, findings));
    let has_failed = keeps_crashing || matches!(shortage, Some(ShortageCause::PodsHaveFailed));

    if has_failed && available.is_some() {
        Lost(describe(target))
    } else if has_failed || is_stuck || is_known {
        Down(describe(target))
    } else if shortage.is_some() {
        Starting
    } else {
        Serving
    }
}

/// Whether a Rollback is under way, and no write holds it up.
fn is_being_undone(target: &Target<'_>) -> bool {
    let stall = target.stored_conditions.stalled_by(&[Stall::WriteRefused, Stall::WriteFailed]);
    target.history.has_rollback_under_way() && stall.is_none()
}

/// Describes an outage. Its text stays while the pods are unknown, or Ready for a moment.
fn describe(target: &Target<'_>) -> String {
    let is_cause_visible = target.pods().is_some() && target.pod_cause().is_some();
    if !is_cause_visible && let Some(noted) = target.stored_conditions.note(Note::Outage) {
        return noted.message.to_owned();
    }

    match target.describe_pod_cause() {
        Some(cause) => format!("{UNAVAILABLE}: {cause}"),
        None => UNAVAILABLE.to_owned(),
    }
}

fn is_overdue(target: &Target<'_>, since: Timestamp, findings: &mut Findings) -> bool {
    findings.is_due_or_wake(time::after_signed(since, LOST_AFTER), target.now)
}

/// Whether an outage is over: there are no replicas, or enough pods are known to serve.
fn serves_again(target: &Target<'_>, findings: &mut Findings) -> bool {
    if !target.has_pods() {
        return true;
    }
    let Some(pods) = target.pods() else { return false };
    // With `minReadySeconds`, Ready pods are not available yet, and would begin another outage.
    if unavailable_since(target).is_some() {
        return false;
    }

    let serving = pods.iter().filter(|pod| is_serving(target, pod, findings));
    serving.count() >= usize::try_from(needed_pods(target)).unwrap_or_default()
}

/// Whether a pod of any template has been Ready for some time, and not only between two crashes.
fn is_serving(target: &Target<'_>, pod: &PodFacts, findings: &mut Findings) -> bool {
    if !pod.ready || pod.deleting || pod.disrupted {
        return false;
    }

    let min_uptime = Some(target.operator.timings.early_failure_after);
    let crash_loops = health::find_crash_loops([pod], min_uptime, target.now);
    findings.wake_if_set(crash_loops.wake);

    let ready_since = pod.ready_changed.unwrap_or(pod.created);
    crash_loops.pods.is_empty()
        && findings.is_due_or_wake(time::after_signed(ready_since, BACK_AFTER), target.now)
}

/// The replicas, less those that the strategy allows to be unavailable, but at least one.
fn needed_pods(target: &Target<'_>) -> i32 {
    let facts = &target.workload.rollout;
    facts.desired_replicas.saturating_sub(facts.max_unavailable).max(1)
}

/// Finds a crash loop. Its pod may be Ready between two crashes, so the note `CrashLoop` remembers
/// it.
fn find_crash_loop(target: &Target<'_>, findings: &mut Findings) -> Option<CrashLoop> {
    let noted = target.stored_conditions.note(Note::CrashLoop);
    let Some(observed) = target.pods() else {
        let message = noted?.message.to_owned();
        findings.note(Note::CrashLoop, &message);
        return Some(CrashLoop { message, outage_since: None });
    };

    // A loop that is already noted ends only when its container has run for some time.
    let min_uptime = noted.map(|_| target.operator.timings.early_failure_after);
    let crash_loops = health::find_crash_loops(pods::new_pods(observed), min_uptime, target.now);
    findings.wake_if_set(crash_loops.wake);

    // The pods that a rollout has added come on top of the replicas.
    let facts = &target.workload.rollout;
    let spare = facts.replicas.max(facts.desired_replicas).saturating_sub(needed_pods(target));
    let is_outage = crash_loops.pods.len() > usize::try_from(spare).unwrap_or_default();
    let since = noted.map_or(target.now, |note| note.since);

    let looping = crash_loops.pods.into_iter().min()?;
    let message = target.describe_pod_cause().unwrap_or(looping);
    findings.note(Note::CrashLoop, &message);
    Some(CrashLoop { message, outage_since: is_outage.then_some(since) })
}

/// Finds out whether too few pods have been available for a minute since the verdict on `judged`.
fn find_shortage(
    target: &Target<'_>,
    judged: &Release,
    findings: &mut Findings,
) -> Option<ShortageCause> {
    let mut unavailable_since = unavailable_since(target)?;
    findings.watch_pods();
    if !target.workload.rollout.dates_shortage() {
        findings.note(Note::PodsMissing, "too few pods are available");
        unavailable_since = unavailable_since.min(target.noted_since(Note::PodsMissing));
    }

    // Time before the verdict does not count, because the verdict has covered it.
    let judged_at = condition(judged, "Healthy")
        .map_or(Timestamp::MIN, |healthy| healthy.last_transition_time.0);
    let lost_at = unavailable_since.max(judged_at);
    if !is_overdue(target, lost_at, findings) {
        return None;
    }

    // New pods, as after a scale-up, get the whole deadline to start.
    let deadline = target.settings.deadline;
    let starting_until = if awaits_new_pods(target) {
        Some(time::after(lost_at, deadline))
    } else {
        let pods = target.pods().unwrap_or_default();
        Shortage { facts: &target.workload.rollout, pods, since: lost_at, deadline }
            .starting_until(judged_at)
    };
    if starting_until.is_some_and(|until| !findings.is_due_or_wake(until, target.now)) {
        return Some(ShortageCause::PodsAreStarting);
    }
    Some(ShortageCause::PodsHaveFailed)
}

/// Whether the pods have not been listed yet, or a rollout first waits for the old ones to stop.
pub(super) fn awaits_new_pods(target: &Target<'_>) -> bool {
    let facts = &target.workload.rollout;
    // Between the last old pod and the first new one, only the template shows a `Recreate` rollout.
    let is_rolling_out = facts.is_unfinished()
        || healthy_template::is_changing(target)
        || !target.last_seen_pods().is_empty();
    let stops_old_pods = is_rolling_out
        && facts.rolls_with_downtime()
        && facts.replica_failure.is_none()
        && target.pods().is_some_and(|pods| pods.iter().all(|pod| !pod.is_new));
    target.observed.limitations.pods_pending || stops_old_pods
}

/// From when on another image may end the active Release's unavailability. Returns `None` if no
/// pod is known to fail in such a way.
pub(in crate::plan) fn image_suspected_from(target: &Target<'_>) -> Option<Timestamp> {
    let active = target.active.filter(|active| is_unavailable(active))?;
    let shortage = Shortage {
        facts: &target.workload.rollout,
        pods: target.pods()?,
        since: condition(active, AVAILABLE)?.last_transition_time.0,
        deadline: target.settings.deadline,
    };

    let crash_loop = target.stored_conditions.note(Note::CrashLoop);
    let min_uptime = crash_loop.map(|_| target.operator.timings.early_failure_after);
    shortage.image_suspected_from(&target.settings.containers, min_uptime, target.now)
}

/// Whether a `Recreate` Deployment has had only ended pods for a minute. Nothing in the cluster
/// shows when its last running pod went, so the note `OnlyEndedPods` remembers that.
fn has_had_only_ended_pods(target: &Target<'_>, findings: &mut Findings) -> bool {
    let noted = target.stored_conditions.note(Note::OnlyEndedPods);
    let are_pods_known = target.pods().is_some();
    let is_stuck = if are_pods_known {
        only_ended_pods(&target.rollout_facts()).is_some()
    } else {
        noted.is_some()
    };
    if !is_stuck {
        return false;
    }

    findings.note(Note::OnlyEndedPods, "only pods that have ended are left");
    findings.watch_pods();
    are_pods_known && is_overdue(target, noted.map_or(target.now, |note| note.since), findings)
}

/// Since when the workload's controller has reported too few available pods, if it does now.
fn unavailable_since(target: &Target<'_>) -> Option<Timestamp> {
    let facts = &target.workload.rollout;
    let reported = facts.availability?;
    if !facts.is_observed() || reported.available {
        return None;
    }
    Some(reported.since.unwrap_or(Timestamp::MIN))
}
