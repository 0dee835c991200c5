//! Chooses the next step of a notification.
//!
//! It is the first step that `kubectl release status` gives, because both come from
//! [`crate::advice`]. But the operator knows less than the plugin. For example, it cannot read
//! Helm's record of a release, so it cannot tell whether an approval would skip a hook that
//! migrates the database. Where the right step depends on such a fact, the notification names
//! `kubectl release why`.

use belay_api::{Release, annotations::AnnotationKey, shell::quote, target::TargetStatus};

use super::NotifiedTarget;
use crate::{
    advice::{Adviser, Holder, Placeholders, WHY, is_command},
    history::tag,
    notification::{Event, EventKind},
};

impl<'a> NotifiedTarget<'a> {
    /// The command that shows more about an event. It changes nothing.
    pub(super) fn command_for_details(&self, kind: EventKind) -> String {
        let verb = match kind {
            EventKind::Succeeded
            | EventKind::RolledBack
            | EventKind::Blocked
            | EventKind::Restored => "history",
            EventKind::Stalled | EventKind::Offered => "why",
            EventKind::Failed
            | EventKind::Crashing
            | EventKind::Withdrawn
            | EventKind::RollbackFailed
            | EventKind::Unavailable
            | EventKind::Held
            | EventKind::Unheld
            | EventKind::Resumed
            | EventKind::Available => "status",
        };
        self.command(verb)
    }

    pub(super) fn command(&self, verb: &str) -> String {
        format!("kubectl release {verb} {} -n {}", quote(self.target), quote(self.namespace))
    }

    pub(super) fn placeholders(&self) -> Placeholders<'a> {
        Placeholders {
            target: self.target,
            namespace: Some(self.namespace),
            // The operator cannot check whether a rollback is possible or whose hold must end, so
            // `why` takes the place of those steps.
            instead_of_rollback: Some(WHY),
            holder: Holder::Unknown,
            ..Placeholders::default()
        }
    }

    pub(super) fn adviser(&self, status: &'a TargetStatus) -> Adviser<'a> {
        Adviser {
            status,
            releases: self.releases,
            placeholders: self.placeholders(),
            // With this, `make_safe` never proposes a blocked version, which a notification must
            // not do.
            serves_nothing: false,
            has_window: self.setting(AnnotationKey::Window).is_some(),
        }
    }

    /// Gives an event the first of the proposed steps that is safe. A command replaces the event's
    /// own, and a sentence becomes its advice.
    pub(super) fn advise(&self, event: Event, status: &TargetStatus, steps: Vec<String>) -> Event {
        let safe = self.adviser(status).make_safe(steps);
        let begins_with_approval = safe.approval_position() == Some(0);
        if begins_with_approval && self.may_skip_a_hook() {
            return Event { next: self.command("why"), ..event };
        }

        match safe.next.into_iter().next() {
            Some(command) if is_command(&command) => Event { next: command, ..event },
            advice => Event { advice, ..event },
        }
    }

    /// Adds the step that follows when the target has left a version, which is now blocked.
    pub(super) fn advise_after_leaving(&self, event: Event, abandoned: &Release) -> Event {
        // A pipeline's target has no status, and Belay does not choose its next version.
        let Some(stored) = self.status else { return event };

        // The stored status may still say that the abandoned version waits for an approval.
        let mut status = stored.clone();
        status.candidates.retain(|candidate| candidate.tag != tag(abandoned));

        let steps = self.adviser(&status).steps_after_block(Some(abandoned));
        self.advise(event, &status, steps)
    }

    /// Whether an approval might skip a hook that migrates data. Any Helm chart may have such a
    /// hook, but with `before`, Belay runs the migration itself.
    fn may_skip_a_hook(&self) -> bool {
        self.is_from_helm && self.setting(AnnotationKey::Before).is_none()
    }
}
