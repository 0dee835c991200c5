//! A registry that has every image, and answers as a test says.

use std::sync::{Arc, Mutex, PoisonError};

use anyhow::{Context as _, Result};
use belay_testkit::server::{self, Server};
use data_encoding::HEXLOWER;
use http::{Request, Response, header::AUTHORIZATION};
use serde_json::json;
use sha2::{Digest as _, Sha256};

const INDEX: &str = "application/vnd.oci.image.index.v1+json";

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Asked {
    pub(crate) method: String,
    pub(crate) path: String,
    /// The header `Authorization`; empty if there was none.
    pub(crate) authorization: String,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Reply {
    /// The image, for this platform.
    Image(&'static str, &'static str),
    /// A list with this one tag.
    Tag(&'static str),
    /// A status, with further headers, each `Name: value`.
    Status(&'static str, Vec<String>),
}

impl Reply {
    /// The image, for the nodes of the test bed.
    pub(crate) fn found() -> Self {
        Self::Image("linux", "amd64")
    }

    /// A challenge for user name and password.
    pub(crate) fn demand() -> Self {
        let challenge = "WWW-Authenticate: Basic realm=\"test\"".to_owned();
        Self::Status("401 Unauthorized", vec![challenge])
    }
}

type Script = dyn Fn(&Asked) -> Reply + Send + Sync;

/// It stops when it is dropped.
pub(crate) struct ScriptedRegistry {
    server: Server,
    log: Arc<Mutex<Vec<Asked>>>,
}

impl ScriptedRegistry {
    pub(crate) async fn start(
        script: impl Fn(&Asked) -> Reply + Send + Sync + 'static,
    ) -> Result<Self> {
        let (script, log) = (Arc::new(script), Arc::<Mutex<_>>::default());
        let kept = log.clone();
        let server = Server::start(move |stream| {
            let (script, log) = (script.clone(), kept.clone());
            server::http(stream, move |request| {
                std::future::ready(answer(&request, &*script, &log).map_err(Into::into))
            })
        });
        Ok(Self { server: server.await.context("listen")?, log })
    }

    /// `HOST:PORT`, as in image references.
    pub(crate) fn host(&self) -> String {
        self.server.address.to_string()
    }

    pub(crate) fn image(&self, tag: &str) -> String {
        format!("{}/acme/web:{tag}", self.host())
    }

    /// The requests so far.
    pub(crate) fn asked(&self) -> Vec<Asked> {
        self.log.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// The number of requests for a tag.
    pub(crate) fn count(&self, method: &str, tag: &str) -> usize {
        let end = format!("/manifests/{tag}");
        let is_it = |asked: &&Asked| asked.method == method && asked.path.ends_with(&end);
        self.asked().iter().filter(is_it).count()
    }
}

fn answer<B>(
    request: &Request<B>,
    script: &Script,
    log: &Mutex<Vec<Asked>>,
) -> http::Result<Response<String>> {
    let authorization = request.headers().get(AUTHORIZATION).and_then(|value| value.to_str().ok());
    let asked = Asked {
        method: request.method().to_string(),
        path: request.uri().to_string(),
        authorization: authorization.unwrap_or_default().to_owned(),
    };
    log.lock().unwrap_or_else(PoisonError::into_inner).push(asked.clone());
    let (status, headers, body) = match script(&asked) {
        Reply::Status(status, headers) => (status, headers, String::new()),
        Reply::Tag(tag) => ("200 OK", Vec::new(), json!({ "tags": [tag] }).to_string()),
        Reply::Image(os, architecture) => {
            let body = index(os, architecture);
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

fn index(os: &str, architecture: &str) -> String {
    let manifest = json!({
        "mediaType": "application/vnd.oci.image.manifest.v1+json",
        "digest": format!("sha256:{}", "a".repeat(64)),
        "size": 1,
        "platform": { "os": os, "architecture": architecture },
    });
    json!({ "schemaVersion": 2, "mediaType": INDEX, "manifests": [manifest] }).to_string()
}
