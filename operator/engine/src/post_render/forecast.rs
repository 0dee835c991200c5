//! What an upgrade without a post-renderer does to the fields that others have changed.

use belay_ownership::{Element, FieldPath, Identity, conflict::ReportedConflict};
use serde_json::Value;

use super::{
    Apply, Settings,
    owned::{Comparison, is_controller, leaves, ownership},
};

/// Kubernetes' own API groups with a dot, without `.k8s.io`, as far as Helm knows their types.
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
    /// The field.
    pub path: FieldPath,
    /// What Helm applies.
    pub chart: Value,
    /// The live value; null for none.
    pub live: Value,
    /// Its owners other than Helm.
    pub owners: Vec<Identity>,
    /// Whether the upgrade fails. If not, it resets the field silently.
    pub conflicts: bool,
}

impl Drift {
    /// The owner for which `--fields all` can keep the field, and whether it is listed already.
    pub fn controller(&self, settings: &Settings) -> Option<(&str, bool)> {
        let controllers = self.owners.iter().filter(|owner| is_controller(owner.manager()));
        controllers.map(|owner| (owner.manager(), settings.keeps(owner))).max_by_key(|one| one.1)
    }
}

impl Comparison {
    /// Whether a dry run could find anything.
    pub fn may_drift(&self, settings: &Settings) -> bool {
        let is_changed = !is_part(&self.body, &self.live);
        if settings.apply != Apply::ServerSide {
            // For a custom resource Helm compares its two manifests, and not the live object.
            return is_changed && is_built_in(self.body["apiVersion"].as_str().unwrap_or_default());
        }
        let mut entries = self.ownership.entries();
        is_changed
            || entries.any(|one| one.subresource() != "status" && !settings.is_helm(one.identity()))
    }

    /// The drift, from the conflicts of a dry run and the object that a forced one gives. That object
    /// has the server's normal forms, and shows changes without an owner, such as a scale to 0.
    ///
    /// # Errors
    /// The owners of that object cannot be read.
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
            // The client merges maps, also those that the server replaces as a whole.
            let is_merged = !server_side && chart.is_object() && is_part(chart, live);
            if !conflicts && (chart == live || is_merged || !self.is_whole(&path)) {
                continue;
            }
            let owners = self.ownership.entries().filter(|entry| entry.has(&path));
            let (helms, owners): (Vec<_>, Vec<_>) =
                owners.map(|one| one.identity().clone()).partition(|one| settings.is_helm(one));
            // What Helm alone wrote differs only after an upgrade that failed.
            if helms.is_empty() || !owners.is_empty() {
                let (chart, live) = (chart.clone(), live.clone());
                drift.push(Drift { path, chart, live, owners, conflicts });
            }
        }
        drift.dedup_by(|one, other| one.path == other.path);
        Ok(drift)
    }

    /// The list item above a field, if it was deleted as a whole.
    fn missing_item(&self, path: &FieldPath) -> Option<FieldPath> {
        let elements = path.elements();
        (0..elements.len())
            .filter(|&at| matches!(elements[at], Element::Key(_)))
            .map(|at| FieldPath::new(elements[..=at].to_vec()))
            .find(|item| item.value_in(&self.live).is_none())
    }
}

fn is_built_in(api_version: &str) -> bool {
    let group = api_version.split_once('/').map_or("", |(group, _)| group);
    !group.contains('.') || group.strip_suffix(".k8s.io").is_some_and(|it| BUILT_IN.contains(&it))
}

/// Whether `whole` has all that `part` says.
fn is_part(part: &Value, whole: &Value) -> bool {
    match (part, whole) {
        (Value::Object(part), _) => part.iter().all(|(key, part)| is_part(part, &whole[key])),
        (Value::Array(part), Value::Array(whole)) => {
            part.len() == whole.len() && part.iter().zip(whole).all(|(a, b)| is_part(a, b))
        }
        _ => part == whole,
    }
}
