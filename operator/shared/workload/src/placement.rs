//! Works out which nodes a workload's pods can run on.
//!
//! An image needs to support only the platforms of those nodes. For example, an image that is built
//! for amd64 alone is fine in a cluster with arm64 nodes, if a node selector keeps its pods off
//! them. The rules here are the scheduler's for selectors, required affinity and taints.

use std::{cmp::Ordering, collections::BTreeMap};

use k8s_openapi::api::core::v1::{NodeSelectorRequirement, NodeSelectorTerm, Taint, Toleration};

use crate::{TemplatePodSpec, slim::Node};

/// The platform of a node, such as `linux` on `arm64`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct NodePlatform {
    pub os: String,
    pub architecture: String,
}

/// The parts of a node that affect scheduling.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct SchedulingNode {
    /// Absent until the kubelet reports it.
    pub platform: Option<NodePlatform>,
    name: String,
    labels: BTreeMap<String, String>,
    /// Only the taints that keep pods away for good.
    taints: Vec<Taint>,
}

impl From<Node> for SchedulingNode {
    fn from(node: Node) -> Self {
        let mut taints = node.spec.taints.unwrap_or_default();
        taints.retain(keeps_pods_away);

        let platform = node
            .status
            .node_info
            .map(|info| NodePlatform { os: info.operating_system, architecture: info.architecture })
            .filter(|platform| !platform.os.is_empty() && !platform.architecture.is_empty());

        Self {
            platform,
            name: node.metadata.name.unwrap_or_default(),
            labels: node.metadata.labels.unwrap_or_default(),
            taints,
        }
    }
}

/// Whether a taint rules out a node for pods that do not tolerate it. A node that is cordoned or
/// not ready may come back before the rollout ends, so the taints for those conditions do not.
fn keeps_pods_away(taint: &Taint) -> bool {
    let condition = taint.key.strip_prefix("node.kubernetes.io/");
    let is_temporary = matches!(condition, Some("not-ready" | "unreachable" | "unschedulable"));

    taint.effect != "PreferNoSchedule" && !is_temporary
}

/// A pod template's scheduling constraints.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Placement {
    node_name: Option<String>,
    os: Option<String>,
    node_selector: BTreeMap<String, String>,
    /// The terms of the required node affinity. A node must match at least one of them.
    affinity: Option<Vec<NodeSelectorTerm>>,
    tolerations: Vec<Toleration>,
}

impl TemplatePodSpec {
    pub fn placement(&self) -> Placement {
        Placement {
            node_name: self.node_name.clone(),
            os: self.os.as_ref().map(|os| os.name.clone()),
            node_selector: self.node_selector.clone().unwrap_or_default(),
            affinity: self.required_nodes().map(|required| required.node_selector_terms.clone()),
            tolerations: self.tolerations.clone().unwrap_or_default(),
        }
    }
}

impl Placement {
    /// Whether a pod can run on this node.
    pub fn allows(&self, node: &SchedulingNode) -> bool {
        // A pod with `nodeName` bypasses the scheduler, and can run on no other node.
        if let Some(name) = &self.node_name {
            return *name == node.name;
        }

        self.matches_os(node)
            && self.matches_selector(node)
            && self.matches_affinity(node)
            && node.taints.iter().all(|taint| self.tolerates(taint))
    }

    fn matches_os(&self, node: &SchedulingNode) -> bool {
        match (&self.os, &node.platform) {
            (Some(wanted), Some(platform)) => *wanted == platform.os,
            // A node whose platform is still unknown might match.
            _ => true,
        }
    }

    fn matches_selector(&self, node: &SchedulingNode) -> bool {
        self.node_selector.iter().all(|(key, value)| node.labels.get(key) == Some(value))
    }

    fn matches_affinity(&self, node: &SchedulingNode) -> bool {
        let Some(terms) = &self.affinity else { return true };
        terms.iter().any(|term| term_matches(term, node))
    }

    fn tolerates(&self, taint: &Taint) -> bool {
        self.tolerations.iter().any(|toleration| toleration_matches(toleration, taint))
    }
}

/// Whether the node meets all requirements of a term. An empty term matches no node.
fn term_matches(term: &NodeSelectorTerm, node: &SchedulingNode) -> bool {
    let on_labels = term.match_expressions.as_deref().unwrap_or_default();
    // The only field that Kubernetes supports here is `metadata.name`.
    let on_name = term.match_fields.as_deref().unwrap_or_default();
    if on_labels.is_empty() && on_name.is_empty() {
        return false;
    }

    on_labels.iter().all(|requirement| is_met(requirement, node.labels.get(&requirement.key)))
        && on_name.iter().all(|requirement| is_met(requirement, Some(&node.name)))
}

fn is_met(requirement: &NodeSelectorRequirement, value: Option<&String>) -> bool {
    let values = requirement.values.as_deref().unwrap_or_default();
    let numeric_order = compare_numbers(value, values.first());

    match requirement.operator.as_str() {
        "In" => value.is_some_and(|value| values.contains(value)),
        "NotIn" => value.is_none_or(|value| !values.contains(value)),
        "Exists" => value.is_some(),
        "DoesNotExist" => value.is_none(),
        "Gt" => numeric_order == Some(Ordering::Greater),
        "Lt" => numeric_order == Some(Ordering::Less),
        // An operator added in a later Kubernetes version might match the node.
        _ => true,
    }
}

/// Compares two texts as whole numbers. Returns `None` if either is absent or is not one.
fn compare_numbers(value: Option<&String>, limit: Option<&String>) -> Option<Ordering> {
    let value: i64 = value?.parse().ok()?;
    let limit: i64 = limit?.parse().ok()?;
    Some(value.cmp(&limit))
}

fn toleration_matches(toleration: &Toleration, taint: &Taint) -> bool {
    let key = toleration.key.as_deref().unwrap_or_default();
    let effect = toleration.effect.as_deref().unwrap_or_default();
    let operator = toleration.operator.as_deref().unwrap_or_default();
    let value = toleration.value.as_deref().unwrap_or_default();
    let taint_value = taint.value.as_deref().unwrap_or_default();
    // The default operator is `Equal`. An empty key or effect matches every taint.
    let compares_values = matches!(operator, "" | "Equal");

    (key.is_empty() || key == taint.key)
        && (effect.is_empty() || effect == taint.effect)
        && (!compares_values || value == taint_value)
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::{Value, from_value, json};

    use super::*;

    /// A pod spec with one term of required node affinity for each key, operator and value.
    fn required(terms: &[(&str, &str, &str)]) -> Value {
        let term = |(key, operator, value): &(&str, &str, &str)| {
            let list = if *key == "metadata.name" { "matchFields" } else { "matchExpressions" };
            json!({ list: [{ "key": key, "operator": operator, "values": [value] }] })
        };
        let required = json!({ "nodeSelectorTerms": terms.iter().map(term).collect::<Vec<_>>() });
        let affinity = json!({ "requiredDuringSchedulingIgnoredDuringExecution": required });
        json!({ "affinity": { "nodeAffinity": affinity } })
    }

    #[rstest]
    #[case(json!({}), "amd win")]
    #[case(json!({ "nodeSelector": { "os": "linux" } }), "amd")]
    #[case(json!({ "os": { "name": "windows" } }), "win")]
    #[case(json!({ "nodeName": "arm" }), "arm")]
    #[case(json!({ "tolerations": [{ "operator": "Exists" }] }), "amd arm win")]
    #[case(json!({ "tolerations": [{ "key": "pool", "value": "a" }] }), "amd arm win")]
    #[case(json!({ "tolerations": [{ "key": "pool", "value": "b" }] }), "amd win")]
    #[case(json!({ "tolerations": [{ "operator": "Exists", "effect": "NoExecute" }] }), "amd win")]
    #[case(required(&[("os", "In", "linux")]), "amd")]
    #[case(required(&[("os", "NotIn", "linux"), ("gpu", "Exists", "")]), "win")]
    #[case(required(&[("gpu", "DoesNotExist", "")]), "amd win")]
    #[case(required(&[("cores", "Gt", "4")]), "win")]
    #[case(required(&[("cores", "Lt", "16")]), "amd")]
    #[case(required(&[("metadata.name", "In", "win")]), "win")]
    fn pods_run_where_the_scheduler_may_put_them(#[case] mut pod: Value, #[case] expected: &str) {
        pod["containers"] = json!([]);
        let placement = from_value::<TemplatePodSpec>(pod).unwrap().placement();
        let nodes = [
            ("amd", "linux", "4", "node.kubernetes.io/unschedulable", "NoSchedule"),
            ("arm", "linux", "8", "pool", "NoSchedule"),
            ("win", "windows", "16", "pool", "PreferNoSchedule"),
        ];

        let mut allowed = Vec::new();
        for (name, os, cores, taint, effect) in nodes {
            let node = json!({
                "metadata": { "name": name, "labels": { "os": os, "cores": cores } },
                "spec": { "taints": [{ "key": taint, "value": "a", "effect": effect }] },
                "status": { "nodeInfo": { "operatingSystem": os, "architecture": "any" } },
            });
            if placement.allows(&from_value::<Node>(node).unwrap().into()) {
                allowed.push(name);
            }
        }

        assert_eq!(allowed.join(" "), expected);
    }
}
