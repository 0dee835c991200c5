//! Predicts what an upgrade without the post-renderer would do to fields that others have changed.

use std::collections::BTreeSet;

use belay_ownership::{Element, FieldPath, Identity, conflict::ReportedConflict};
use serde_json::Value;

use super::{
    Apply, Comparison, Settings,
    comparison::{leaves, ownership},
    history::{CurrentField, Previous},
    item_index,
};

/// The built-in API groups under `.k8s.io` whose types Helm knows, without that suffix.
const BUILT_IN: [&str; 12] = [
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
    /// Whether the chart changed the field between these two revisions.
    pub fn is_changed_since(
        &self,
        older: Previous<'_>,
        newest: Previous<'_>,
        settings: &Settings,
    ) -> bool {
        let (path, owners) = (&self.path, &self.owners);
        // Do not use `self.chart`, which the API server has normalized.
        let field = CurrentField { path, chart: newest.stored(path), owners };
        !newest.memos().contains_key(path)
            && older.rendered(field, settings).map_or(true, |memo| !memo.is(field.chart))
            && (older.stored(path) != field.chart || older.memos().contains_key(path))
    }
}

impl Comparison {
    /// Undoes `belay`'s edits, as far as its comments recorded the chart's values. Returns the
    /// drift that a dry run cannot show, because only a digest was recorded or the chart has no
    /// value.
    pub fn restore(&mut self, previous: Previous<'_>, settings: &Settings) -> Vec<Drift> {
        let mut hidden = Vec::new();
        let server_side = settings.apply == Apply::ServerSide;
        // Skip images. One that `belay` has kept shows that the user already runs `belay`, and needs no
        // advice to start doing so.
        let is_image = |path: &FieldPath| path.elements().last() == Some(&Element::field("image"));
        let has_pods =
            ["apps/v1", "batch/v1"].iter().any(|it| previous.object()["apiVersion"] == *it);
        for (path, memo) in
            previous.memos().iter().filter(|(path, _)| !(has_pods && is_image(path)))
        {
            let chart = match memo.value() {
                Ok(Value::Null) => Value::Null,
                Ok(chart) => {
                    self.is_restored |=
                        put(&mut self.body, path.elements(), chart.clone()).is_some();
                    continue;
                }
                Err(shown) => shown.into(),
            };
            let mut drift = self.drift_of(path, chart, settings);
            drift.conflicts = server_side && !drift.owners.is_empty();
            // Server-side apply deletes a field that the chart drops only if nobody else owns it.
            let stays = drift.chart.is_null() && drift.conflicts;
            if !stays && !memo.is(&drift.live) {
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
        let mut refused = Vec::new();
        for path in paths
            .iter()
            .filter(|path| fields.contains(&path.api_spelling().trim_start_matches('.')))
        {
            let Some(chart) = path.value_in(&self.body) else { continue };
            let drift = self.drift_of(path, chart.clone(), settings);
            put(&mut self.body, path.elements(), drift.live.clone());
            let conflicts = settings.apply == Apply::ServerSide;
            refused.push(Drift { conflicts, is_refused: true, ..drift });
        }
        refused
    }

    fn drift_of(&self, path: &FieldPath, chart: Value, settings: &Settings) -> Drift {
        let live = path.value_in(&self.live).cloned().unwrap_or_default();
        let mut owners = self.owners(path);
        owners.retain(|owner| !settings.is_helm(owner));
        Drift { path: path.clone(), chart, live, owners, conflicts: false, is_refused: false }
    }

    /// Whether a dry run could find anything.
    pub fn may_drift(&self, settings: &Settings) -> bool {
        let is_changed = !is_part(&self.body, &self.live);
        if settings.apply != Apply::ServerSide {
            // For a custom resource, Helm diffs its old and new manifests and ignores the live
            // object.
            let is_built_in = is_built_in(self.body["apiVersion"].as_str().unwrap_or_default());
            return is_changed && (is_built_in || self.is_restored);
        }
        let mut entries = self.ownership.entries();
        is_changed
            || entries.any(|one| one.subresource() != "status" && !settings.is_helm(one.identity()))
    }

    /// Computes the drift from a dry run's conflicts and the result of a forced dry run. That
    /// result is normalized by the API server, and reveals changes that have no owner, such as
    /// scaling to 0.
    ///
    /// # Errors
    ///
    /// Fails if the managedFields of `applied` cannot be decoded.
    pub fn drift(
        &self,
        reported: &[ReportedConflict],
        applied: &Value,
        settings: &Settings,
    ) -> Result<Vec<Drift>, String> {
        let server_side = settings.apply == Apply::ServerSide;
        let after = ownership(applied)?;
        let rendered = after.entry(&Identity::applier(&settings.helm)).map(leaves);
        let mut drift = Vec::new();
        for path in rendered.into_iter().flatten() {
            let path = self.missing_item(&path).unwrap_or(path);
            let value = |object| path.value_in(object).unwrap_or(&Value::Null);
            let (chart, live) = (value(applied), value(&self.live));
            let is_it = |one: &ReportedConflict| {
                one.field == path.api_spelling() && !settings.is_helm(&one.identity())
            };
            let conflicts =
                server_side && reported.iter().any(is_it) && self.string_key(&path).is_none();
            // Client-side apply merges all maps, even those that are atomic for server-side apply.
            let is_merged = !server_side && chart.is_object() && is_part(chart, live);
            if !conflicts && (chart == live || is_merged || !self.is_whole(&path)) {
                continue;
            }
            let found = Drift { conflicts, ..self.drift_of(&path, chart.clone(), settings) };
            // A field that only Helm owns can differ only after a failed upgrade.
            if !found.owners.is_empty() || self.owners(&path).is_empty() {
                drift.push(found);
            }
        }
        drift.dedup_by(|one, other| one.path == other.path);
        Ok(drift)
    }

    /// Returns the list item that contains the field, if the live object lacks the whole item.
    fn missing_item(&self, path: &FieldPath) -> Option<FieldPath> {
        let elements = path.elements();
        (0..elements.len())
            .filter(|&at| matches!(elements[at], Element::Key(_)))
            .map(|at| FieldPath::new(elements[..=at].to_vec()))
            .find(|item| item.value_in(&self.live).is_none())
    }
}

pub(crate) fn is_built_in(api_version: &str) -> bool {
    let group = api_version.split_once('/').map_or("", |(group, _)| group);
    !group.contains('.') || group.strip_suffix(".k8s.io").is_some_and(|it| BUILT_IN.contains(&it))
}

/// Sets a field whose parent exists.
pub(crate) fn put(object: &mut Value, path: &[Element], value: Value) -> Option<()> {
    match path {
        [Element::Field(key)] => {
            object.as_object_mut()?.insert(key.to_string(), value);
            Some(())
        }
        [Element::Field(key), rest @ ..] => put(object.get_mut(&**key)?, rest, value),
        [item, rest @ ..] => {
            let at = item_index(object, item)?;
            put(&mut object[at], rest, value)
        }
        [] => None,
    }
}

/// Whether `whole` contains every value in `part`.
pub(crate) fn is_part(part: &Value, whole: &Value) -> bool {
    match (part, whole) {
        (Value::Object(part), _) => part.iter().all(|(key, part)| is_part(part, &whole[key])),
        (Value::Array(part), Value::Array(whole)) => {
            part.len() == whole.len() && part.iter().zip(whole).all(|(a, b)| is_part(a, b))
        }
        _ => part == whole,
    }
}
