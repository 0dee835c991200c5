//! Reads the operator's Deployments, and which build each of them runs.

use belay_api::annotations::AnnotationKey;
use k8s_openapi::api::coordination::v1::Lease;
use kube::{Api, ResourceExt as _, api::ListParams};

use crate::{
    Cluster, Error, ErrorClass,
    facts::snapshot::{Fact, lease_annotation, slim::Deployment},
};

const OPERATOR_SELECTOR: &str = "app.kubernetes.io/name=belay";

impl Cluster {
    /// Lists the operator's Deployments in all namespaces.
    pub async fn list_operators(&self) -> Fact<Vec<Deployment>> {
        self.list_operators_with_fallback(None).await.into()
    }

    /// Lists the operator's Deployments in all namespaces. If that is forbidden, it tries the
    /// namespace of `instance`, which is the operator's Lease as `NAMESPACE/NAME`.
    pub async fn list_operators_with_fallback(
        &self,
        instance: Option<&str>,
    ) -> Result<Vec<Deployment>, Error> {
        let params = ListParams::default().labels(OPERATOR_SELECTOR);
        let api: Api<Deployment> = Api::all(self.client.clone());
        let mut listed = self.request("list deployments.apps", api.list(&params)).await;

        if listed.as_ref().is_err_and(|error| error.class == ErrorClass::Forbidden)
            && let Some((namespace, _)) = instance.and_then(|instance| instance.split_once('/'))
        {
            let api = self.namespaced(namespace);
            listed = self.request("list deployments.apps", api.list(&params)).await;
        }
        Ok(listed?.items)
    }

    /// Reads which build an operator is. The Deployment shows only a version, so the running
    /// operator writes its commit to its Lease.
    ///
    /// Returns `None` if the Lease cannot be read, or the operator is too old to write its build.
    pub async fn read_build(&self, operator: &Deployment) -> Option<String> {
        let leases: Api<Lease> = self.namespaced(&operator.namespace()?);
        // The chart gives the Lease the name of the Deployment.
        let name = operator.name_any();
        let lease = self.request("get the operator's Lease", leases.get(&name)).await.ok()?;

        lease_annotation(&lease, AnnotationKey::Build).map(str::to_owned)
    }
}
