//! Reads which build an operator is. Only the running program knows, so it says it on its Lease.

use belay_api::{NamedValue as _, annotations::AnnotationKey};
use k8s_openapi::api::coordination::v1::Lease;
use kube::{Api, ResourceExt as _};

use super::slim::Deployment;
use crate::Cluster;

impl Cluster {
    /// `None` if the Lease cannot be read, or its holder is too old to say.
    pub async fn build_of(&self, operator: &Deployment) -> Option<String> {
        let leases: Api<Lease> = Api::namespaced(self.client.clone(), &operator.namespace()?);
        // The chart gives both the same name.
        let name = operator.name_any();
        let lease = self.within("get the operator's Lease", leases.get(&name)).await.ok()?;
        let suffix = format!("/{}", AnnotationKey::Build.as_str());
        let (_, build) = lease.annotations().iter().find(|(key, _)| key.ends_with(&suffix))?;
        Some(build.clone())
    }
}
