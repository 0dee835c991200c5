//! Parses manifests and image configurations, and keeps only the parts that Belay needs.

use std::collections::BTreeMap;

use belay_engine::observed::ImageDetails;
use jiff::Timestamp;
use oci_client::manifest::{ImageIndexEntry, OciImageManifest, OciManifest};
use serde::Deserialize;

use super::{Platform, ResponseProblem};
use crate::support::json_object::JsonObject;

/// An index with more platforms counts as unrestricted, to limit the cache's size.
const MAX_PLATFORMS: usize = 64;
/// A longer label is not kept, for the same reason.
const MAX_LABEL: usize = 128;
/// The media types of the configurations of runnable images.
const RUNNABLE_CONFIG_TYPES: [&str; 4] = [
    "application/vnd.oci.image.config.v1+json",
    "application/vnd.docker.container.image.v1+json",
    // Old versions of Docker wrote this one.
    "application/octet-stream",
    "application/vnd.wasm.config.v0+json",
];
const CHART_CONFIG_TYPE: &str = "application/vnd.cncf.helm.config.v1+json";

/// An image of an index.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IndexMember {
    /// `None` if the image does not restrict the platform.
    pub platform: Option<Platform>,
    pub digest: String,
}

/// The part of a manifest that is cached.
#[derive(Clone)]
pub(super) enum Manifest {
    Index {
        platforms: Vec<Platform>,
        /// The digest of the member whose date and labels stand for the whole index.
        representative: Option<String>,
        members: Vec<IndexMember>,
        details: ImageDetails,
    },
    Image {
        /// The digest of the image's configuration.
        config: String,
        details: ImageDetails,
    },
    Other {
        is_chart: bool,
    },
}

#[derive(Clone)]
pub(super) struct ImageConfig {
    pub(super) platform: Platform,
    pub(super) built: Option<Timestamp>,
    pub(super) details: ImageDetails,
}

impl Manifest {
    /// Parses an index or the manifest of a single artifact.
    pub(super) fn parse(body: &[u8]) -> Result<Self, ResponseProblem> {
        match serde_json::from_slice(body) {
            Ok(OciManifest::ImageIndex(index)) => {
                let details = details_from_labels(index.annotations.as_ref());
                Ok(Self::from_index(&index.manifests, details))
            }
            Ok(OciManifest::Image(manifest)) => Self::from_image(manifest),
            Err(_) => Err(ResponseProblem::NotAManifest),
        }
    }

    fn from_image(manifest: OciImageManifest) -> Result<Self, ResponseProblem> {
        let config = manifest.config;
        if !RUNNABLE_CONFIG_TYPES.contains(&config.media_type.as_str()) {
            return Ok(Self::Other { is_chart: config.media_type == CHART_CONFIG_TYPE });
        }
        if !is_sha256(&config.digest) {
            return Err(ResponseProblem::NoConfiguration);
        }

        let details = details_from_labels(manifest.annotations.as_ref());
        Ok(Self::Image { config: config.digest, details })
    }

    fn from_index(entries: &[ImageIndexEntry], details: ImageDetails) -> Self {
        let images: Vec<_> = entries.iter().filter(|entry| !is_attestation(entry)).collect();
        Self::Index {
            platforms: platforms_of(&images),
            representative: representative_of(&images),
            members: members_of(&images),
            details,
        }
    }
}

impl ImageConfig {
    /// Parses an image's configuration, or returns `None` if it names no platform.
    pub(super) fn parse(body: &[u8]) -> Option<Self> {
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

        // A malformed date or malformed labels must not hide the platform, so each is parsed by
        // itself.
        let JsonObject(platform) = serde_json::from_slice(body).ok()?;
        let built = match serde_json::from_slice(body) {
            Ok(JsonObject(Dated { created })) => Some(created),
            Err(_) => None,
        };
        let details = match serde_json::from_slice(body) {
            Ok(JsonObject(Labelled { config: JsonObject(config) })) => {
                details_from_labels(Some(&config.labels))
            }
            Err(_) => ImageDetails::default(),
        };
        Some(Self { platform, built, details })
    }
}

fn details_from_labels(labels: Option<&BTreeMap<String, String>>) -> ImageDetails {
    let Some(labels) = labels else { return ImageDetails::default() };
    ImageDetails {
        version: label(labels, "org.opencontainers.image.version"),
        revision: label(labels, "org.opencontainers.image.revision"),
        ..ImageDetails::default()
    }
}

fn label(labels: &BTreeMap<String, String>, key: &str) -> Option<String> {
    let value = labels.get(key)?;
    if value.is_empty() || value.len() > MAX_LABEL { None } else { Some(value.clone()) }
}

/// Returns the platforms of an index. The list is empty if the index runs on any.
fn platforms_of(images: &[&ImageIndexEntry]) -> Vec<Platform> {
    let mut platforms = Vec::new();
    for image in images {
        // An image without a platform may run on any.
        let Some(platform) = platform_of(image) else { return Vec::new() };
        platforms.push(platform);
    }

    platforms.sort();
    platforms.dedup();
    if platforms.len() > MAX_PLATFORMS { Vec::new() } else { platforms }
}

/// Chooses the member whose date and labels stand for the index. It prefers the most common
/// architecture, because a mirror may hold only the platforms that its nodes use.
fn representative_of(images: &[&ImageIndexEntry]) -> Option<String> {
    let amd64 = images
        .iter()
        .find(|image| platform_of(image).is_some_and(|platform| platform.architecture == "amd64"));
    let image = amd64.or(images.first())?;
    if is_sha256(&image.digest) { Some(image.digest.clone()) } else { None }
}

/// Returns the members that have a SHA-256 digest. If there are too many, it returns none, because
/// a part of the list could make two different images look equal.
fn members_of(images: &[&ImageIndexEntry]) -> Vec<IndexMember> {
    if images.len() > MAX_PLATFORMS {
        return Vec::new();
    }

    images
        .iter()
        .filter(|image| is_sha256(&image.digest))
        .map(|image| IndexMember { platform: platform_of(image), digest: image.digest.clone() })
        .collect()
}

/// Whether an entry of an index holds build metadata, such as provenance, and not an image. Docker
/// gives such an entry the platform `unknown/unknown`, and an annotation with its type.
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
