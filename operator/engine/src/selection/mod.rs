//! Chooses the version that becomes the next Release, and says what holds each other one back.

mod form;
mod gates;
mod query;
mod running;
mod scope;
mod select;
mod shape;
mod shortlist;

use belay_api::gates::{Gate, WaitReason};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

pub use self::{
    form::TagForm,
    query::{Query, ReleaseQuery, TagQuery, Wants},
    running::{Running, RunningVersion},
    scope::is_backport,
    select::{Context, Missing, select},
    shortlist::{Shortlist, TagFilter},
};
use crate::version::Rank;

/// A version that a source lists: a GitHub release, or a tag of a registry, which has only its name.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ListedVersion {
    /// Its tag.
    pub tag: String,
    /// Not published yet.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub draft: bool,
    /// Marked as a prerelease.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub prerelease: bool,
    /// When it was published.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub published: Option<Timestamp>,
    /// Who published it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub author: Option<String>,
    /// Its page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// The commit of its tag; read only if `tag-template` needs it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub commit: Option<String>,
}

/// The versions of a source.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Versions {
    /// Those that the [`Query`] asked for, in any order.
    pub items: Vec<ListedVersion>,
    /// The tag that the source marks as the latest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub latest: Option<String>,
    /// Whether there are more than were read.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub truncated: bool,
}

impl Versions {
    /// The release of a tag, if it was read.
    pub fn get(&self, tag: &str) -> Option<&ListedVersion> {
        self.items.iter().find(|one| one.tag == tag)
    }
}

/// A version that might become the next Release.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Candidate {
    /// Its tag as published.
    pub tag: String,
    /// What it is ordered by.
    pub rank: Rank,
    /// The image tag that belongs to it; empty behind the gates `Pattern` and `InvalidTag`.
    pub image_tag: String,
    /// What keeps it back.
    pub gate: Option<Gate>,
    /// Why, in words for people; empty for the one that is free.
    pub message: String,
}

/// What selection comes to.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Selection {
    /// The candidates, best first, at most as many as a status lists.
    pub candidates: Vec<Candidate>,
    /// The index of the one to take.
    pub choice: Option<usize>,
    /// The image tags that were given up for now and are worth another look.
    pub overdue: Vec<String>,
    /// What only a person can settle, if nothing is chosen.
    pub question: Option<Question>,
    /// Why Belay stays although a release may be newer, if nothing is chosen.
    pub unclear: Option<String>,
    /// What keeps a candidate back only for a time, and when the first of them becomes free.
    pub free: Option<(WaitReason, Timestamp)>,
}

/// What keeps every update back until a person acts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Question {
    /// This candidate cannot be compared with what runs.
    Order(Candidate),
    /// The running tag does not tell what follows it. The message names the annotation to set.
    Form(String),
}

impl Selection {
    /// Notes when a candidate becomes free by itself; the earliest counts.
    fn frees(&mut self, reason: WaitReason, time: Timestamp) {
        if self.free.is_none_or(|(_, earliest)| time < earliest) {
            self.free = Some((reason, time));
        }
    }

    /// The candidate to take.
    pub fn chosen(&self) -> Option<&Candidate> {
        self.candidates.get(self.choice?)
    }
}
