//! What a target waits for, and how many requests to GitHub it has left.

use crate::{
    next_step::NextStep::{Advice, Allow},
    values::named_values,
};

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
        /// Belay stops waiting for the pause of the ScaledObject to take effect.
        PauseProof = "PauseProof",
        /// Belay stops waiting for autoscaling to resume.
        ResumeProof = "ResumeProof",
        /// Belay reapplies the reverted image.
        ReassertBackoff = "ReassertBackoff",
        /// Belay retries the Rollback.
        RollbackBackoff = "RollbackBackoff",
        /// The Rollback times out.
        RollbackTimeout = "RollbackTimeout",
        /// Updates resume, after they were stopped by two rollbacks within 24 hours.
        BreakerOpen = "BreakerOpen" => [Allow],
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
        /// Enough requests are left.
        Ok = "ok",
        /// Few requests are left, so Belay polls less often.
        Low = "low",
        /// No requests are left, so Belay waits for the reset.
        Exhausted = "exhausted"
            => [Advice("give the operator a token, or a longer `pollInterval`")],
    }
}
