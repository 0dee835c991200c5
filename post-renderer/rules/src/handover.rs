//! Hands a container, or its image, back to Helm by removing it from the other managers' entries in
//! `managedFields`. Under server-side apply, Helm can neither remove a container nor change an image
//! that another manager owns. The patch changes no field, so it restarts no pod.

use belay_workload::{ContainerName, WorkloadKind};
use serde_json::{Value, json};

use super::Settings;

/// What Helm needs for itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Part<'a> {
    /// The chart has dropped this container.
    Container(&'a ContainerName),
    /// The chart's image for this container is accepted.
    Image(&'a ContainerName),
}

impl Part<'_> {
    /// The keys that lead to it in `fieldsV1`.
    fn keys(self, kind: WorkloadKind) -> Vec<String> {
        let (Self::Container(container) | Self::Image(container)) = self;
        let fields = kind.pod_spec_path().iter().copied().chain([container.list()]);
        let mut keys: Vec<_> = fields.map(|field| format!("f:{field}")).collect();
        keys.push(format!("k:{}", json!({ "name": container.name })));
        if matches!(self, Self::Image(_)) {
            keys.push("f:image".to_owned());
        }
        keys
    }
}

/// The operations of a JSON patch, which are none if only Helm owns the parts. The patch fails if
/// the entries have changed their order meanwhile.
pub fn patch(
    live: &Value,
    kind: WorkloadKind,
    parts: &[Part<'_>],
    settings: &Settings,
) -> Vec<Value> {
    let entries = live["metadata"]["managedFields"].as_array().map_or(&[][..], Vec::as_slice);
    let mut operations = Vec::new();
    // From the end, because removing an entry moves those after it.
    for (index, entry) in entries.iter().enumerate().rev() {
        let manager = entry["manager"].as_str().unwrap_or_default();
        if settings.is_helm_manager(manager) {
            continue;
        }
        let mut fields = entry["fieldsV1"].clone();
        let removed: Vec<_> =
            parts.iter().filter_map(|part| remove(&mut fields, &part.keys(kind))).collect();
        if removed.is_empty() {
            continue;
        }
        let at = format!("/metadata/managedFields/{index}");
        operations.push(json!({ "op": "test", "path": format!("{at}/manager"), "value": manager }));
        if fields == json!({}) {
            operations.push(json!({ "op": "remove", "path": at }));
        } else {
            let removal =
                |pointer| json!({ "op": "remove", "path": format!("{at}/fieldsV1{pointer}") });
            operations.extend(removed.iter().map(removal));
        }
    }
    operations
}

/// Removes a key and the parents that this leaves empty, since an empty parent would count as owned.
/// Returns the JSON pointer to the outermost one.
fn remove(fields: &mut Value, keys: &[String]) -> Option<String> {
    let (key, rest) = keys.split_first()?;
    let child = fields.get_mut(key)?;
    let step = format!("/{}", key.replace('~', "~0").replace('/', "~1"));
    if !rest.is_empty() {
        let below = remove(child, rest)?;
        if *child != json!({}) {
            return Some(step + &below);
        }
    }
    fields.as_object_mut()?.remove(key);
    Some(step)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(manager: &str, pod: &Value) -> Value {
        json!({ "manager": manager, "fieldsV1": { "f:spec": { "f:template": { "f:spec": pod } } } })
    }

    #[test]
    fn only_the_parts_of_other_managers_go_and_no_empty_parent_stays() {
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
        let parts = [Part::Image(&app), Part::Container(&copy)];
        let pod = "/metadata/managedFields/0/fieldsV1/f:spec/f:template/f:spec";
        assert_eq!(
            patch(&live, WorkloadKind::Deployment, &parts, &Settings::default()),
            [
                json!({ "op": "test", "path": "/metadata/managedFields/2/manager", "value": "kubectl-set" }),
                json!({ "op": "remove", "path": "/metadata/managedFields/2" }),
                json!({ "op": "test", "path": "/metadata/managedFields/0/manager", "value": "belay-operator" }),
                json!({ "op": "remove", "path": format!(r#"{pod}/f:containers/k:{{"name":"app"}}/f:image"#) }),
                json!({ "op": "remove", "path": format!("{pod}/f:initContainers") }),
            ]
        );
    }
}
