//! Says whether an image is outdated. Whatever cannot be shown to be up to date is unknown.

use std::collections::BTreeSet;

use belay_engine::{
    Timestamp,
    selection::{Obstacle, Selection},
};
use serde::Serialize;

use super::{Question, RepositoryFacts, question::TagStyle};

/// The variants are ordered so that the higher one wins if two checks disagree.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(crate) enum Status {
    UpToDate,
    #[default]
    Unknown,
    Outdated,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Finding {
    pub status: Status,
    pub newest_in_major: Option<String>,
    /// The highest tag that Belay would deploy.
    pub newest: Option<String>,
    /// A still newer release that Belay would not deploy, because its tag has another form.
    pub newer_in_other_form: Option<String>,
    /// Whether the running tag points to another image than the pods run.
    pub has_moved: bool,
    /// Explains the status, where the versions do not.
    pub message: Option<String>,
    /// Whether the message is about the registry, and not about this image.
    pub is_registry_failure: bool,
    pub doubts: Doubts,
}

/// The checks that are missing from an answer.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Doubts {
    /// The newer tag may name an older image.
    pub is_date_unchecked: bool,
    /// The running tag may point to a newer image.
    pub is_digest_unchecked: bool,
}

impl Finding {
    fn new(status: Status, message: impl Into<String>) -> Self {
        Self { status, message: Some(message.into()), ..Self::default() }
    }

    fn registry_failure(why: &str) -> Self {
        Self { is_registry_failure: true, ..Self::unknown(why) }
    }

    pub(crate) fn unknown(why: impl Into<String>) -> Self {
        Self::new(Status::Unknown, why)
    }

    fn with_status_of(self, digests: Self) -> Self {
        let Self { status, has_moved, message, is_registry_failure, .. } = digests;
        let message = if self.newer_in_other_form.is_some() { self.message } else { message };
        Self { status, has_moved, message, is_registry_failure, ..self }
    }
}

impl Question {
    /// `pod_digests` are the digests that the pods report, or why they are unknown.
    pub(crate) fn answer(
        &self,
        facts: &RepositoryFacts,
        pod_digests: &Result<BTreeSet<String>, String>,
        now: Timestamp,
    ) -> Finding {
        match self.kind {
            TagStyle::Absent => Finding::unknown("the image has a digest, but no tag"),
            TagStyle::Commit => Finding::unknown("the tag is a commit, and commits have no order"),
            TagStyle::Version { .. } | TagStyle::Build { .. } => self.compare_versions(facts, now),
            TagStyle::Mutable => self.compare_digests(facts, pod_digests),
            TagStyle::Major => {
                let versions = self.compare_versions(facts, now);
                let digests = self.compare_digests(facts, pod_digests);
                if versions.status > digests.status {
                    return versions;
                }
                versions.with_status_of(digests)
            }
            TagStyle::Minor { .. } => {
                let mut versions = self.compare_versions(facts, now);
                let digests = self.compare_digests(facts, pod_digests);
                if digests.has_moved {
                    return versions.with_status_of(digests);
                }
                // Many such tags never move, so the versions count even without the digests.
                versions.doubts.is_digest_unchecked =
                    versions.status == Status::UpToDate && digests.status == Status::Unknown;
                versions
            }
        }
    }

    pub(super) fn compare_versions(&self, facts: &RepositoryFacts, now: Timestamp) -> Finding {
        let Some(in_all) =
            self.in_all.as_ref().and_then(|settings| self.select(settings, facts, now))
        else {
            return match &facts.list_failure {
                Some(why) => Finding::registry_failure(why),
                None => Finding::unknown("its settings for Belay are invalid"),
            };
        };
        let in_major =
            self.in_major.as_ref().and_then(|settings| self.select(settings, facts, now));

        let newer_in_other_form = in_all.newer_in_other_form.clone();
        let status = match (in_all.chosen(), &in_all.obstacle) {
            _ if newer_in_other_form.is_some() => Status::Outdated,
            (Some(_), _) => Status::Outdated,
            (None, None) => match self.find_unclear_tags(facts, now) {
                Some(why) => return Finding::unknown(why),
                None => Status::UpToDate,
            },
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
        let mut chosen = in_major.iter().chain([&in_all]).filter_map(Selection::chosen);
        let is_date_unchecked =
            chosen.any(|chosen| !self.is_date_checked(&chosen.image_tag, facts, now));
        let message = newer_in_other_form
            .as_ref()
            .map(|tag| format!("{tag} is newer, but Belay would not deploy a tag of another form"));
        Finding {
            status,
            newest_in_major: in_major.as_ref().map(newest),
            newest: Some(newest(&in_all)),
            newer_in_other_form,
            has_moved: false,
            message,
            is_registry_failure: false,
            doubts: Doubts { is_date_unchecked, is_digest_unchecked: false },
        }
    }

    pub(super) fn find_unclear_tags(
        &self,
        facts: &RepositoryFacts,
        now: Timestamp,
    ) -> Option<String> {
        self.describe_unclear_tags(self.in_all.as_ref()?, facts, now)
    }

    fn compare_digests(
        &self,
        facts: &RepositoryFacts,
        pod_digests: &Result<BTreeSet<String>, String>,
    ) -> Finding {
        let (current, running) = match (facts.digests.get(self.tag()), pod_digests) {
            (Some(Ok(current)), Ok(running)) => (current, running),
            (Some(Err(why)), _) => return Finding::registry_failure(why),
            (_, Err(why)) => return Finding::unknown(why),
            (None, _) => return Finding::unknown("the registry was not asked"),
        };

        if running.is_empty() {
            Finding::unknown("no pod reports which image it has pulled")
        } else if running.iter().all(|digest| current.contains(digest)) {
            Finding::new(Status::UpToDate, "the pods run what the tag points to")
        } else {
            let moved = Finding::new(Status::Outdated, "the tag points to another image now");
            Finding { has_moved: true, ..moved }
        }
    }
}
