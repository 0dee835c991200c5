//! Reports a step that keeps failing, and finally stalls its target.
//!
//! Only a plan without a step has its status written. So if a quota refused every new Release, the
//! target would say for ever that it is up to date.

use belay_api::{
    NamedValue as _,
    conditions::{
        ConditionStatus::{False, True, Unknown},
        TargetCondition, carry_transition_times, find, find_true,
    },
    reasons::TargetReadyReason,
    target::{Note, TargetState, TargetStatus},
};
use jiff::Timestamp;

use crate::{
    observed::FailedWrite,
    plan::{
        Plan,
        common::{denial, objects::put_condition},
        findings::{Progress, Stall},
    },
    support::time::whole_second,
};

/// The notes that explain another stall, and so end with it.
const NOTES_OF_A_STALL: [Note; 5] = [
    Note::NextCommand,
    Note::PermissionMissing,
    Note::RefusedByBelay,
    Note::JobRefusedByAdmission,
    Note::ProxyRefusesPassword,
];

impl Plan {
    /// The plan that reports the failure in place of this plan's step. Returns `None` without a
    /// status, or if there is nothing to correct in the stored one yet.
    pub fn report_failure(
        &self,
        failure: &FailedWrite,
        stored: Option<&TargetStatus>,
        now: Timestamp,
    ) -> Option<Self> {
        let FailedWrite { error, is_denied, is_overdue } = failure;
        let (stall, message) = if *is_denied {
            let message = format!("a write is refused, and Belay keeps trying: {error}");
            (Stall::WriteRefused, message)
        } else {
            (Stall::WriteFailed, denial::describe_failure(error))
        };

        let now = whole_second(now);
        let stored = stored.map(|stored| stored.conditions.as_slice()).unwrap_or_default();
        let mut status = self.status.clone()?;
        let mut messages = self.messages.clone();
        let conditions = &mut status.conditions;
        if *is_overdue {
            let ready = TargetState::from(TargetReadyReason::Stalled);
            put_condition(conditions, ready, False, &message, now);
            put_condition(conditions, TargetState::from(stall.reason()), True, &message, now);
            messages.stall = Some(message.into());
        } else if find_true(stored, "Ready").is_some() && find(conditions, "Stalled").is_none() {
            // Most failures are over within seconds, and should wake nobody. But the target must
            // not seem to be up to date meanwhile.
            let ready = TargetState::from(TargetReadyReason::Progressing);
            put_condition(conditions, ready, Unknown, &message, now);
            let progressing = TargetState::from(Progress::ApplyFailed.reason());
            put_condition(conditions, progressing, True, &message, now);
        } else {
            return None;
        }

        // The step has ended the plan early, so a note that is missing need not be over.
        for old in stored {
            let is_note = old.type_.parse::<TargetCondition>().is_err();
            if is_note && find(conditions, &old.type_).is_none() {
                conditions.push(old.clone());
            }
        }
        conditions.retain(|kept| NOTES_OF_A_STALL.iter().all(|note| kept.type_ != note.as_str()));
        carry_transition_times(conditions, stored);

        Some(Self { status: Some(status), messages, ..Self::default() })
    }
}
