//! Asks the API server what the user may do.

use k8s_openapi::api::authorization::v1::{
    ResourceAttributes, SelfSubjectAccessReview, SelfSubjectAccessReviewSpec,
};
use kube::{Api, Resource as _, api::PostParams};

use crate::{Cluster, Error};

/// A request that the user may or may not be allowed to make.
#[derive(Debug, Clone, Copy)]
pub struct Access<'a> {
    pub verb: &'a str,
    pub group: &'a str,
    pub resource: &'a str,
    /// `None` stands for all namespaces.
    pub namespace: Option<&'a str>,
    /// `None` stands for any object.
    pub name: Option<&'a str>,
}

impl Cluster {
    pub async fn is_allowed(&self, access: Access<'_>) -> Result<bool, Error> {
        let attributes = ResourceAttributes {
            verb: Some(access.verb.to_owned()),
            group: Some(access.group.to_owned()),
            resource: Some(access.resource.to_owned()),
            namespace: access.namespace.map(str::to_owned),
            name: access.name.map(str::to_owned),
            ..ResourceAttributes::default()
        };
        let spec = SelfSubjectAccessReviewSpec {
            resource_attributes: Some(attributes),
            ..SelfSubjectAccessReviewSpec::default()
        };
        let review = SelfSubjectAccessReview { spec, ..SelfSubjectAccessReview::default() };

        let api: Api<SelfSubjectAccessReview> = Api::all(self.client.clone());
        let attempt = format!("create {}", SelfSubjectAccessReview::plural(&()));
        let review = self.request(&attempt, api.create(&PostParams::default(), &review)).await?;
        Ok(review.status.is_some_and(|status| status.allowed))
    }
}
