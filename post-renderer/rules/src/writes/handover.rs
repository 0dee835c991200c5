//! Changes who owns parts of a workload, by editing its `managedFields`.
//!
//! Under server-side apply, Helm can neither remove nor change what another manager owns, so that
//! manager must let go of it first. The patch changes no field, so it restarts no pod.

use std::fmt;

use belay_workload::{ContainerName, WorkloadKind, loan::BORROWER};
use json_patch::{
    AddOperation, PatchOperation, RemoveOperation, TestOperation, jsonptr::PointerBuf,
};
use serde_json::{Value, json};

use crate::settings::Settings;

/// A part of a workload that gets another owner.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum HandedPart {
    /// Helm gets a container that the chart has dropped.
    Container(ContainerName),
    /// Helm gets an image that is accepted.
    Image(ContainerName),
    /// Helm gets the annotation of this name, whose value the chart replaces.
    Setting(String),
    /// Helm gets the annotation of this name back from the operator. It is added to Helm's fields,
    /// because server-side apply removes only what Helm owns.
    PutBack(String),
    /// The operator gets the annotation of this name, which lets an accepted image pass the
    /// admission policy `helmGuard`. The operator's next apply then removes the annotation,
    /// whichever version of the operator runs.
    Mark(String),
    /// Nobody owns the replica count, until the autoscaler next changes it.
    Replicas,
}

impl HandedPart {
    /// The keys that lead to it in `fieldsV1`, where `f:` starts a field and `k:` a list's item.
    pub(crate) fn keys(&self, kind: WorkloadKind) -> Vec<String> {
        let container = match self {
            Self::Container(container) | Self::Image(container) => container,
            Self::Setting(name) | Self::PutBack(name) | Self::Mark(name) => {
                return ["metadata", "annotations", name].map(|field| format!("f:{field}")).into();
            }
            Self::Replicas => return vec!["f:spec".to_owned(), "f:replicas".to_owned()],
        };

        let fields = kind.pod_spec_path().iter().copied().chain([container.list_field()]);
        let mut keys: Vec<_> = fields.map(|field| format!("f:{field}")).collect();
        keys.push(format!("k:{}", json!({ "name": container.name })));
        if matches!(self, Self::Image(_)) {
            keys.push("f:image".to_owned());
        }
        keys
    }
}

impl fmt::Display for HandedPart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Container(name) => write!(f, "Helm can remove the container {name}"),
            Self::Image(name) => write!(f, "Helm can change the image of {name}"),
            Self::Setting(name) | Self::PutBack(name) => write!(f, "Helm can change {name}"),
            Self::Mark(name) => write!(f, "the operator's next update removes {name}"),
            Self::Replicas => write!(f, "Helm's rollback can change the replicas"),
        }
    }
}

/// Returns the operations of a JSON patch that hands the parts over. There are none if nothing
/// needs to change. The patch fails if the entries have changed their order in the meantime.
pub fn patch(
    live: &Value,
    kind: WorkloadKind,
    parts: &[HandedPart],
    settings: &Settings,
) -> Vec<Value> {
    let Some(entries) = live["metadata"]["managedFields"].as_array() else { return Vec::new() };

    // Start at the end, because removing an entry moves those after it.
    let mut operations = Vec::new();
    for (index, entry) in entries.iter().enumerate().rev() {
        operations.extend(patch_entry(index, entry, kind, parts, settings));
    }
    operations.iter().map(|operation| json!(operation)).collect()
}

/// Returns the operations for the entry of `managedFields` at `index`.
fn patch_entry(
    index: usize,
    entry: &Value,
    kind: WorkloadKind,
    parts: &[HandedPart],
    settings: &Settings,
) -> Vec<PatchOperation> {
    let manager = entry["manager"].as_str().unwrap_or_default();
    let is_helm = settings.is_helm_manager(manager);
    let is_operator = settings.image_owners.iter().any(|owner| owner == manager);

    // This entry has the images that are lent to Helm, and conflicts with an upgrade all the same.
    let is_borrower = manager == BORROWER && entry["operation"] == "Update";

    let entry_path = PointerBuf::from_tokens(["metadata", "managedFields", &index.to_string()]);
    let fields_path = entry_path.with_trailing_token("fieldsV1");
    let mut fields = entry["fieldsV1"].clone();

    let mut changes = Vec::new();
    for part in parts {
        let keys = part.keys(kind);
        let is_new_owner = match part {
            HandedPart::Mark(_) => is_operator,
            HandedPart::PutBack(_) => is_helm && entry["operation"] == "Apply",
            _ => false,
        };
        // The operator's claim below a lent image causes no conflict, and a rollback needs it.
        let owned = keys.iter().fold(&fields, |parent, key| &parent[key]);
        let is_image = matches!(part, HandedPart::Image(_));
        if is_image && *owned != json!({}) {
            continue;
        }

        // Once the entry has a time, somebody has written as Helm. That may have been client-side
        // apply, and Helm must go on owning what it is to remove.
        let must_let_go = !is_helm || (is_borrower && (is_image || entry["time"].is_null()));

        // A JSON patch can add an annotation only to an entry that still has a map of them.
        let has_annotations = fields["f:metadata"]["f:annotations"].is_object();
        if is_new_owner && has_annotations {
            let path = fields_path.concat(&PointerBuf::from_tokens(&keys));
            changes.push(PatchOperation::Add(AddOperation { path, value: json!({}) }));
        } else if must_let_go && let Some(removed) = remove(&mut fields, &keys) {
            let path = fields_path.concat(&removed);
            changes.push(PatchOperation::Remove(RemoveOperation { path }));
        }
    }
    if changes.is_empty() {
        return changes;
    }

    let path = entry_path.with_trailing_token("manager");
    let mut operations = vec![PatchOperation::Test(TestOperation { path, value: manager.into() })];
    if fields == json!({}) {
        operations.push(PatchOperation::Remove(RemoveOperation { path: entry_path }));
    } else {
        operations.append(&mut changes);
    }
    operations
}

/// Removes a key, and each parent that becomes empty, because an empty parent would count as owned.
/// Returns the JSON pointer to the outermost key that was removed.
pub(crate) fn remove(fields: &mut Value, keys: &[String]) -> Option<PointerBuf> {
    let (key, rest) = keys.split_first()?;
    let child = fields.get_mut(key)?;
    let pointer = PointerBuf::from_tokens([key]);
    if !rest.is_empty() {
        let below = remove(child, rest)?;
        if *child != json!({}) {
            return Some(pointer.concat(&below));
        }
    }

    fields.as_object_mut()?.remove(key);
    Some(pointer)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(manager: &str, pod: &Value) -> Value {
        json!({ "manager": manager, "fieldsV1": { "f:spec": { "f:template": { "f:spec": pod } } } })
    }

    #[test]
    fn the_patch_removes_parts_from_other_managers_and_leaves_no_empty_parent() {
        let applied = json!({ ".": {}, "f:name": {}, "f:image": {} });
        let both = json!({
            "f:containers": { r#"k:{"name":"app"}"#: applied },
            "f:initContainers": { r#"k:{"name":"copy"}"#: applied },
        });
        let image = json!({ "f:containers": { r#"k:{"name":"app"}"#: { "f:image": {} } } });
        let entries =
            [entry("belay-operator", &both), entry("helm", &both), entry("kubectl-set", &image)];
        let live = json!({ "metadata": { "managedFields": entries } });
        let [app, copy] = ["app", "init:copy"].map(|name| name.parse().unwrap());
        let parts = [HandedPart::Image(app), HandedPart::Container(copy)];
        let pod = "/metadata/managedFields/0/fieldsV1/f:spec/f:template/f:spec";

        let test = |index: u8, manager: &str| {
            let path = format!("/metadata/managedFields/{index}/manager");
            json!({ "op": "test", "path": path, "value": manager })
        };
        let remove = |path: &str| json!({ "op": "remove", "path": path });
        assert_eq!(
            patch(&live, WorkloadKind::Deployment, &parts, &Settings::default()),
            [
                test(2, "kubectl-set"),
                remove("/metadata/managedFields/2"),
                test(0, "belay-operator"),
                remove(&format!(r#"{pod}/f:containers/k:{{"name":"app"}}/f:image"#)),
                remove(&format!("{pod}/f:initContainers")),
            ]
        );
    }

    #[test]
    fn the_patch_adds_nothing_to_a_map_that_it_has_removed() {
        let spec = json!({ "f:replicas": {} });
        let fields =
            json!({ "f:metadata": { "f:annotations": { "f:range": {} } }, "f:spec": spec });
        let entry = json!({ "manager": "belay-operator", "fieldsV1": fields });
        let mut live = json!({ "metadata": { "managedFields": [entry] } });
        let parts = [HandedPart::Setting("range".to_owned()), HandedPart::Mark("mark".to_owned())];

        let operations = patch(&live, WorkloadKind::Deployment, &parts, &Settings::default());

        let operations: json_patch::Patch = serde_json::from_value(operations.into()).unwrap();
        json_patch::patch(&mut live, &operations).unwrap();
        assert_eq!(live["metadata"]["managedFields"][0]["fieldsV1"], json!({ "f:spec": spec }));
    }

    /// Users see this text in a `kubectl patch` command.
    #[test]
    fn the_patch_gives_a_mark_to_the_operator_and_escapes_its_name() {
        let fields = json!({ "f:metadata": { "f:annotations": { "f:other": {} } } });
        let entry = json!({ "manager": "belay-operator", "fieldsV1": fields });
        let live = json!({ "metadata": { "managedFields": [entry] } });
        let parts = [HandedPart::Mark("a.dev/b".to_owned())];

        let operations = patch(&live, WorkloadKind::Deployment, &parts, &Settings::default());

        let expected = concat!(
            r#"[{"op":"test","path":"/metadata/managedFields/0/manager","value":"belay-operator"},"#,
            r#"{"op":"add","path":"/metadata/managedFields/0/fieldsV1/f:metadata/f:annotations/"#,
            r#"f:a.dev~1b","value":{}}]"#,
        );
        assert_eq!(Value::from(operations).to_string(), expected);
    }
}
