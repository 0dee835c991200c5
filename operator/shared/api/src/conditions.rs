//! Condition types with their reasons, and helpers for building and reading conditions.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};

use crate::{
    limits,
    reasons::{
        ActiveReason, AnnotationsValidReason, ApprovalRequestedReason, AtFaultReason,
        AutomatedReason, AvailableReason, BlockedReason, ContainersStartedReason, HealthyReason,
        InProgressReason, ReleaseReadyReason, RollbackBlockedReason, RollbackRequiredReason,
        SucceededReason,
    },
    values::{NamedValue, UnknownValue, named_values, parse},
};

named_values! {
    "condition status";
    /// The status of a condition.
    pub enum ConditionStatus {
        /// The condition is true.
        True = "True",
        /// The condition is false.
        False = "False",
        /// The condition's status is not known.
        Unknown = "Unknown",
    }
}

impl ConditionStatus {
    /// The status of a condition. An invalid one counts as `Unknown`.
    pub fn of(condition: &Condition) -> Self {
        Self::from_text(&condition.status)
    }

    /// Reads the `status` of any kind's condition. An invalid one counts as `Unknown`.
    pub fn from_text(status: &str) -> Self {
        parse(status).unwrap_or(Self::Unknown)
    }
}

impl From<bool> for ConditionStatus {
    fn from(is_true: bool) -> Self {
        if is_true { Self::True } else { Self::False }
    }
}

named_values! {
    "condition of a Release";
    /// The conditions of a Release.
    pub enum ReleaseCondition {
        /// Says whether the workload's pod template uses this Release.
        Active = "Active",
        /// Says whether the Release works. It returns to Unknown each time the Release becomes
        /// active.
        Healthy = "Healthy",
        /// Says whether the Release should be rolled back.
        RollbackRequired = "RollbackRequired",
        /// Says whether Belay refuses to deploy the Release.
        Blocked = "Blocked",
        /// Says whether Belay could read the Release's annotations and copy them to its status.
        AnnotationsValid = "AnnotationsValid",
        /// Sums up the other conditions. Its reason is the READY column of `kubectl get releases`.
        Ready = "Ready",
    }
}

// Only some Releases have the following conditions.

/// The Release condition that says whether the last activation's AnalysisRuns were created.
pub const ANALYSIS_STARTED: &str = "AnalysisStarted";
/// The Release condition that summarizes those runs. It uses the `Analysis…` reasons of `Healthy`.
pub const ANALYSIS_PASSED: &str = "AnalysisPassed";
/// The Release condition that explains why a failed Release's containers never started, if the
/// reason of `Healthy` does not show whether the image or the environment was at fault.
pub const CONTAINERS_STARTED: &str = "ContainersStarted";
/// The Release condition that tracks the workload's availability after the bake.
pub const AVAILABLE: &str = "Available";
/// The Release condition that says whether it is to blame for the failure of its last activation.
pub const AT_FAULT: &str = "AtFault";
/// The Release condition that is present from the request for its approval until the update
/// continues.
pub const APPROVAL_REQUESTED: &str = "ApprovalRequested";

named_values! {
    "condition of a Rollback";
    /// The conditions of a Rollback.
    pub enum RollbackCondition {
        /// Says whether the Rollback is running.
        InProgress = "InProgress",
        /// Gives the Rollback's result. It is Unknown until the Rollback ends.
        Succeeded = "Succeeded",
    }
}

named_values! {
    "condition of an AutomatedRollbackPolicy";
    /// The conditions of an AutomatedRollbackPolicy.
    pub enum PolicyCondition {
        /// Says whether the policy will create Rollbacks.
        Automated = "Automated",
        /// Is True if the policy should roll back but cannot.
        RollbackBlocked = "RollbackBlocked",
    }
}

named_values! {
    "condition of a ReleaseTarget";
    /// The conditions of a ReleaseTarget, apart from its notes ([`Note`](crate::target::Note)).
    pub enum TargetCondition {
        /// Says whether the desired version is running. The plugin shows its reason as the target's
        /// STATUS.
        Ready = "Ready",
        /// An update or a rollback is in progress.
        Progressing = "Progressing",
        /// Updates have stopped. Most reasons need you to act; `Broken` and `BreakerOpen` can also
        /// end by themselves. Present only while true.
        Stalled = "Stalled",
        /// The target is on hold. Present only while true.
        Held = "Held",
    }
}

/// A condition's type and reason, so that one `match` can cover all conditions of an object.
pub trait State: Copy + 'static {
    /// All pairs of type and reason, in the order of the reference.
    fn all() -> Vec<Self>;

    /// Parses a condition's type and reason.
    ///
    /// # Errors
    ///
    /// Returns [`UnknownValue`] if either is unknown. Other controllers may use their own.
    fn parse(condition_type: &str, reason: &str) -> Result<Self, UnknownValue>;

    /// The condition's `type`.
    fn condition_type(self) -> &'static str;

    /// The condition's `reason`.
    fn reason(self) -> &'static str;

    /// The reason's description.
    fn describe(self) -> &'static str;

    /// The reason's [`NamedValue::next_steps`].
    fn next_steps(self) -> &'static [&'static str] {
        &[]
    }

    /// Whether the reason is one of [`NamedValue::RESERVED`].
    fn is_reserved(self) -> bool;

    /// Parses the type and reason of a condition.
    ///
    /// # Errors
    ///
    /// See [`State::parse`].
    fn of(condition: &Condition) -> Result<Self, UnknownValue> {
        Self::parse(&condition.type_, &condition.reason)
    }

    /// Builds a condition whose transition time is `now`. The message is truncated to the API
    /// server's limit. See also [`carry_transition_times`].
    fn condition(
        self,
        status: ConditionStatus,
        message: &str,
        generation: Option<i64>,
        now: Time,
    ) -> Condition {
        Condition {
            type_: self.condition_type().to_owned(),
            status: status.as_str().to_owned(),
            reason: self.reason().to_owned(),
            message: limits::clip(message, limits::CONDITION_MESSAGE),
            observed_generation: generation,
            last_transition_time: now,
        }
    }
}

/// Declares an enum with one variant for each condition type of a kind, which holds that
/// condition's reason, and implements [`State`] for it.
macro_rules! states {
    (
        $(#[$meta:meta])*
        pub enum $name:ident of $types:ident { $($variant:ident($reason:ident),)+ }
    ) => {
        $(#[$meta])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
        pub enum $name {
            $(
                #[doc = concat!("The condition `", stringify!($variant), "`.")]
                $variant($reason),
            )+
        }

        impl State for $name {
            fn all() -> Vec<Self> {
                let mut all = Vec::new();
                $(all.extend($reason::ALL.iter().copied().map(Self::$variant));)+
                all
            }

            fn parse(condition_type: &str, reason: &str) -> Result<Self, UnknownValue> {
                Ok(match parse::<$types>(condition_type)? {
                    $($types::$variant => Self::$variant(parse(reason)?),)+
                })
            }

            fn condition_type(self) -> &'static str {
                match self { $(Self::$variant(_) => $types::$variant.as_str(),)+ }
            }

            fn reason(self) -> &'static str {
                match self { $(Self::$variant(reason) => reason.as_str(),)+ }
            }

            fn describe(self) -> &'static str {
                match self { $(Self::$variant(reason) => reason.describe(),)+ }
            }

            fn next_steps(self) -> &'static [&'static str] {
                match self { $(Self::$variant(reason) => NamedValue::next_steps(reason),)+ }
            }

            fn is_reserved(self) -> bool {
                match self { $(Self::$variant(reason) => $reason::RESERVED.contains(&reason),)+ }
            }
        }

        $(
            impl From<$reason> for $name {
                fn from(reason: $reason) -> Self {
                    Self::$variant(reason)
                }
            }
        )+
    };
}

states! {
    /// Every condition of a Release with its reason.
    pub enum ReleaseState of ReleaseCondition {
        Active(ActiveReason),
        Healthy(HealthyReason),
        RollbackRequired(RollbackRequiredReason),
        Blocked(BlockedReason),
        AnnotationsValid(AnnotationsValidReason),
        Ready(ReleaseReadyReason),
    }
}

states! {
    /// Every condition of a Rollback with its reason.
    pub enum RollbackState of RollbackCondition {
        InProgress(InProgressReason),
        Succeeded(SucceededReason),
    }
}

states! {
    /// Every condition of an AutomatedRollbackPolicy with its reason.
    pub enum PolicyState of PolicyCondition {
        Automated(AutomatedReason),
        RollbackBlocked(RollbackBlockedReason),
    }
}

/// Implements [`State`] for the reasons of one condition. This is for conditions that are not in
/// their kind's enum.
macro_rules! single_condition_state {
    ($type:ident, $reason:ident) => {
        impl State for $reason {
            fn all() -> Vec<Self> {
                Self::ALL.to_vec()
            }

            fn parse(condition_type: &str, reason: &str) -> Result<Self, UnknownValue> {
                if condition_type != $type {
                    return Err(UnknownValue::of::<Self>(condition_type));
                }
                parse(reason)
            }

            fn condition_type(self) -> &'static str {
                $type
            }

            fn reason(self) -> &'static str {
                self.as_str()
            }

            fn describe(self) -> &'static str {
                NamedValue::describe(self)
            }

            fn next_steps(self) -> &'static [&'static str] {
                NamedValue::next_steps(self)
            }

            fn is_reserved(self) -> bool {
                Self::RESERVED.contains(&self)
            }
        }
    };
}

single_condition_state!(CONTAINERS_STARTED, ContainersStartedReason);
single_condition_state!(AVAILABLE, AvailableReason);
single_condition_state!(AT_FAULT, AtFaultReason);
single_condition_state!(APPROVAL_REQUESTED, ApprovalRequestedReason);

pub(crate) use states;

/// Finds the condition of a type. The API server ensures that types are unique.
pub fn find<'a>(conditions: &'a [Condition], condition_type: &str) -> Option<&'a Condition> {
    conditions.iter().find(|condition| condition.type_ == condition_type)
}

/// Returns a condition's status, or `Unknown` if the condition is absent or its status is invalid.
pub fn status(conditions: &[Condition], condition_type: &str) -> ConditionStatus {
    find(conditions, condition_type).map_or(ConditionStatus::Unknown, ConditionStatus::of)
}

/// Finds the condition of a type, if its status is `True`.
pub fn find_true<'a>(conditions: &'a [Condition], condition_type: &str) -> Option<&'a Condition> {
    find(conditions, condition_type).filter(|condition| is_true(condition))
}

/// Whether a condition's status is `True`.
pub fn is_true(condition: &Condition) -> bool {
    ConditionStatus::of(condition) == ConditionStatus::True
}

/// Whether a condition's status is `False`.
pub fn is_false(condition: &Condition) -> bool {
    ConditionStatus::of(condition) == ConditionStatus::False
}

/// Copies the transition time from `old` to each condition in `new` whose status is unchanged, so
/// that an unchanged status compares equal.
pub fn carry_transition_times(new: &mut [Condition], old: &[Condition]) {
    for condition in new {
        if let Some(before) = find(old, &condition.type_)
            && before.status == condition.status
        {
            condition.last_transition_time = before.last_transition_time.clone();
        }
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::{apimachinery::pkg::apis::meta::v1::Time, jiff::Timestamp};
    use rstest::rstest;

    use super::*;
    use crate::target::{Note, TargetState};

    fn time_at(second: i64) -> Time {
        Time(Timestamp::from_second(second).unwrap())
    }

    fn condition(
        reason: impl Into<ReleaseState>,
        status: ConditionStatus,
        message: &str,
        second: i64,
    ) -> Condition {
        reason.into().condition(status, message, None, time_at(second))
    }

    fn assert_states_round_trip<S: State + PartialEq + std::fmt::Debug>() {
        for state in S::all() {
            let condition = state.condition(ConditionStatus::True, "m", Some(3), time_at(7));
            assert_eq!(S::of(&condition).unwrap(), state);
            assert_eq!(condition.observed_generation, Some(3));
            assert!(!state.describe().is_empty());
        }
    }

    #[test]
    fn every_type_and_reason_round_trips_through_a_condition() {
        assert_states_round_trip::<ReleaseState>();
        assert_states_round_trip::<RollbackState>();
        assert_states_round_trip::<PolicyState>();
        assert_states_round_trip::<TargetState>();
        assert_states_round_trip::<Note>();
    }

    #[test]
    fn a_condition_and_a_note_never_have_the_same_type() {
        for note in Note::ALL {
            assert!(parse::<TargetCondition>(note.as_str()).is_err(), "{note}");
        }
    }

    #[test]
    fn reasons_are_what_the_api_server_accepts_as_a_reason() {
        let states = [
            ReleaseState::all().into_iter().map(State::reason).collect::<Vec<_>>(),
            RollbackState::all().into_iter().map(State::reason).collect(),
            PolicyState::all().into_iter().map(State::reason).collect(),
            TargetState::all().into_iter().map(State::reason).collect(),
            Note::all().into_iter().map(State::reason).collect(),
        ];
        for reason in states.iter().flatten() {
            assert!(
                reason.starts_with(|character: char| character.is_ascii_uppercase()),
                "{reason}"
            );
            assert!(reason.chars().all(|character| character.is_ascii_alphanumeric()), "{reason}");
        }
    }

    #[rstest]
    #[case("Healthy", "Pausing")]
    #[case("Sick", "Rolling")]
    #[case("healthy", "Rolling")]
    fn unknown_pair_of_type_and_reason_is_rejected(#[case] kind: &str, #[case] reason: &str) {
        ReleaseState::parse(kind, reason).unwrap_err();
    }

    #[test]
    fn a_transition_time_changes_with_the_status_only() {
        let old = [
            condition(ActiveReason::Applied, ConditionStatus::True, "", 1),
            condition(HealthyReason::Rolling, ConditionStatus::Unknown, "", 1),
        ];
        let mut new = [
            condition(ActiveReason::Restored, ConditionStatus::True, "other words", 9),
            condition(HealthyReason::Baked, ConditionStatus::True, "", 9),
        ];

        carry_transition_times(&mut new, &old);

        assert_eq!(new[0].last_transition_time, time_at(1));
        assert_eq!(new[1].last_transition_time, time_at(9));
        assert_eq!(status(&new, "Healthy"), ConditionStatus::True);
        assert_eq!(status(&new, "Blocked"), ConditionStatus::Unknown);
    }

    #[test]
    fn a_message_is_clipped_to_what_the_api_server_takes() {
        let long = "x".repeat(limits::CONDITION_MESSAGE + 1);
        let condition = condition(ActiveReason::Applied, ConditionStatus::True, &long, 0);
        assert_eq!(condition.message.chars().count(), limits::CONDITION_MESSAGE);
    }
}
