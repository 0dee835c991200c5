//! Puts states and gates into sentences. The terminal shows their names, because people look those
//! up and scripts match them, but the page is also for people who do neither.

use belay_api::{
    conditions::find,
    reasons::TargetReadyReason,
    target::{CandidateStatus, Gate, Note, ProgressingReason, TargetStatus},
};
use belay_engine::{advice::Explanation, commits};
use jiff::Timestamp;

use crate::{
    facts::{
        age,
        obstacle::{has_rollout_problem, is_block, next_try, note_message, versions_at_gates},
        summary::TargetSummary,
    },
    print::Icon,
    verbs::status::backlog::needs_person,
};

pub(super) const NEEDS_ATTENTION: &str = "Needs attention";
pub(super) const WAITING: &str = "Waiting";

/// Returns the state of a target, which is the same in the list and on its own page.
pub(super) fn state(summary: &TargetSummary, status: Option<&TargetStatus>) -> (Icon, String) {
    let has_note = |note| status.is_some_and(|status| note_message(status, note).is_some());
    if !summary.is_bad() && has_note(Note::CrashLoop) {
        return (Icon::Bad, "Crashing".to_owned());
    }
    if !summary.is_bad() && has_rollout_problem(summary) {
        return (Icon::Warn, "Stuck".to_owned());
    }

    // A target stays Ready while a newer version waits. That word would look wrong among the
    // targets that wait, or that need a person.
    if summary.is_ready()
        && let Some((icon, text)) = status.and_then(describe_wait)
    {
        return (icon, text.to_owned());
    }

    match summary.reason {
        Some(TargetReadyReason::RolledBack) => (summary.icon(), "Rolled back".to_owned()),
        _ => (summary.icon(), summary.reason_text.clone()),
    }
}

/// Says whom a newer version waits for, if one does.
fn describe_wait(status: &TargetStatus) -> Option<(Icon, &'static str)> {
    let mut gates = status.candidates.iter().filter_map(CandidateStatus::known_gate);
    match gates.find(|gate| needs_person(*gate) && !is_block(*gate)) {
        Some(Gate::Approval) => Some((Icon::Warn, "Needs approval")),
        Some(_) => Some((Icon::Warn, NEEDS_ATTENTION)),
        None => versions_at_gates(status).next().map(|_| (Icon::Idle, WAITING)),
    }
}

/// Says what is going on, in the operator's words if it has any.
pub(super) fn describe_state(summary: &TargetSummary) -> String {
    let has_failed = summary.reason == Some(TargetReadyReason::Failed);
    match (&summary.stalled, &summary.progressing) {
        (Some(stalled), _) => stalled.message.clone(),
        // Belay's own rollout may end a failure. Somebody else's is more likely to have caused it.
        (None, Some(_)) if summary.is_foreign_rollout && has_failed => summary.message.clone(),
        (None, Some(progress)) if summary.is_foreign_rollout => progress.message.clone(),
        (None, Some(progress)) if progress.message.is_empty() => describe_progress(progress.reason),
        (None, Some(progress)) => {
            format!("{}: {}", describe_progress(progress.reason), progress.message)
        }
        (None, None) => summary.message.clone(),
    }
}

pub(super) fn describe_progress(reason: Option<ProgressingReason>) -> String {
    match reason {
        Some(ProgressingReason::Baking) => {
            "Belay is watching whether the new pods stay up".to_owned()
        }
        // The meaning of this reason says that new pods are starting, but none may exist yet.
        Some(ProgressingReason::Rolling) => "a rollout is under way".to_owned(),
        Some(ProgressingReason::RollingBack) => "Belay is rolling back".to_owned(),
        Some(ProgressingReason::Migrating) => "the migration is running".to_owned(),
        Some(reason) => Explanation::from_reason(reason).clause(),
        None => "an update is under way".to_owned(),
    }
}

/// Completes a sentence that begins with a version.
pub(super) fn describe_gate(gate: Option<Gate>) -> &'static str {
    match gate {
        Some(Gate::Range) => "is outside the range",
        Some(Gate::Blocked | Gate::FailedElsewhere) => "is blocked",
        Some(Gate::Age) => "is too new",
        Some(Gate::Hold) => "waits for the hold to end",
        Some(Gate::Approval) => "waits for an approval",
        Some(Gate::Window) => "waits for its time window",
        Some(Gate::InFlight | Gate::ConcurrencyLimit) => "waits for its turn",
        Some(Gate::WaitingForImage | Gate::PlatformMissing) => "waits for its image",
        Some(Gate::RegistryDenied | Gate::RegistryUnavailable) => "cannot be checked",
        Some(Gate::WaitingForGroup) => "waits for its group",
        Some(Gate::WaitingForMigration) => "waits for its migration",
        _ => "is not deployed",
    }
}

/// Says why a version waits.
pub(super) fn why_it_waits(status: &TargetStatus, tag: &str, now: Timestamp) -> String {
    let Some(candidate) = status.candidates.iter().find(|candidate| candidate.tag == tag) else {
        return String::new();
    };
    // The condition says who holds the target, and why.
    if candidate.known_gate() == Some(Gate::Hold)
        && let Some(held) = find(&status.conditions, "Held")
    {
        return held.message.clone();
    }

    let message = candidate.message.clone().unwrap_or_default();
    match next_try(status, tag) {
        Some(time) => format!("{message} (in {})", age::format_between(now, time)),
        None => message,
    }
}

pub(super) fn list_versions(serving: &[String]) -> String {
    if serving.is_empty() { "nothing".to_owned() } else { serving.join(" and ") }
}

/// Makes a sentence of a message, and writes its timestamps and commits as people do.
pub(super) fn sentence(message: &str) -> String {
    let words: Vec<_> = commits::shorten(message)
        .split(' ')
        .map(|word| {
            let bare = word.trim_end_matches([',', ';', '.', ':', ')']);
            match bare.parse::<Timestamp>() {
                Ok(time) => word.replace(bare, &time.strftime("%-d %b, %H:%M UTC").to_string()),
                Err(_) => word.to_owned(),
            }
        })
        .collect();

    let mut text = words.join(" ");
    // Any other first word may be a name or a tag, which must stay as it is.
    let plain_words = [
        "a", "an", "it", "its", "the", "no", "new", "pod", "pods", "two", "updates", "held",
        "rolled",
    ];
    if words.first().is_some_and(|first| plain_words.contains(&first.as_str())) {
        text[..1].make_ascii_uppercase();
    }
    text
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;
    use crate::facts::summary::TrueCondition;

    #[rstest]
    #[case::own(TargetReadyReason::Progressing, false, "a rollout is under way: the progress")]
    #[case::own_repair(TargetReadyReason::Failed, false, "a rollout is under way: the progress")]
    #[case::foreign(TargetReadyReason::Progressing, true, "the progress")]
    #[case::foreign_and_failing(TargetReadyReason::Failed, true, "the failure")]
    fn a_foreign_rollout_hides_no_failure(
        #[case] reason: TargetReadyReason,
        #[case] is_foreign_rollout: bool,
        #[case] shown: &str,
    ) {
        let progressing = TrueCondition {
            reason_text: "Rolling".to_owned(),
            reason: Some(ProgressingReason::Rolling),
            message: "the progress".to_owned(),
        };
        let summary = TargetSummary {
            reason: Some(reason),
            message: "the failure".to_owned(),
            progressing: Some(progressing),
            is_foreign_rollout,
            ..TargetSummary::default()
        };

        assert_eq!(describe_state(&summary), shown);
    }

    #[rstest]
    #[case(
        "it was seen at 2026-03-01T02:14:07Z, so it waits",
        "It was seen at 1 Mar, 02:14 UTC, so it waits"
    )]
    #[case("main@sha256:4f1c failed", "main@sha256:4f1c failed")]
    #[case("2026-03-01 runs", "2026-03-01 runs")]
    #[case("", "")]
    fn a_message_becomes_a_sentence_and_keeps_its_names(
        #[case] message: &str,
        #[case] shown: &str,
    ) {
        assert_eq!(sentence(message), shown);
    }
}
