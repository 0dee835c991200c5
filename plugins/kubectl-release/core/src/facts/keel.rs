//! Finds out whether Keel updates a workload. Keel and Belay would undo each other's updates.

use kube::{ResourceExt as _, api::DynamicObject};

/// Where a workload has a policy with which Keel updates it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KeelPolicy {
    is_annotation: bool,
    is_label: bool,
}

impl KeelPolicy {
    pub const KEY: &str = "keel.sh/policy";

    /// Keel reads only the workload's own metadata, and not that of its pod template.
    pub fn find(workload: &DynamicObject) -> Option<Self> {
        let updates = |policy: Option<&String>| policy.is_some_and(|policy| policy != "never");
        let is_annotation = updates(workload.annotations().get(Self::KEY));
        let is_label = updates(workload.labels().get(Self::KEY));
        (is_annotation || is_label).then_some(Self { is_annotation, is_label })
    }

    /// The arguments of each kubectl command that removes it from `workload`, which is `KIND/NAME`.
    pub fn removals(self, workload: &str) -> Vec<String> {
        let verbs = [("annotate", self.is_annotation), ("label", self.is_label)];
        verbs
            .into_iter()
            .filter(|(_, is_present)| *is_present)
            .map(|(verb, _)| format!("{verb} {workload} {}-", Self::KEY))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::{Value, json};

    use super::*;

    #[rstest]
    #[case::annotation(json!({ "annotations": { "keel.sh/policy": "minor" } }), "annotate")]
    #[case::label(json!({ "labels": { "keel.sh/policy": "force" } }), "label")]
    #[case::both(json!({ "annotations": { "keel.sh/policy": "all" }, "labels": { "keel.sh/policy": "all" } }), "annotate label")]
    #[case::never(json!({ "annotations": { "keel.sh/policy": "never" } }), "")]
    #[case::another_key(json!({ "annotations": { "keel.sh/update-time": "noon" } }), "")]
    fn only_a_policy_that_updates_is_removed(#[case] metadata: Value, #[case] verbs: &str) {
        let pod = json!({ "metadata": { "annotations": { "keel.sh/policy": "major" } } });
        let workload = json!({ "metadata": metadata, "spec": { "template": pod } });

        let policy = KeelPolicy::find(&serde_json::from_value(workload).unwrap());

        let expected: Vec<_> =
            verbs.split_whitespace().map(|verb| format!("{verb} web keel.sh/policy-")).collect();
        assert_eq!(policy.map(|policy| policy.removals("web")).unwrap_or_default(), expected);
    }
}
