//! Stalls a target whose step keeps failing.
//!
//! Only a plan without a step has its status written. So if a quota refused every new Release, the
//! target would say for ever that it is up to date.

use belay_api::{
    NamedValue as _,
    conditions::{
        ConditionStatus::{False, True},
        TargetCondition, carry_transition_times, find,
    },
    reasons::TargetReadyReason,
    target::{Note, TargetState, TargetStatus},
};
use jiff::Timestamp;

use crate::{
    observed::FailedWrite,
    plan::{
        Plan, StatusMessages,
        common::{denial, objects::put_condition},
        findings::Stall,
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
    /// The plan that writes the stall in place of this plan's step. `None` without a status.
    pub fn stalled_by(
        &self,
        failure: &FailedWrite,
        stored: Option<&TargetStatus>,
        now: Timestamp,
    ) -> Option<Self> {
        let FailedWrite { error, is_denied } = failure;
        let (stall, message) = if *is_denied {
            let message = format!("a write is refused, and Belay keeps trying: {error}");
            (Stall::WriteRefused, message)
        } else {
            (Stall::WriteFailed, denial::describe_failure(error))
        };

        let now = whole_second(now);
        let mut status = self.status.clone()?;
        let conditions = &mut status.conditions;
        let ready = TargetState::from(TargetReadyReason::Stalled);
        put_condition(conditions, ready, False, &message, now);
        put_condition(conditions, TargetState::from(stall.reason()), True, &message, now);

        // The step has ended the plan early, so a note that is missing need not be over.
        let stored = stored.map(|stored| stored.conditions.as_slice()).unwrap_or_default();
        for old in stored {
            let is_note = old.type_.parse::<TargetCondition>().is_err();
            if is_note && find(conditions, &old.type_).is_none() {
                conditions.push(old.clone());
            }
        }
        conditions.retain(|kept| NOTES_OF_A_STALL.iter().all(|note| kept.type_ != note.as_str()));
        carry_transition_times(conditions, stored);

        let messages = StatusMessages { stall: Some(message.into()), ..self.messages.clone() };
        Some(Self { status: Some(status), messages, ..Self::default() })
    }
}
