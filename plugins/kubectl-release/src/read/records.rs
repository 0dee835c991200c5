//! Lists the Releases, Rollbacks or policies of one target.

use belay_api::Release;
use kube::{
    Resource, ResourceExt as _,
    api::{DynamicObject, ListParams},
};
use serde::de::DeserializeOwned;

use super::{
    api::{api_resource, is_bad_request},
    fact::Fact,
    object::Object,
};
use crate::Cluster;

/// The objects of one kind that belong to a target.
pub(super) struct Records<K> {
    pub objects: Fact<Vec<Object<K>>>,
    /// An error for each listed object that this version cannot parse.
    pub parse_errors: Vec<String>,
}

impl Cluster {
    pub(super) async fn list_releases(
        &self,
        namespace: &str,
        target: &str,
        is_wanted: bool,
    ) -> Records<Release> {
        self.list_records(namespace, target, "config.targetName", is_wanted).await
    }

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
        // An old server's list has the records of all targets.
        let keep_own = |object| Some(object).filter(|object| names_target(object, field, target));
        let list = |params| self.list_as(&kind, Some(namespace), params, keep_own);
        let listed = match list(ListParams::default().fields(&format!("{field}={target}"))).await {
            // Field selectors on custom resources need Kubernetes 1.30.
            Err(error) if is_bad_request(&error) => list(ListParams::default()).await,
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
                Ok(record) => objects.push(record),
                Err(error) => parse_errors.push(format!("{} {name}: {}", kind.kind, error.message)),
            }
        }
        Records { objects: Fact::Known(objects), parse_errors }
    }
}

fn names_target(record: &DynamicObject, field: &str, target: &str) -> bool {
    let value = field.split('.').fold(&record.data, |parent, key| &parent[key]);
    value == target
}
