//! Decides whether the best candidate may start now.
//!
//! Selection has already checked the gates at which a lower version may deploy in its place. At the
//! gates here, the target waits for this very version, for example until another rollout has ended.

use belay_api::{
    annotations::AnnotationKey,
    shell::quote,
    target::{Gate, Note, WaitReason},
};
use jiff::{SignedDuration, Timestamp};

use super::{denied, foreign_rollout, select};
use crate::{
    breaker,
    history::{is_written_by_other, tag},
    image::ImageRef,
    judge::RolloutState,
    observed::Accuracy,
    plan::{
        Rollout, deploy,
        findings::{ClosedGate, Findings, Stall},
        group,
        rollback::failure::failed_rollback,
        source::mutable_tag,
        target_view::Target,
        unchecked,
    },
    selection::{Candidate, Obstacle, Selected, Selection},
    support::{message::Message, time},
};

/// How long a publisher may take to push all variants of a version.
const LONGEST_PUSH: SignedDuration = SignedDuration::from_hours(1);

/// A selected version that has passed this module's gates too. No other code can build one, and
/// `prepare` demands one for every update.
pub(crate) struct Cleared(Selected);

impl Cleared {
    pub(crate) fn candidate(&self) -> &Candidate {
        self.0.candidate()
    }
}

/// The versions that a target may go forward to.
#[derive(Default)]
pub(crate) struct Updates {
    /// The candidate that may start now.
    pub(crate) cleared: Option<Box<Cleared>>,
    /// The candidates that a person can approve, because they wait for an approval, a window or the
    /// end of a hold. They are stored as Releases while they wait.
    pub(crate) waiting: Vec<Candidate>,
}

/// The best GitHub release has no image with the suffix of the running one, such as `-alpine`.
struct MissingVariant {
    /// What the user can do about it.
    message: Message,
    since: Timestamp,
}

/// Selects the best candidate and checks this module's gates for it.
pub(super) fn choose(target: &Target<'_>, rollout: &Rollout, findings: &mut Findings) -> Updates {
    let foreign_rollout = foreign_rollout::check(target, rollout, findings);
    let Some(selection) = select::run_with_request(target, findings) else {
        return Updates::default();
    };
    select::report(&selection, findings);
    select::report_wait(target, &selection, findings);
    select::poll_overdue_images(target, &selection, findings);
    report_obstacle(target, &selection, findings);

    let own_rollout = why_in_flight(target, rollout);
    // People must know this before they publish a fix, so it is shown without a candidate too.
    if own_rollout.is_none()
        && !target.settings.is_manual
        && let Some(until) = breaker::open_until(&target.history, target.settings.fail_fast)
    {
        findings.wait_until(WaitReason::BreakerOpen, until);
    }
    let waiting =
        if own_rollout.is_none() { selection.approvable().cloned().collect() } else { Vec::new() };

    // Whoever approves a version must know if it has failed on another target, and only the
    // operator sees those.
    for candidate in selection.waiting() {
        if let Some(closed) = failed_elsewhere_gate(target, candidate) {
            findings.stop_at_gate(&candidate.tag, closed);
        }
    }

    let Some(selected) = selection.selected() else { return Updates { cleared: None, waiting } };
    let selected = denied::pass_over(target, &selection, selected, findings);
    let candidate = selected.candidate();
    // `prepare` will not try the candidate now, so it cannot report an earlier refusal either.
    if foreign_rollout.is_some() {
        denied::keep_refusal(target, candidate, findings);
    }

    if let Some(closed) = first_gate(target, candidate, own_rollout.or(foreign_rollout), findings) {
        findings.stop_at_gate(&candidate.tag, closed);
        return Updates { cleared: None, waiting };
    }
    Updates { cleared: Some(Box::new(Cleared(selected))), waiting }
}

/// Stalls the target if no update will come until a person changes a setting.
fn report_obstacle(target: &Target<'_>, selection: &Selection, findings: &mut Findings) {
    // `since` is set for an obstacle that may only be a push that is still going on.
    let (message, since) = match &selection.obstacle {
        Some(Obstacle::Incomparable(candidate)) => (how_to_order(target, candidate), None),
        Some(Obstacle::NoNextTag(message)) => (message.into(), None),
        Some(Obstacle::ProbablyNoNextTag(message)) => {
            (message.into(), Some(target.noted_since(Note::NextReleaseUnclear)))
        }
        None => {
            let Some(missing) = missing_variant(target, selection) else { return };
            (missing.message, Some(missing.since))
        }
    };

    let may_still_be_pushing = since.is_some_and(|since| {
        !findings.is_due_or_wake(time::after_signed(since, LONGEST_PUSH), target.now)
    });
    if !may_still_be_pushing {
        findings.stall(Stall::CannotCompare, message);
    }
}

fn missing_variant(target: &Target<'_>, selection: &Selection) -> Option<MissingVariant> {
    // Selection sees all tags of a registry, and reports a missing variant as an obstacle itself.
    if target.settings.repo.is_registry() {
        return None;
    }

    let best = selection.updates.first()?;
    let since = select::missing_images(target).get(best)?.since;
    let form = target.tag_form();
    let template = form.template()?.to_string();
    // A template that ends with a placeholder has no suffix.
    if template.ends_with('}') {
        return None;
    }

    let key = target.operator.prefix.key(AnnotationKey::TagTemplate);
    let message = format!(
        "the registry has no image of {best} in the form {template}; if the publisher has retired \
         that form, set {key} to its successor"
    );
    Some(MissingVariant { message: message.into(), since })
}

/// The first gate at which a selected candidate waits. `in_flight` says what is under way.
fn first_gate(
    target: &Target<'_>,
    candidate: &Candidate,
    in_flight: Option<&str>,
    findings: &mut Findings,
) -> Option<ClosedGate> {
    if let Some(closed) = unchecked::gate(target, findings) {
        return Some(closed);
    }

    match in_flight {
        Some(message) => Some(ClosedGate::new(Gate::InFlight, message)),
        None => check_gates(target, candidate, findings),
    }
}

fn failed_elsewhere_gate(target: &Target<'_>, candidate: &Candidate) -> Option<ClosedGate> {
    let has_failed = target.neighbours.failed_elsewhere.iter().any(|tag| *tag == candidate.tag);
    let is_forced = deploy::accepted_for(target, candidate).is_some_and(|request| request.force);
    if !has_failed || target.is_allowed(candidate) || is_forced {
        return None;
    }

    let message = "it failed on another target of the namespace";
    Some(ClosedGate::new(Gate::FailedElsewhere, message))
}

/// Why no update may start yet: a Rollback or Belay's own rollout is under way, or the workload is
/// paused.
fn why_in_flight(target: &Target<'_>, rollout: &Rollout) -> Option<&'static str> {
    let is_rolling =
        matches!(rollout.state, Some(RolloutState::Rolling { .. } | RolloutState::Baking { .. }));
    // In the mode `manual`, a request does not wait for the rollout of another tool.
    let may_replace_it =
        target.settings.is_manual && target.active.is_some_and(is_written_by_other);

    // A newer version may be the fix for failing pods of any member, or for a Rollback that has
    // failed or is refused, so it does not wait for those.
    if target.history.has_rollback_under_way() {
        Some("a Rollback is under way")
    } else if is_rolling
        && !may_replace_it
        && target.failing_pod().is_none()
        && !target.active.is_some_and(|active| group::is_failing_on(target, tag(active)))
        && failed_rollback(target, rollout).is_none()
        && !target.history.has_refused_rollback()
    {
        Some("a rollout is under way")
    } else if target.workload.rollout.paused {
        Some("the workload is paused")
    } else {
        None
    }
}

/// The tag of a newer version that could start now, but for a rollout that is under way.
pub(super) fn ready_update(target: &Target<'_>) -> Option<String> {
    let unreported = &mut Findings::default();
    let selection = select::run_with_request(target, unreported)?;
    let next = selection.chosen()?;
    first_gate(target, next, None, unreported).is_none().then(|| next.tag.to_string())
}

/// The first gate after `InFlight` at which a selected candidate waits.
pub(super) fn check_gates(
    target: &Target<'_>,
    candidate: &Candidate,
    findings: &mut Findings,
) -> Option<ClosedGate> {
    // A release that was published before the workload was restored may be blocked by a Release
    // that has not been restored yet.
    if let Some(until) = target.backup_restore_ends()
        && candidate.rank.published.is_none_or(|published| published <= target.workload.created)
    {
        findings.wake(until);
        return Some(ClosedGate::new(
            Gate::InFlight,
            format!("a restore from backup may go on until {until}"),
        ));
    }

    let request = deploy::accepted_for(target, candidate);
    if let Some(gate) = request.and_then(|request| deploy::later_hold(target, request)) {
        return Some(gate);
    }

    let is_allowed = request.is_some() || target.is_allowed(candidate);
    // One command must be enough for a whole group.
    let is_allowed_by_peer =
        target.peers.iter().any(|peer| peer.unused_allow() == Some(&candidate.tag));

    // Like a circuit breaker, this stops all updates after repeated automatic Rollbacks.
    if !is_allowed
        && !is_allowed_by_peer
        && let Some(until) = breaker::open_until(&target.history, target.settings.fail_fast)
    {
        return Some(ClosedGate::new(
            Gate::Blocked,
            report_open_breaker(target, candidate, until, findings),
        ));
    }
    if !is_allowed && let Some(message) = target.why_retry_waits(&candidate.tag) {
        return Some(ClosedGate::new(Gate::Blocked, message));
    }
    // A digest that has run before waits, or mirrors that disagree would cause a rollout at each
    // poll.
    if !is_allowed && let Some(message) = mutable_tag::why_unsteady(target, candidate, findings) {
        return Some(ClosedGate::new(Gate::Age, message));
    }
    if let Some(gate) = failed_elsewhere_gate(target, candidate) {
        return Some(gate);
    }

    if target.settings.group.is_some() {
        // For a member of a group, `prepare` checks the concurrency limit instead. The image check
        // must come first, because it tells the other members that this one is ready.
        let obstacle = group::why_cannot_take(target, candidate);
        return obstacle.map(|message| ClosedGate::new(Gate::WaitingForGroup, message));
    }
    check_concurrency(target, findings)
}

/// Stalls the target, and returns the message for the candidate's gate.
fn report_open_breaker(
    target: &Target<'_>,
    candidate: &Candidate,
    until: Timestamp,
    findings: &mut Findings,
) -> String {
    let tag = &candidate.tag;
    let cause =
        format!("two updates were rolled back within 24 hours, so {tag} must be allowed first");
    let command = format!("{} --allow {}", target.plugin_command("resume"), quote(tag));

    findings.wait_until(WaitReason::BreakerOpen, until);
    findings.stall(Stall::BreakerOpen, Message::with_command(&cause, command));
    cause
}

/// The gate that limits concurrent rollouts. It is closed while their number is unknown.
pub(crate) fn check_concurrency(
    target: &Target<'_>,
    findings: &mut Findings,
) -> Option<ClosedGate> {
    let running = target.neighbours.rollouts_elsewhere;
    let is_unknown = target.neighbours.other_targets_accuracy == Accuracy::Unknown;
    if !is_unknown && running < target.operator.max_concurrent_rollouts {
        return None;
    }

    findings.show_wait_without_end(WaitReason::ConcurrencyLimit);
    Some(ClosedGate::new(Gate::ConcurrencyLimit, format!("{running} rollouts are under way")))
}

/// Tells the user what to do when a candidate cannot be compared with the running image.
fn how_to_order(target: &Target<'_>, candidate: &Candidate) -> Message {
    let live = target.live_image();
    let cause = format!("{} cannot be compared with {live}", candidate.tag);

    // A range is suggested only for a plain version number, and not for one such as `cli-v3.0.0`.
    let version = candidate.rank.version.as_ref().filter(|version| version.product().is_empty());
    let advice = if let Some(version) = version {
        let key = target.operator.prefix.key(AnnotationKey::Range);
        format!("to follow versions, set {key} to '>={}'", version.to_semver())
    } else if let Some(container) = target.settings.containers.first()
        && let Ok(image) = live.parse::<ImageRef>()
        && !candidate.image_tag.is_empty()
    {
        let image = image.repository().with_tag(&candidate.image_tag);
        format!("to start from it, give the container {} the image {image}", container.name)
    } else {
        return format!("{cause}; set the image of a release yourself once").into();
    };
    Message::with_advice(cause, advice)
}
