//! A small OCI registry, and helpers that push images without a container engine.

mod distribution;
mod front;

use std::{
    collections::BTreeMap,
    fs,
    future::ready,
    path::PathBuf,
    process::Command,
    sync::{Mutex, PoisonError},
};

use belay_components::{Binary, Cache};
use data_encoding::HEXLOWER;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use reqwest::{Method, Response, StatusCode};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

pub use self::{
    distribution::Distribution,
    front::{Front, Load, Overload},
};
use crate::{
    TestbedError,
    cluster::{Cluster, chain},
    process::{Process, Run, free_port},
    wait,
};

const MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";
const INDEX: &str = "application/vnd.oci.image.index.v1+json";

/// The digest of each `PATH:TAG` that [`Registry::push_version`] has pushed, for the scripted
/// kubelet.
static PUSHED: Mutex<BTreeMap<String, String>> = Mutex::new(BTreeMap::new());

/// The folder with a file for each digest, which holds its version. Files are needed because the
/// kubelet of `cargo xtask cluster up` runs in another process.
fn versions_folder() -> Result<PathBuf, TestbedError> {
    Ok(Cache::from_env()?.root().join("image-versions"))
}

/// The image with the digest that a node would get now, and that digest's version, if they are
/// known.
pub(crate) fn pull(image: &str) -> Option<(String, String)> {
    let pushed = PUSHED.lock().unwrap_or_else(PoisonError::into_inner);
    let (name, digest) = match image.split_once('@') {
        Some(pinned) => pinned,
        None => (image, pushed.get(image.split_once('/')?.1)?.as_str()),
    };
    let version = fs::read_to_string(versions_folder().ok()?.join(digest)).ok()?;
    Some((format!("{name}@{digest}"), version))
}

/// A running registry. Dropping it stops it; its content is in memory.
#[derive(Debug)]
pub struct Registry {
    process: Process,
    host: String,
    http: reqwest::Client,
}

/// A layer of an image: an uncompressed tar archive.
#[derive(Debug)]
pub struct Layer {
    digest: String,
    bytes: Vec<u8>,
    is_missing: bool,
}

impl Layer {
    pub fn of(bytes: Vec<u8>) -> Self {
        Self { digest: digest(&bytes), bytes, is_missing: false }
    }

    /// A layer that the manifest names and the registry lacks.
    pub fn missing() -> Self {
        Self { is_missing: true, ..Self::of(b"never uploaded".to_vec()) }
    }

    fn descriptor(&self, media_type: &str) -> Value {
        json!({ "mediaType": media_type, "digest": self.digest, "size": self.bytes.len() })
    }
}

impl Registry {
    /// Starts a registry in a cluster's run.
    pub async fn start(cluster: &Cluster) -> Result<Self, TestbedError> {
        Self::start_with(cluster.components().binary(Binary::Registry)?, cluster.run()).await
    }

    /// Starts a registry in any run.
    pub async fn start_with(binary: PathBuf, run: &Run) -> Result<Self, TestbedError> {
        let port = free_port()?;
        let mut command = Command::new(&binary);
        // Both programs serve go-containerregistry's registry.
        if binary.canonicalize().is_ok_and(|program| program.ends_with("crane")) {
            command.args(["registry", "serve", &format!("--address=127.0.0.1:{port}")]);
        } else {
            command.args(["-port", &port.to_string()]);
        }
        Self::serve(command, format!("127.0.0.1:{port}"), run).await
    }

    async fn serve(command: Command, host: String, run: &Run) -> Result<Self, TestbedError> {
        let process = run.spawn("registry", command)?;
        // Tests on several runtimes share this client, and a connection ends with the runtime that
        // opened it.
        let http = reqwest::Client::builder().pool_max_idle_per_host(0).build();
        let http = http.unwrap_or_default();
        let registry = Self { process, host, http };

        let url = format!("http://{}/v2/", registry.host);
        registry
            .process
            .ready(wait::SOON, || async {
                let answer = registry.http.get(&url).send().await.map_err(|error| chain(&error))?;
                match answer.status().as_u16() {
                    200 => Ok(()),
                    status => Err(format!("/v2/ answers {status}")),
                }
            })
            .await?;
        Ok(registry)
    }

    /// Stops a registry that is borrowed for ever, and so cannot be dropped.
    pub fn stop(&self) {
        self.process.kill();
    }

    /// Its process id: for tests of the test bed itself.
    pub fn process_id(&self) -> u32 {
        self.process.id()
    }

    /// `HOST:PORT`, the first part of an image reference.
    pub fn host(&self) -> &str {
        &self.host
    }

    /// Pushes an image without layers and returns its digest.
    pub async fn push(&self, repository: &str, tag: &str) -> Result<String, TestbedError> {
        // The content differs with the tag, so that two tags never share a digest by accident.
        let config = json!({ "Labels": { "tag": format!("{repository}:{tag}") } });
        self.push_image(repository, tag, "amd64", &config, &[]).await
    }

    /// Moves a tag to the image with this version label, and returns its digest. The version alone
    /// decides the digest, and the [fate](crate::fate::Fate::of_image) of its pods.
    pub async fn push_version(
        &self,
        repository: &str,
        tag: &str,
        version: &str,
    ) -> Result<String, TestbedError> {
        let config = json!({ "Labels": { "org.opencontainers.image.version": version } });
        // The kubelet must know the digest before anybody can find it under the tag.
        let digest = self.push_image(repository, version, "amd64", &config, &[]).await?;

        let folder = versions_folder()?;
        let store_version = || {
            fs::create_dir_all(&folder)?;
            // Another test may read the same digest's file meanwhile.
            let file = tempfile::NamedTempFile::new_in(&folder)?;
            fs::write(&file, version)?;
            Ok(file.persist(folder.join(&digest))?)
        };
        store_version().map_err(TestbedError::file("write in", &folder))?;

        let name = format!("{repository}:{tag}");
        PUSHED.lock().unwrap_or_else(PoisonError::into_inner).insert(name, digest);
        self.push_image(repository, tag, "amd64", &config, &[]).await
    }

    /// Gives one image many tags, much faster than [`Registry::push`] would.
    pub async fn push_tags(
        &self,
        repository: &str,
        tags: impl IntoIterator<Item = String>,
    ) -> Result<(), TestbedError> {
        let mut tags = tags.into_iter();
        let Some(first) = tags.next() else { return Ok(()) };
        self.push(repository, &first).await?;

        let http = reqwest::Client::new();
        let url = |tag: &str| format!("http://{}/v2/{repository}/manifests/{tag}", self.host);
        let copy = async {
            let manifest = http.get(url(&first)).send().await?.error_for_status()?.bytes().await?;
            let put = |tag: String| {
                let request = http.put(url(&tag)).header("content-type", MANIFEST);
                request.body(manifest.clone()).send()
            };
            let answers = stream::iter(tags).map(put).buffer_unordered(4);
            answers.try_for_each(|answer| ready(answer.error_for_status().map(drop))).await
        };
        copy.await.map_err(|error| TestbedError::Tool {
            command: format!("tag {repository}:{first}"),
            status: "failed".to_owned(),
            stderr: chain(&error),
        })
    }

    /// Starts a proxy that serves `repository` under every name, and can require a user and
    /// password.
    pub fn front(&self, repository: &str, login: Option<(&str, &str)>) -> std::io::Result<Front> {
        Front::start(format!("http://{}/v2/{repository}", self.host), login, None)
    }

    /// Like [`Registry::front`], but with TLS and this certificate.
    pub fn front_with_tls(
        &self,
        repository: &str,
        login: (&str, &str),
        serving: &crate::cluster::pki::Identified,
    ) -> std::io::Result<Front> {
        let url = format!("http://{}/v2/{repository}", self.host);
        Front::start(url, Some(login), Some(serving))
    }

    /// Pushes a Linux image and returns its digest. `config` has its entrypoint, user and so on.
    pub async fn push_image(
        &self,
        repository: &str,
        tag: &str,
        architecture: &str,
        config: &Value,
        layers: &[&Layer],
    ) -> Result<String, TestbedError> {
        let diff_ids: Vec<_> = layers.iter().map(|layer| &layer.digest).collect();
        let config = json!({
            "architecture": architecture, "os": "linux", "config": config,
            "rootfs": { "type": "layers", "diff_ids": diff_ids },
        });
        let kind = "application/vnd.oci.image.config.v1+json";
        self.push_artifact(repository, tag, (kind, &config), layers).await
    }

    /// Pushes any configuration with its media type, and returns the manifest's digest.
    pub async fn push_artifact(
        &self,
        repository: &str,
        tag: &str,
        (config_kind, config): (&str, &Value),
        layers: &[&Layer],
    ) -> Result<String, TestbedError> {
        let config = Layer::of(config.to_string().into_bytes());
        for blob in layers.iter().copied().chain([&config]).filter(|blob| !blob.is_missing) {
            let upload = format!("/v2/{repository}/blobs/uploads/?digest={}", blob.digest);
            let octets = "application/octet-stream";
            let answer = self.send(Method::POST, &upload, octets, blob.bytes.clone()).await?;
            // Distribution takes no blob in a single request, and names an upload instead.
            let location = answer.headers().get("location").and_then(|value| value.to_str().ok());
            let path = location.and_then(|location| location.get(location.find("/v2/")?..));
            if answer.status() == StatusCode::ACCEPTED
                && let Some(path) = path
            {
                let path = format!("{path}&digest={}", blob.digest);
                self.send(Method::PUT, &path, octets, blob.bytes.clone()).await?;
            }
        }

        let tar = "application/vnd.oci.image.layer.v1.tar";
        let layers: Vec<_> = layers.iter().map(|layer| layer.descriptor(tar)).collect();
        let manifest: Value = json!({
            "schemaVersion": 2, "mediaType": MANIFEST,
            "config": config.descriptor(config_kind), "layers": layers,
        });
        let manifest = manifest.to_string().into_bytes();
        let manifest_digest = digest(&manifest);
        let path = format!("/v2/{repository}/manifests/{tag}");
        self.send(Method::PUT, &path, MANIFEST, manifest).await?;
        Ok(manifest_digest)
    }

    /// Moves a tag to a new index of an image, and returns its digest. As with BuildKit, each
    /// `build` has an attestation of its own, and so another digest.
    pub async fn push_index(
        &self,
        repository: &str,
        tag: &str,
        (image, architecture): (&str, &str),
        build: &str,
    ) -> Result<String, TestbedError> {
        let provenance = json!({ "Labels": { "build": build } });
        let attestation =
            self.push_image(repository, "attestation", "unknown", &provenance, &[]).await?;

        let mut manifests = Vec::new();
        for (digest, os, architecture) in
            [(image, "linux", architecture), (&attestation, "unknown", "unknown")]
        {
            let path = format!("/v2/{repository}/manifests/{digest}");
            let size = self.send(Method::GET, &path, MANIFEST, Vec::new()).await?.content_length();
            let platform = json!({ "os": os, "architecture": architecture });
            manifests.push(json!({
                "mediaType": MANIFEST, "digest": digest, "size": size, "platform": platform,
            }));
        }

        let index = json!({ "schemaVersion": 2, "mediaType": INDEX, "manifests": manifests });
        let index = index.to_string();
        let path = format!("/v2/{repository}/manifests/{tag}");
        self.send(Method::PUT, &path, INDEX, index.clone().into_bytes()).await?;
        Ok(digest(index.as_bytes()))
    }

    /// Deletes a manifest, as Quay, Artifactory and zot do once its tag has left it.
    pub async fn delete(&self, repository: &str, digest: &str) -> Result<(), TestbedError> {
        let path = format!("/v2/{repository}/manifests/{digest}");
        self.send(Method::DELETE, &path, MANIFEST, Vec::new()).await.map(drop)
    }

    async fn send(
        &self,
        method: Method,
        path: &str,
        kind: &str,
        body: Vec<u8>,
    ) -> Result<Response, TestbedError> {
        let failed = |status: String, stderr: String| TestbedError::Tool {
            command: format!("{method} {path}"),
            status,
            stderr,
        };
        let answer = self
            .http
            .request(method.clone(), format!("http://{}{path}", self.host))
            .header("content-type", kind)
            .header("accept", kind)
            .body(body)
            .send()
            .await
            .map_err(|error| failed("no answer".to_owned(), chain(&error)))?;

        let status = answer.status();
        if status.is_success() {
            return Ok(answer);
        }
        Err(failed(status.to_string(), answer.text().await.unwrap_or_default()))
    }
}

fn digest(bytes: &[u8]) -> String {
    format!("sha256:{}", HEXLOWER.encode(&Sha256::digest(bytes)))
}
