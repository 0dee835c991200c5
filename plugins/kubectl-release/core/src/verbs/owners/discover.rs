//! Resolves a resource type from the command line through API discovery.

use belay_engine::workload::WorkloadKind;
use kube::{
    api::ApiResource,
    core::{
        GroupVersionKind,
        discovery::v2::{APIGroupDiscovery, APIGroupDiscoveryList, APIResourceDiscovery},
    },
};

use crate::{Cluster, Error, read::api::workload_resource};

/// A kind that the API server serves.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ServedKind {
    pub(crate) resource: ApiResource,
    pub(crate) is_namespaced: bool,
}

/// A served kind, and the entry of the discovery document that lists its names.
struct Candidate<'a> {
    kind: ServedKind,
    entry: &'a APIResourceDiscovery,
}

impl Candidate<'_> {
    fn has_full_name(&self, name: &str) -> bool {
        self.entry.resource.as_deref() == Some(name)
            || self.entry.singular_resource.as_deref() == Some(name)
            || self.kind.resource.kind.eq_ignore_ascii_case(name)
    }

    fn has_short_name(&self, name: &str) -> bool {
        self.entry.short_names.iter().any(|short| short == name)
    }
}

/// Resolves a resource type. That is a kind, a resource or a short name, optionally with `.GROUP`
/// or `.VERSION.GROUP`.
///
/// # Errors
/// Discovery failed, or the server has no such kind.
pub(crate) async fn discover(cluster: &Cluster, resource_type: &str) -> Result<ServedKind, Error> {
    if let Some(kind) = workload_kind(resource_type) {
        return Ok(kind);
    }

    let client = &cluster.client;
    let core = cluster.request("list core resources", client.list_core_api_versions_aggregated());
    let groups = cluster.request("list resources", client.list_api_groups_aggregated());
    let (core, groups) = futures::future::join(core, groups).await;
    let groups = groups?;
    let core = core?;
    find_kind(resource_type, &[&core, &groups]).ok_or_else(|| {
        Error::not_found(format!("the server does not have a resource type \"{resource_type}\""))
            .with_hint(cluster.flags.kubectl("api-resources"))
    })
}

/// Resolves the built-in workload kinds without a request.
fn workload_kind(resource_type: &str) -> Option<ServedKind> {
    let kind = match resource_type.to_ascii_lowercase().as_str() {
        "deploy" | "deployment" | "deployments" | "deployment.apps" | "deployments.apps" => {
            WorkloadKind::Deployment
        }
        "sts" | "statefulset" | "statefulsets" | "statefulset.apps" | "statefulsets.apps" => {
            WorkloadKind::StatefulSet
        }
        "ds" | "daemonset" | "daemonsets" | "daemonset.apps" | "daemonsets.apps" => {
            WorkloadKind::DaemonSet
        }
        _ => return None,
    };
    Some(ServedKind { resource: workload_resource(kind), is_namespaced: true })
}

/// Returns the first match in the API server's order of preference, with the core group first.
fn find_kind(resource_type: &str, lists: &[&APIGroupDiscoveryList]) -> Option<ServedKind> {
    let resource_type = resource_type.to_ascii_lowercase();
    let (name, qualifier) = match resource_type.split_once('.') {
        Some((name, qualifier)) => (name, Some(qualifier)),
        None => (resource_type.as_str(), None),
    };

    let groups = lists.iter().flat_map(|list| &list.items);
    let candidates: Vec<_> = groups.flat_map(|group| candidates_in(group, qualifier)).collect();

    // A short name counts only if no kind has it as its full name.
    let by_full_name = candidates.iter().find(|candidate| candidate.has_full_name(name));
    let by_short_name = candidates.iter().find(|candidate| candidate.has_short_name(name));
    by_full_name.or(by_short_name).map(|candidate| candidate.kind.clone())
}

/// Returns the kinds of a group that `qualifier` allows. That is `GROUP` or `VERSION.GROUP`.
fn candidates_in<'a>(group: &'a APIGroupDiscovery, qualifier: Option<&str>) -> Vec<Candidate<'a>> {
    let group_name = group.metadata.as_ref().and_then(|metadata| metadata.name.as_deref());
    let group_name = group_name.unwrap_or_default();

    let mut candidates = Vec::new();
    for version in &group.versions {
        let version_name = version.version.as_deref().unwrap_or_default();
        let is_wanted = qualifier.is_none_or(|qualifier| {
            qualifier == group_name || qualifier == format!("{version_name}.{group_name}")
        });
        if !is_wanted {
            continue;
        }

        for entry in &version.resources {
            if let Some(kind) = to_served_kind(entry, group_name, version_name) {
                candidates.push(Candidate { kind, entry });
            }
        }
    }
    candidates
}

fn to_served_kind(
    resource: &APIResourceDiscovery,
    group: &str,
    version: &str,
) -> Option<ServedKind> {
    let plural = resource.resource.as_deref()?;
    let kind = resource.response_kind.as_ref()?.kind.as_deref()?;
    if !resource.verbs.iter().any(|verb| verb == "get") {
        return None;
    }
    let gvk = GroupVersionKind::gvk(group, version, kind);
    Some(ServedKind {
        resource: ApiResource::from_gvk_with_plural(&gvk, plural),
        is_namespaced: resource.scope.as_deref() == Some("Namespaced"),
    })
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::{Value, json};

    use super::*;

    fn resource(plural: &str, singular: &str, kind: &str, short: &[&str], scope: &str) -> Value {
        json!({ "resource": plural, "singularResource": singular, "scope": scope,
                "responseKind": { "group": "", "version": "", "kind": kind },
                "shortNames": short, "verbs": ["get", "list"] })
    }

    fn lists() -> (APIGroupDiscoveryList, APIGroupDiscoveryList) {
        let core = json!({ "items": [{ "versions": [{ "version": "v1", "resources": [
            resource("configmaps", "configmap", "ConfigMap", &["cm"], "Namespaced"),
            resource("nodes", "node", "Node", &["no"], "Cluster"),
            resource("events", "event", "Event", &["ev"], "Namespaced"),
        ] }] }] });
        let others = json!({ "items": [
            { "metadata": { "name": "events.k8s.io" }, "versions": [
                { "version": "v1", "resources": [
                    resource("events", "event", "Event", &["ev"], "Namespaced")] },
            ] },
            { "metadata": { "name": "example.com" }, "versions": [
                { "version": "v2", "resources": [
                    resource("widgets", "widget", "Widget", &["cm", "wd"], "Namespaced")] },
                { "version": "v1", "resources": [
                    resource("widgets", "widget", "Widget", &[], "Namespaced")] },
            ] },
        ] });
        (serde_json::from_value(core).unwrap(), serde_json::from_value(others).unwrap())
    }

    #[rstest]
    #[case("cm", "v1", "configmaps", true)]
    #[case("ConfigMap", "v1", "configmaps", true)]
    #[case("no", "v1", "nodes", false)]
    #[case("events", "v1", "events", true)]
    #[case("events.events.k8s.io", "events.k8s.io/v1", "events", true)]
    #[case("widget", "example.com/v2", "widgets", true)]
    #[case("widgets.v1.example.com", "example.com/v1", "widgets", true)]
    #[case("wd.example.com", "example.com/v2", "widgets", true)]
    fn names_and_short_names_resolve_to_a_kind(
        #[case] word: &str,
        #[case] version: &str,
        #[case] plural: &str,
        #[case] namespaced: bool,
    ) {
        let (core, others) = lists();
        let kind = find_kind(word, &[&core, &others]).unwrap();
        assert_eq!(kind.resource.api_version, version);
        assert_eq!((kind.resource.plural.as_str(), kind.is_namespaced), (plural, namespaced));
    }

    #[rstest]
    fn unknown_name_resolves_to_no_kind(
        #[values("", "x", "widget.v3.example.com", ".v1")] word: &str,
    ) {
        let (core, others) = lists();
        assert_eq!(find_kind(word, &[&core, &others]), None);
    }
}
