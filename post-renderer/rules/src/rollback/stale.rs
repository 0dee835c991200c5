//! Words what a rollback does to the fields that a controller has changed since its revision.
//!
//! Helm conflicts on such a field. `--force-conflicts` gets past that, but nothing puts the
//! controller's value back as the operator does with an image. That is bearable for a replica
//! count, which an autoscaler corrects in time, but not for a field such as a CA bundle.

use belay_ownership::FieldPath;

use super::way_back::{helm_rollback, how_to_go_back};
use crate::{Settings, record::Record, replicas};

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
pub struct StaleField<'a> {
    pub object: String,
    pub path: &'a FieldPath,
}

/// The fields on which a rollback to a revision would conflict.
#[derive(Debug)]
pub struct StaleRevision<'a> {
    pub record: &'a Record,
    pub counts: Vec<StaleCount>,
    pub fields: Vec<StaleField<'a>>,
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
