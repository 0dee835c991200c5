//! Works out which images are outdated, for a cluster in which Belay may not be installed.
//!
//! `usage` finds the images of a workload, `question` asks the operator's selection about one of
//! them, and `finding` is the result.

mod finding;
mod question;
mod usage;

pub use self::{
    finding::{Finding, Status},
    question::{ImageContent, Question, RepositoryFacts, TagDigests},
    usage::{ImageUse, PullIdentity, Support},
};

#[cfg(test)]
mod tests;
