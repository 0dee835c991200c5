//! Reads whether the namespaces in the operator's `writeNamespaces` are as its chart left them.
//!
//! The chart creates a RoleBinding in each, and that is deleted along with its namespace. While the
//! namespace is gone, every upgrade of the chart fails. Once it is back, it lacks the RoleBinding.

use k8s_openapi::api::{core::v1::Namespace, rbac::v1::RoleBinding};
use kube::{ResourceExt as _, api::ListParams};

use super::api::api_resource;
use crate::{
    Cluster, Error,
    facts::{
        setup::{OperatorDeployment, operator_of},
        snapshot::Snapshot,
    },
};

impl Cluster {
    /// What the user may not read adds nothing to the snapshot.
    pub(super) async fn add_write_access(&self, snapshot: &mut Snapshot) {
        let Some(operator) = operator_of(snapshot) else { return };
        let namespace = snapshot.namespace.as_str();
        let is_listed = operator.listed_namespaces().contains(&snapshot.namespace);

        let (gone, lacks_binding) = futures::join!(self.find_gone_namespaces(&operator), async {
            is_listed
                && matches!(self.has_binding(namespace, &operator.write_role()).await, Ok(false))
        });
        snapshot.gone_namespaces = gone;
        snapshot.lacks_write_binding = lacks_binding;
    }

    /// Returns the listed namespaces that are known not to exist.
    pub async fn find_gone_namespaces(&self, operator: &OperatorDeployment) -> Vec<String> {
        let listed = operator.listed_namespaces();
        if listed.is_empty() {
            return Vec::new();
        }

        let selector = format!("kubernetes.io/metadata.name in ({})", listed.join(","));
        let params = ListParams::default().labels(&selector);
        let Ok(present) = self.list(&api_resource::<Namespace>(), None, &params).await else {
            return Vec::new();
        };
        let is_gone =
            |name: &&String| present.iter().all(|namespace| namespace.name_any() != **name);
        listed.iter().filter(is_gone).cloned().collect()
    }

    /// Whether a RoleBinding in the namespace refers to this role.
    pub async fn has_binding(&self, namespace: &str, role: &str) -> Result<bool, Error> {
        let bindings = self.list_all(&api_resource::<RoleBinding>(), Some(namespace)).await?;
        Ok(bindings.iter().any(|binding| binding.data["roleRef"]["name"] == role))
    }
}
