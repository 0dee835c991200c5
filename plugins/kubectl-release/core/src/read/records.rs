//! Lists the Releases, Rollbacks or policies of one target.

use kube::{Resource, ResourceExt as _, api::ListParams};
use serde::de::DeserializeOwned;

use super::api::{api_resource, is_bad_request};
use crate::{
    Cluster,
    facts::snapshot::{Fact, Object},
};

/// The objects of one kind that belong to a target.
pub(super) struct Records<K> {
    pub objects: Fact<Vec<Object<K>>>,
    /// An error for each listed object that this version cannot parse.
    pub parse_errors: Vec<String>,
}

impl Cluster {
    /// Lists the objects whose `field` names the target. It sends no request unless `is_wanted`.
    pub(super) async fn list_records<K>(
        &self,
        namespace: &str,
        target: &str,
        field: &str,
        is_wanted: bool,
    ) -> Records<K>
    where
        K: Resource<DynamicType = ()> + DeserializeOwned,
    {
        if !is_wanted {
            return Records { objects: Fact::default(), parse_errors: Vec::new() };
        }

        let kind = api_resource::<K>();
        let params = ListParams::default().fields(&format!("{field}={target}"));
        let listed = match self.list(&kind, Some(namespace), &params).await {
            // Field selectors on custom resources need Kubernetes 1.30.
            Err(error) if is_bad_request(&error) => {
                self.list(&kind, Some(namespace), &ListParams::default()).await
            }
            listed => listed,
        };
        let listed = match listed {
            Ok(listed) => listed,
            Err(error) => {
                return Records { objects: Fact::Unknown(error.into()), parse_errors: Vec::new() };
            }
        };

        let mut objects = Vec::new();
        let mut parse_errors = Vec::new();
        for object in listed {
            let name = object.name_any();
            match Object::<K>::parse(object) {
                // The list may have been read without the field selector.
                Ok(record) if names_target(&record, field, target) => objects.push(record),
                Ok(_) => {}
                Err(error) => parse_errors.push(format!("{} {name}: {}", kind.kind, error.message)),
            }
        }
        Records { objects: Fact::Known(objects), parse_errors }
    }
}

fn names_target<K>(record: &Object<K>, field: &str, target: &str) -> bool {
    let value = field.split('.').fold(&record.raw, |parent, key| &parent[key]);
    value == target
}
