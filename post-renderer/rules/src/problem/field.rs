//! What would go wrong with a replica count, a Job's image or another field, and the ways out.

use std::collections::BTreeSet;

use belay_api::annotations::AnnotationKey;
use belay_ownership::FieldPath;

use super::{Difference, Effect};
use crate::{helm::history::UnknownPrevious, settings::owners::KeepField};

/// A `manager` is the field manager that has set the live value, and a `cause` is the error of a
/// read. No harm has the value of a field, which may be secret.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum FieldHarm {
    /// The count stays at 0, from which an HPA never starts a workload.
    StaysStopped,
    /// A failed revision has set the count to 0, and the chart sets none.
    StoppedByFailedRevision,
    /// The chart says 0, and it is unknown whether it means to stop the workload.
    NotStopped {
        why: UnknownPrevious,
    },
    /// The autoscalers may not be listed, so the chart's count replaces the `live` one.
    CountReset {
        live: i64,
        cause: String,
    },

    /// An existing Job keeps its image.
    JobStays {
        versions: Difference,
    },
    /// The same, although its workload has left that image behind.
    JobStaysOld {
        versions: Difference,
    },
    /// A Job keeps the chart's image, because it has that version in its name.
    JobNamedAfterVersion {
        versions: Difference,
        workload: String,
        running_image: String,
    },
    /// A Job gets the running image of this workload in place of the chart's new one.
    JobGetsRunningImage {
        versions: Difference,
        workload: String,
    },
    /// A Job gets `version`, but another workload with the same image in the chart runs `other`.
    JobBetweenVersions {
        version: String,
        workload: String,
        other: String,
    },
    /// The Job may not be read, so it does not get this running version.
    JobNotUpdated {
        version: String,
        cause: String,
    },

    /// The live value stays, although the chart may have changed its own.
    KeptInDoubt {
        path: FieldPath,
        why: UnknownPrevious,
    },
    /// The chart's value is applied, although the chart may not have changed it.
    ResetInDoubt {
        path: FieldPath,
        manager: String,
        why: UnknownPrevious,
    },
    /// The live value would make the object invalid.
    InvalidValue {
        path: FieldPath,
        manager: String,
    },
    /// The dry run that looks for conflicts has failed.
    NoDryRun,
    /// The kept values make Helm's record too large. `path` is the largest one.
    RecordTooLarge {
        path: FieldPath,
        kibibytes: usize,
    },
    /// Manifests that somebody reads have the live value of a Secret.
    SecretInOutput {
        path: FieldPath,
    },
    /// The chart and a person disagree about one of Belay's settings. A missing value is empty.
    SetByHand {
        key: AnnotationKey,
        effect: Effect,
        chart: String,
        live: String,
    },

    // These fail the run.
    UnknownAutoscalers {
        cause: String,
    },
    UnknownJob {
        cause: String,
    },
    /// A dry run conflicts on a field that the manifest does not seem to have.
    UnlocatedConflict {
        field: String,
        manager: String,
    },
    /// The live value cannot be written under a Secret's `stringData`.
    NotText {
        path: FieldPath,
        manager: String,
    },
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FieldWay {
    /// Scale these workloads, which are named as for kubectl.
    Start {
        count: i64,
        namespace: String,
        workloads: BTreeSet<String>,
    },
    /// Scale a workload to 0. `why` says why `belay` has not done so.
    Stop {
        why: UnknownPrevious,
        namespace: String,
        workload: String,
    },
    /// Delete these Jobs, which are named as for kubectl, so that they are created again.
    DeleteJobs {
        namespace: String,
        jobs: BTreeSet<String>,
    },
    /// Pass `--keep-field`. `why` says why `belay` cannot decide by itself.
    Keep {
        field: KeepField,
        why: UnknownPrevious,
        is_once: bool,
    },
    SetChartValue,
    TakeOutOfChart,
    NarrowOwners,
    RenderUnderData,
    KeepOutOfLogs,
    /// Give the chart a setting that a person has made.
    AdoptSetting {
        key: AnnotationKey,
        value: String,
    },
    /// Take a setting that a person has removed out of the chart too.
    DropSetting,
}
