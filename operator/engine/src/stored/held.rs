//! The annotation `held` of a Release or a workload: a copy of the workload's settings, from which
//! Belay puts them back after `kubectl rollout undo`. While they are invalid, it also has the last
//! valid ones.

use std::collections::{BTreeMap, BTreeSet};

use belay_api::{AnnotationPrefix, Release, annotations::AnnotationKey};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{
    annotations::{annotation, is_unknown},
    workload::facts::{Undo, WorkloadFacts},
};

// The names of three annotations, without the prefix.
pub(crate) const HOLD: &str = "hold";
pub(crate) const HELD_BY: &str = "held-by";
pub(crate) const REPO: &str = "repo";

/// A workload's settings and its `held-by`, by their names without the prefix.
pub(crate) type SettingValues = BTreeMap<String, String>;

/// A copy of a workload's settings.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SettingsCopy {
    #[serde(default)]
    pub(crate) settings: SettingValues,
    /// The last valid settings, if `settings` are invalid.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) last_valid: Option<SettingValues>,
    /// The names of the settings that the workload once had, and no longer has.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) removed: BTreeSet<String>,
    /// The Deployment's revision, if its pod template was that of a `kubectl rollout restart`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) restarted_revision: Option<i64>,
    /// The workload's uid.
    #[serde(alias = "workload")]
    pub(crate) uid: String,
    /// Orders the copies. No two of one target have the same time.
    #[serde(default)]
    pub(crate) time: Option<Timestamp>,
    /// The last undo before the settings were saved.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) undo: Option<Undo>,
    /// Whether the workload was left without this copy. It gets one only once a setting changes or
    /// a hold is set.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) only_on_release: bool,
    /// Whether the last applied file had a copy, which the next apply removes if its file has none.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) in_file: bool,
    /// The annotation's value.
    #[serde(skip)]
    pub(crate) text: String,
}

/// A copy in either shape. The older one, which gave the annotation its name, has only a hold and
/// its `held-by` in place of `settings`, and calls the uid `workload`.
#[derive(Deserialize)]
struct AnyShape {
    #[serde(flatten)]
    copy: SettingsCopy,
    hold: Option<String>,
    by: Option<String>,
}

impl SettingsCopy {
    /// Returns `None` if the annotation is damaged.
    pub fn parse(text: &str, prefix: &AnnotationPrefix) -> Option<Self> {
        let AnyShape { mut copy, hold, by } = serde_json::from_str(text).ok()?;
        if let Some(hold) = hold {
            copy.settings.insert(HOLD.to_owned(), hold);
        }
        if let Some(by) = by {
            copy.settings.insert(HELD_BY.to_owned(), by);
        }

        copy.settings.retain(|name, _| is_saved(prefix, name));
        text.clone_into(&mut copy.text);
        Some(copy)
    }

    /// The newest copy, on the workload or on any of these Releases.
    pub(crate) fn newest<'r>(
        workload: &WorkloadFacts,
        releases: impl IntoIterator<Item = &'r Release>,
        prefix: &AnnotationPrefix,
    ) -> Option<Self> {
        Self::all(workload, releases, prefix).into_iter().max_by_key(|saved| saved.time)
    }

    /// The last valid settings of this very workload. `releases` may include other targets'.
    pub(crate) fn last_valid_of<'r>(
        workload: &WorkloadFacts,
        releases: impl IntoIterator<Item = &'r Release>,
        prefix: &AnnotationPrefix,
    ) -> Option<SettingValues> {
        let copies = Self::all(workload, releases, prefix).into_iter();
        let newest =
            copies.filter(|saved| saved.uid == workload.uid).max_by_key(|saved| saved.time)?;
        Some(newest.last_valid.unwrap_or(newest.settings))
    }

    fn all<'r>(
        workload: &WorkloadFacts,
        releases: impl IntoIterator<Item = &'r Release>,
        prefix: &AnnotationPrefix,
    ) -> Vec<Self> {
        let on_workload = workload.annotation(prefix, AnnotationKey::Held);
        let mut copies = Vec::from_iter(on_workload.and_then(|text| Self::parse(text, prefix)));
        for release in releases {
            let text = annotation(&release.metadata, prefix, AnnotationKey::Held);
            copies.extend(text.and_then(|text| Self::parse(text, prefix)));
        }
        copies
    }

    pub fn to_annotation(&self) -> String {
        // Serializing strings and times cannot fail.
        serde_json::to_string(self).unwrap_or_default()
    }

    /// Whether this is a full copy. One that has only a hold lacks `repo`.
    pub(crate) fn has_all_settings(&self) -> bool {
        self.settings.contains_key(REPO)
    }
}

/// Whether Belay saves the annotation of this name. An unknown one is saved too, because it stops
/// updates, so an undo must neither remove it nor bring it back.
pub(crate) fn is_saved(prefix: &AnnotationPrefix, name: &str) -> bool {
    let is_setting = name.parse().is_ok_and(AnnotationKey::is_set_on_workloads);
    is_setting || name == HELD_BY || is_unknown(prefix, name)
}
