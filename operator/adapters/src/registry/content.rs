//! Reads what a digest names: an image with its platforms, date and labels, or another artifact.
//!
//! Responses are verified against their digests. They are cached, because Docker Hub counts each
//! GET of a manifest as a pull.

use std::collections::BTreeMap;

use belay_engine::observed::ImageDetails;
use http::{Method, StatusCode};
use jiff::Timestamp;
use oci_client::manifest::{ImageIndexEntry, OciManifest};
use serde::Deserialize;

use super::{
    Image, Platform, Registry, RegistryError, Stage,
    cache::{ImageConfig, Manifest, Member},
    exchange::{Access, RegistryRequest, Reply},
    head::sha256,
};
use crate::json_object::JsonObject;

/// An index with more platforms counts as unrestricted, to limit the cache's size.
const MAX_PLATFORMS: usize = 64;
/// A longer label is not kept, for the same reason.
const MAX_LABEL: usize = 128;
/// The media types of the configurations of runnable images. Old versions of Docker wrote the
/// third.
const RUNNABLE: [&str; 4] = [
    "application/vnd.oci.image.config.v1+json",
    "application/vnd.docker.container.image.v1+json",
    "application/octet-stream",
    "application/vnd.wasm.config.v0+json",
];
const CHART: &str = "application/vnd.cncf.helm.config.v1+json";

/// What a digest names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Content {
    Image {
        /// Empty if the image does not restrict the platform.
        platforms: Vec<Platform>,
        built: Option<Timestamp>,
    },
    /// Another artifact, such as a Helm chart or a signature.
    Other { is_chart: bool },
}

impl Registry {
    /// Describes a manifest that [`Registry::head`] found. The date of an index costs two more
    /// requests, so it is read only if `with_date` is set.
    pub async fn content(
        &self,
        image: &Image,
        digest: &str,
        access: &Access,
        with_date: bool,
    ) -> Result<Content, RegistryError> {
        let read = async {
            match self.read_manifest(image, digest, access).await? {
                Manifest::Index { platforms, representative: Some(member), .. } if with_date => {
                    match self.read_member(image, &member, access).await {
                        Ok(Content::Image { built, .. }) => Ok(Content::Image { platforms, built }),
                        Ok(other) if platforms.is_empty() => Ok(other),
                        Err(error) if !error.is_permanent() => Err(error),
                        Ok(_) | Err(_) => Ok(Content::Image { platforms, built: None }),
                    }
                }
                manifest => self.describe(image, manifest, access).await,
            }
        };
        self.timed(image.host(), read).await
    }

    /// Returns the labels and members of what a digest names. Annotations win over labels, which an
    /// image may have inherited from its base image.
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
            let manifest = self.read_manifest(image, digest, access).await?;
            let mut details = ImageDetails::default();
            match self.collect_details(image, manifest, access, &mut details).await {
                Err(error) if !error.is_permanent() => Err(error),
                _ => Ok(details),
            }
        };
        self.timed(image.host(), read).await
    }

    /// Adds the details of a manifest, of its representative and of its configuration to
    /// `collected`, in that order. After an error, `collected` has those that were read so far.
    async fn collect_details(
        &self,
        image: &Image,
        mut manifest: Manifest,
        access: &Access,
        collected: &mut ImageDetails,
    ) -> Result<(), RegistryError> {
        if let Manifest::Index { representative, members, details, .. } = manifest {
            let members = members.into_iter().map(|member| member.digest).collect();
            *collected = ImageDetails { members, ..details };
            let Some(representative) = representative else { return Ok(()) };
            manifest = self.read_manifest(image, &representative, access).await?;
        }

        if let Manifest::Image { config, details } = manifest {
            fill_missing(collected, details);
            fill_missing(collected, self.read_config(image, &config, access).await?.details);
        }
        Ok(())
    }

    /// Returns the images of an index. The list is empty for any other manifest, and for an index
    /// with too many platforms.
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

    /// Whether the registry still has a member of an index. A cleanup of untagged manifests deletes
    /// members and leaves their index, so the result is never cached.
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
            // The registry does not support HEAD. A GET would count as a pull, so assume that it
            // exists.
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
        let manifest = self.read_manifest(image, digest, access).await?;
        self.describe(image, manifest, access).await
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
                let ImageConfig { platform, built, .. } =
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
                Ok(OciManifest::ImageIndex(index)) => Ok(index_manifest(
                    &index.manifests,
                    details_from_labels(index.annotations.as_ref()),
                )),
                Ok(OciManifest::Image(manifest)) => match manifest.config {
                    config if !RUNNABLE.contains(&config.media_type.as_str()) => {
                        Ok(Manifest::Other { is_chart: config.media_type == CHART })
                    }
                    config if is_sha256(&config.digest) => {
                        let details = details_from_labels(manifest.annotations.as_ref());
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
    ) -> Result<ImageConfig, RegistryError> {
        #[derive(Deserialize)]
        struct Dated {
            created: Timestamp,
        }
        #[derive(Deserialize)]
        struct Labelled {
            config: JsonObject<Labels>,
        }
        #[derive(Deserialize)]
        struct Labels {
            #[serde(rename = "Labels")]
            labels: BTreeMap<String, String>,
        }

        let read = || async {
            let stage = Stage::Blob;
            let url = image.url(&self.base(image.host(), Stage::Manifest)?, "blobs", digest);
            let request = RegistryRequest {
                stage,
                method: Method::GET,
                url,
                accept: "",
                access,
                follow: true,
            };
            let reply = verified(self.request(request).await?, digest)?;

            // A malformed date or malformed labels must not hide the platform, so each is parsed by
            // itself.
            let built = serde_json::from_slice(&reply.body).ok();
            let built = built.map(|JsonObject(Dated { created })| created);
            let labels = serde_json::from_slice(&reply.body).ok();
            let labels = labels.map(|JsonObject(Labelled { config })| config.0.labels);
            let details = details_from_labels(labels.as_ref());
            match serde_json::from_slice(&reply.body) {
                Ok(JsonObject(platform)) => Ok(ImageConfig { platform, built, details }),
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

fn details_from_labels(labels: Option<&BTreeMap<String, String>>) -> ImageDetails {
    let label = |name: &str| {
        let value = labels?.get(&format!("org.opencontainers.image.{name}"))?;
        let is_valid = (1..=MAX_LABEL).contains(&value.len());
        is_valid.then(|| value.clone())
    };
    ImageDetails {
        version: label("version"),
        revision: label("revision"),
        ..ImageDetails::default()
    }
}

fn fill_missing(details: &mut ImageDetails, fallback: ImageDetails) {
    details.version = details.version.take().or(fallback.version);
    details.revision = details.revision.take().or(fallback.revision);
}

fn index_manifest(entries: &[ImageIndexEntry], labels: ImageDetails) -> Manifest {
    let images: Vec<_> = entries.iter().filter(|entry| !is_attestation(entry)).collect();

    // An entry without a platform may run on any, so the index then has no restriction.
    let platforms: Option<Vec<_>> = images.iter().copied().map(platform_of).collect();
    let mut platforms = platforms.unwrap_or_default();
    platforms.sort();
    platforms.dedup();
    if platforms.len() > MAX_PLATFORMS {
        platforms.clear();
    }

    // Prefer the most common architecture, because a mirror may hold only the platforms that its
    // nodes use.
    let representative = images
        .iter()
        .find(|entry| platform_of(entry).is_some_and(|platform| platform.architecture == "amd64"))
        .or(images.first())
        .map(|entry| entry.digest.clone())
        .filter(|digest| is_sha256(digest));

    // Keep all members or none, because a part of the list could make two different images look
    // equal.
    let members = if images.len() > MAX_PLATFORMS {
        Vec::new()
    } else {
        images
            .iter()
            .filter(|entry| is_sha256(&entry.digest))
            .map(|entry| Member { platform: platform_of(entry), digest: entry.digest.clone() })
            .collect()
    };
    Manifest::Index { platforms, representative, members, details: labels }
}

/// Whether an entry of an index holds build metadata, such as provenance, and not an image.
fn is_attestation(entry: &ImageIndexEntry) -> bool {
    let platform = entry.platform.as_ref();
    let annotations = entry.annotations.as_ref();
    platform.is_some_and(|platform| platform.os.to_string() == "unknown")
        || annotations
            .is_some_and(|annotations| annotations.contains_key("vnd.docker.reference.type"))
}

fn platform_of(entry: &ImageIndexEntry) -> Option<Platform> {
    let platform = entry.platform.as_ref()?;
    Some(Platform {
        os: platform.os.to_string(),
        architecture: platform.architecture.to_string(),
        variant: platform.variant.clone(),
    })
}

/// Validates a digest before it becomes part of a URL path.
fn is_sha256(text: &str) -> bool {
    text.strip_prefix("sha256:").is_some_and(|digits| {
        digits.len() == 64 && digits.bytes().all(|byte| byte.is_ascii_hexdigit())
    })
}
