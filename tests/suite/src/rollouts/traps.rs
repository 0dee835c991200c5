//! Predicates that other tools judge rollouts by, and the traps: places in a recording where they
//! are wrong.
//!
//! A recording that no longer shows its traps proves nothing, so the recorder and the tests reject
//! it.

use belay_engine::judge::RolloutFacts;
use jiff::{SignedDuration, Timestamp};

use super::{
    recording::Applied,
    replay::{LAG, Rollout, Sample, Truth},
};

/// A predicate that looks right.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Naive {
    /// Failed: `Progressing` says `ProgressDeadlineExceeded`.
    GaveUp,
    /// Like `GaveUp`, once the controller has observed the generation.
    GaveUpObserved,
    /// Like `GaveUpObserved`, with a condition that is not older than the write.
    GaveUpSince,
    /// Failed: the deadline has passed since the write.
    DeadlineSinceWrite,
    /// Failed: a pod of the new template is not ready after success.
    PodUnready,
    /// Success: the desired number of replicas is available.
    Available,
    /// Success: the condition `Available`.
    AvailableCondition,
    /// Success: the desired number of replicas is updated and available.
    Updated,
    /// Like `Updated`, once the controller has observed the generation.
    UpdatedObserved,
    /// Like `UpdatedObserved`, but counts ready replicas, all of which must be updated.
    ReadyObserved,
    /// Success: `Progressing` says `NewReplicaSetAvailable` for this generation.
    Complete,
    /// Success as `kubectl rollout status` defines it, which is correct except for zero replicas.
    RolloutStatus,
}

/// What a predicate claims about a rollout when it holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Claim {
    Failure,
    Success,
}

impl Naive {
    pub const ALL: [Self; 12] = [
        Self::GaveUp,
        Self::GaveUpObserved,
        Self::GaveUpSince,
        Self::DeadlineSinceWrite,
        Self::PodUnready,
        Self::Available,
        Self::AvailableCondition,
        Self::Updated,
        Self::UpdatedObserved,
        Self::ReadyObserved,
        Self::Complete,
        Self::RolloutStatus,
    ];

    pub fn claim(self) -> Claim {
        match self {
            Self::GaveUp
            | Self::GaveUpObserved
            | Self::GaveUpSince
            | Self::DeadlineSinceWrite
            | Self::PodUnready => Claim::Failure,
            Self::Available
            | Self::AvailableCondition
            | Self::Updated
            | Self::UpdatedObserved
            | Self::ReadyObserved
            | Self::Complete
            | Self::RolloutStatus => Claim::Success,
        }
    }

    pub fn holds(self, rollout: &Rollout, sample: &Sample) -> bool {
        let facts = &sample.facts;
        let is_observed = facts.observed_generation >= facts.generation;
        let has = |number: i32| number >= facts.desired_replicas;
        let updated =
            facts.updated == facts.desired_replicas && facts.available == facts.desired_replicas;
        match self {
            Self::GaveUp => is_progressing_with(facts, "ProgressDeadlineExceeded"),
            Self::GaveUpObserved => is_observed && Self::GaveUp.holds(rollout, sample),
            Self::GaveUpSince => {
                let last_update =
                    facts.progressing.as_ref().and_then(|condition| condition.last_update);
                Self::GaveUpObserved.holds(rollout, sample)
                    && last_update.is_some_and(|last| last >= rollout.applied.time)
            }
            Self::DeadlineSinceWrite => {
                deadline(&rollout.applied, facts).is_some_and(|end| sample.at >= end)
            }
            Self::PodUnready => {
                let mut so_far = rollout.samples.iter().take_while(|other| other.at <= sample.at);
                let succeeded = so_far.any(|other| other.truth.has_succeeded());
                let mut pods = facts.pods.iter().flatten();
                succeeded && pods.any(|pod| pod.is_new && !pod.deleting && !pod.ready)
            }
            Self::Available => has(facts.available),
            Self::AvailableCondition => {
                let status = sample.deployment.status.as_ref();
                let conditions = status.and_then(|status| status.conditions.as_ref());
                conditions
                    .into_iter()
                    .flatten()
                    .any(|condition| condition.type_ == "Available" && condition.status == "True")
            }
            Self::Updated => updated,
            Self::UpdatedObserved => is_observed && updated,
            Self::ReadyObserved => {
                let status = sample.deployment.status.as_ref();
                let ready = status.and_then(|status| status.ready_replicas).unwrap_or_default();
                let all_are_new = facts.replicas == facts.updated;
                is_observed && all_are_new && has(facts.updated) && has(ready)
            }
            Self::Complete => is_observed && is_progressing_with(facts, "NewReplicaSetAvailable"),
            Self::RolloutStatus => {
                let no_old = facts.replicas <= facts.updated;
                is_observed && has(facts.updated) && no_old && facts.available >= facts.updated
            }
        }
    }

    /// The samples at which the predicate is wrong: it claims a failure although the rollout later
    /// succeeded unaided, or a success that had not happened.
    pub fn is_wrong_at(self, rollout: &Rollout) -> Vec<usize> {
        let claims = |sample: &usize| self.holds(rollout, &rollout.samples[*sample]);
        let is_wrong = |sample: &usize| match self.claim() {
            Claim::Failure => rollout.ends_well(),
            Claim::Success => !rollout.was(*sample, Truth::has_succeeded),
        };
        (0..rollout.samples.len()).filter(claims).filter(is_wrong).collect()
    }
}

/// What a rollout of a scenario must show.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Trap {
    /// The predicate is wrong at one sample at least.
    Wrong(Naive),
    /// The predicate is wrong for as long as the progress deadline.
    WrongForLong(Naive),
    /// The progress deadline has passed without success, and no condition reports it.
    NeverGivesUp,
    /// The condition `ReplicaFailure` is True although the generation is observed.
    ReplicaFailure,
    /// Old pods are still terminating when the first new pod exists.
    OldStillEnding,
}

impl Trap {
    pub fn is_shown_by(self, rollout: &Rollout) -> bool {
        let samples = &rollout.samples;
        match self {
            Self::Wrong(naive) => !naive.is_wrong_at(rollout).is_empty(),
            Self::WrongForLong(naive) => {
                let wrong = naive.is_wrong_at(rollout);
                let ends = wrong.first().zip(wrong.last());
                ends.is_some_and(|(first, last)| {
                    let duration = samples[*last].at.duration_since(samples[*first].at);
                    let deadline = samples[*last].facts.progress_deadline.unwrap_or(i32::MAX);
                    duration + LAG >= SignedDuration::from_secs(deadline.into())
                })
            }
            Self::NeverGivesUp => {
                let gave_up = samples
                    .iter()
                    .any(|sample| is_progressing_with(&sample.facts, "ProgressDeadlineExceeded"));
                let first = samples.iter().find(|sample| sample.truth.wanted > 0);
                let is_late = first.zip(samples.last()).is_some_and(|(first, last)| {
                    let deadline = last.facts.progress_deadline.unwrap_or(i32::MAX);
                    let deadline = SignedDuration::from_secs(deadline.into());
                    last.at.duration_since(first.at) > deadline + LAG
                });
                let succeeded = samples.iter().any(|sample| sample.truth.has_succeeded());
                !gave_up && is_late && !succeeded
            }
            Self::ReplicaFailure => samples.iter().any(|sample| {
                let facts = &sample.facts;
                facts.replica_failure.is_some() && facts.observed_generation >= facts.generation
            }),
            Self::OldStillEnding => samples.iter().any(|sample| {
                let mut pods = sample.facts.pods.iter().flatten();
                sample.truth.new > 0 && pods.any(|pod| !pod.is_new && pod.deleting)
            }),
        }
    }
}

fn is_progressing_with(facts: &RolloutFacts, reason: &str) -> bool {
    facts.progressing.as_ref().is_some_and(|condition| condition.reason == reason)
}

fn deadline(applied: &Applied, facts: &RolloutFacts) -> Option<Timestamp> {
    let duration = SignedDuration::from_secs(facts.progress_deadline?.into());
    applied.time.checked_add(duration).ok()
}
