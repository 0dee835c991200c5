//! Works out which images are outdated, for a cluster in which Belay may not be installed.
//!
//! `usage` finds the images of a workload, `question` asks the operator's selection about one of
//! them, and `finding` is the result. `advice` chooses the settings to start with.

mod advice;
mod finding;
mod group;
mod hook;
mod job_template;
mod main_image;
mod members;
mod needs;
mod pods;
mod question;
mod usage;

pub(crate) use self::{
    advice::Advice,
    finding::{Doubts, Finding, Status},
    group::{GroupChoice, NewGroup, SharedGroup, split_if_too_large},
    hook::{SkippedJob, SkippedJobs},
    main_image::{main_image, main_image_of_release},
    members::{Members, mark_joining_cron_jobs},
    needs::RegistryNeeds,
    pods::{CheckedWorkloads, UncheckedPods},
    question::{ImageContent, Question, RepositoryFacts, TagDigests},
    usage::{Hindrance, ImageUse, PullIdentity, Support},
};

#[cfg(test)]
mod tests;
