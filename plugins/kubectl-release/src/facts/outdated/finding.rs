//! Says whether an image is outdated. Whatever cannot be shown to be up to date is unknown.

use std::collections::BTreeSet;

use belay_engine::{
    Timestamp,
    selection::{Obstacle, Selection},
};
use serde::Serialize;

use super::{Question, RepositoryFacts, question::TagKind};

/// The variants are ordered so that the higher one wins if two checks disagree.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub enum Status {
    UpToDate,
    Unknown,
    Outdated,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    pub status: Status,
    pub newest_in_major: Option<String>,
    pub newest: Option<String>,
    /// Explains the status, where the versions do not.
    pub message: Option<String>,
}

impl Finding {
    fn new(status: Status, message: impl Into<String>) -> Self {
        Self { status, newest_in_major: None, newest: None, message: Some(message.into()) }
    }

    pub fn unknown(why: impl Into<String>) -> Self {
        Self::new(Status::Unknown, why)
    }
}

impl Question {
    /// `pod_digests` are the digests that the pods report, or why they are unknown.
    pub fn answer(
        &self,
        facts: &RepositoryFacts,
        pod_digests: &Result<BTreeSet<String>, String>,
        now: Timestamp,
    ) -> Finding {
        match self.kind {
            TagKind::Absent => Finding::unknown("the image has a digest, but no tag"),
            TagKind::Commit => Finding::unknown("the tag is a commit, and commits have no order"),
            TagKind::Version { .. } | TagKind::Build { .. } => self.compare_versions(facts, now),
            TagKind::Fixed => self.compare_digests(facts, pod_digests),
            TagKind::Major => {
                let versions = self.compare_versions(facts, now);
                let digests = self.compare_digests(facts, pod_digests);
                if versions.status > digests.status {
                    return versions;
                }
                Finding { newest: versions.newest, ..digests }
            }
        }
    }

    fn compare_versions(&self, facts: &RepositoryFacts, now: Timestamp) -> Finding {
        let Some(in_all) =
            self.in_all.as_ref().and_then(|settings| self.select(settings, facts, now))
        else {
            let why = facts.list_failure.as_deref().unwrap_or("its settings for Belay are invalid");
            return Finding::unknown(why);
        };
        let in_major =
            self.in_major.as_ref().and_then(|settings| self.select(settings, facts, now));

        let status = match (in_all.chosen(), &in_all.obstacle) {
            (Some(_), _) => Status::Outdated,
            (None, None) => Status::UpToDate,
            (None, Some(Obstacle::NoNextTag(why) | Obstacle::ProbablyNoNextTag(why))) => {
                return Finding::unknown(why);
            }
            (None, Some(Obstacle::Incomparable(other))) => {
                return Finding::unknown(format!("its tag cannot be compared with {}", other.tag));
            }
        };
        let newest = |selection: &Selection| {
            selection.chosen().map_or(self.tag(), |chosen| &chosen.image_tag).to_owned()
        };
        Finding {
            status,
            newest_in_major: in_major.as_ref().map(newest),
            newest: Some(newest(&in_all)),
            message: None,
        }
    }

    fn compare_digests(
        &self,
        facts: &RepositoryFacts,
        pod_digests: &Result<BTreeSet<String>, String>,
    ) -> Finding {
        let (current, running) = match (facts.digests.get(self.tag()), pod_digests) {
            (Some(Ok(current)), Ok(running)) => (current, running),
            (Some(Err(why)), _) | (_, Err(why)) => return Finding::unknown(why),
            (None, _) => return Finding::unknown("the registry was not asked"),
        };

        if running.is_empty() {
            Finding::unknown("no pod reports which image it has pulled")
        } else if running.iter().all(|digest| current.contains(digest)) {
            Finding::new(Status::UpToDate, "the pods run what the tag points to")
        } else {
            Finding::new(Status::Outdated, "the tag points to another image now")
        }
    }
}
