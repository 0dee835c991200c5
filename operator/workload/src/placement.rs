//! Works out which nodes a workload's pods can run on.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{NodeSelectorRequirement, NodeSelectorTerm, Taint, Toleration};

use crate::{PodSpec, slim::Node};

/// The parts of a node that affect scheduling.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct NodeFacts {
    /// The operating system and architecture. Absent until the kubelet reports them.
    pub platform: Option<(String, String)>,
    name: String,
    labels: BTreeMap<String, String>,
    taints: Vec<Taint>,
}

impl From<Node> for NodeFacts {
    fn from(node: Node) -> Self {
        let mut taints = node.spec.taints.unwrap_or_default();
        // A node that is cordoned or not ready may come back before the rollout ends.
        taints.retain(|taint| {
            let condition = taint.key.strip_prefix("node.kubernetes.io/");
            taint.effect != "PreferNoSchedule"
                && !matches!(condition, Some("not-ready" | "unreachable" | "unschedulable"))
        });
        let info = node.status.node_info;
        Self {
            platform: info
                .map(|info| (info.operating_system, info.architecture))
                .filter(|(os, architecture)| !os.is_empty() && !architecture.is_empty()),
            name: node.metadata.name.unwrap_or_default(),
            labels: node.metadata.labels.unwrap_or_default(),
            taints,
        }
    }
}

/// A pod template's scheduling constraints.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Placement {
    node_name: Option<String>,
    os: Option<String>,
    selector: BTreeMap<String, String>,
    affinity: Option<Vec<NodeSelectorTerm>>,
    tolerations: Vec<Toleration>,
}

impl From<&PodSpec> for Placement {
    fn from(pod: &PodSpec) -> Self {
        let affinity = pod.affinity.as_ref().and_then(|affinity| {
            affinity
                .node_affinity
                .as_ref()?
                .required_during_scheduling_ignored_during_execution
                .clone()
        });
        Self {
            node_name: pod.node_name.clone(),
            os: pod.os.as_ref().map(|os| os.name.clone()),
            selector: pod.node_selector.clone().unwrap_or_default(),
            affinity: affinity.map(|required| required.node_selector_terms),
            tolerations: pod.tolerations.clone().unwrap_or_default(),
        }
    }
}

impl Placement {
    /// Whether a pod can run on this node.
    pub fn allows(&self, node: &NodeFacts) -> bool {
        if let Some(name) = &self.node_name {
            return *name == node.name;
        }
        self.os.as_ref().zip(node.platform.as_ref()).is_none_or(|(wanted, (os, _))| wanted == os)
            && self.selector.iter().all(|(key, value)| node.labels.get(key) == Some(value))
            && self
                .affinity
                .as_ref()
                .is_none_or(|terms| terms.iter().any(|term| selects(term, node)))
            && node
                .taints
                .iter()
                .all(|taint| self.tolerations.iter().any(|one| tolerates(one, taint)))
    }
}

/// An empty term matches nothing. `matchFields` only supports `metadata.name`.
fn selects(term: &NodeSelectorTerm, node: &NodeFacts) -> bool {
    let labels =
        term.match_expressions.iter().flatten().map(|rule| holds(rule, node.labels.get(&rule.key)));
    let fields = term.match_fields.iter().flatten().map(|rule| holds(rule, Some(&node.name)));
    labels.chain(fields).reduce(|one, other| one && other).unwrap_or_default()
}

fn holds(rule: &NodeSelectorRequirement, value: Option<&String>) -> bool {
    let values = rule.values.as_deref().unwrap_or_default();
    let number = |text: Option<&String>| text?.parse::<i64>().ok();
    let numbers = number(value).zip(number(values.first()));
    match rule.operator.as_str() {
        "In" => value.is_some_and(|value| values.contains(value)),
        "NotIn" => value.is_none_or(|value| !values.contains(value)),
        "Exists" => value.is_some(),
        "DoesNotExist" => value.is_none(),
        "Gt" => numbers.is_some_and(|(value, limit)| value > limit),
        "Lt" => numbers.is_some_and(|(value, limit)| value < limit),
        // An operator added in a later Kubernetes version might match the node.
        _ => true,
    }
}

fn tolerates(toleration: &Toleration, taint: &Taint) -> bool {
    let [key, operator, value, effect, tainted] = [
        &toleration.key,
        &toleration.operator,
        &toleration.value,
        &toleration.effect,
        &taint.value,
    ]
    .map(|text| text.as_deref().unwrap_or_default());
    (key.is_empty() || key == taint.key)
        && (effect.is_empty() || effect == taint.effect)
        && (value == tainted || !matches!(operator, "" | "Equal"))
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::{Value, from_value, json};

    use super::*;

    fn required(terms: &[(&str, &str, &str)]) -> Value {
        let term = |(key, operator, value): &(&str, &str, &str)| {
            let list = if *key == "metadata.name" { "matchFields" } else { "matchExpressions" };
            json!({ list: [{ "key": key, "operator": operator, "values": [value] }] })
        };
        let required = json!({ "nodeSelectorTerms": terms.iter().map(term).collect::<Vec<_>>() });
        json!({ "affinity": { "nodeAffinity": { "requiredDuringSchedulingIgnoredDuringExecution": required } } })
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
        let placement = Placement::from(&from_value::<PodSpec>(pod).unwrap());
        let nodes = [
            ("amd", "linux", "4", "node.kubernetes.io/unschedulable", "NoSchedule"),
            ("arm", "linux", "8", "pool", "NoSchedule"),
            ("win", "windows", "16", "pool", "PreferNoSchedule"),
        ];
        let allowed = nodes.into_iter().filter_map(|(name, os, cores, key, effect)| {
            let node = json!({
                "metadata": { "name": name, "labels": { "os": os, "cores": cores } },
                "spec": { "taints": [{ "key": key, "value": "a", "effect": effect }] },
                "status": { "nodeInfo": { "operatingSystem": os, "architecture": "any" } },
            });
            placement.allows(&from_value::<Node>(node).unwrap().into()).then_some(name)
        });
        assert_eq!(allowed.collect::<Vec<_>>().join(" "), expected);
    }
}
