//! Reads Helm's release records, which show how Helm 4 applies and what the chart rendered last
//! time.

use std::collections::BTreeMap;

use base64::{Engine as _, prelude::BASE64_STANDARD};
use belay_connect::helm_record::{self, InvalidRecord, StorageDriver};
use belay_render_rules::{FetchError, record::Record};
use bytes::Bytes;
use http::StatusCode;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use serde_json::Value;

use crate::cluster::{
    Cluster,
    client::ApiResponse,
    error::InvalidResponse,
    objects::JSON,
    path::{collection_path, encode_segment, rbac_rule},
};

/// The `Accept` header that asks for a list of objects' metadata, without their contents.
const METADATA_LIST: &str = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1";

#[derive(Debug, Deserialize)]
struct MetadataList {
    kind: String,
    /// The API server returns `null` for an empty metadata list.
    items: Option<Vec<MetadataItem>>,
}

#[derive(Debug, Deserialize)]
struct MetadataItem {
    metadata: Metadata,
}

#[derive(Debug, Deserialize)]
struct Metadata {
    name: String,
    #[serde(default)]
    labels: BTreeMap<String, String>,
}

/// The records of a release that matter for its next upgrade.
#[derive(Debug, Default)]
pub(crate) struct Records {
    /// The newest record, and then the deployed one if that is another.
    pub(crate) newest_and_deployed: Vec<NamedRecord>,
    /// The record that Helm's automatic rollback restores, unless that is the last of the above.
    pub(crate) restored_on_failure: Option<Record>,
}

#[derive(Debug)]
pub(crate) struct NamedRecord {
    /// The name of its Secret or ConfigMap.
    pub(crate) name: String,
    pub(crate) record: Record,
}

impl Cluster {
    /// Reads a release's records, with one LIST of their metadata and one GET for each record.
    pub(crate) async fn read_records(
        &self,
        driver: StorageDriver,
        namespace: &str,
        release: &str,
    ) -> Result<Records, FetchError> {
        let get = async |path: String, accept, verb| -> Result<Bytes, FetchError> {
            let ApiResponse { status, body } = self.get(&path, accept).await?;
            if status == StatusCode::OK {
                return Ok(body);
            }
            Err(self.status_error(
                status,
                &body,
                &rbac_rule("v1", driver.resource(), verb, Some(namespace)),
            ))
        };
        let wanted = format!("the records of the release {namespace}/{release}");
        let invalid_response = |why: InvalidResponse| self.invalid_response(&wanted, &why);

        let records_path = collection_path("v1", driver.resource(), Some(namespace))?;
        let selector = format!("owner=helm,name={release}");
        let query = utf8_percent_encode(&selector, NON_ALPHANUMERIC);
        let body =
            get(format!("{records_path}?labelSelector={query}"), METADATA_LIST, "list").await?;
        let list: MetadataList =
            serde_json::from_slice(&body).map_err(|error| invalid_response(error.into()))?;
        // `items` is optional, so an object of another kind would pass for a release without
        // records.
        if !list.kind.ends_with("List") {
            return Err(invalid_response(InvalidResponse::AnotherKind(list.kind)));
        }

        let read = async |name: &str| {
            let body =
                get(format!("{records_path}/{}", encode_segment(name)?), JSON, "get").await?;
            decode(driver, &body).map_err(invalid_response)
        };
        let items =
            list.items.iter().flatten().map(|item| (&item.metadata.name, &item.metadata.labels));
        let mut records = Records::default();
        for name in helm_record::newest_and_deployed(items.clone()) {
            records
                .newest_and_deployed
                .push(NamedRecord { name: name.clone(), record: read(name).await? });
        }
        if let Some(name) = helm_record::restored_on_failure(items)
            && records.newest_and_deployed.last().is_none_or(|last| last.name != *name)
        {
            records.restored_on_failure = Some(read(name).await?);
        }
        Ok(records)
    }
}

fn decode(driver: StorageDriver, object: &[u8]) -> Result<Record, InvalidResponse> {
    let object: Value = serde_json::from_slice(object)?;
    let release = object["data"]["release"].as_str().ok_or(InvalidRecord::NoReleaseKey)?;
    // The API server encodes a Secret's data in base64, on top of Helm's own encoding.
    let release = match driver {
        StorageDriver::Secret => {
            BASE64_STANDARD.decode(release).map_err(|_| InvalidRecord::NotBase64)?
        }
        StorageDriver::ConfigMap => release.into(),
    };

    let mut record: Record = helm_record::decode(&release)?;
    record.stored_size = release.len();
    Ok(record)
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;

    use super::*;

    fn secret(record: &str) -> Vec<u8> {
        let inner = BASE64_STANDARD.encode(record);
        json!({ "data": { "release": BASE64_STANDARD.encode(inner) } }).to_string().into_bytes()
    }

    #[rstest]
    #[case::whole(secret(r#"{"name":"web"}"#), true)]
    #[case::no_json(b"{".to_vec(), false)]
    #[case::no_release(br#"{"data":{}}"#.to_vec(), false)]
    #[case::no_base64(br#"{"data":{"release":"*"}}"#.to_vec(), false)]
    #[case::truncated(secret(r#"{"name":"web","manif"#), false)]
    #[case::no_name(secret(r#"{"apply_method":"ssa"}"#), false)]
    #[case::no_record(secret("[]"), false)]
    fn only_a_complete_record_is_decoded(#[case] secret: Vec<u8>, #[case] expected: bool) {
        assert_eq!(decode(StorageDriver::Secret, &secret).is_ok(), expected);
    }
}
