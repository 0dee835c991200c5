//! Reads the platforms that an image supports.

use std::sync::PoisonError;

use http::Method;
use oci_client::manifest::OciManifest;

use super::{
    Image, Platform, Registry, RegistryError, Stage,
    exchange::{Access, Ask},
    head::sha256,
};
use crate::object::Object;

const CACHE_SIZE: usize = 4096;
/// An index with more platforms counts as unrestricted, to limit the cache's size.
const MAX_PLATFORMS: usize = 64;

impl Registry {
    /// Returns the platforms of a manifest that [`Registry::head`] found: those that an index
    /// lists, or the one in a single image's configuration. Responses are verified against their
    /// digests, and the result is cached. An empty list means that the index does not restrict the
    /// platform.
    pub async fn platforms(
        &self,
        image: &Image,
        digest: &str,
        access: &Access,
    ) -> Result<Vec<Platform>, RegistryError> {
        let cell = {
            let mut cache = self.platforms.lock().unwrap_or_else(PoisonError::into_inner);
            if cache.len() >= CACHE_SIZE {
                cache.clear();
            }
            cache
                .entry(format!("{}/{}@{digest}", image.registry(), image.repository()))
                .or_default()
                .clone()
        };
        let read = cell.get_or_try_init(|| self.read_platforms(image, digest, access));
        self.timed(image.host(), read).await.cloned()
    }

    async fn read_platforms(
        &self,
        image: &Image,
        digest: &str,
        access: &Access,
    ) -> Result<Vec<Platform>, RegistryError> {
        let base = self.base(image.host(), Stage::Manifest)?;
        let reply = self.manifest(Method::GET, &base, image, digest, access).await?.ok()?;
        if sha256(&reply.body) != digest {
            return Err(reply.unreadable("the answer does not have its digest"));
        }
        let config = match serde_json::from_slice::<OciManifest>(&reply.body) {
            Ok(OciManifest::ImageIndex(index)) => {
                // An entry without a platform may run on any, unless it is an attestation.
                let is_open = index.manifests.iter().any(|entry| {
                    entry.platform.is_none()
                        && entry
                            .annotations
                            .as_ref()
                            .is_none_or(|all| !all.contains_key("vnd.docker.reference.type"))
                });
                let listed = index.manifests.into_iter().filter_map(|entry| entry.platform);
                let mut platforms: Vec<_> = listed
                    .map(|it| Platform {
                        os: it.os.to_string(),
                        architecture: it.architecture.to_string(),
                        variant: it.variant,
                    })
                    // Attestations are listed with this OS.
                    .filter(|it| it.os != "unknown")
                    .collect();
                platforms.sort();
                platforms.dedup();
                return Ok(if is_open || platforms.len() > MAX_PLATFORMS {
                    Vec::new()
                } else {
                    platforms
                });
            }
            Ok(OciManifest::Image(manifest)) => manifest.config.digest,
            Err(_) => return Err(reply.unreadable("the answer is no manifest")),
        };
        if !is_sha256(&config) {
            return Err(reply.unreadable("the manifest names no configuration"));
        }
        let stage = Stage::Blob;
        let (method, url) = (Method::GET, image.url(&base, "blobs", &config));
        let ask = Ask { stage, method, url, accept: "", access, follow: true };
        let reply = self.ask(ask).await?.ok()?;
        if sha256(&reply.body) != config {
            return Err(reply.unreadable("the answer does not have its digest"));
        }
        match serde_json::from_slice(&reply.body) {
            Ok(Object(platform)) => Ok(vec![platform]),
            Err(_) => Err(reply.unreadable("the answer names no platform")),
        }
    }
}

/// Validates a digest before it becomes part of a URL path.
fn is_sha256(text: &str) -> bool {
    text.strip_prefix("sha256:")
        .is_some_and(|digits| digits.len() == 64 && digits.bytes().all(|b| b.is_ascii_hexdigit()))
}
