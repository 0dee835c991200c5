//! How Helm 4 applied the release last: `apply_method` of its newest record. That is what
//! `--server-side=auto` goes by. The record also has the manifest that the next one is compared with.

use base64::{Engine as _, prelude::BASE64_STANDARD};
use belay_engine::post_render::{Apply, Unread};
use http::StatusCode;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;

use crate::cluster::{
    Cluster,
    path::{rule, segment},
};

const LIST: &str = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1";

/// What the records say.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RecordAnswer {
    /// The newest record, with its name, and its manifest if it is deployed.
    Method(Apply, String, Option<String>),
    /// Nothing; why, as part of a sentence.
    Silent(String),
}

#[derive(Debug, Deserialize)]
struct List {
    kind: String,
    items: Vec<Item>,
}

#[derive(Debug, Deserialize)]
struct Item {
    metadata: Metadata,
}

#[derive(Debug, Deserialize)]
struct Metadata {
    name: String,
    #[serde(default)]
    labels: Labels,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Labels {
    version: String,
}

#[derive(Debug, Deserialize)]
struct Record {
    /// Asked for so that something else is no record.
    #[serde(rename = "name")]
    _name: String,
    #[serde(default)]
    apply_method: Option<String>,
    manifest: Option<String>,
}

impl Cluster {
    /// Asks for the newest record of a release: a list of metadata, and one GET.
    pub async fn apply_method(&self, namespace: &str, release: &str) -> RecordAnswer {
        match self.newest_record(namespace, release).await {
            Ok(Some(answer)) => answer,
            Ok(None) => RecordAnswer::Silent(format!("the release {release} has no record")),
            Err(error) => RecordAnswer::Silent(format!("its record could not be read: {error}")),
        }
    }

    async fn newest_record(
        &self,
        namespace: &str,
        release: &str,
    ) -> Result<Option<RecordAnswer>, Unread> {
        let selector = format!("owner=helm,name={release}");
        let secrets = format!("/api/v1/namespaces/{}/secrets", segment(namespace)?);
        let query = utf8_percent_encode(&selector, NON_ALPHANUMERIC);
        let body = self
            .secret(&format!("{secrets}?labelSelector={query}"), LIST, "list", namespace)
            .await?;
        let wanted = format!("the records of the release {namespace}/{release}");
        let garbage = |why: String| self.garbage(&wanted, &why);
        let list: List = serde_json::from_slice(&body).map_err(|e| garbage(e.to_string()))?;
        if !list.kind.ends_with("List") {
            return Err(garbage(format!("it is a {}", list.kind)));
        }
        let numbered = |item: Item| {
            let version: u64 = item.metadata.labels.version.parse().ok()?;
            Some((version, item.metadata.name))
        };
        let Some((_, name)) = list.items.into_iter().filter_map(numbered).max() else {
            return Ok(None);
        };
        let path = format!("{secrets}/{}", segment(&name)?);
        let body = self.secret(&path, "application/json", "get", namespace).await?;
        let (method, manifest) = decode(&body).map_err(garbage)?;
        Ok(Some(RecordAnswer::Method(method, name, manifest)))
    }

    async fn secret(
        &self,
        path: &str,
        accept: &'static str,
        verb: &str,
        namespace: &str,
    ) -> Result<bytes::Bytes, Unread> {
        let (status, body) = self.get(path, accept).await?;
        if status == StatusCode::OK {
            return Ok(body);
        }
        Err(self.refused(status, &body, &rule("v1", "secrets", verb, Some(namespace))))
    }
}

fn decode(secret: &[u8]) -> Result<(Apply, Option<String>), String> {
    let secret: serde_json::Value =
        serde_json::from_slice(secret).map_err(|error| error.to_string())?;
    let release = secret["data"]["release"].as_str().ok_or("it has no key `release`")?;
    let release = BASE64_STANDARD.decode(release).map_err(|_| "it is not base64")?;
    let record: Record = belay_connect::helm_record::decode(&release)?;
    let manifest = record.manifest.filter(|_| secret["metadata"]["labels"]["status"] == "deployed");
    match record.apply_method.as_deref() {
        Some("ssa") => Ok((Apply::ServerSide, manifest)),
        // `auto` takes a record that does not say for client-side too.
        None | Some("" | "csa") => Ok((Apply::ClientSide, manifest)),
        Some(_) => Err("its apply_method is a word unknown to belay".to_owned()),
    }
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
    #[case(r#"{"name":"web","apply_method":"ssa"}"#, Apply::ServerSide)]
    #[case(r#"{"name":"web","apply_method":"csa"}"#, Apply::ClientSide)]
    #[case(r#"{"name":"web"}"#, Apply::ClientSide)]
    fn a_record_tells_how_helm_applied(#[case] record: &str, #[case] expected: Apply) {
        assert_eq!(decode(&secret(record)), Ok((expected, None)));
    }

    #[rstest]
    #[case::no_json(b"{".to_vec())]
    #[case::no_release(br#"{"data":{}}"#.to_vec())]
    #[case::no_base64(br#"{"data":{"release":"*"}}"#.to_vec())]
    #[case::no_gzip(json!({"data":{"release": BASE64_STANDARD.encode(BASE64_STANDARD.encode("x"))}}).to_string().into_bytes())]
    #[case::another_word(secret(r#"{"apply_method":"magic"}"#))]
    #[case::no_record(secret("[]"))]
    fn what_is_no_record_tells_nothing(#[case] secret: Vec<u8>) {
        decode(&secret).unwrap_err();
    }
}
