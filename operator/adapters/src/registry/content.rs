//! Reads what a digest names: an image with its platforms, date and labels, or another artifact.
//!
//! Responses are verified against their digests. They are cached, because Docker Hub counts each GET
//! of a manifest as a pull.

use std::{
    collections::{BTreeMap, HashMap},
    sync::{Arc, Mutex, PoisonError},
};

use belay_engine::observed::ImageDetails;
use http::{Method, StatusCode};
use jiff::Timestamp;
use oci_client::manifest::{ImageIndexEntry, OciManifest};
use serde::Deserialize;
use tokio::sync::OnceCell;

use super::{
    Image, Platform, Registry, RegistryError, Stage,
    exchange::{Access, Ask, Reply},
    head::sha256,
};
use crate::object::Object;

const CACHE_SIZE: usize = 4096;
/// An index with more platforms counts as unrestricted, to limit the cache's size.
const MAX_PLATFORMS: usize = 64;
/// A longer label is not kept, for the same reason.
const MAX_LABEL: usize = 128;
/// The media types of the configurations of what can run. Old versions of Docker wrote the third.
const RUNNABLE: [&str; 4] = [
    "application/vnd.oci.image.config.v1+json",
    "application/vnd.docker.container.image.v1+json",
    "application/octet-stream",
    "application/vnd.wasm.config.v0+json",
];
const CHART: &str = "application/vnd.cncf.helm.config.v1+json";

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Content {
    Image {
        /// Empty if the image does not restrict the platform.
        platforms: Vec<Platform>,
        built: Option<Timestamp>,
    },
    Other {
        is_chart: bool,
    },
}

/// An image of an index.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// `None` if it may run on any.
    pub platform: Option<Platform>,
    pub digest: String,
}

#[derive(Clone)]
enum Manifest {
    /// `first` is the digest of one of its images.
    Index {
        platforms: Vec<Platform>,
        first: Option<String>,
        members: Vec<Member>,
        details: ImageDetails,
    },
    Image {
        config: String,
        details: ImageDetails,
    },
    Other {
        is_chart: bool,
    },
}

#[derive(Clone)]
struct Config {
    platform: Platform,
    built: Option<Timestamp>,
    details: ImageDetails,
}

#[derive(Default)]
pub(super) struct Contents {
    manifests: Cache<Manifest>,
    configs: Cache<Config>,
}

/// By `REGISTRY/REPOSITORY@DIGEST`.
struct Cache<T>(Mutex<HashMap<String, Arc<OnceCell<T>>>>);

impl<T> Default for Cache<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T> Cache<T> {
    fn cell(&self, image: &Image, digest: &str) -> Arc<OnceCell<T>> {
        let mut cache = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if cache.len() >= CACHE_SIZE {
            cache.clear();
        }
        let key = format!("{}/{}@{digest}", image.registry(), image.repository());
        cache.entry(key).or_default().clone()
    }
}

impl Registry {
    /// Describes a manifest that [`Registry::head`] found. The date of an index costs two more
    /// requests, so it is read only `with_date`.
    pub async fn content(
        &self,
        image: &Image,
        digest: &str,
        access: &Access,
        with_date: bool,
    ) -> Result<Content, RegistryError> {
        let read = async {
            match self.read_manifest(image, digest, access).await? {
                Manifest::Index { platforms, first: Some(first), .. } if with_date => {
                    match self.read_member(image, &first, access).await {
                        Ok(Content::Image { built, .. }) => Ok(Content::Image { platforms, built }),
                        Ok(other) if platforms.is_empty() => Ok(other),
                        Err(error) if !error.hides_for_good() => Err(error),
                        Ok(_) | Err(_) => Ok(Content::Image { platforms, built: None }),
                    }
                }
                manifest => self.describe(image, manifest, access).await,
            }
        };
        self.timed(image.host(), read).await
    }

    /// The labels and members of what a digest names. Annotations come before labels, which an image
    /// may have inherited from its base.
    ///
    /// # Errors
    /// The manifest does not have that digest, or a request failed and may succeed later.
    pub async fn details(
        &self,
        image: &Image,
        digest: &str,
        access: &Access,
    ) -> Result<ImageDetails, RegistryError> {
        let read = async {
            let mut manifest = self.read_manifest(image, digest, access).await?;
            let mut all = ImageDetails::default();
            let rest = async {
                if let Manifest::Index { first, members, details, .. } = manifest {
                    let members = members.into_iter().map(|member| member.digest).collect();
                    all = ImageDetails { members, ..details };
                    let Some(first) = first else { return Ok(()) };
                    manifest = self.read_manifest(image, &first, access).await?;
                }
                if let Manifest::Image { config, details } = manifest {
                    complete(&mut all, details);
                    complete(&mut all, self.read_config(image, &config, access).await?.details);
                }
                Ok::<_, RegistryError>(())
            };
            match rest.await {
                Err(error) if !error.hides_for_good() => Err(error),
                _ => Ok(all),
            }
        };
        self.timed(image.host(), read).await
    }

    /// The images of an index. Empty for any other manifest, and for an index of too many platforms.
    pub async fn members(
        &self,
        image: &Image,
        digest: &str,
        access: &Access,
    ) -> Result<Vec<Member>, RegistryError> {
        match self.timed(image.host(), self.read_manifest(image, digest, access)).await? {
            Manifest::Index { members, .. } => Ok(members),
            Manifest::Image { .. } | Manifest::Other { .. } => Ok(Vec::new()),
        }
    }

    /// Whether the registry still has a member. A cleanup of untagged manifests deletes those and leaves
    /// their index, so the answer is never cached.
    pub async fn has_member(
        &self,
        image: &Image,
        member: &Member,
        access: &Access,
    ) -> Result<bool, RegistryError> {
        let base = self.base(image.host(), Stage::Manifest)?;
        let head = self.manifest(Method::HEAD, &base, image, &member.digest, access);
        let reply = self.timed(image.host(), head).await?;
        match reply.status {
            StatusCode::NOT_FOUND => Ok(false),
            // A GET would count as a pull.
            StatusCode::METHOD_NOT_ALLOWED => Ok(true),
            _ => reply.ok().map(|_| true),
        }
    }

    async fn read_member(
        &self,
        image: &Image,
        digest: &str,
        access: &Access,
    ) -> Result<Content, RegistryError> {
        self.describe(image, self.read_manifest(image, digest, access).await?, access).await
    }

    async fn describe(
        &self,
        image: &Image,
        manifest: Manifest,
        access: &Access,
    ) -> Result<Content, RegistryError> {
        Ok(match manifest {
            Manifest::Index { platforms, .. } => Content::Image { platforms, built: None },
            Manifest::Image { config, .. } => {
                let Config { platform, built, .. } =
                    self.read_config(image, &config, access).await?;
                Content::Image { platforms: vec![platform], built }
            }
            Manifest::Other { is_chart } => Content::Other { is_chart },
        })
    }

    async fn read_manifest(
        &self,
        image: &Image,
        digest: &str,
        access: &Access,
    ) -> Result<Manifest, RegistryError> {
        let read = || async {
            let base = self.base(image.host(), Stage::Manifest)?;
            let reply = self.manifest(Method::GET, &base, image, digest, access).await?;
            let reply = verified(reply, digest)?;
            match serde_json::from_slice::<OciManifest>(&reply.body) {
                Ok(OciManifest::ImageIndex(index)) => {
                    Ok(of_index(&index.manifests, labelled(index.annotations.as_ref())))
                }
                Ok(OciManifest::Image(manifest)) => match manifest.config {
                    config if !RUNNABLE.contains(&config.media_type.as_str()) => {
                        Ok(Manifest::Other { is_chart: config.media_type == CHART })
                    }
                    config if is_sha256(&config.digest) => {
                        let details = labelled(manifest.annotations.as_ref());
                        Ok(Manifest::Image { config: config.digest, details })
                    }
                    _ => Err(reply.unreadable("the manifest names no configuration")),
                },
                Err(_) => Err(reply.unreadable("the answer is no manifest")),
            }
        };
        self.contents.manifests.cell(image, digest).get_or_try_init(read).await.cloned()
    }

    async fn read_config(
        &self,
        image: &Image,
        digest: &str,
        access: &Access,
    ) -> Result<Config, RegistryError> {
        #[derive(Deserialize)]
        struct Dated {
            created: Timestamp,
        }
        #[derive(Deserialize)]
        struct Labelled {
            config: Object<Labels>,
        }
        #[derive(Deserialize)]
        struct Labels {
            #[serde(rename = "Labels")]
            labels: BTreeMap<String, String>,
        }
        let read = || async {
            let stage = Stage::Blob;
            let url = image.url(&self.base(image.host(), Stage::Manifest)?, "blobs", digest);
            let ask = Ask { stage, method: Method::GET, url, accept: "", access, follow: true };
            let reply = verified(self.ask(ask).await?, digest)?;
            let built = serde_json::from_slice(&reply.body).ok();
            let built = built.map(|Object(Dated { created })| created);
            let labels = serde_json::from_slice(&reply.body).ok();
            let labels = labels.map(|Object(Labelled { config })| config.0.labels);
            let details = labelled(labels.as_ref());
            match serde_json::from_slice(&reply.body) {
                Ok(Object(platform)) => Ok(Config { platform, built, details }),
                Err(_) => Err(reply.unreadable("the answer names no platform")),
            }
        };
        self.contents.configs.cell(image, digest).get_or_try_init(read).await.cloned()
    }
}

fn verified(reply: Reply, digest: &str) -> Result<Reply, RegistryError> {
    let reply = reply.ok()?;
    if sha256(&reply.body) == digest {
        Ok(reply)
    } else {
        Err(reply.unreadable("the answer does not have its digest"))
    }
}

fn labelled(labels: Option<&BTreeMap<String, String>>) -> ImageDetails {
    let label = |name: &str| {
        let value = labels?.get(&format!("org.opencontainers.image.{name}"))?;
        (1..=MAX_LABEL).contains(&value.len()).then(|| value.clone())
    };
    ImageDetails {
        version: label("version"),
        revision: label("revision"),
        ..ImageDetails::default()
    }
}

fn complete(all: &mut ImageDetails, more: ImageDetails) {
    all.version = all.version.take().or(more.version);
    all.revision = all.revision.take().or(more.revision);
}

fn of_index(entries: &[ImageIndexEntry], labels: ImageDetails) -> Manifest {
    let is_attestation = |entry: &ImageIndexEntry| {
        entry.platform.as_ref().is_some_and(|it| it.os.to_string() == "unknown")
            || entry
                .annotations
                .as_ref()
                .is_some_and(|it| it.contains_key("vnd.docker.reference.type"))
    };
    let images: Vec<_> = entries.iter().filter(|entry| !is_attestation(entry)).collect();
    let platform = |entry: &&ImageIndexEntry| {
        let it = entry.platform.as_ref()?;
        let (os, architecture) = (it.os.to_string(), it.architecture.to_string());
        Some(Platform { os, architecture, variant: it.variant.clone() })
    };
    // An entry without a platform may run on any.
    let mut platforms = images.iter().map(platform).collect::<Option<Vec<_>>>().unwrap_or_default();
    platforms.sort();
    platforms.dedup();
    if platforms.len() > MAX_PLATFORMS {
        platforms.clear();
    }
    // A mirror may hold only the platforms that its nodes use.
    let is_common =
        |entry: &&&ImageIndexEntry| platform(entry).is_some_and(|it| it.architecture == "amd64");
    let first = images.iter().find(is_common).or(images.first()).map(|entry| entry.digest.clone());
    let members = images.iter().filter(|entry| is_sha256(&entry.digest));
    let members =
        members.map(|entry| Member { platform: platform(entry), digest: entry.digest.clone() });
    // A part of the list would let two different images look equal.
    let members = if images.len() > MAX_PLATFORMS { Vec::new() } else { members.collect() };
    let first = first.filter(|digest| is_sha256(digest));
    Manifest::Index { platforms, first, members, details: labels }
}

/// Validates a digest before it becomes part of a URL path.
fn is_sha256(text: &str) -> bool {
    text.strip_prefix("sha256:")
        .is_some_and(|digits| digits.len() == 64 && digits.bytes().all(|b| b.is_ascii_hexdigit()))
}
