//! Reads which build an operator is. The Deployment shows only a version, so the running operator
//! writes its commit to its Lease.

use belay_api::{NamedValue as _, annotations::AnnotationKey};
use k8s_openapi::api::coordination::v1::Lease;
use kube::{Api, ResourceExt as _};

use super::slim::Deployment;
use crate::Cluster;

impl Cluster {
    /// Returns `None` if the Lease cannot be read, or the operator is too old to write its build.
    pub async fn build_of(&self, operator: &Deployment) -> Option<String> {
        let leases: Api<Lease> = Api::namespaced(self.client.clone(), &operator.namespace()?);
        // The chart gives the Lease the name of the Deployment.
        let name = operator.name_any();
        let lease = self.within("get the operator's Lease", leases.get(&name)).await.ok()?;

        let suffix = format!("/{}", AnnotationKey::Build.as_str());
        let (_, build) = lease.annotations().iter().find(|(key, _)| key.ends_with(&suffix))?;
        Some(build.clone())
    }
}
