//! Gates, reasons, notes and events that were added after the first release.
//!
//! Programs may match [`Gate`], [`StalledReason`], [`Note`] and [`EventReason`] exhaustively, so
//! those cannot grow. The `Extra…` sets are `#[non_exhaustive]` and can. Each `Any…` type holds a
//! value of either set.

use std::{fmt, str::FromStr};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};

use crate::{
    commands::{DESCRIBE_JOB, HISTORY, JOB_LOGS, STATUS, WHY},
    conditions::{ConditionStatus, TargetCondition},
    events::EventReason,
    gates::Gate,
    limits,
    reasons::{Note, StalledReason},
    values::{NamedValue, Open, UnknownValue, named_values},
};

named_values! {
    "gate";
    /// More gates.
    #[non_exhaustive]
    pub enum ExtraGate {
        /// This target could take the release, but another member of its group cannot yet.
        WaitingForGroup = "WaitingForGroup" => [STATUS],
        /// The migration that `before` names has not succeeded for this release yet.
        WaitingForMigration = "WaitingForMigration" => [DESCRIBE_JOB, JOB_LOGS],
    }
}

named_values! {
    "reason of Stalled";
    /// More reasons of a ReleaseTarget's `Stalled`.
    #[non_exhaustive]
    pub enum ExtraStalledReason {
        /// GitHub or the registry has been failing or rate-limiting for five poll intervals, so newer
        /// versions go unnoticed. Belay keeps asking, and continues once it gets a list.
        SourceUnavailable = "SourceUnavailable" => [
            "check that the service is up and that the operator can reach it",
            "against rate limits, use a credential or a longer `pollInterval`"
        ],
        /// Members of the group disagree on the repository, the range or the migration.
        GroupMismatch = "GroupMismatch"
            => ["give every member the same value of the annotation that the message names"],
        /// The migration cannot start: migrations are disabled, its CronJob is missing, not suspended
        /// or unsuitable, or the API server refuses its Job or the Job's pod.
        MigrationCannotStart = "MigrationCannotStart"
            => ["correct the CronJob that `before` names, or what refuses its Job", DESCRIBE_JOB],
        /// The migration has run for longer than the `deadline`. Belay does not stop it, and continues
        /// once it succeeds.
        MigrationOverdue = "MigrationOverdue"
            => [DESCRIBE_JOB, JOB_LOGS, "to give up and block the release, delete the Job"],
        /// The StatefulSet uses `OnDelete` or a partition, so a new image would not reach every pod.
        UnsupportedStrategy = "UnsupportedStrategy"
            => ["use `RollingUpdate` without a partition"],
        /// The StatefulSet's template has changed, but Kubernetes waits for an unready old pod.
        StuckPod = "StuckPod" => ["delete the pod with the command in the message", WHY],
        /// The migration failed, so its release is blocked and the schema may be half changed. A newer
        /// release may start.
        MigrationFailed = "MigrationFailed"
            => [JOB_LOGS, DESCRIBE_JOB, "publish a newer release, or correct the cause and retry"],
    }
}

named_values! {
    "note";
    /// More notes on a ReleaseTarget.
    #[non_exhaustive]
    pub enum ExtraNote {
        /// The last poll of GitHub or the registry gave no complete list, so a newer version may exist.
        SourceUnread = "SourceUnread",
        /// A higher tag names a Helm chart or another artifact, so Belay passes it over.
        TagIsNoImage = "TagIsNoImage",
        /// Another target of the namespace follows the same repository and was rolled back from the
        /// version that runs here.
        NeighbourRolledBack = "NeighbourRolledBack"
            => ["give both the same `group` annotation if they must run one version"],
        /// The migration of a higher version has succeeded, and this version runs on its schema.
        NewerSchema = "NewerSchema" => [HISTORY],
    }
}

named_values! {
    "reason of Progressing";
    /// More reasons of a ReleaseTarget's `Progressing`.
    #[non_exhaustive]
    pub enum ExtraProgressingReason {
        /// True: the migration of the next release is under way, and no member moves before it ends.
        Migrating = "Migrating" => [DESCRIBE_JOB, JOB_LOGS],
    }
}

named_values! {
    "reason of an event";
    /// More reasons of events.
    #[non_exhaustive]
    pub enum ExtraEventReason {
        /// The Job of a release's migration was started.
        Migrating = "Migrating",
        /// The migration succeeded.
        Migrated = "Migrated",
        /// The migration failed, so the release is blocked.
        MigrationFailed = "MigrationFailed",
        /// Belay deleted the broken pod of a StatefulSet after it put the template back.
        PodDeleted = "PodDeleted",
    }
}

impl ExtraEventReason {
    /// Whether the event is of type Warning, not Normal.
    pub const fn is_warning(self) -> bool {
        matches!(self, Self::MigrationFailed)
    }
}

macro_rules! any {
    ($name:ident = $base:ident + $extra:ident) => {
        #[doc = concat!("Either [`", stringify!($base), "`] or [`", stringify!($extra), "`].")]
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
        pub enum $name {
            /// A value of the first release.
            Base($base),
            /// A value that was added later.
            Extra($extra),
        }

        impl $name {
            /// The values of both sets.
            pub fn all() -> impl Iterator<Item = Self> {
                let base = $base::ALL.iter().copied().map(Self::Base);
                base.chain($extra::ALL.iter().copied().map(Self::Extra))
            }

            /// See [`NamedValue::as_str`].
            pub fn as_str(self) -> &'static str {
                match self {
                    Self::Base(value) => value.as_str(),
                    Self::Extra(value) => value.as_str(),
                }
            }

            /// See [`NamedValue::describe`].
            pub fn describe(self) -> &'static str {
                match self {
                    Self::Base(value) => value.describe(),
                    Self::Extra(value) => value.describe(),
                }
            }

            /// See [`NamedValue::next_steps`].
            pub fn next_steps(self) -> &'static [&'static str] {
                match self {
                    Self::Base(value) => value.next_steps(),
                    Self::Extra(value) => value.next_steps(),
                }
            }
        }

        impl From<$base> for $name {
            fn from(value: $base) -> Self {
                Self::Base(value)
            }
        }

        impl From<$extra> for $name {
            fn from(value: $extra) -> Self {
                Self::Extra(value)
            }
        }

        impl PartialEq<$base> for $name {
            fn eq(&self, other: &$base) -> bool {
                *self == Self::Base(*other)
            }
        }

        impl PartialEq<$extra> for $name {
            fn eq(&self, other: &$extra) -> bool {
                *self == Self::Extra(*other)
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(self.as_str())
            }
        }

        impl FromStr for $name {
            type Err = UnknownValue;

            fn from_str(text: &str) -> Result<Self, UnknownValue> {
                text.parse().map(Self::Extra).or_else(|_| text.parse().map(Self::Base))
            }
        }
    };
}

any!(AnyGate = Gate + ExtraGate);
any!(AnyStalledReason = StalledReason + ExtraStalledReason);
any!(AnyNote = Note + ExtraNote);
any!(AnyEventReason = EventReason + ExtraEventReason);

impl AnyGate {
    /// The gate in a candidate's status; `None` if it is from a newer operator.
    pub fn of(gate: &Open<Gate>) -> Option<Self> {
        gate.as_str().parse().ok()
    }

    /// The value for a candidate's status.
    pub fn to_status(self) -> Open<Gate> {
        match self {
            Self::Base(gate) => Open::Known(gate),
            Self::Extra(gate) => Open::Unknown(gate.as_str().to_owned()),
        }
    }
}

impl AnyStalledReason {
    /// The condition `Stalled` with this reason.
    pub fn condition(self, message: &str, now: Time) -> Condition {
        true_condition(TargetCondition::Stalled.as_str(), self.as_str(), message, now)
    }
}

impl ExtraProgressingReason {
    /// The condition `Progressing` with this reason.
    pub fn condition(self, message: &str, now: Time) -> Condition {
        true_condition(TargetCondition::Progressing.as_str(), self.as_str(), message, now)
    }
}

impl AnyNote {
    /// The condition that holds this note.
    pub fn condition(self, message: &str, now: Time) -> Condition {
        true_condition(self.as_str(), self.as_str(), message, now)
    }
}

impl AnyEventReason {
    /// Whether the event is of type Warning, not Normal.
    pub const fn is_warning(self) -> bool {
        match self {
            Self::Base(reason) => reason.is_warning(),
            Self::Extra(reason) => reason.is_warning(),
        }
    }
}

fn true_condition(type_: &str, reason: &str, message: &str, now: Time) -> Condition {
    Condition {
        type_: type_.to_owned(),
        status: ConditionStatus::True.as_str().to_owned(),
        reason: reason.to_owned(),
        message: limits::clip(message, limits::CONDITION_MESSAGE),
        observed_generation: None,
        last_transition_time: now,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A spelling that is in both sets would parse as the wrong one.
    #[test]
    fn every_value_parses_as_itself() {
        assert!(AnyStalledReason::all().all(|one| one.as_str().parse() == Ok(one)));
        assert!(AnyNote::all().all(|one| one.as_str().parse() == Ok(one)));
        assert!(AnyEventReason::all().all(|one| one.as_str().parse() == Ok(one)));
        for gate in AnyGate::all() {
            let stored = serde_json::to_value(gate.to_status()).unwrap();
            let read: Open<Gate> = serde_json::from_value(stored).unwrap();
            assert_eq!((AnyGate::of(&read), read), (Some(gate), gate.to_status()));
        }
    }
}
