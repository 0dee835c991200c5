//! Any field that the chart renders and a controller owns.

use std::collections::BTreeMap;

use belay_ownership::{
    Element, Entry, FieldPath, Identity, Operation, Ownership, Schema, conflict::ReportedConflict,
};
use k8s_openapi::ByteString;
use serde::Deserialize as _;
use serde_json::{Value, json};

use super::{FieldDecision, FieldVerdict, Settings, is_helm, is_secret};

/// In `--keep-owner`: every controller that writes through the subresource `scale`.
pub const AUTOSCALERS: &str = "autoscalers";

/// The default of `--keep-owner`.
pub const DEFAULT_OWNERS: [&str; 2] = [AUTOSCALERS, "cert-manager-cainjector"];

/// Whether a manager's fields may be kept at all. A person's forgotten edit would stay for ever.
pub fn is_controller(manager: &str) -> bool {
    !(matches!(manager, "kubectl" | "kubectl.exe" | "oc" | "k9s")
        || manager.starts_with("kubectl-")
        || is_helm(manager))
}

impl Settings {
    pub(super) fn keeps(&self, owner: &Identity) -> bool {
        let names = |name: &String| {
            name == owner.manager() || name == AUTOSCALERS && owner.subresource() == "scale"
        };
        is_controller(owner.manager()) && self.keep_owners.iter().any(names)
    }
}

/// An object as the chart renders it, beside the live one.
#[derive(Debug)]
pub struct Comparison {
    /// What to send in a dry run: the chart's object as Helm applies it.
    pub body: Value,
    /// The live object.
    pub live: Value,
    pub(super) ownership: Ownership,
    /// The `stringData` of a Secret, which `body` has as `data`: only that has owners.
    string_data: Value,
}

impl Comparison {
    /// Sets the two side by side.
    ///
    /// # Errors
    /// The live object's owners cannot be read.
    pub fn new(chart: &Value, live: Value) -> Result<Self, String> {
        let ownership = ownership(&live)?;
        let mut body = chart.clone();
        for path in [
            &["metadata", "namespace"][..],
            &["metadata", "labels", "app.kubernetes.io/managed-by"],
            &["metadata", "annotations", "meta.helm.sh/release-name"],
            &["metadata", "annotations", "meta.helm.sh/release-namespace"],
        ] {
            if let Some(value) = FieldPath::of_fields(path.iter().copied()).value_in(&live) {
                set(&mut body, path, value.clone());
            }
        }
        let secret = body.as_object_mut().filter(|_| chart["kind"].as_str().is_some_and(is_secret));
        let string_data = secret.and_then(|body| body.remove("stringData")).unwrap_or_default();
        for (key, text) in string_data.as_object().into_iter().flatten() {
            let bytes = ByteString(text.as_str().unwrap_or_default().into());
            set(&mut body, &["data", key], json!(bytes));
        }
        Ok(Self { body, live, ownership, string_data })
    }

    /// The field manager for a dry run: the one that Helm has applied the object as. The program that
    /// runs the post-renderer counts only if it has done so, since it may be a mere wrapper.
    pub fn helm_manager(&self, settings: &Settings) -> &str {
        let appliers = self.ownership.entries().filter(|one| one.operation() == Operation::Apply);
        let helms = appliers.filter(|one| settings.is_helm(one.identity())).map(Entry::manager);
        helms.max_by_key(|manager| *manager == settings.helm).unwrap_or("helm")
    }

    /// Whether a listed owner has any field, so that a dry run is worth its request.
    pub fn has_kept_owner(&self, settings: &Settings) -> bool {
        self.ownership.entries().any(|entry| settings.keeps(entry.identity()))
    }

    /// Decides about the fields of listed owners that a dry run reported. Without a dry run, each of
    /// their fields counts that the chart renders differently.
    pub fn decide(
        &self,
        reported: Option<&[ReportedConflict]>,
        settings: &Settings,
    ) -> Vec<FieldVerdict> {
        let mut verdicts = BTreeMap::new();
        for entry in self.ownership.entries().filter(|entry| settings.keeps(entry.identity())) {
            // The server's spelling of a key with dots is ambiguous; the owner's entry is not.
            for path in leaves(entry) {
                let Some(chart) = path.value_in(&self.body) else { continue };
                let Some(live) = path.value_in(&self.live) else { continue };
                let conflicts = match reported {
                    Some(reported) => reported.iter().any(|one| one.field == path.api_spelling()),
                    None => entry.subresource() != "status" && self.is_whole(&path),
                };
                if conflicts && chart != live {
                    let verdict = FieldVerdict {
                        decision: settings.keep(),
                        path: path.clone(),
                        container: None,
                        chart: chart.clone(),
                        live: live.clone(),
                        reason: entry.manager().to_owned(),
                    };
                    verdicts.entry(path).or_insert_with(|| self.as_rendered(verdict));
                }
            }
        }
        let mut verdicts: Vec<_> = verdicts.into_values().collect();
        // The object changed between the read and the dry run, or the chart omits a key's default.
        let is_lost = |conflict: &&ReportedConflict| {
            let paths = self.ownership.entries().flat_map(Entry::paths);
            let mut rendered = paths.filter(|path| path.value_in(&self.body).is_some());
            settings.keeps(&conflict.identity())
                && !rendered.any(|path| path.api_spelling() == conflict.field)
        };
        verdicts.extend(reported.into_iter().flatten().filter(is_lost).map(|lost| FieldVerdict {
            decision: FieldDecision::Fail,
            path: FieldPath::root(),
            container: None,
            chart: Value::Null,
            live: Value::Null,
            reason: format!(
                "{} owns {}, which cannot be found in the manifest; take it out of the chart",
                lost.manager, lost.field
            ),
        }));
        verdicts
    }

    /// Whether a field is one value, and not a map whose entries have owners of their own.
    pub(super) fn is_whole(&self, path: &FieldPath) -> bool {
        let mut all = self.ownership.entries().flat_map(Entry::paths);
        !all.any(|other| other != *path && other.elements().starts_with(path.elements()))
    }

    /// The key of `stringData` that a field of `data` comes from.
    pub(super) fn string_key<'p>(&self, path: &'p FieldPath) -> Option<&'p str> {
        let [Element::Field(map), Element::Field(key)] = path.elements() else { return None };
        (&**map == "data" && self.string_data.get(&**key).is_some()).then_some(key)
    }

    fn as_rendered(&self, verdict: FieldVerdict) -> FieldVerdict {
        let Some(key) = self.string_key(&verdict.path) else { return verdict };
        let path = FieldPath::of_fields(["stringData", key]);
        let bytes = ByteString::deserialize(&verdict.live).ok();
        if let Some(text) = bytes.and_then(|bytes| String::from_utf8(bytes.0).ok()) {
            return FieldVerdict { path, live: text.into(), ..verdict };
        }
        let reason = format!("the value of {} is not text; render it under data", verdict.reason);
        FieldVerdict { decision: FieldDecision::Fail, path, reason, ..verdict }
    }
}

pub(super) fn ownership(object: &Value) -> Result<Ownership, String> {
    let ownership = Ownership::from_value(&object["metadata"]["managedFields"])
        .map_err(|error| error.to_string())?;
    if let Some(entry) = ownership.undecodable().first() {
        let (manager, problem) = (&entry.manager, &entry.problem);
        return Err(format!("its managedFields: the entry of {manager:?}: {problem}"));
    }
    Ok(ownership.with_schema(Schema::Metadata))
}

/// The fields of an entry that have none of its fields below them.
pub(super) fn leaves(entry: Entry<'_>) -> Vec<FieldPath> {
    let mut paths = entry.paths();
    paths.reverse();
    paths.dedup_by(|parent, child| child.elements().starts_with(parent.elements()));
    paths.reverse();
    paths
}

/// Sets a value, unless something that is no map stands in the way.
fn set(object: &mut Value, path: &[&str], value: Value) {
    match path {
        [] => *object = value,
        [key, rest @ ..] if object.is_object() || object.is_null() => {
            set(&mut object[*key], rest, value);
        }
        _ => {}
    }
}
