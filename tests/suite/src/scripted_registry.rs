//! A registry that has every image, and answers as a test says.

use anyhow::{Context as _, Result};
use belay_testkit::scripted::{Scripted, Seen};
use data_encoding::HEXLOWER;
use http::Response;
use serde_json::json;
use sha2::{Digest as _, Sha256};

const INDEX: &str = "application/vnd.oci.image.index.v1+json";

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reply {
    /// The image, for this platform.
    Image(&'static str, &'static str),
    /// The image, as this index.
    Index(String),
    /// A list with this one tag.
    Tag(&'static str),
    /// A status, with further headers, each `Name: value`.
    Status(&'static str, Vec<String>),
}

impl Reply {
    /// The image, for the nodes of the test bed.
    pub fn found() -> Self {
        Self::Image("linux", "amd64")
    }

    /// An index with one manifest for each operating system and architecture.
    pub fn of_platforms(platforms: &[(&str, &str)]) -> Self {
        let manifest = |(os, architecture): &(&str, &str)| {
            json!({
                "mediaType": "application/vnd.oci.image.manifest.v1+json",
                "digest": format!("sha256:{}", "a".repeat(64)),
                "size": 1,
                "platform": { "os": os, "architecture": architecture },
            })
        };
        let manifests: Vec<_> = platforms.iter().map(manifest).collect();
        Self::Index(
            json!({ "schemaVersion": 2, "mediaType": INDEX, "manifests": manifests }).to_string(),
        )
    }

    /// A challenge for user name and password.
    pub fn demand() -> Self {
        let challenge = "WWW-Authenticate: Basic realm=\"test\"".to_owned();
        Self::Status("401 Unauthorized", vec![challenge])
    }
}

/// It stops when it is dropped.
pub struct ScriptedRegistry(Scripted);

impl ScriptedRegistry {
    pub async fn start(script: impl Fn(&Seen) -> Reply + Send + Sync + 'static) -> Result<Self> {
        Ok(Self(Scripted::start(None, move |seen| answer(script(seen))).await.context("listen")?))
    }

    /// `HOST:PORT`, as in image references.
    pub fn host(&self) -> String {
        self.0.address.to_string()
    }

    pub fn image(&self, tag: &str) -> String {
        format!("{}/acme/web:{tag}", self.host())
    }

    /// The requests so far.
    pub fn asked(&self) -> Vec<Seen> {
        self.0.seen()
    }

    /// The number of requests for a tag.
    pub fn count(&self, method: &str, tag: &str) -> usize {
        let end = format!("/manifests/{tag}");
        let is_for_tag = |asked: &&Seen| asked.method == method && asked.path.ends_with(&end);
        self.asked().iter().filter(is_for_tag).count()
    }
}

fn answer(reply: Reply) -> http::Result<Response<String>> {
    let (status, headers, body) = match reply {
        Reply::Status(status, headers) => (status, headers, String::new()),
        Reply::Tag(tag) => ("200 OK", Vec::new(), json!({ "tags": [tag] }).to_string()),
        Reply::Image(os, architecture) => {
            return answer(Reply::of_platforms(&[(os, architecture)]));
        }
        Reply::Index(body) => {
            let digest = HEXLOWER.encode(&Sha256::digest(&body));
            let headers = vec![
                format!("Content-Type: {INDEX}"),
                format!("Docker-Content-Digest: sha256:{digest}"),
            ];
            ("200 OK", headers, body)
        }
    };

    let headers = headers.iter().filter_map(|header| header.split_once(": "));
    let response = Response::builder().status(&status[..3]);
    headers.fold(response, |response, (name, value)| response.header(name, value)).body(body)
}
