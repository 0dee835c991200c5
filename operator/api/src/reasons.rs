//! Every reason, one enum for each condition.

use crate::{
    commands::{
        ALLOW, FORCE, HISTORY, OWNERS, RESUME, ROLLBACK, ROLLBACK_TO_RELEASE, ROLLBACK_TO_TAG,
        STATUS, WATCH, WHY,
    },
    values::named_values,
};

// === Release ===

named_values! {
    "reason of Active";
    /// Reasons of a Release's `Active`: does the workload's template name it?
    pub enum ActiveReason {
        /// True: the API server accepted Belay's apply of this Release's image.
        Applied = "Applied",
        /// True: it is what ran when Belay first saw the workload.
        Baseline = "Baseline",
        /// True: the workload came back with a version below it, and Belay restored it.
        Restored = "Restored",
        /// True: another manager wrote exactly the image of this Release.
        WrittenByOther = "WrittenByOther",
        /// True or False: as the Release's own annotations say; no workload that Belay follows has
        /// its target.
        Annotated = "Annotated",
        /// Unknown: it was never active.
        NotActivated = "NotActivated",
        /// False: another Release of the target became active.
        Superseded = "Superseded",
        /// False: the target went back from it to an earlier Release.
        RolledBack = "RolledBack",
        /// False: the workload's image was changed to one that no Release names.
        ImageChanged = "ImageChanged" => [WHY],
    }
}

named_values! {
    "reason of Healthy";
    /// Reasons of a Release's `Healthy`: how its current or last activation was judged.
    pub enum HealthyReason {
        /// Unknown: it was never active.
        [reserved] NotActivated = "NotActivated",
        /// Unknown: its rollout is under way.
        Rolling = "Rolling" => [WATCH],
        /// Unknown: its rollout succeeded and must now hold for the target's `bake`.
        Baking = "Baking" => [WATCH],
        /// Unknown: the workload has no replicas, so nothing shows whether it works.
        ScaledToZero = "ScaledToZero",
        /// Unknown: its activation ended before there was a verdict.
        Superseded = "Superseded",
        /// Unknown: no analysis selects it, and nothing else judges it.
        AnalysisMissing = "AnalysisMissing" => ["label an AnalysisTemplate for it"],
        /// Unknown: an analysis ended in an error, was inconclusive or was terminated.
        AnalysisError = "AnalysisError" => ["kubectl get analysisruns"],
        /// Unknown: an analysis has not ended.
        AnalysisInProgress = "AnalysisInProgress",
        /// True: its rollout succeeded and held for the target's `bake`.
        Baked = "Baked",
        /// True: every analysis of its health succeeded.
        AnalysisSuccessful = "AnalysisSuccessful",
        /// False: its image reference is not valid.
        InvalidImageName = "InvalidImageName"
            => ["correct the `image`, `tag-pattern` or `tag-template` annotation"],
        /// False: a container cannot be created from its configuration.
        CreateContainerConfigError = "CreateContainerConfigError"
            => ["check the ConfigMaps and Secrets that the container names", STATUS],
        /// False: there is no such image for its pods: it is not found, denied, or of another
        /// platform.
        ImagePullFailed = "ImagePullFailed" => ["check the image and the pull secret", STATUS],
        /// False: its image could not be pulled until the deadline, for a cause that may pass.
        ImagePullTimedOut = "ImagePullTimedOut" => [STATUS],
        /// False: its containers crash again and again.
        CrashLoopBackOff = "CrashLoopBackOff"
            => ["kubectl logs POD --previous", STATUS],
        /// False: its pods fitted no node until the deadline.
        Unschedulable = "Unschedulable" => [STATUS],
        /// False: a quota refused its pods until the deadline.
        QuotaExceeded = "QuotaExceeded" => ["raise the quota of the namespace"],
        /// False: admission refused its pods until the deadline.
        AdmissionDenied = "AdmissionDenied" => [STATUS],
        /// False: its rollout made no progress for the target's `deadline`.
        DeadlineExceeded = "DeadlineExceeded" => [STATUS],
        /// False: its pods failed while it baked.
        BakeFailed = "BakeFailed" => [STATUS],
        /// False: success came and went until three bakes and a deadline were over.
        BakeUnstable = "BakeUnstable" => [STATUS],
        /// False: an analysis of its health failed.
        AnalysisFailed = "AnalysisFailed" => ["kubectl get analysisruns"],
    }
}

named_values! {
    "reason of RollbackRequired";
    /// Reasons of a Release's `RollbackRequired`, which policies watch.
    pub enum RollbackRequiredReason {
        /// Unknown: its rollout has no result yet.
        RolloutInProgress = "RolloutInProgress",
        /// False: its rollout succeeded.
        RolloutHealthy = "RolloutHealthy",
        /// True: its rollout or its bake failed.
        RolloutFailed = "RolloutFailed" => [ROLLBACK, STATUS],
        /// Unknown: no analysis labelled `rollback` selects it.
        AnalysisMissing = "AnalysisMissing",
        /// Unknown: an analysis ended in an error, was inconclusive or was terminated.
        AnalysisError = "AnalysisError" => ["kubectl get analysisruns"],
        /// Unknown: an analysis has not ended.
        AnalysisInProgress = "AnalysisInProgress",
        /// False: every analysis labelled `rollback` succeeded.
        AnalysisSuccessful = "AnalysisSuccessful",
        /// True: an analysis labelled `rollback` failed.
        AnalysisFailed = "AnalysisFailed" => [ROLLBACK, STATUS],
    }
}

named_values! {
    "reason of Blocked";
    /// Reasons of a Release's `Blocked`, and of the blocks that a ReleaseTarget lists.
    pub enum BlockedReason {
        /// True: a Rollback left it for an earlier Release.
        RolledBack = "RolledBack" => [ALLOW],
        /// True: its rollout or its bake failed.
        RolloutFailed = "RolloutFailed" => [ALLOW],
        /// True: Helm put an earlier Release back while this one was not healthy for long.
        RolledBackByHelm = "RolledBackByHelm" => [ALLOW],
        /// True: a person put an earlier image back.
        RolledBackByPerson = "RolledBackByPerson" => [ALLOW],
        /// True: a person's Rollback pre-empted its rollout.
        Superseded = "Superseded" => [ALLOW],
        /// True, for one hour and at most twice: it failed for a cause outside itself, such as an
        /// unschedulable pod, a quota, a refused admission, a pull error or a missing Secret.
        BlockedTemporarily = "BlockedTemporarily" => [ALLOW],
        /// False: `allow` named it and it may be tried once more.
        [reserved] Allowed = "Allowed",
        /// False: its block was temporary and is over, or the workload has recovered.
        Expired = "Expired",
        /// False: nothing blocks it.
        [reserved] NotBlocked = "NotBlocked",
    }
}

named_values! {
    "reason of AnnotationsValid";
    /// Reasons of a Release's `AnnotationsValid`.
    pub enum AnnotationsValidReason {
        /// True: its annotations were read and mirrored.
        Valid = "Valid",
        /// False: an annotation cannot be read; the value read before stays.
        Unparsable = "Unparsable" => ["correct the annotation that the message names"],
        /// False: a workload that Belay follows has its target, so the operator alone decides.
        [reserved] OperatorOwned = "OperatorOwned" => ["remove the annotations from the Release"],
        /// False: two Releases say that they are active, and the newer activation is another's.
        [reserved] Superseded = "Superseded",
    }
}

named_values! {
    "reason of Ready";
    /// Reasons of a Release's `Ready`: the one-word summary that `kubectl get rel` shows.
    pub enum ReleaseReadyReason {
        /// The ScaledObject is being paused before its rollout.
        Pausing = "Pausing",
        /// Its rollout is under way.
        Rolling = "Rolling",
        /// Its rollout succeeded and must now hold.
        Baking = "Baking",
        /// It is active on a workload without replicas.
        ScaledToZero = "ScaledToZero",
        /// It was judged healthy.
        Healthy = "Healthy",
        /// Its rollout or its bake failed.
        Failed = "Failed" => [ROLLBACK, STATUS],
        /// The target went back from it.
        RolledBack = "RolledBack",
        /// Another Release took its place.
        Superseded = "Superseded",
        /// Belay refuses to go to it.
        Blocked = "Blocked" => [ALLOW],
    }
}

named_values! {
    "reason of AnalysisStarted";
    /// Reasons of a Release's [`AnalysisStarted`](crate::conditions::ANALYSIS_STARTED).
    pub enum AnalysisStartedReason {
        /// True: every template that matches has its AnalysisRun.
        Started = "Started",
        /// True: some templates cannot be run, and the others have their AnalysisRun.
        TemplatesSkipped = "TemplatesSkipped" => ["correct what the message names"],
        /// False: templates cannot be listed, or an AnalysisRun cannot be created; Belay tries again.
        Unavailable = "Unavailable" => ["install Argo Rollouts, or correct what the message names"],
    }
}

// === Rollback ===

named_values! {
    "reason of InProgress";
    /// Reasons of a Rollback's `InProgress`.
    pub enum InProgressReason {
        /// False: an older Rollback of the target goes first.
        Queued = "Queued" => [WATCH],
        /// True: the driver was told to go to the Release.
        DeploymentTriggered = "DeploymentTriggered" => [WATCH],
        /// True: an attempt failed and another one follows.
        Retrying = "Retrying" => [WATCH],
        /// True: the workload is paused (`spec.paused`), so nothing can roll.
        TargetPaused = "TargetPaused" => ["kubectl rollout resume deployment {t}"],
        /// False: it ended as asked.
        Completed = "Completed",
        /// False: it ended without reaching the Release.
        Failed = "Failed" => [HISTORY],
        /// False: another move took its place.
        Superseded = "Superseded" => [HISTORY],
    }
}

named_values! {
    "reason of Succeeded";
    /// Reasons of a Rollback's `Succeeded`. Once it is True or False nothing in the status changes.
    pub enum SucceededReason {
        /// Unknown: it has not ended.
        Pending = "Pending" => [WATCH],
        /// True: the Release runs and was judged healthy, or the driver says so.
        DeploymentSucceeded = "DeploymentSucceeded",
        /// False: the Release was tried and failed, or the driver gave up.
        DeploymentFailed = "DeploymentFailed" => [STATUS, ROLLBACK_TO_RELEASE],
        /// False: somebody else moved the target meanwhile.
        DeploymentSuperseded = "DeploymentSuperseded" => [HISTORY],
        /// False: `spec.timeout` passed.
        DeadlineExceeded = "DeadlineExceeded" => [STATUS],
        /// False: it was never begun; `status.rejection` says why.
        Rejected = "Rejected" => [WHY],
    }
}

named_values! {
    "rejection";
    /// Why a Rollback was rejected (`status.rejection`).
    pub enum Rejection {
        /// No earlier Release of the target can be gone to.
        NoReleaseToGoTo = "NoReleaseToGoTo" => [HISTORY],
        /// The named Release does not exist.
        ReleaseNotFound = "ReleaseNotFound" => [HISTORY],
        /// The named Release belongs to another target.
        OtherTarget = "OtherTarget" => [HISTORY],
        /// The named Release is active already.
        AlreadyActive = "AlreadyActive" => [HISTORY],
        /// The named Release was not judged healthy when it last ran; `force` goes there all the
        /// same.
        NotHealthy = "NotHealthy" => [FORCE, HISTORY],
        /// The named Release is blocked; `force` goes there all the same.
        Blocked = "Blocked" => [FORCE, HISTORY],
        /// The named Release is of another repository, which not even `force` permits.
        OtherRepository = "OtherRepository" => [HISTORY],
        /// A GitOps controller owns the image and would put its own back.
        ManagedByGitOps = "ManagedByGitOps" => ["roll back in the GitOps repository", OWNERS],
        /// The operator's configuration does not permit it, or the thing named does not exist.
        NotAllowed = "NotAllowed" => ["ask whoever runs the operator"],
        /// The driver is `native` and no workload that Belay follows has this target.
        NotFollowed = "NotFollowed"
            => ["kubectl release status", "annotate the workload with `repo`"],
        /// The driver is not `native` and Belay follows the workload of this target.
        Followed = "Followed" => ["leave out the driver"],
        /// An option of the driver is missing or has a wrong value.
        InvalidOptions = "InvalidOptions" => ["correct what the message names"],
    }
}

// === AutomatedRollbackPolicy ===

named_values! {
    "reason of Automated";
    /// Reasons of a policy's `Automated`: does it act?
    pub enum AutomatedReason {
        /// True or False: as `spec.enabled` says.
        SetByUser = "SetByUser",
        /// False: it has fired, and waits until a newer Release reaches the opposite status.
        DisabledByController = "DisabledByController",
        /// False: two policies have this target, so neither acts.
        DuplicatePolicy = "DuplicatePolicy" => ["delete one of the two policies"],
        /// False: neither an analysis nor anybody else writes the condition it watches.
        [reserved] NothingToWatch = "NothingToWatch"
            => ["label an AnalysisTemplate for the target's Releases"],
    }
}

named_values! {
    "reason of RollbackBlocked";
    /// Reasons of a policy's `RollbackBlocked`: it should fire, can it?
    pub enum RollbackBlockedReason {
        /// True: no earlier Release can be gone to.
        NoReleaseToGoTo = "NoReleaseToGoTo" => [HISTORY],
        /// False: a Release to go to exists, or nothing asks for one.
        NotBlocked = "NotBlocked",
    }
}

// === ReleaseTarget ===

named_values! {
    "reason of Ready";
    /// Reasons of a ReleaseTarget's `Ready`: the STATUS that `kubectl release status` shows.
    pub enum TargetReadyReason {
        /// What should run does run and is healthy.
        Ready = "Ready",
        /// Belay is moving the target, or judging a move.
        Progressing = "Progressing" => [WATCH],
        /// Nothing moves until somebody acts.
        Stalled = "Stalled" => [WHY],
        /// A person holds the target.
        Held = "Held" => [RESUME],
        /// The last move failed and was left in place.
        Failed = "Failed" => [ROLLBACK, WHY],
        /// The last move failed, and the target went back.
        RolledBack = "RolledBack" => [WHY, HISTORY],
        /// A read failed, so the state is not known.
        Unknown = "Unknown" => [WHY],
    }
}

named_values! {
    "reason of Progressing";
    /// Reasons of a ReleaseTarget's `Progressing`: what Belay does or waits for right now.
    pub enum ProgressingReason {
        /// False: there is nothing to do.
        Idle = "Idle",
        /// True: Belay sees the workload for the first time and waits until its own rollout ends.
        FirstSight = "FirstSight" => [WATCH],
        /// True: the ScaledObject is being paused before the rollout.
        Pausing = "Pausing" => [WATCH],
        /// True: the pause that was asked for cannot be proven, so the rollout waits.
        CouldNotFreeze = "CouldNotFreeze" => ["look at KEDA and the ScaledObject", WHY],
        /// True: pods of the new image come up.
        Rolling = "Rolling" => [WATCH],
        /// True: somebody set spec.paused; Belay's clock stands still until it is gone.
        TargetPaused = "TargetPaused" => ["kubectl rollout resume deployment {t}"],
        /// True: an image cannot be pulled, for a cause that may pass.
        ImagePullFailed = "ImagePullFailed" => [WATCH, ROLLBACK],
        /// True: new pods fit no node.
        Unschedulable = "Unschedulable" => ["make room, or lower the requests", STATUS],
        /// True: a quota refuses new pods.
        QuotaExceeded = "QuotaExceeded" => ["raise the quota of the namespace"],
        /// True: admission refuses new pods.
        AdmissionDenied = "AdmissionDenied" => [STATUS],
        /// True: the pause of the ScaledObject is being dropped.
        Resuming = "Resuming" => [WATCH],
        /// True: the rollout succeeded and must now hold.
        Baking = "Baking" => [WATCH],
        /// True: a Rollback is under way.
        RollingBack = "RollingBack" => [WATCH],
        /// True: the workload came back with a lower version, and the last good one is restored.
        Restoring = "Restoring" => [WATCH],
        /// True: another manager put its image back; Belay applies its own again after a while.
        ImageReverted = "ImageReverted" => [OWNERS, "run Helm with --post-renderer belay"],
    }
}

named_values! {
    "reason of Stalled";
    /// Reasons of a ReleaseTarget's `Stalled`: nothing moves until somebody acts. The condition is
    /// there only while that is so.
    pub enum StalledReason {
        /// An annotation, or the workload's own configuration, cannot be followed.
        InvalidConfig = "InvalidConfig" => ["correct what the message names"],
        /// An older workload has this target's name, or an older target its ScaledObject.
        DuplicateTarget = "DuplicateTarget"
            => ["give this workload another `target` or `scaledobject` annotation"],
        /// Another instance of the operator follows this target.
        AnotherOperator = "AnotherOperator"
            => ["stop one of the two", "annotate the workload with adopt: instance=NS/NAME"],
        /// The operator's allow-lists do not permit the repository, registry or host, or it does not exist.
        NotAllowed = "NotAllowed"
            => ["ask whoever runs the operator for --allow-repo, --allow-registry or --allow-host"],
        /// The live image is of another repository than the one asked for.
        RepositoryDiffers = "RepositoryDiffers"
            => ["set the `image` annotation to the repository that should run"],
        /// Another GitHub repository has taken the name of the one that was followed.
        RepositoryReplaced = "RepositoryReplaced"
            => ["check the `repo` annotation", "kubectl release leave {t}"],
        /// GitHub shows no repository of this name to the operator.
        RepositoryNotFound = "RepositoryNotFound"
            => ["check the `repo` annotation and the operator's GitHub credential"],
        /// The running image has no version that a release can be compared with.
        CannotCompare = "CannotCompare"
            => ["set the `range` annotation, or roll out a version by hand once"],
        /// The Release's name belongs to a Release of another repository.
        ReleaseNameTaken = "ReleaseNameTaken"
            => [HISTORY, "give the workload another `target` annotation"],
        /// A rollout made no progress for the deadline and was left in place; a newer release may start.
        Broken = "Broken" => [ROLLBACK, STATUS],
        /// Two moves were taken back within 24 hours, so nothing new starts.
        BreakerOpen = "BreakerOpen" => [ALLOW, HISTORY],
        /// The Rollback failed too.
        RollbackFailed = "RollbackFailed" => [STATUS, ROLLBACK_TO_RELEASE],
        /// A GitOps controller owns the image; Belay does not fight it.
        ManagedByGitOps = "ManagedByGitOps"
            => ["take the workload out of the GitOps controller", "kubectl release leave {t}", OWNERS],
        /// Another manager put its image back each time that Belay applied its own.
        TugOfWar = "TugOfWar" => ["run Helm with --post-renderer belay", ROLLBACK_TO_TAG, OWNERS],
        /// A person changed the image, and Belay leaves it alone.
        ChangedByPerson = "ChangedByPerson"
            => ["kubectl release resume {t} --dry-run", "kubectl release hold {t}"],
        /// Another manager owns the image, and Belay does not force it.
        FieldConflict = "FieldConflict" => ["kubectl release adopt {t}", OWNERS],
        /// The API server does not permit the operator to read or write what it must.
        [reserved] Forbidden = "Forbidden"
            => ["compare the operator's Role with its chart", "kubectl release doctor {t}"],
        /// The API server or an admission check refuses the change of the workload.
        ApplyRefused = "ApplyRefused" => ["correct what the message names", WHY],
    }
}

named_values! {
    "reason of Held";
    /// Reasons of a ReleaseTarget's `Held`. The condition is there only while the target is held.
    pub enum HeldReason {
        /// True: forward moves stand still as asked.
        OnHold = "OnHold" => [RESUME],
        /// True: the tag that is held is not the one that runs.
        Mismatch = "Mismatch" => [ROLLBACK_TO_TAG, RESUME],
    }
}

named_values! {
    "note";
    /// Notes on a ReleaseTarget: conditions that are there only while they are true, hinder
    /// nothing, and have their own name as reason.
    pub enum Note {
        /// Admission changed the image that Belay asked for; what was stored is followed.
        ChangedByAdmission = "ChangedByAdmission",
        /// GitHub is asked without a credential, so new releases are seen later.
        Unauthenticated = "Unauthenticated" => ["give the operator a GitHub token or App"],
        /// The repository has more releases than are read; older ones were not looked at.
        ListTruncated = "ListTruncated" => ["narrow `tag-pattern`, or remove old releases"],
        /// The tag that runs names another image now; nothing is written.
        TagMoved = "TagMoved" => ["publish a new release instead of moving a tag"],
        /// A container of the repository is not followed, because `container` leaves it out.
        ContainerLeftOut = "ContainerLeftOut"
            => ["add it to the `container` annotation if it should move too"],
        /// The rollout goes on without a pause, because the pause could not be proven.
        RolledUnpaused = "RolledUnpaused" => ["look at KEDA and the ScaledObject"],
        /// The pause was dropped, but autoscaling has not been seen to resume.
        ResumeUnproven = "ResumeUnproven" => ["look at KEDA and the ScaledObject"],
        /// A pause is there after its time, because it cannot be dropped or renewed.
        PauseOverdue = "PauseOverdue"
            => ["grant the operator `patch` of ScaledObjects, as the chart does"],
        /// Nodes may not be read, so platforms of the image were not checked.
        PlatformsNotChecked = "PlatformsNotChecked",
        /// Pods may not be watched; they are listed every 10 seconds during a rollout.
        PodsListed = "PodsListed" => ["grant the operator `watch` of pods"],
        /// The namespace's release limit cannot be read; the default is used.
        ReleaseLimitInvalid = "ReleaseLimitInvalid"
            => ["correct the namespace's `release-limit` annotation"],
        /// Annotations under the prefix mean nothing to this version of the operator.
        UnknownAnnotation = "UnknownAnnotation" => ["correct or remove them"],
    }
}
