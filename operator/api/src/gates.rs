//! Why a candidate is not deployed, and what a target waits for.

use crate::{
    commands::{ALLOW, RESUME, ROLLBACK_TO_TAG, WATCH},
    values::named_values,
};

named_values! {
    "gate";
    /// The reason why a candidate does not become the next Release. A candidate without a gate is
    /// eligible.
    pub enum Gate {
        /// The release is a draft.
        Draft = "Draft" => ["publish the release on GitHub"],
        /// The release is a prerelease.
        Prerelease = "Prerelease"
            => ["set `prereleases: \"true\"` with `range` to follow those too"],
        /// The release's tag does not match `tag-pattern`, or is of another product, variant or
        /// numbering than the running one. Or its image is none, or far older than the running one.
        Pattern = "Pattern" => ["correct the `tag-pattern` annotation if it should count"],
        /// `tag-template` does not produce a valid image tag for it, or is needed and not set.
        InvalidTag = "InvalidTag" => ["correct the `tag-template` annotation"],
        /// The version is outside `range`, or the tag has none.
        Range = "Range" => ["widen the `range` annotation if it should count"],
        /// The release is younger than `min-age`.
        Age = "Age",
        /// The release is blocked, because it or a higher version failed or was rolled back.
        Blocked = "Blocked" => [ALLOW, "publish a newer release"],
        /// The target is on hold.
        Hold = "Hold" => [RESUME],
        /// The version is not higher than the running one.
        Lower = "Lower" => [ROLLBACK_TO_TAG],
        /// A better candidate passes every gate.
        Outranked = "Outranked",
        /// The release failed on another target of the namespace.
        FailedElsewhere = "FailedElsewhere" => [ALLOW],
        /// A rollout or a Rollback must finish first.
        InFlight = "InFlight" => [WATCH],
        /// The operator has reached `maxConcurrentRollouts`.
        ConcurrencyLimit = "ConcurrencyLimit",
        /// The registry does not have the image yet.
        WaitingForImage = "WaitingForImage" => ["check that the build pushed the image"],
        /// The registry denies access.
        RegistryDenied = "RegistryDenied" => ["check the pull secret that the message names"],
        /// The registry is unreachable, failing or rate-limiting requests.
        RegistryUnavailable = "RegistryUnavailable",
        /// The image lacks the platform of a node that the pods can run on.
        PlatformMissing = "PlatformMissing" => ["push the image for that platform too"],
        /// A Release of this tag exists, and the tag names another image now.
        TagMoved = "TagMoved" => ["publish a new release instead of moving a tag"],
    }
}

named_values! {
    "note about selection";
    /// Notes on a ReleaseTarget about the choice of its next image. Like a
    /// [`Note`](crate::reasons::Note), each is a condition that is present only while true.
    pub enum SelectionNote {
        /// Belay keeps the form of the running image tag, which the message shows.
        TagFormDerived = "TagFormDerived",
        /// A release may be newer than the running one, but Belay is not sure, so it stays.
        NextReleaseUnclear = "NextReleaseUnclear" => ["do what the message says, if you want that release"],
    }
}

named_values! {
    "cause of waiting";
    /// What a target waits for (`status.waiting.reason`): a deadline, a backoff or a limit.
    /// Ordinary polling is not reported.
    pub enum WaitReason {
        /// The rollout fails unless it has made progress.
        Deadline = "Deadline",
        /// The `bake` time ends.
        Bake = "Bake",
        /// The release reaches `min-age`.
        MinAge = "MinAge",
        /// A temporary block ends.
        BlockExpires = "BlockExpires",
        /// Belay checks the image again.
        ImageBackoff = "ImageBackoff",
        /// The registry's rate limit allows the next request.
        RegistryThrottled = "RegistryThrottled",
        /// GitHub's rate limit allows the next request.
        GitHubThrottled = "GitHubThrottled",
        /// The time for the pause to take effect runs out.
        PauseProof = "PauseProof",
        /// The time for autoscaling to resume runs out.
        ResumeProof = "ResumeProof",
        /// Belay reapplies the reverted image.
        ReassertBackoff = "ReassertBackoff",
        /// Belay retries the Rollback.
        RollbackBackoff = "RollbackBackoff",
        /// The Rollback times out.
        RollbackTimeout = "RollbackTimeout",
        /// The circuit breaker closes, and updates resume.
        BreakerOpen = "BreakerOpen" => [ALLOW],
        /// The operator has reached `maxConcurrentRollouts`.
        ConcurrencyLimit = "ConcurrencyLimit",
        /// Belay retries a request to the API server.
        ApiBackoff = "ApiBackoff",
    }
}

named_values! {
    "budget";
    /// How much of GitHub's rate limit the operator's credential has left
    /// (`status.forge.budget`).
    pub enum ForgeBudget {
        /// Enough.
        Ok = "ok",
        /// Few requests are left, so Belay polls less often.
        Low = "low",
        /// No requests are left, so Belay waits for the reset.
        Exhausted = "exhausted" => ["give the operator a token, or a longer `pollInterval`"],
    }
}

named_values! {
    "verdict";
    /// The outcome of an activation (`status.activations[].verdict`).
    pub enum Verdict {
        /// It was judged healthy.
        Healthy = "Healthy",
        /// Its rollout or its bake failed.
        Failed = "Failed",
        /// It was rolled back before it was judged.
        RolledBack = "RolledBack",
        /// Another image took its place before it was judged.
        Superseded = "Superseded",
    }
}
