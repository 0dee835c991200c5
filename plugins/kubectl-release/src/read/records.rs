//! Lists the Releases, Rollbacks or policies of one target.

use kube::{Resource, ResourceExt as _, api::ListParams};
use serde::de::DeserializeOwned;

use super::{api::kind_of, fact::Fact, object::Object};
use crate::Cluster;

/// The objects of one kind that belong to a target.
pub(super) struct Records<K> {
    pub objects: Fact<Vec<Object<K>>>,
    /// An error for each listed object that this version cannot parse.
    pub unread: Vec<String>,
}

impl Cluster {
    /// Lists the objects whose `field` names the target. It sends no request unless `is_wanted`.
    pub(super) async fn records<K>(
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
            return Records { objects: Fact::default(), unread: Vec::new() };
        }

        let kind = kind_of::<K>();
        let params = ListParams::default().fields(&format!("{field}={target}"));
        let listed = match self.list(&kind, Some(namespace), &params).await {
            // Field selectors on custom resources need Kubernetes 1.30.
            Err(error) if error.reason.as_deref() == Some("BadRequest") => {
                self.list(&kind, Some(namespace), &ListParams::default()).await
            }
            listed => listed,
        };
        let listed = match listed {
            Ok(listed) => listed,
            Err(error) => {
                return Records { objects: Fact::Unknown(error.into()), unread: Vec::new() };
            }
        };

        let mut objects = Vec::new();
        let mut unread = Vec::new();
        for object in listed {
            let name = object.name_any();
            match Object::<K>::read(object) {
                Ok(record) if names_target(&record, field, target) => objects.push(record),
                Ok(_) => {}
                Err(error) => unread.push(format!("{} {name}: {}", kind.kind, error.message)),
            }
        }
        Records { objects: Fact::Known(objects), unread }
    }
}

fn names_target<K>(record: &Object<K>, field: &str, target: &str) -> bool {
    let value = field.split('.').fold(&record.raw, |parent, key| &parent[key]);
    value == target
}
