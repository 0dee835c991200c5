//! Reads what the operator of a namespace already has of the things that a registry needs.

use std::path::Path;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use belay_api::{AnnotationPrefix, chart_values::SecretKey};
use belay_connect::file;
use belay_plugin_core::{
    Cluster,
    facts::setup::{OperatorDeployment, RoleBinding, operator::HOME},
};
use k8s_openapi::api::core::v1::{Namespace, Secret};
use kube::{Api, ResourceExt as _, api::ListParams};

use crate::facts::RegistryNeeds;

/// The name of a new Secret for a registry's authority.
pub(crate) const AUTHORITY_SECRET: &str = "registry-ca";

pub(crate) struct OperatorAccess {
    /// It is absent if the cluster has no operator at all.
    pub deployment: Option<OperatorDeployment>,
    /// Whether it lacks the RoleBinding with which it may read the pods' pull secrets.
    pub lacks_binding: bool,
    /// If it does not trust the registry's authority yet, a name that no Secret beside it has.
    pub new_authority_secret: Option<String>,
    /// The namespaces that are known not to exist, and that must before Helm runs.
    pub gone_namespaces: Vec<String>,
}

impl OperatorAccess {
    pub(crate) fn operator(&self) -> Option<&OperatorDeployment> {
        self.deployment.as_ref()
    }
}

/// Returns `None` if it is unclear which operator would follow the namespace, or if a part of
/// the answer cannot be read.
pub(crate) async fn read_operator_access(
    cluster: &Cluster,
    namespace: &str,
    prefix: &AnnotationPrefix,
    needs: &RegistryNeeds,
) -> Option<OperatorAccess> {
    let deployments = cluster.list_operators_with_fallback(None).await.ok()?;
    if deployments.is_empty() {
        return read_before_installation(cluster, needs).await;
    }

    // An operator whose values are unknown may be the one that follows the namespace.
    let mut operators: Vec<_> =
        deployments.iter().map(OperatorDeployment::new).collect::<Option<_>>()?;
    operators.retain(|operator| operator.follows(namespace, prefix));
    let [operator] = <[OperatorDeployment; 1]>::try_from(operators).ok()?;

    // With `scope: namespace`, the chart's own Role grants what the RoleBinding would.
    let mut lacks_binding = false;
    if !needs.pull_secrets.is_empty() && !operator.values.is_namespaced {
        let role = RoleBinding::for_operator(namespace, &operator).role;
        lacks_binding = !cluster.has_binding(namespace, &role).await.ok()?;
    }

    let mut new_authority_secret = None;
    if let Some(file) = &needs.authority
        && !trusts(cluster, &operator, file).await?
    {
        new_authority_secret = Some(find_free_name(cluster, &operator.namespace).await?);
    }

    let gone_namespaces = cluster.find_gone_namespaces(&operator).await;
    let deployment = Some(operator);
    Some(OperatorAccess { deployment, lacks_binding, new_authority_secret, gone_namespaces })
}

async fn read_before_installation(
    cluster: &Cluster,
    needs: &RegistryNeeds,
) -> Option<OperatorAccess> {
    let mut access = OperatorAccess {
        deployment: None,
        lacks_binding: true,
        new_authority_secret: None,
        gone_namespaces: Vec::new(),
    };
    if needs.authority.is_none() {
        return Some(access);
    }

    // The Secret must be there before Helm would create its namespace.
    access.new_authority_secret = Some(find_free_name(cluster, HOME).await?);
    let namespaces = Api::<Namespace>::all(cluster.client.clone());
    if cluster.request("get Belay's namespace", namespaces.get_opt(HOME)).await.ok()?.is_none() {
        access.gone_namespaces.push(HOME.to_owned());
    }
    Some(access)
}

/// Whether the operator has all certificates of this file, if that can be read.
async fn trusts(cluster: &Cluster, operator: &OperatorDeployment, file: &Path) -> Option<bool> {
    let Some(SecretKey { name, key }) = &operator.values.registry.ca_secret else {
        return Some(false);
    };
    let secrets = cluster.namespaced::<Secret>(&operator.namespace);
    let secret = cluster.request("get the operator's authorities", secrets.get(name)).await.ok()?;

    let trusted: String =
        String::from_utf8_lossy(&secret.data?.get(key)?.0).split_whitespace().collect();
    let certificates = file::read_certificates(file).ok()?;
    Some(certificates.iter().all(|certificate| trusted.contains(&STANDARD.encode(certificate))))
}

async fn find_free_name(cluster: &Cluster, namespace: &str) -> Option<String> {
    let secrets = cluster.namespaced::<Secret>(namespace);
    let params = ListParams::default();
    let taken = cluster.request("list secrets", secrets.list_metadata(&params)).await.ok()?;

    let numbered = (2..=taken.items.len() + 1).map(|number| format!("{AUTHORITY_SECRET}-{number}"));
    let mut names = [AUTHORITY_SECRET.to_owned()].into_iter().chain(numbered);
    names.find(|name| taken.iter().all(|secret| secret.name_any() != *name))
}
