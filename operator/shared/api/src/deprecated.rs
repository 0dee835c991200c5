//! The enums of Belay's earlier versions, which other programs may still use.
//!
//! Those programs may match them exhaustively, so a new variant would break their builds. Each enum
//! here is therefore a fixed subset of a complete enum, from which it takes its spellings and
//! descriptions. Add nothing to them.

#![expect(deprecated, reason = "this file defines them")]

use std::{fmt, str::FromStr};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};

use crate::{
    annotations::{self, Annotation, DefaultValue},
    conditions::{ConditionStatus, State, TargetCondition, note_state, states},
    limits,
    reasons::{HeldReason, TargetReadyReason},
    target,
    values::{NamedValue, Open, UnknownValue, impl_string_traits, parse},
};

/// Declares enums that each have some of the variants of a complete enum.
///
/// `Old("noun") of module::Complete { A, B, } reserved [B];` declares `Old` with the variants `A`
/// and `B`. The noun and the reserved variant are those of [`NamedValue`].
macro_rules! subsets {
    ($(
        $(#[$attribute:meta])? $name:ident($noun:literal) of $module:ident::$whole:ident {
            $($variant:ident,)+
        } $(reserved [$reserved:ident])?;
    )+) => {$(
        #[doc = concat!("Some values of [`", stringify!($module), "::", stringify!($whole), "`].")]
        #[deprecated = "use the complete enum that the documentation names"]
        $(#[$attribute])?
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
        pub enum $name {
            $( #[doc = concat!("`", stringify!($variant), "` of the complete enum.")] $variant, )+
        }

        impl $name {
            const fn complete(self) -> $module::$whole {
                match self { $(Self::$variant => $module::$whole::$variant,)+ }
            }
        }

        impl NamedValue for $name {
            const NOUN: &'static str = $noun;
            const ALL: &'static [Self] = &[$(Self::$variant),+];
            const RESERVED: &'static [Self] = &[$(Self::$reserved)?];

            fn as_str(self) -> &'static str {
                self.complete().as_str()
            }

            fn describe(self) -> &'static str {
                NamedValue::describe(self.complete())
            }

            fn next_steps(self) -> &'static [&'static str] {
                NamedValue::next_steps(self.complete())
            }

            fn steps(self) -> &'static [crate::NextStep] {
                self.complete().steps()
            }
        }

        impl_string_traits!($name);
    )+};
}

subsets! {
    Gate("gate") of target::Gate {
        Draft, Prerelease, Pattern, InvalidTag, Range, Age, Blocked, Hold, Lower, Outranked,
        FailedElsewhere, InFlight, ConcurrencyLimit, WaitingForImage, RegistryDenied,
        RegistryUnavailable, PlatformMissing, TagMoved,
    };
    #[non_exhaustive] ExtraGate("gate") of target::Gate {
        WaitingForGroup, WaitingForMigration,
    };
    SelectionNote("note about selection") of target::Note {
        TagFormDerived, NextReleaseUnclear,
    };
    Note("note") of target::Note {
        ChangedByAdmission, Unauthenticated, ListTruncated, TagMoved, ContainerLeftOut,
        RolledUnpaused, ResumeUnproven, PauseOverdue, PlatformsNotChecked, PodsListed,
        ReleaseLimitInvalid,
    };
    #[non_exhaustive] ExtraNote("note") of target::Note {
        SourceUnread, TagIsNoImage, NeighbourRolledBack, NewerSchema,
    };
    ProgressingReason("reason of Progressing") of target::ProgressingReason {
        Idle, FirstSight, Pausing, CouldNotFreeze, Rolling, TargetPaused, ImagePullFailed,
        Unschedulable, QuotaExceeded, AdmissionDenied, Resuming, Baking, RollingBack, Restoring,
        ImageReverted,
    };
    StalledReason("reason of Stalled") of target::StalledReason {
        InvalidConfig, DuplicateTarget, AnotherOperator, NotAllowed, RepositoryDiffers,
        RepositoryReplaced, RepositoryNotFound, CannotCompare, ReleaseNameTaken, Broken,
        BreakerOpen, RollbackFailed, ManagedByGitOps, TugOfWar, ChangedByPerson, FieldConflict,
        Forbidden, ApplyRefused,
    } reserved [Forbidden];
    #[non_exhaustive] ExtraStalledReason("reason of Stalled") of target::StalledReason {
        SourceUnavailable, GroupMismatch, MigrationCannotStart, MigrationOverdue,
        UnsupportedStrategy, StuckPod, MigrationFailed,
    };
    EventReason("reason of an event") of target::EventReason {
        TakenOver, MirrorHost, Pausing, PauseLost, RolledUnpaused, Applying, Restored,
        UnexpectedOwnership, Active, PodsNotWatched, Resuming, ResumeUnproven, PauseOverdue,
        Healthy, Failed, RollingBack, RolledBack, RollbackFailed, ImageChanged, ImageReverted,
        Resumed,
    };
    #[non_exhaustive] ExtraEventReason("reason of an event") of target::EventReason {
        Migrating, Migrated, MigrationFailed, PodDeleted,
    };
    TargetAnnotation("annotation of a workload") of annotations::AnnotationKey {
        Repo, Image, Container, Target, ScaledObject, TagPattern, TagTemplate, Range, Prereleases,
        MinAge, Digest, ImageCheck, Pause, Deadline, Bake, OnFailure, Mode, Hold, Allow, TakeOver,
        Adopt,
    };
    RolloutAnnotation("annotation about rollouts") of annotations::AnnotationKey {
        FailFast,
    };
    #[non_exhaustive] GroupAnnotation("annotation about groups") of annotations::AnnotationKey {
        Group, Before,
    };
    ReleaseAnnotation("annotation of a Release") of annotations::AnnotationKey {
        Active, DeploymentStartTime, DeploymentEndTime, PreviousRelease, AnalysisSelector,
        NoGlobalAnalysis,
    };
    ApplicationAnnotation("annotation of an Application") of annotations::AnnotationKey {
        MovedBy,
    };
    NamespaceAnnotation("annotation of a Namespace") of annotations::AnnotationKey {
        ReleaseLimit,
    };
    OwnAnnotation("annotation written by Belay") of annotations::AnnotationKey {
        Release, Blocked, PauseOwner, PauseExpires, Schema,
    };
    BackupAnnotation("annotation for backups") of annotations::AnnotationKey {
        SavedStatus,
    };
    ProgressAnnotation("annotation about work in progress") of annotations::AnnotationKey {
        Checks, Journal,
    };
    #[non_exhaustive]
    MigrationAnnotation("annotation about migrations") of annotations::AnnotationKey {
        Migration,
    };
    #[non_exhaustive] ExtraProgressingReason("reason of Progressing") of target::ProgressingReason {
        Migrating,
    };
}

impl Annotation for TargetAnnotation {}
impl Annotation for RolloutAnnotation {}
impl Annotation for GroupAnnotation {}
impl Annotation for ReleaseAnnotation {}
impl Annotation for ApplicationAnnotation {}
impl Annotation for NamespaceAnnotation {}
impl Annotation for OwnAnnotation {}
impl Annotation for BackupAnnotation {}
impl Annotation for ProgressAnnotation {}
impl Annotation for MigrationAnnotation {}

impl TargetAnnotation {
    /// Returns the annotation's default.
    pub fn default_value(self) -> DefaultValue {
        self.complete().default_value()
    }
}

impl EventReason {
    /// Whether the event is of type Warning, not Normal.
    pub const fn is_warning(self) -> bool {
        self.complete().is_warning()
    }
}

impl ExtraEventReason {
    /// Whether the event is of type Warning, not Normal.
    pub const fn is_warning(self) -> bool {
        self.complete().is_warning()
    }
}

states! {
    /// The conditions of a ReleaseTarget with the reasons of the first release.
    #[deprecated = "use `target::TargetState`"]
    pub enum TargetState of TargetCondition {
        Ready(TargetReadyReason),
        Progressing(ProgressingReason),
        Stalled(StalledReason),
        Held(HeldReason),
    }
}

note_state!(Note);

/// Declares an enum that holds a value of either of two subsets.
macro_rules! either {
    ($name:ident = $base:ident + $extra:ident) => {
        #[doc = concat!("Either [`", stringify!($base), "`] or [`", stringify!($extra), "`].")]
        #[deprecated = "use the complete enum in `target`"]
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
                    Self::Base(value) => NamedValue::describe(value),
                    Self::Extra(value) => value.describe(),
                }
            }

            /// See [`NamedValue::next_steps`].
            pub fn next_steps(self) -> &'static [&'static str] {
                match self {
                    Self::Base(value) => NamedValue::next_steps(value),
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

either!(AnyGate = Gate + ExtraGate);
either!(AnyStalledReason = StalledReason + ExtraStalledReason);
either!(AnyNote = Note + ExtraNote);
either!(AnyEventReason = EventReason + ExtraEventReason);

impl AnyGate {
    /// Reads the gate in a candidate's status. Returns `None` if neither subset has it.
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

    #[test]
    fn every_gate_round_trips_through_the_deprecated_type_of_its_field() {
        for &gate in target::Gate::ALL {
            let stored = serde_json::to_value(target::CandidateStatus::new("v1", Some(gate)));
            let loaded: target::CandidateStatus = serde_json::from_value(stored.unwrap()).unwrap();
            assert_eq!(loaded, target::CandidateStatus::new("v1", Some(gate)));
            assert_eq!(loaded.gate(), Some(gate.into()));

            let old = gate.as_str().parse::<AnyGate>().ok();
            assert_eq!(loaded.gate.as_ref().and_then(AnyGate::of), old);
            assert!(old.is_none_or(|old| Some(old.to_status()) == loaded.gate));
        }
    }
}
