//! The annotation `held` of a Release or a workload: a copy of the workload's settings, from which
//! Belay puts them back after `kubectl rollout undo`.

use std::collections::BTreeMap;

use belay_api::{AnnotationPrefix, annotations::AnnotationKey};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{annotations::is_unknown, observed::Undo};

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
