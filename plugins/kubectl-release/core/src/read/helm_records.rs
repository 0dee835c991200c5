//! Reads the records that Helm keeps of its releases, from Secrets or ConfigMaps.

use std::collections::BTreeSet;

use belay_connect::helm_record::{StorageDriver, newest_and_deployed};
use k8s_openapi::{
    ByteString,
    api::core::v1::{ConfigMap, Secret},
};
use kube::{
    Api, ResourceExt as _,
    api::{DynamicObject, ListParams},
};
use serde::Deserialize as _;

use super::api::api_resource;
use crate::{Cluster, Error, facts::snapshot::NamespacedName};

impl Cluster {
    /// Lists the Helm releases in one namespace, or in all.
    pub async fn list_helm_releases(
        &self,
        namespace: Option<&str>,
    ) -> Result<BTreeSet<NamespacedName>, Error> {
        let params = ListParams::default().labels("owner=helm,status in (deployed,failed)");
        let (api, resource) = self.helm_storage(namespace)?;
        let records = self.request(&format!("list {resource}"), api.list_metadata(&params)).await?;

        Ok(records.iter().filter_map(NamespacedName::from_helm_record).collect())
    }

    /// Reads a release's newest record, and the deployed one if that is different. A record stored
    /// in a ConfigMap is converted to a Secret.
    pub async fn read_helm_records(
        &self,
        namespace: &str,
        release: &str,
    ) -> Result<Vec<Secret>, Error> {
        let params = ListParams::default().labels(&format!("owner=helm,name={release}"));
        let (api, resource) = self.helm_storage(Some(namespace))?;
        let listed = self.request(&format!("list {resource}"), api.list_metadata(&params)).await?;
        let revisions = listed.iter().map(|record| (record.name_any(), record.labels()));

        let mut records = Vec::new();
        for name in newest_and_deployed(revisions) {
            let record =
                self.request(&format!("get {resource} \"{name}\""), api.get(&name)).await?;
            let release = &record.data["data"]["release"];
            // The API encodes the data of a Secret in Base64 once more, but not that of a
            // ConfigMap.
            let release = match self.helm_driver {
                Ok(StorageDriver::ConfigMap) => {
                    release.as_str().map(|text| ByteString(text.into()))
                }
                _ => ByteString::deserialize(release).ok(),
            };
            let data = release.map(|release| [("release".to_owned(), release)].into());
            records.push(Secret { metadata: record.metadata, data, ..Secret::default() });
        }
        Ok(records)
    }

    /// Returns the API of the kind in which Helm stores its records, and that kind's resource name.
    fn helm_storage(&self, namespace: Option<&str>) -> Result<(Api<DynamicObject>, &str), Error> {
        let driver = self.helm_driver.map_err(|error| Error::other(error.to_string()))?;
        let resource = match driver {
            StorageDriver::Secret => api_resource::<Secret>(),
            StorageDriver::ConfigMap => api_resource::<ConfigMap>(),
        };
        Ok((self.api(&resource, namespace), driver.resource()))
    }
}
