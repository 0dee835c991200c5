//! Names the fields that a controller has changed since the revision that a rollback returns to.
//!
//! Helm conflicts on such a field. `--force-conflicts` gets past that, but nothing puts the
//! controller's value back as the operator does with an image. That is bearable for a replica
//! count, which an autoscaler corrects in time, but not for a field such as a CA bundle.

use std::collections::BTreeSet;

use belay_ownership::FieldPath;

use super::way_back::{helm_rollback, how_to_go_back};
use crate::{
    Comparison, Settings, comparison::leaves, history::PreviousObject, record::Record, replicas,
};

/// A replica count that differs from the one in a revision.
#[derive(Debug)]
pub struct StaleCount {
    /// For example `Deployment shop/web`.
    pub workload: String,
    pub live: i64,
    pub stored: i64,
}

/// Any other kept field that differs from the one in a revision. Its values may be secret.
#[derive(Debug)]
pub struct StaleField {
    pub object: String,
    pub path: FieldPath,
}

impl Comparison {
    /// Finds the fields that a controller still owns after this upgrade, and for which `previous`
    /// has another value. `kept` are the fields whose live value `belay` keeps.
    pub fn find_stale_fields(
        &self,
        previous: PreviousObject<'_>,
        kept: &[&FieldPath],
        settings: &Settings,
    ) -> BTreeSet<FieldPath> {
        let controllers = self.ownership.entries().filter(|entry| {
            entry.subresource() != "status" && settings.keeps_fields_of(entry.identity())
        });

        let mut stale = BTreeSet::new();
        for path in controllers.flat_map(leaves) {
            let Some(live) = path.value_in(&self.live) else { continue };
            let stored = previous.stored(&path);
            if stored.is_null() || stored == live {
                continue;
            }

            // Helm takes a field over if it changes its value.
            let stays = kept.contains(&&path)
                || path.value_in(&self.rendered).is_none_or(|chart| chart == live);
            // Helm never meets a conflict on a Secret's `stringData`.
            let can_conflict = self.is_atomic(&path) && self.string_data_key(&path).is_none();
            if stays && can_conflict && !self.is_workload_image(&path) {
                stale.insert(path);
            }
        }
        stale
    }
}

/// The fields on which a rollback to a revision would conflict.
#[derive(Debug)]
pub struct StaleRevision<'a> {
    pub record: &'a Record,
    pub counts: Vec<StaleCount>,
    pub fields: Vec<StaleField>,
    /// Whether Helm rolls back by itself if the upgrade fails, and without force.
    pub stops_automatic_rollback: bool,
    /// Whether another message names the way back, because the rollback needs more than force.
    pub has_other_advice: bool,
}

impl StaleRevision<'_> {
    /// Returns the line for Helm's log, unless no field conflicts.
    pub fn describe(&self, settings: &Settings) -> Option<String> {
        let counts =
            self.counts.iter().map(|count| format!("{} of {}", replicas::path(), count.workload));
        let fields = self.fields.iter().map(|field| format!("{} of {}", field.path, field.object));
        let conflicts: Vec<_> = counts.chain(fields).collect();
        if conflicts.is_empty() {
            return None;
        }

        let mut problem = format!(
            "a rollback to revision {} would conflict on {}",
            self.record.revision,
            conflicts.join(" and ")
        );
        if self.stops_automatic_rollback {
            problem += ", so Helm's automatic rollback would leave the new values live";
        }
        if !self.fields.is_empty() {
            return Some(format!("{problem}; {}", how_to_go_back(self.record, &[], settings)));
        }

        let changes = self.counts.iter().map(|StaleCount { workload, live, stored }| {
            format!("the replicas of {workload} to {stored}, from {live} now")
        });
        let changes = changes.collect::<Vec<_>>().join(", and ");
        if self.has_other_advice {
            return Some(format!("{problem}; with --force-conflicts, it sets {changes}"));
        }
        let command = helm_rollback(self.record, settings);
        Some(format!("{problem}; to go back, run `{command}`. That flag sets {changes}"))
    }
}
