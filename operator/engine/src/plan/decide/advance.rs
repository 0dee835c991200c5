//! Decides whether the best candidate may start now.

use belay_api::{
    annotations::AnnotationKey,
    gates::WaitReason,
    shell::quote,
    target::{Gate, Note},
};
use jiff::{SignedDuration, Timestamp};

use super::{breaker, failure::failed_rollback, foreign_rollout, select};
use crate::{
    image::ImageRef,
    judge::RolloutState,
    message::Message,
    observed::Accuracy,
    plan::{
        findings::{Findings, Stall},
        group,
        rollout::Rollout,
        source::fixed_tag,
        target::Target,
    },
    selection::{Candidate, Obstacle, Selected, Selection},
    time,
};

/// How long a publisher may take to push all variants of a version.
const LONGEST_PUSH: SignedDuration = SignedDuration::from_hours(1);

/// A selected version that has passed this module's gates too. No other code can build one, and
/// `prepare` makes an update of nothing else.
pub(crate) struct Cleared(Selected);

impl Cleared {
    pub(crate) fn candidate(&self) -> &Candidate {
        self.0.candidate()
    }
}

/// Returns the candidate that may start, and those that wait for an approval or a window.
pub(super) fn choose(
    target: &Target<'_>,
    rollout: &Rollout,
    findings: &mut Findings,
) -> Option<(Option<Cleared>, Vec<Candidate>)> {
    let foreign_rollout = foreign_rollout::check(target, rollout, findings);
    let selection = select::candidates(target, findings)?;
    select::report(target, &selection, true, findings);
    select::poll_overdue_images(target, &selection, findings);
    report_obstacle(target, &selection, findings);
    let own_move = in_flight(target, rollout);
    let waiting =
        if own_move.is_none() { selection.offers().cloned().collect() } else { Vec::new() };
    // Whoever approves a version must know this, and only the operator sees the other targets.
    for candidate in selection.waiting() {
        if let Some((gate, message)) = failed_elsewhere(target, candidate) {
            findings.gate(&candidate.tag, gate, message);
        }
    }
    let Some(selected) = selection.selected() else { return Some((None, waiting)) };
    let selected = pass_over_denied(target, &selection, selected, findings);
    let candidate = selected.candidate();
    let in_flight = own_move.or(foreign_rollout);
    let refusal = foreign_rollout.and(target.refusal(&target.release_name(&candidate.tag)));
    if let Some((stall, message)) = refusal {
        findings.stall(stall, message);
    }
    let gate = in_flight.map(|message| (Gate::InFlight, message.to_owned()));
    if let Some((gate, message)) = gate.or_else(|| gate_of(target, candidate, findings)) {
        findings.gate(&candidate.tag, gate, message);
        return Some((None, waiting));
    }
    Some((Some(Cleared(selected)), waiting))
}

/// While a version that admission has denied waits for its retry, the next lower one may start. The
/// members of a group must choose alike, and do not see each other's refusals.
fn pass_over_denied(
    target: &Target<'_>,
    selection: &Selection,
    best: Selected,
    findings: &mut Findings,
) -> Selected {
    let waits_until = |selected: &Selected| {
        let name = target.release_name(&selected.candidate().tag);
        let denied =
            target.observed.automation.denied.iter().find(|denied| denied.release == name)?;
        Some(denied.retry_time()).filter(|retry| target.now < *retry)
    };
    let Some(retry) = waits_until(&best).filter(|_| target.peers.is_empty()) else { return best };
    findings.wake(retry);

    for lower in selection.fallbacks() {
        if let Some(retry) = waits_until(&lower) {
            findings.wake(retry);
            continue;
        }
        if let Some((stall, message)) = target.refusal(&target.release_name(&best.candidate().tag))
        {
            findings.stall(stall, message);
        }
        return lower;
    }
    best
}

/// Stalls the target if no update will come until a person changes a setting.
fn report_obstacle(target: &Target<'_>, selection: &Selection, findings: &mut Findings) {
    let (message, since) = match &selection.obstacle {
        Some(Obstacle::Order(candidate)) => (how_to_order(target, candidate), None),
        Some(Obstacle::Form(message)) => (message.into(), None),
        Some(Obstacle::Suspected(message)) => {
            let note = target.was.note(Note::NextReleaseUnclear);
            (message.into(), Some(note.map_or(target.now, |note| note.since)))
        }
        None => {
            let Some((message, since)) = missing_variant(target, selection) else { return };
            (message, Some(since))
        }
    };
    if since.is_none_or(|since| findings.has_come(time::plus(since, LONGEST_PUSH), target.now)) {
        findings.stall(Stall::CannotCompare, message);
    }
}

/// For GitHub's releases: what to do if the best one lacks an image with the running suffix, and
/// since when it does.
fn missing_variant(target: &Target<'_>, selection: &Selection) -> Option<(Message, Timestamp)> {
    let best = selection.updates.first().filter(|_| !target.config.repo.is_registry())?;
    let since = select::missing_images(target).get(best)?.since;
    let form = target.tag_form();
    let template = form.template()?.to_string();
    if template.ends_with('}') {
        return None;
    }
    let key = target.settings.prefix.key(AnnotationKey::TagTemplate);
    let message = format!(
        "the registry has no image of {best} in the form {template}; if the publisher has retired \
         that form, set {key} to its successor"
    );
    Some((message.into(), since))
}

/// The gate at which a version would wait if selection chose it now.
pub(crate) fn gate_after_selection(
    target: &Target<'_>,
    rollout: &Rollout,
    candidate: &Candidate,
) -> Option<(Gate, String)> {
    let unreported = &mut Findings::default();
    match in_flight(target, rollout).or_else(|| foreign_rollout::check(target, rollout, unreported))
    {
        Some(message) => Some((Gate::InFlight, message.to_owned())),
        None => gate_of(target, candidate, unreported),
    }
}

fn is_allowed(target: &Target<'_>, candidate: &Candidate) -> bool {
    target.allowed().is_some_and(|tag| tag == candidate.tag || tag == candidate.image_tag)
}

fn failed_elsewhere(target: &Target<'_>, candidate: &Candidate) -> Option<(Gate, String)> {
    let has_failed = target.neighbours.failed_elsewhere.iter().any(|tag| *tag == candidate.tag);
    let message = "it failed on another target of the namespace";
    (has_failed && !is_allowed(target, candidate))
        .then(|| (Gate::FailedElsewhere, message.to_owned()))
}

/// Why no update may start yet: a Rollback or Belay's own rollout is under way, or the workload is paused.
fn in_flight(target: &Target<'_>, rollout: &Rollout) -> Option<&'static str> {
    let is_rolling =
        matches!(rollout.state, Some(RolloutState::Rolling { .. } | RolloutState::Baking { .. }));
    if target.history.has_pending() {
        Some("a Rollback is under way")
        // A newer version may be the fix for failing pods, or for a failed Rollback.
    } else if is_rolling
        && target.failing_pod().is_none()
        && failed_rollback(target, rollout).is_none()
    {
        Some("a rollout is under way")
    } else if target.workload.rollout.paused {
        Some("the workload is paused")
    } else {
        None
    }
}

pub(super) fn gate_of(
    target: &Target<'_>,
    candidate: &Candidate,
    findings: &mut Findings,
) -> Option<(Gate, String)> {
    // A release that was published before the backup may be blocked by a Release that has not been
    // restored yet.
    if let Some(until) = target.restore_ends()
        && candidate.rank.published.is_none_or(|published| published <= target.workload.created)
    {
        findings.wake(until);
        return Some((Gate::InFlight, format!("a restore from backup may go on until {until}")));
    }
    let is_allowed = is_allowed(target, candidate);
    if let Some(until) = breaker::open_until(target).filter(|_| !is_allowed) {
        findings.wait_until(WaitReason::BreakerOpen, until);
        let message = "two updates were rolled back within 24 hours".to_owned();
        let (resume, tag) = (target.command("resume"), &candidate.tag);
        let key = target.settings.prefix.key(AnnotationKey::Allow);
        let advice = format!(
            "to try {tag} anyway: {resume} --allow {} (it writes {key}: {tag})",
            quote(tag)
        );
        findings.stall(Stall::BreakerOpen, Message::advising(&message, advice));
        return Some((Gate::Blocked, message));
    }
    if !is_allowed && let Some(message) = target.retry_obstacle(&candidate.tag) {
        return Some((Gate::Blocked, message));
    }
    if let Some(message) = fixed_tag::unsteady(target, candidate, findings).filter(|_| !is_allowed)
    {
        return Some((Gate::Age, message));
    }
    if let Some(gate) = failed_elsewhere(target, candidate) {
        return Some(gate);
    }
    if target.config.group.is_some() {
        // For a member of a group, `prepare` checks the concurrency limit instead. The image check must
        // come first, because it tells the other members that this one is ready.
        return Some((Gate::WaitingForGroup, group::obstacle(target, candidate)?));
    }
    concurrency_gate(target, findings)
}

pub(crate) fn concurrency_gate(
    target: &Target<'_>,
    findings: &mut Findings,
) -> Option<(Gate, String)> {
    let running = target.neighbours.rollouts_elsewhere;
    let is_unknown = target.neighbours.accuracy == Accuracy::Unknown;
    (is_unknown || running >= target.settings.max_concurrent_rollouts).then(|| {
        findings.waiting(WaitReason::ConcurrencyLimit, None);
        (Gate::ConcurrencyLimit, format!("{running} rollouts are under way"))
    })
}

/// Tells the user what to do when a candidate cannot be compared with the running image.
fn how_to_order(target: &Target<'_>, candidate: &Candidate) -> Message {
    let (live, workload) = (target.live_image(), target.kubectl_args());
    let cause = format!("{} cannot be compared with {live}", candidate.tag);
    let version = candidate.rank.version.as_ref().filter(|one| one.product().is_empty());
    let advice = if let Some(version) = version {
        let key = target.settings.prefix.key(AnnotationKey::Range);
        format!("to follow versions: kubectl annotate {workload} {key}='>={}'", version.semantic())
    } else if let Some(container) = target.config.containers.first()
        && let Ok(image) = live.parse::<ImageRef>()
        && !candidate.image_tag.is_empty()
    {
        let image = image.repository().with_tag(&candidate.image_tag);
        let assignment = format!("{}={image}", container.name);
        format!("to start from it: kubectl set image {workload} {}", quote(&assignment))
    } else {
        return format!("{cause}; set the image of a release yourself once").into();
    };
    Message::advising(cause, advice)
}
