//! ServiceAccounts with limited permissions.

use anyhow::{Result, ensure};
use k8s_openapi::api::{
    authorization::v1::{ResourceRule, SelfSubjectRulesReview},
    rbac::v1::{Role, RoleBinding},
};
use kube::{Api, api::PostParams};
use serde_json::{Value, json};

use super::{Cluster, identity::Access};
use crate::wait;

impl Cluster {
    /// Creates a ServiceAccount with only these permissions in its namespace, and waits until they
    /// apply.
    pub async fn account(&self, namespace: &str, name: &str, rules: &Value) -> Result<Access> {
        let access = self.service_account(namespace, name).await?;

        let role = json!({ "metadata": { "name": name }, "rules": rules });
        let binding = json!({
            "metadata": { "name": name },
            "roleRef": { "apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": name },
            "subjects": [{ "kind": "ServiceAccount", "name": name, "namespace": namespace }],
        });
        let client = self.admin()?;
        let params = PostParams::default();
        let roles: Api<Role> = Api::namespaced(client.clone(), namespace);
        roles.create(&params, &serde_json::from_value(role)?).await?;
        let bindings: Api<RoleBinding> = Api::namespaced(client, namespace);
        bindings.create(&params, &serde_json::from_value(binding)?).await?;

        let wanted: Vec<ResourceRule> = serde_json::from_value(rules.clone())?;
        let reviews: Api<SelfSubjectRulesReview> = Api::all(self.client(&access)?);
        let review = serde_json::from_value(json!({ "spec": { "namespace": namespace } }))?;
        // The authorizer learns of roles and bindings through a watch.
        wait::until(&format!("the permissions of {namespace}/{name}"), wait::SOON, || async {
            let status = reviews.create(&params, &review).await?.status.unwrap_or_default();
            let granted = status.resource_rules;
            ensure!(wanted.iter().all(|rule| granted.contains(rule)), "it has {granted:?}");
            Ok(())
        })
        .await?;
        Ok(access)
    }
}
