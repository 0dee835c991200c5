//! Condition reasons, with one enum per condition.

#[expect(deprecated, reason = "earlier versions export these names here")]
pub use crate::deprecated::{Note, ProgressingReason, StalledReason};
use crate::{
    commands::{
        ALLOW, FORCE, HISTORY, OTHER_RELEASE, OWNERS, RESUME, ROLLBACK, ROLLBACK_TO_TAG, STATUS,
        WATCH, WHY,
    },
    values::named_values,
};

// === Release ===

named_values! {
    "reason of Active";
    /// Reasons of a Release's `Active`, which says whether the workload's pod template uses it.
    pub enum ActiveReason {
        /// True: the API server accepted Belay's apply of this Release's image.
        Applied = "Applied",
        /// True: it was running when Belay first saw the workload.
        Baseline = "Baseline",
        /// True: the workload was recreated with a lower version, and Belay restored this one.
        Restored = "Restored",
        /// True: another manager wrote exactly the image of this Release.
        WrittenByOther = "WrittenByOther",
        /// True or False: set by the Release's annotations, because a pipeline deploys its target.
        Annotated = "Annotated",
        /// Unknown: it was never active.
        NotActivated = "NotActivated",
        /// False: another Release of the target became active.
        Superseded = "Superseded",
        /// False: the target was rolled back from it.
        RolledBack = "RolledBack",
        /// False: the workload's image was changed to one that no Release names.
        ImageChanged = "ImageChanged" => [WHY],
    }
}

named_values! {
    "reason of Healthy";
    /// Reasons of a Release's `Healthy`, the verdict on its current or last activation.
    pub enum HealthyReason {
        /// Unknown: it was never active.
        [reserved] NotActivated = "NotActivated",
        /// Unknown: its rollout is in progress.
        Rolling = "Rolling" => [WATCH],
        /// Unknown: its rollout succeeded, and its pods must stay available for the `bake` time.
        Baking = "Baking" => [WATCH],
        /// Unknown: the workload has no replicas, so its health cannot be checked.
        ScaledToZero = "ScaledToZero",
        /// Unknown: its activation ended before there was a verdict.
        Superseded = "Superseded",
        /// Unknown: no analysis applies to it, and there is no other health check.
        AnalysisMissing = "AnalysisMissing" => ["label an AnalysisTemplate for it"],
        /// Unknown: an analysis was skipped, ended in an error, was inconclusive, or was terminated
        /// or deleted.
        AnalysisError = "AnalysisError" => ["kubectl get analysisruns"],
        /// Unknown: an analysis has not ended.
        AnalysisInProgress = "AnalysisInProgress",
        /// True: its rollout succeeded, and its pods stayed available for the `bake` time.
        Baked = "Baked",
        /// True: every analysis of its health succeeded.
        AnalysisSuccessful = "AnalysisSuccessful",
        /// False: its image reference is not valid.
        InvalidImageName = "InvalidImageName"
            => ["correct the `image`, `tag-pattern` or `tag-template` annotation"],
        /// False: a container cannot be created from its configuration or its image.
        CreateContainerConfigError = "CreateContainerConfigError"
            => ["check the Secret, ConfigMap or image setting that the message names", STATUS],
        /// False: its image cannot be pulled: it is missing, access is denied, or the platform is
        /// wrong.
        ImagePullFailed = "ImagePullFailed" => ["check the image and the pull secret", STATUS],
        /// False: a temporary error prevented the image pull, and the deadline passed.
        ImagePullTimedOut = "ImagePullTimedOut" => [STATUS],
        /// False: its containers keep crashing.
        CrashLoopBackOff = "CrashLoopBackOff"
            => ["kubectl logs POD --previous", STATUS],
        /// False: its pods were still unschedulable at the deadline.
        Unschedulable = "Unschedulable" => [STATUS],
        /// False: a quota still rejected its pods at the deadline.
        QuotaExceeded = "QuotaExceeded" => ["raise the quota of the namespace"],
        /// False: admission control still rejected its pods at the deadline.
        AdmissionDenied = "AdmissionDenied" => [STATUS],
        /// False: its rollout made no progress for the target's `deadline`.
        DeadlineExceeded = "DeadlineExceeded" => [STATUS],
        /// False: its pods failed or kept restarting during the `bake` time.
        BakeFailed = "BakeFailed" => [STATUS],
        /// False: its pods did not stay available within three `bake` times plus the `deadline`.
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
        /// Unknown: an analysis was skipped, ended in an error, was inconclusive, or was terminated
        /// or deleted.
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
        /// True: a Rollback replaced it with an earlier Release.
        RolledBack = "RolledBack" => [ALLOW],
        /// True: its migration, its rollout or its bake failed.
        RolloutFailed = "RolloutFailed" => [ALLOW],
        /// True: Helm restored an earlier Release within `revertWindow`.
        RolledBackByHelm = "RolledBackByHelm" => [ALLOW],
        /// True: a user restored an earlier image.
        RolledBackByPerson = "RolledBackByPerson" => [ALLOW],
        /// True: a manual Rollback interrupted its rollout.
        Superseded = "Superseded" => [ALLOW],
        /// True: it failed, but is not at fault. For example, its pods lacked a node or a Secret,
        /// or the previous version failed too. The block lasts an hour, and twice as long after
        /// each try, up to a day. If a try takes the workload down, it waits for `allow`.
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
        /// True: its annotations were read and copied to its status.
        Valid = "Valid",
        /// False: an annotation is invalid; its previous value still applies.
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
        /// Its rollout is in progress.
        Rolling = "Rolling",
        /// Its rollout succeeded, and the pods must stay available for the `bake` time.
        Baking = "Baking",
        /// It is active on a workload without replicas.
        ScaledToZero = "ScaledToZero",
        /// It was judged healthy.
        Healthy = "Healthy",
        /// Its rollout or its bake failed.
        Failed = "Failed" => [ROLLBACK, STATUS],
        /// The target was rolled back from it.
        RolledBack = "RolledBack",
        /// Another Release took its place.
        Superseded = "Superseded",
        /// Belay will not deploy it.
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
        TemplatesSkipped = "TemplatesSkipped"
            => ["correct each skipped AnalysisTemplate, or remove its label"],
        /// False: templates cannot be listed, or an AnalysisRun cannot be created; Belay tries
        /// again.
        Unavailable = "Unavailable"
            => ["install Argo Rollouts, and let the operator list templates and create \
                 AnalysisRuns"],
    }
}

named_values! {
    "reason of ContainersStarted";
    /// Reasons of a Release's [`ContainersStarted`](crate::conditions::CONTAINERS_STARTED).
    pub enum ContainersStartedReason {
        /// False: its containers never started because of the environment, such as a missing or
        /// held volume, no node, or old pods that end slowly. The block is temporary.
        EnvironmentNotReady = "EnvironmentNotReady"
            => ["check the pods' volumes, the nodes, and how long old pods take to end", STATUS],
        /// False: no container can be created from its image: it has no command or an unknown user,
        /// or it violates `runAsNonRoot`.
        ImageCannotRun = "ImageCannotRun" => ["correct the image, and publish a new release"],
    }
}

named_values! {
    "reason of Available";
    /// Reasons of a Release's [`Available`](crate::conditions::AVAILABLE).
    pub enum AvailableReason {
        /// True: it was judged healthy, and the workload is available.
        MinimumReplicasAvailable = "MinimumReplicasAvailable",
        /// False: it was judged healthy, but for over a minute too many pods have been unavailable
        /// or in a crash loop. Belay does not roll back for that; a policy can.
        MinimumReplicasUnavailable = "MinimumReplicasUnavailable" => [STATUS, ROLLBACK],
    }
}

named_values! {
    "reason of AtFault";
    /// Reasons of a Release's [`AtFault`](crate::conditions::AT_FAULT).
    #[non_exhaustive]
    pub enum AtFaultReason {
        /// False: somebody changed the pod template before the verdict, and its pods from before
        /// that change still served.
        TemplateChanged = "TemplateChanged" => ["correct the last change of the pod template"],
        /// False: the version that Belay went back to failed too.
        PreviousFailedToo = "PreviousFailedToo"
            => ["look for an outage or a wrong setting that hits every version"],
        /// False: its pods were unready during the bake, and Ready again as soon as the rollback's.
        PodsRecovered = "PodsRecovered" => ["look for a short outage at that time"],
        /// False: most of its pods served.
        FewPodsFailed = "FewPodsFailed" => ["check the nodes on which the pods failed"],
        /// False: only a container that Belay does not update failed.
        OtherContainerFailed = "OtherContainerFailed"
            => ["check the container that the message names"],
        /// True: its pods did worse than the previous version's under the same conditions.
        DidWorse = "DidWorse" => [STATUS],
    }
}

named_values! {
    "reason of ApprovalRequested";
    /// Reasons of a Release's [`ApprovalRequested`](crate::conditions::APPROVAL_REQUESTED).
    #[non_exhaustive]
    pub enum ApprovalRequestedReason {
        /// True: its images exist, and Belay has asked for an approval.
        Approval = "Approval" => [STATUS],
    }
}

// === Rollback ===

named_values! {
    "reason of InProgress";
    /// Reasons of a Rollback's `InProgress`.
    pub enum InProgressReason {
        /// False: an older Rollback of the target goes first.
        Queued = "Queued" => [WATCH],
        /// True: the driver is deploying the Release.
        DeploymentTriggered = "DeploymentTriggered" => [WATCH],
        /// True: an attempt failed and another one follows.
        Retrying = "Retrying" => [WATCH],
        /// True: the workload is paused (`spec.paused`), so nothing can roll.
        TargetPaused = "TargetPaused" => ["kubectl rollout resume deployment WORKLOAD"],
        /// False: it completed.
        Completed = "Completed",
        /// False: it ended without reaching the Release.
        Failed = "Failed" => [HISTORY],
        /// False: another change replaced it.
        Superseded = "Superseded" => [HISTORY],
    }
}

named_values! {
    "reason of Succeeded";
    /// Reasons of a Rollback's `Succeeded`. Once it is True or False, the status is immutable.
    pub enum SucceededReason {
        /// Unknown: it has not ended.
        Pending = "Pending" => [WATCH],
        /// True: the Release is running and healthy, or the driver reported success.
        DeploymentSucceeded = "DeploymentSucceeded",
        /// False: the Release was tried and failed, or the driver gave up.
        DeploymentFailed = "DeploymentFailed" => [STATUS, HISTORY, OTHER_RELEASE],
        /// False: something else changed the target in the meantime.
        DeploymentSuperseded = "DeploymentSuperseded" => [HISTORY],
        /// False: `spec.timeout` passed.
        DeadlineExceeded = "DeadlineExceeded" => [STATUS],
        /// False: it never started; see `status.rejection`.
        Rejected = "Rejected" => [WHY],
    }
}

named_values! {
    "rejection";
    /// Why a Rollback was rejected (`status.rejection`).
    pub enum Rejection {
        /// The target has no earlier Release to roll back to.
        NoReleaseToGoTo = "NoReleaseToGoTo" => [HISTORY],
        /// The named Release does not exist.
        ReleaseNotFound = "ReleaseNotFound" => [HISTORY],
        /// The named Release belongs to another target.
        OtherTarget = "OtherTarget" => [HISTORY],
        /// The named Release is active already.
        AlreadyActive = "AlreadyActive" => [HISTORY],
        /// The named Release was never healthy, or has failed since; `force` overrides this.
        NotHealthy = "NotHealthy" => [FORCE, HISTORY],
        /// The named Release is blocked; `force` overrides this.
        Blocked = "Blocked" => [FORCE, HISTORY],
        /// The named Release is from another repository; `force` does not override this.
        OtherRepository = "OtherRepository" => [HISTORY],
        /// A GitOps controller owns the image and would revert the change.
        ManagedByGitOps = "ManagedByGitOps" => ["roll back in the GitOps repository", OWNERS],
        /// The operator's configuration does not permit it, or the thing named does not exist.
        NotAllowed = "NotAllowed"
            => ["ask the cluster admin to check the chart's `registry.allow`, `allowDeployments` \
                 or `argocd.url`"],
        /// The driver is `native` and no workload that Belay follows has this target.
        NotFollowed = "NotFollowed"
            => ["annotate the workload with `repo`"],
        /// The driver is not `native` and Belay follows the workload of this target.
        Followed = "Followed" => ["leave out the driver"],
        /// An option of the driver is missing or has a wrong value.
        InvalidOptions = "InvalidOptions"
            => ["create a new Rollback with corrected `deploymentOptions`"],
    }
}

// === AutomatedRollbackPolicy ===

named_values! {
    "reason of Automated";
    /// Reasons of a policy's `Automated`, which says whether it will create Rollbacks.
    pub enum AutomatedReason {
        /// True or False: set by `spec.enabled`.
        SetByUser = "SetByUser",
        /// False: it has fired, and waits until a newer Release reaches the opposite status.
        DisabledByController = "DisabledByController",
        /// False: two policies have this target, so neither acts.
        DuplicatePolicy = "DuplicatePolicy" => ["delete one of the two policies"],
        /// False: no analysis writes the condition it watches. It still fires if somebody else
        /// does.
        NothingToWatch = "NothingToWatch"
            => ["label an AnalysisTemplate for the target's Releases"],
    }
}

named_values! {
    "reason of Automated";
    /// Further reasons of a policy's `Automated` and `RollbackBlocked`.
    pub enum PolicyProblem {
        /// Its Rollback would be rejected: the driver, an option or consent is missing. `Automated`
        /// is False, and `RollbackBlocked` is True while its trigger is met. It fires once that is
        /// corrected.
        CannotRollBack = "CannotRollBack"
            => ["correct the policy's `rollbackTemplate`, or ask the cluster admin to allow its \
                 driver"],
    }
}

named_values! {
    "reason of RollbackBlocked";
    /// Reasons of a policy's `RollbackBlocked`, which says that it should fire but cannot.
    pub enum RollbackBlockedReason {
        /// True: there is no earlier Release to roll back to.
        NoReleaseToGoTo = "NoReleaseToGoTo" => [HISTORY],
        /// False: a rollback is possible, or none is needed.
        NotBlocked = "NotBlocked",
    }
}

// === ReleaseTarget ===

named_values! {
    "reason of Ready";
    /// Reasons of a ReleaseTarget's `Ready`: the STATUS that `kubectl release status` shows.
    pub enum TargetReadyReason {
        /// The desired version is running and healthy.
        Ready = "Ready",
        /// An update or a rollback is in progress.
        Progressing = "Progressing" => [WATCH],
        /// Updates have stopped. The `Stalled` condition says why.
        Stalled = "Stalled" => [WHY],
        /// The target is on hold.
        Held = "Held" => [RESUME],
        /// The last update failed and was not rolled back, or the workload has lost its
        /// availability.
        Failed = "Failed" => [ROLLBACK, WHY],
        /// The last update failed and was rolled back.
        RolledBack = "RolledBack" => [WHY, HISTORY],
        /// A read failed, so the state is not known.
        Unknown = "Unknown" => [WHY],
    }
}

named_values! {
    "reason of Ready";
    /// Further reasons of a ReleaseTarget's `Ready`.
    #[non_exhaustive]
    pub enum PassiveReason {
        /// Unknown: `mode` is `observe`, so Belay neither changes nor judges the workload.
        Observed = "Observed" => [WHY],
    }
}

named_values! {
    "reason of Held";
    /// Reasons of a ReleaseTarget's `Held`, which is present only while the target is on hold.
    pub enum HeldReason {
        /// True: updates are on hold.
        OnHold = "OnHold" => [RESUME],
        /// True: the tag that is held is not the one that runs.
        Mismatch = "Mismatch" => [ROLLBACK_TO_TAG, RESUME],
    }
}
