//! What Helm's record says about a hook or a Job that is to become a migration.
//!
//! A rendered object may have a password anywhere, so only names leave this module.

use std::collections::{BTreeMap, BTreeSet};

use belay_plugin_core::facts::{
    chart_values::chart::{Chart, ChartContainer, hook_containers},
    helm::{Record, chart::readable_objects},
};
use belay_render_rules::{chart::ChartWorkload, hooks};
use serde_json::Value;

use super::job_template::cut_out_spec;

/// Says when Helm deletes a hook's object.
pub(crate) const DELETE_POLICY: &str = "helm.sh/hook-delete-policy";

/// The phases of a hook that belong to no upgrade.
const OTHER_PHASES: [&str; 7] = [
    "pre-install",
    "post-install",
    "pre-rollback",
    "post-rollback",
    "pre-delete",
    "post-delete",
    "test",
];

/// How a pod refers to another object: its kind, the key of the reference, and the field with the
/// name. Without a field, the key has the name itself.
const REFERENCES: [(&str, &str, Option<&str>); 10] = [
    ("ServiceAccount", "serviceAccountName", None),
    ("Secret", "imagePullSecrets", Some("name")),
    ("Secret", "secretRef", Some("name")),
    ("Secret", "secretKeyRef", Some("name")),
    ("Secret", "secret", Some("name")),
    ("Secret", "secretName", None),
    ("ConfigMap", "configMapRef", Some("name")),
    ("ConfigMap", "configMapKeyRef", Some("name")),
    ("ConfigMap", "configMap", Some("name")),
    ("PersistentVolumeClaim", "claimName", None),
];

/// The kind and the name of an object.
type ObjectId<'o> = (&'o str, &'o str);

/// The hooks and Jobs that Belay's updates would skip, and what they need.
#[derive(Debug)]
pub(crate) struct SkippedJobs {
    pub jobs: Vec<SkippedJob>,
    pub hook_objects: Vec<HookObject>,
}

#[derive(Debug)]
pub(crate) struct SkippedJob {
    /// Such as `Job migrate`.
    pub name: String,
    /// Its file, such as `templates/migrate.yaml`, unless it belongs to a subchart.
    pub file: Option<String>,
    /// For a hook, the phases in which it runs once it belongs to no upgrade.
    pub phases: Option<Vec<&'static str>>,
    /// Its spec as the template has it, if that could be cut out.
    pub spec: Option<Vec<String>>,
    /// Whether that template may give it the pod annotations of a workload.
    pub takes_pod_annotations: bool,
}

/// An object that a Job needs, and that exists only as a hook.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct HookObject {
    /// Such as `Secret database`.
    pub name: String,
    /// Whether Helm deletes it when the hooks have run.
    pub is_deleted: bool,
}

impl SkippedJobs {
    /// `containers` are those of the record's manifest.
    pub(crate) fn describe(
        jobs: &[&ChartWorkload],
        record: &Record,
        chart: &Chart,
        containers: &[ChartContainer],
    ) -> Self {
        let hooks: Vec<_> = record.hooks.iter().flat_map(|hook| readable_objects(hook)).collect();
        let hooks_by_id: BTreeMap<_, _> = hooks.iter().map(|hook| (id_of(hook), hook)).collect();
        let in_hooks = hook_containers(chart, &record.namespace);
        let files: BTreeMap<_, _> = containers
            .iter()
            .chain(&in_hooks)
            .filter(|container| !container.is_in_subchart())
            .map(|container| ((&*container.kind, &*container.workload), &*container.template))
            .collect();

        let mut described = Vec::new();
        let mut needed = BTreeSet::new();
        for job in jobs {
            let id = (&*job.kind, &*job.name);
            let file = files.get(&id).copied().filter(|file| chart.templates.text(file).is_some());
            let to_copy = if jobs.len() == 1 && job.kind == "Job" { file } else { None };
            let hook = hooks_by_id.get(&id).copied();
            if let Some(hook) = hook {
                collect_references(&hook["spec"], &mut needed);
            }

            described.push(SkippedJob {
                name: format!("{} {}", job.kind, job.name),
                file: file.map(str::to_owned),
                phases: hook.map(phases_without_upgrades),
                spec: to_copy.and_then(|file| cut_out_spec(chart.templates.text(file)?)),
                takes_pod_annotations: to_copy
                    .is_some_and(|file| !chart.templates.pod_annotations_keys(file).is_empty()),
            });
        }
        Self { jobs: described, hook_objects: find_hook_objects(needed, &hooks) }
    }
}

fn id_of(object: &Value) -> ObjectId<'_> {
    let kind = object["kind"].as_str().unwrap_or_default();
    (kind, object["metadata"]["name"].as_str().unwrap_or_default())
}

fn has_entry(hook: &Value, annotation: &str, wanted: &str) -> bool {
    let list = hook["metadata"]["annotations"][annotation].as_str().unwrap_or_default();
    list.split(',').any(|entry| entry.trim().eq_ignore_ascii_case(wanted))
}

/// A hook that has run at no install gets `post-install`, because it may need the chart's objects.
fn phases_without_upgrades(hook: &Value) -> Vec<&'static str> {
    let mut phases = OTHER_PHASES.to_vec();
    phases.retain(|phase| has_entry(hook, hooks::ANNOTATION, phase));
    if !phases.iter().any(|phase| phase.ends_with("-install")) {
        phases.insert(0, "post-install");
    }
    phases
}

fn find_hook_objects<'o>(
    mut needed: BTreeSet<ObjectId<'o>>,
    hooks: &'o [Value],
) -> Vec<HookObject> {
    // The permissions of a ServiceAccount are often hooks too.
    for binding in hooks {
        let mut subjects = binding["subjects"].as_array().into_iter().flatten();
        if subjects.any(|subject| reference_of(subject).is_some_and(|id| needed.contains(&id))) {
            needed.insert(id_of(binding));
            needed.extend(reference_of(&binding["roleRef"]));
        }
    }

    let objects = hooks.iter().filter(|hook| needed.contains(&id_of(hook))).map(|hook| {
        let (kind, name) = id_of(hook);
        let mut policies = ["hook-succeeded", "hook-failed"].into_iter();
        let is_deleted = policies.any(|policy| has_entry(hook, DELETE_POLICY, policy));
        HookObject { name: format!("{kind} {name}"), is_deleted }
    });
    objects.collect()
}

fn reference_of(reference: &Value) -> Option<ObjectId<'_>> {
    reference["kind"].as_str().zip(reference["name"].as_str())
}

fn collect_references<'o>(value: &'o Value, found: &mut BTreeSet<ObjectId<'o>>) {
    for (kind, key, field) in REFERENCES {
        let references =
            value[key].as_array().map_or(std::slice::from_ref(&value[key]), Vec::as_slice);
        for reference in references {
            let name = field.map_or(reference, |field| &reference[field]);
            found.extend(name.as_str().map(|name| (kind, name)));
        }
    }

    let fields = value.as_object().into_iter().flat_map(|fields| fields.values());
    for child in fields.chain(value.as_array().into_iter().flatten()) {
        collect_references(child, found);
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;

    use super::*;

    #[rstest]
    #[case("pre-install,pre-upgrade", "pre-install")]
    #[case("post-install, Pre-Upgrade, pre-rollback", "post-install,pre-rollback")]
    #[case("pre-upgrade", "post-install")]
    fn a_hook_loses_only_its_upgrades(#[case] phases: &str, #[case] expected: &str) {
        let hook = json!({ "metadata": { "annotations": { "helm.sh/hook": phases } } });
        assert_eq!(phases_without_upgrades(&hook).join(","), expected);
    }

    #[test]
    fn only_the_hooks_that_the_job_needs_are_named() {
        let pod = json!({
            "serviceAccountName": "db",
            "containers": [{ "name": "other", "envFrom": [{ "secretRef": { "name": "db" } }] }],
            "volumes": [{ "configMap": { "name": "ordinary" } }],
        });
        let job = json!({ "spec": { "template": { "spec": pod } } });
        let hook = |kind: &str, name: &str, policy: &str| {
            let annotations = json!({ DELETE_POLICY: policy });
            json!({ "kind": kind, "metadata": { "name": name, "annotations": annotations } })
        };
        let mut binding = hook("RoleBinding", "reads", "");
        binding["subjects"] = json!([{ "kind": "ServiceAccount", "name": "db" }]);
        binding["roleRef"] = json!({ "kind": "Role", "name": "reader" });
        let hooks = [
            hook("Secret", "db", "before-hook-creation, hook-succeeded"),
            hook("Secret", "other", ""),
            hook("ConfigMap", "db", ""),
            hook("ServiceAccount", "db", "before-hook-creation"),
            hook("Role", "reader", ""),
            binding,
        ];

        let mut needed = BTreeSet::new();
        collect_references(&job, &mut needed);
        let found = find_hook_objects(needed, &hooks);

        let names: Vec<_> = found.iter().map(|object| (&*object.name, object.is_deleted)).collect();
        let expected = [
            ("Secret db", true),
            ("ServiceAccount db", false),
            ("Role reader", false),
            ("RoleBinding reads", false),
        ];
        assert_eq!(names, expected);
    }
}
