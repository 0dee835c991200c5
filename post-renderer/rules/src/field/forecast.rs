//! Predicts what an upgrade without the post-renderer would do to fields that others have changed.
//!
//! For example, a controller injects a CA bundle that the chart renders as empty. Server-side apply
//! then reports a conflict, and client-side apply silently resets the field.

use std::collections::BTreeSet;

use belay_ownership::{FieldPath, Identity, conflict::ReportedConflict};
use serde_json::Value;

use super::{
    Comparison, OwnershipError,
    comparison::{decode_ownership, leaves},
};
use crate::{
    helm::history::{CurrentField, PreviousObject},
    object::{api_group, enclosing_items, is_image_field, is_subset, set_field},
    settings::{ApplyMode, Settings},
};

/// The built-in API groups under `.k8s.io` whose types Helm knows, without that suffix.
const BUILT_IN_GROUPS: [&str; 12] = [
    "admissionregistration",
    "apiextensions",
    "certificates",
    "coordination",
    "discovery",
    "flowcontrol.apiserver",
    "networking",
    "node",
    "rbac.authorization",
    "resource",
    "scheduling",
    "storage",
];

/// A field that Helm will conflict on or reset.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Drift {
    pub path: FieldPath,
    /// The value that Helm applies.
    pub chart: Value,
    /// The live value, or null.
    pub live: Value,
    /// The field's owners, other than Helm.
    pub owners: Vec<Identity>,
    /// Whether server-side apply reports a conflict.
    pub conflicts: bool,
    /// Whether the API server rejects the chart's value even with force, as when shrinking a
    /// volume.
    pub is_refused: bool,
}

impl Drift {
    /// Whether the chart changed the field between these two revisions. If the older revision does
    /// not tell what the chart rendered, that counts as a change.
    pub fn is_changed_since(
        &self,
        older: PreviousObject<'_>,
        newest: PreviousObject<'_>,
        settings: &Settings,
    ) -> bool {
        let path = &self.path;
        // If `belay` has kept the field, the newest revision does not store the chart's value.
        // Keeping it shows that `belay` has not let a change of the chart through.
        if newest.chart_values().contains_key(path) {
            return false;
        }

        // Do not use `self.chart`, which the API server has normalized.
        let field = CurrentField { path, chart: newest.stored(path), owners: &self.owners };
        let was_the_same = older
            .rendered(field, settings)
            .is_ok_and(|chart_value| chart_value.matches(field.chart));
        !was_the_same
    }
}

impl Comparison {
    /// Undoes `belay`'s edits, as far as the comments that it left in the stored manifest record
    /// the chart's values. Returns the drift that a dry run cannot show, because the chart has no
    /// value or the comment has only a digest, as it does for a Secret or a long value.
    pub fn undo_edits(&mut self, previous: PreviousObject<'_>, settings: &Settings) -> Vec<Drift> {
        let server_side = settings.apply == ApplyMode::ServerSide;
        let has_pods =
            matches!(previous.object()["apiVersion"].as_str(), Some("apps/v1" | "batch/v1"));

        let mut hidden = Vec::new();
        for (path, chart_value) in previous.chart_values() {
            // A kept image shows that the user already runs `belay`, and needs no advice to do so.
            if has_pods && is_image_field(path) {
                continue;
            }

            let chart = match chart_value.value() {
                Some(Value::Null) => Value::Null,
                Some(chart) => {
                    self.has_undone_edits |=
                        set_field(&mut self.rendered, path.elements(), chart.clone()).is_some();
                    continue;
                }
                None => chart_value.placeholder().into(),
            };

            let mut drift = self.field_drift(path, chart, settings);
            drift.conflicts = server_side && !drift.owners.is_empty();
            // Server-side apply deletes a field that the chart drops only if nobody else owns it.
            let stays = drift.chart.is_null() && drift.conflicts;
            if !stays && !chart_value.matches(&drift.live) {
                hidden.push(drift);
            }
        }
        hidden
    }

    /// Sets fields that the API server rejected to their live values for the next dry run, if other
    /// managers own them. `fields` uses the notation of the error's causes.
    pub fn exclude_rejected(&mut self, fields: &[&str], settings: &Settings) -> Vec<Drift> {
        let others = self.ownership.entries().filter(|entry| !settings.is_helm(entry.identity()));
        let paths: BTreeSet<_> = others.flat_map(leaves).collect();

        let mut rejected = Vec::new();
        for path in &paths {
            if !fields.contains(&path.api_spelling().trim_start_matches('.')) {
                continue;
            }
            let Some(chart) = path.value_in(&self.rendered) else { continue };
            let drift = self.field_drift(path, chart.clone(), settings);
            set_field(&mut self.rendered, path.elements(), drift.live.clone());
            let conflicts = settings.apply == ApplyMode::ServerSide;
            rejected.push(Drift { conflicts, is_refused: true, ..drift });
        }
        rejected
    }

    fn field_drift(&self, path: &FieldPath, chart: Value, settings: &Settings) -> Drift {
        let live = path.value_in(&self.live).cloned().unwrap_or_default();
        let mut owners = self.owners(path);
        owners.retain(|owner| !settings.is_helm(owner));
        Drift { path: path.clone(), chart, live, owners, conflicts: false, is_refused: false }
    }

    /// Whether a dry run could find anything.
    pub fn may_drift(&self, settings: &Settings) -> bool {
        let is_changed = !is_subset(&self.rendered, &self.live);
        if settings.apply != ApplyMode::ServerSide {
            // For a custom resource, Helm diffs its old and new manifests and ignores the live
            // object. Those two differ only where `belay`'s edits have been undone.
            return is_changed && (is_built_in(&self.rendered) || self.has_undone_edits);
        }

        // Even a manifest that is a subset of the live object can conflict, for example if another
        // manager has added a key to an atomic map.
        let mut entries = self.ownership.entries();
        is_changed
            || entries
                .any(|entry| entry.subresource() != "status" && !settings.is_helm(entry.identity()))
    }

    /// Computes the drift from a dry run's conflicts and the result of a forced dry run. That
    /// result is normalized by the API server, and reveals changes that have no owner, such as
    /// scaling to 0.
    ///
    /// # Errors
    ///
    /// Fails if the managedFields of `applied` cannot be decoded.
    pub fn compute_drift(
        &self,
        reported: &[ReportedConflict],
        applied: &Value,
        settings: &Settings,
    ) -> Result<Vec<Drift>, OwnershipError> {
        let server_side = settings.apply == ApplyMode::ServerSide;
        let ownership = decode_ownership(applied)?;
        let rendered = ownership.entry(&Identity::applier(&settings.helm_manager)).map(leaves);

        let mut drifts = Vec::new();
        for path in rendered.unwrap_or_default() {
            // An item that is missing as a whole is one drift, and not one for each of its fields.
            let path = self.missing_item(&path).unwrap_or(path);
            let chart = path.value_in(applied).unwrap_or(&Value::Null);
            let live = path.value_in(&self.live).unwrap_or(&Value::Null);
            // The API server reports the conflict on a lent image under Helm's name.
            let is_reported = reported.iter().any(|conflict| {
                conflict.field == path.api_spelling()
                    && (!settings.is_helm(&conflict.identity())
                        || self.has_other_owner(&path, settings))
            });
            // The dry run sends a Secret's `stringData` as `data`. Helm does not, so it gets no
            // conflict there.
            let conflicts = server_side && is_reported && self.string_data_key(&path).is_none();

            // Client-side apply merges all maps, even those that are atomic for server-side apply.
            let is_merged = !server_side && chart.is_object() && is_subset(chart, live);
            if !conflicts && (chart == live || is_merged || !self.is_atomic(&path)) {
                continue;
            }

            let drift = Drift { conflicts, ..self.field_drift(&path, chart.clone(), settings) };
            // A field that only Helm owns can differ only after a failed upgrade.
            if !drift.owners.is_empty() || self.owners(&path).is_empty() {
                drifts.push(drift);
            }
        }

        drifts.dedup_by(|left, right| left.path == right.path);
        Ok(drifts)
    }

    /// Returns the list item that contains the field, if the live object lacks the whole item.
    fn missing_item(&self, path: &FieldPath) -> Option<FieldPath> {
        enclosing_items(path).find(|item| item.value_in(&self.live).is_none())
    }
}

/// Whether Helm knows the object's type, as opposed to a custom resource.
pub(crate) fn is_built_in(object: &Value) -> bool {
    let group = api_group(object);
    // The group of a custom resource must have a dot.
    !group.contains('.')
        || group.strip_suffix(".k8s.io").is_some_and(|prefix| BUILT_IN_GROUPS.contains(&prefix))
}
