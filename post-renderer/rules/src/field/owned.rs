//! The rule for any rendered field that a controller owns.
//!
//! A controller may overwrite a field that the chart renders too, as cert-manager does with a CA
//! bundle. Plain Helm then resets the field or fails with a conflict. With `belay`, Helm applies
//! the field if the chart has changed it, and otherwise the live value is kept. If it is unknown
//! whether the chart has changed it, the field is usually left to Helm.
//!
//! Helm stores `belay`'s output, and not what the chart rendered. So `belay` records the chart's
//! value in a YAML comment, from which the next upgrade can tell whether the chart has changed it.

use std::collections::BTreeMap;

use belay_api::shell::quote;
use belay_ownership::{Element, Entry, FieldPath, conflict::ReportedConflict};
use serde_json::Value;

use super::{Comparison, FieldDecision, FieldVerdict, comparison::leaves, forecast::is_built_in};
use crate::{
    helm::{
        chart_value::ChartValue,
        history::{CurrentField, PreviousObject, UnknownPrevious},
        record::decode_base64,
    },
    object::{is_image_field, is_subset, kind_and_name, pod, set_field},
    problem::FieldHarm,
    settings::{ApplyMode, Settings, owners::KeepField},
};

/// A rendered field that is owned by a manager that `--keep-owner` selects.
#[derive(Debug)]
struct SharedField {
    manager: String,
    chart: Value,
    live: Value,
}

/// The shared fields of one object. They do not depend on how Helm applies.
#[derive(Debug)]
pub struct SharedFields(BTreeMap<FieldPath, SharedField>);

impl SharedFields {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether a conflict is possible, so that a dry run is worthwhile.
    pub fn may_conflict(&self) -> bool {
        self.0.values().any(|field| field.chart != field.live)
    }
}

impl Comparison {
    /// Finds the rendered fields that a manager selected by `--keep-owner` owns.
    pub fn find_shared_fields(&self, settings: &Settings) -> SharedFields {
        let mut shared = BTreeMap::new();
        for entry in self.ownership.entries() {
            if entry.subresource() == "status" || !settings.keeps_fields_of(entry.identity()) {
                continue;
            }

            for path in leaves(entry) {
                let path = self.null_parent(&path).unwrap_or(path);
                let Some(chart) = path.value_in(&self.rendered) else { continue };
                let Some(live) = path.value_in(&self.live) else { continue };

                // Images have their own rule. Only a manager that `--keep-owner` names overrides
                // it.
                let is_image = self.is_workload_image(&path);
                // A value that equals the chart's need not be kept, but `decide` may have to record
                // it in a comment, for client-side apply. If Helm owns the field too, that already
                // shows the next upgrade that the value came from the chart.
                let is_shared = if chart == live {
                    !is_image && !self.owners(&path).iter().any(|owner| settings.is_helm(owner))
                } else {
                    !is_image || settings.is_named_by_keep_owner(entry.identity())
                };
                if is_shared {
                    shared.entry(path).or_insert_with(|| SharedField {
                        manager: entry.manager().to_owned(),
                        chart: chart.clone(),
                        live: live.clone(),
                    });
                }
            }
        }
        SharedFields(shared)
    }

    /// Returns the map that contains a field, if the chart renders that map as null (a bare
    /// `data:`).
    fn null_parent(&self, path: &FieldPath) -> Option<FieldPath> {
        let mut value = &self.rendered;
        for (depth, element) in path.elements().iter().enumerate() {
            value = FieldPath::new(vec![element.clone()]).value_in(value)?;
            if value.is_null() {
                let parent = FieldPath::new(path.elements()[..=depth].to_vec());
                let live = parent.value_in(&self.live)?;
                return if live.is_object() { Some(parent) } else { None };
            }
        }
        None
    }

    /// Decides the shared fields for which a dry run reported a conflict. Without a dry run,
    /// decides every shared field whose rendered and live values differ. Under client-side apply, a
    /// field whose values are equal gets a verdict too, only so that it gets a comment.
    pub fn decide<'h>(
        &self,
        shared: &SharedFields,
        reported: Option<&[ReportedConflict]>,
        previous: impl Fn() -> Result<PreviousObject<'h>, UnknownPrevious>,
        settings: &Settings,
    ) -> Vec<FieldVerdict> {
        let mut verdicts = Vec::new();
        for (path, field) in &shared.0 {
            // Match from the owner's entry, because the API server's notation is ambiguous for keys
            // with dots.
            let conflicts = match reported {
                Some(reported) => {
                    reported.iter().any(|conflict| conflict.field == path.api_spelling())
                }
                // A map whose entries have their own owners does not conflict as a whole.
                None => self.is_atomic(path),
            };
            // Server-side apply ignores a null map, but a client-side patch empties it.
            let empties = field.chart.is_null()
                && field.live.is_object()
                && settings.apply == ApplyMode::ClientSide;

            if field.chart != field.live && (conflicts || empties) {
                let verdict = self.decide_field(path.clone(), field, previous(), settings);
                verdicts.push(self.in_rendered_form(verdict));
            } else if field.chart == field.live
                && settings.apply == ApplyMode::ClientSide
                && self.is_atomic(path)
            {
                // Without a comment, the next upgrade could mistake the value for a preserved one.
                let chart_value = Some(ChartValue::in_object(&self.rendered, path, &field.chart));
                verdicts.push(FieldVerdict {
                    chart_value,
                    ..field.verdict(FieldDecision::Preserve, path.clone(), "")
                });
            }
        }

        for conflict in reported.into_iter().flatten() {
            verdicts.extend(self.unlocated_conflict(conflict, settings));
        }
        verdicts
    }

    /// Keeps the live value of one field, unless the chart has changed it or may have.
    fn decide_field(
        &self,
        path: FieldPath,
        field: &SharedField,
        previous: Result<PreviousObject<'_>, UnknownPrevious>,
        settings: &Settings,
    ) -> FieldVerdict {
        // An image gets here only if `--keep-owner` names its manager. Like the operator's images,
        // it is then kept even if the chart has changed it.
        if self.is_workload_image(&path) {
            return field.verdict(settings.how_to_keep(), path, "");
        }

        let (kind, name) = kind_and_name(&self.rendered);
        let rendered_path = self.rendered_path(&path);
        let is_always_kept = settings
            .keep_fields
            .iter()
            .any(|kept| kept.covers(kind, name, &path) || kept.covers(kind, name, &rendered_path));
        let is_kept_in_doubt = self.is_kept_in_doubt(&path, settings);

        let is_unchanged = match &previous {
            Ok(previous) => self.is_unchanged(&path, field, *previous, settings),
            Err(why) => Err(why.clone()),
        };
        // This is set if the value is kept although the chart's earlier one is unknown.
        let doubt = match is_unchanged {
            _ if is_always_kept => None,
            Ok(true) => None,
            Ok(false) => {
                let option = KeepField::new(kind, name, &rendered_path).to_string();
                let detail = format!(
                    " owns it, but the chart changed it; --keep-field {} would keep the live value",
                    quote(&option)
                );
                return field.verdict(FieldDecision::Pass, path, &detail);
            }
            // These owners, such as autoscalers, must not be reset because of a mere doubt.
            Err(why) if is_kept_in_doubt => Some(why),
            Err(why) => {
                let manager = field.manager.clone();
                let harm = Some(FieldHarm::ResetInDoubt { path: rendered_path, manager, why });
                let detail = " owns it, but the chart may have changed it";
                return FieldVerdict { harm, ..field.verdict(FieldDecision::Pass, path, detail) };
            }
        };

        let value_to_write = self.value_to_write(&path, field, previous.ok(), settings);
        if value_to_write == field.chart {
            return field.verdict(FieldDecision::Pass, path, " owns it, and Helm leaves it alone");
        }

        let chart_value = ChartValue::in_object(&self.rendered, &path, &field.chart)
            .with_always_kept(is_always_kept);
        let detail = if is_always_kept { ", --keep-field" } else { "" };
        FieldVerdict {
            live: value_to_write,
            chart_value: Some(match doubt {
                Some(_) => chart_value.into_unknown(),
                None => chart_value,
            }),
            harm: doubt.map(|why| FieldHarm::KeptInDoubt { path: rendered_path, why }),
            ..field.verdict(settings.how_to_keep(), path, detail)
        }
    }

    /// Whether this field is kept even if the chart's earlier value is unknown.
    fn is_kept_in_doubt(&self, path: &FieldPath, settings: &Settings) -> bool {
        self.owners(path).iter().any(|owner| settings.is_kept_in_doubt(owner))
    }

    /// Whether the chart renders the value that Helm has applied before.
    fn is_unchanged(
        &self,
        path: &FieldPath,
        field: &SharedField,
        previous: PreviousObject<'_>,
        settings: &Settings,
    ) -> Result<bool, UnknownPrevious> {
        let current = CurrentField { path, chart: &field.chart, owners: &self.owners(path) };
        let rendered = previous.rendered(current, settings);

        // A revision without comments has edits only of the fields that are kept in doubt. For any
        // other field, a stored value that is neither missing nor the live value came from the
        // chart, and the chart has changed it since.
        if matches!(rendered, Err(UnknownPrevious::Uncommented(_)))
            && !self.is_kept_in_doubt(path, settings)
            && !previous.stored(path).is_null()
            && *previous.stored(path) != field.live
        {
            return Ok(false);
        }

        let is_same = rendered?.matches(&field.chart);
        // If a failed revision never delivered this value, the chart's change is still due.
        if is_same {
            previous.check_applied(path)?;
        }
        Ok(is_same)
    }

    /// Returns the rendered object with live values in the `kept` fields. The paths in `kept` are
    /// spelled as in the verdicts, so they may be under `stringData`.
    pub fn with_kept_values(&self, shared: &SharedFields, kept: &[&FieldPath]) -> Value {
        let mut object = self.rendered.clone();
        for (path, field) in &shared.0 {
            if kept.contains(&&self.rendered_path(path)) {
                set_field(&mut object, path.elements(), field.live.clone());
            }
        }
        object
    }

    /// Whether applying `object` would leave the live object unchanged, in which case the result is
    /// certainly valid.
    pub fn stays_as_it_is(&self, object: &Value, previous: PreviousObject<'_>) -> bool {
        is_subset(object, &self.live) && is_subset(previous.object(), object)
    }

    /// Returns the smallest value to write that keeps the live one. Client-side apply later deletes
    /// anything that is stored and then missing, so this includes only what Helm's patch would
    /// touch.
    fn value_to_write(
        &self,
        path: &FieldPath,
        field: &SharedField,
        previous: Option<PreviousObject<'_>>,
        settings: &Settings,
    ) -> Value {
        if settings.apply != ApplyMode::ClientSide || settings.force_replace {
            return field.live.clone();
        }

        // Helm patches a custom resource with the diff of its two manifests, replacing whole lists.
        // Only with `--take-ownership` may it compare with the live object too.
        let ignores_live = !is_built_in(&self.rendered) && !settings.take_ownership;
        // The diff touches the outermost list around the field, or else the field itself.
        let fields =
            path.elements().iter().take_while(|element| matches!(element, Element::Field(_)));
        let patched = FieldPath::new(fields.cloned().collect());
        if ignores_live
            && let Some(previous) = previous
            && Some(previous.stored(&patched)) == patched.value_in(&self.rendered)
        {
            return field.chart.clone();
        }

        let stored = previous.map_or(&Value::Null, |previous| previous.stored(path));
        without_unrendered_keys(&field.live, &field.chart, stored)
    }

    /// Fails on a conflict whose field is not in the manifest. Either the object changed after it
    /// was read, or the chart omits a list key that has a default.
    fn unlocated_conflict(
        &self,
        conflict: &ReportedConflict,
        settings: &Settings,
    ) -> Option<FieldVerdict> {
        let paths = self.ownership.entries().flat_map(Entry::paths);
        let mut rendered = paths.filter(|path| path.value_in(&self.rendered).is_some());
        if !settings.keeps_fields_of(&conflict.identity())
            || rendered.any(|path| path.api_spelling() == conflict.field)
        {
            return None;
        }

        let (field, manager) = (conflict.field.clone(), conflict.manager.clone());
        let reason = format!("{manager} owns {field}, which cannot be found in the manifest");
        let path = FieldPath::root();
        Some(FieldVerdict {
            harm: Some(FieldHarm::UnlocatedConflict { field, manager }),
            ..FieldVerdict::new(FieldDecision::Fail, path, Value::Null, Value::Null, reason)
        })
    }

    pub(crate) fn is_workload_image(&self, path: &FieldPath) -> bool {
        self.rendered["apiVersion"] == "apps/v1"
            && is_image_field(path)
            && pod::images(&self.rendered).iter().any(|image| image.path == *path)
    }

    /// Returns the path under which the chart renders a field, which may be in `stringData`.
    fn rendered_path(&self, path: &FieldPath) -> FieldPath {
        match self.string_data_key(path) {
            Some(key) => FieldPath::of_fields(["stringData", key]),
            None => path.clone(),
        }
    }

    /// Turns a verdict about a Secret's `data` into one about `stringData`, if the chart uses that.
    fn in_rendered_form(&self, verdict: FieldVerdict) -> FieldVerdict {
        let path = self.rendered_path(&verdict.path);
        if path == verdict.path || !verdict.decision.keeps() {
            return FieldVerdict { path, ..verdict };
        }
        if let Some(text) = verdict.live.as_str().and_then(decode_base64) {
            return FieldVerdict { path, live: text.into(), ..verdict };
        }

        let reason = format!("the value of {} is not text", verdict.reason);
        let harm = Some(FieldHarm::NotText { path: path.clone(), manager: verdict.reason.clone() });
        FieldVerdict { decision: FieldDecision::Fail, path, reason, harm, ..verdict }
    }
}

impl FieldVerdict {
    /// Falls back to the chart's value, because the API server rejects the live value in
    /// combination with the chart's other values.
    #[must_use]
    pub fn into_refused(self) -> Self {
        let harm =
            FieldHarm::InvalidValue { path: self.path.clone(), manager: self.reason.clone() };
        let reason =
            format!("{} owns it, but its value would make the object invalid", self.reason);
        Self { decision: FieldDecision::Pass, chart_value: None, harm: Some(harm), reason, ..self }
    }

    /// Puts the chart's value in place of the live one, for output that is printed and not applied.
    #[must_use]
    pub fn without_live_value(self) -> Self {
        let reason = format!("{}; a dry run shows the chart's value", self.reason);
        Self { live: self.chart.clone(), reason, ..self }
    }
}

impl SharedField {
    /// Builds a verdict whose reason is the manager's name, followed by `detail`.
    fn verdict(&self, decision: FieldDecision, path: FieldPath, detail: &str) -> FieldVerdict {
        let reason = format!("{}{detail}", self.manager);
        FieldVerdict::new(decision, path, self.chart.clone(), self.live.clone(), reason)
    }
}

/// Returns `live` without the map keys that neither manifest has.
fn without_unrendered_keys(live: &Value, chart: &Value, stored: &Value) -> Value {
    let (Value::Object(map), Value::Object(_) | Value::Null) = (live, chart) else {
        return live.clone();
    };
    map.iter()
        .filter(|(key, _)| chart.get(key).or(stored.get(key)).is_some())
        .map(|(key, value)| {
            (key.clone(), without_unrendered_keys(value, &chart[key], &stored[key]))
        })
        .collect()
}
