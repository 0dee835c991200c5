//! Reads what a digest names: an image with its platforms, date and labels, or another artifact.
//!
//! Responses are verified against their digests. They are cached, because Docker Hub counts each
//! GET of a manifest as a pull.

use belay_engine::observed::ImageDetails;
use http::{Method, StatusCode};
use jiff::Timestamp;

use super::{
    Access, Image, Platform, Registry, RegistryError, RequestKind, ResponseProblem,
    exchange::RegistryRequest,
    head::sha256,
    manifest::{ImageConfig, IndexMember, Manifest},
    reply::Reply,
};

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
    pub async fn read_content(
        &self,
        image: &Image,
        digest: &str,
        access: &Access,
        with_date: bool,
    ) -> Result<Content, RegistryError> {
        let read = async {
            match self.read_manifest(image, digest, access).await? {
                Manifest::Index { platforms, representative: Some(member), .. } if with_date => {
                    self.describe_with_date(image, platforms, &member, access).await
                }
                manifest => self.describe(image, manifest, access).await,
            }
        };
        self.with_timeout(image.host(), read).await
    }

    /// Returns the labels and members of what a digest names. Annotations win over labels, which an
    /// image may have inherited from its base image.
    ///
    /// # Errors
    /// The manifest does not have that digest, or a request failed and may succeed later.
    pub async fn read_details(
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
                // After a permanent error, the details that were read so far are all there is.
                Ok(()) | Err(_) => Ok(details),
            }
        };
        self.with_timeout(image.host(), read).await
    }

    /// Fills `collected` from up to three places, of which the first wins: an index, the manifest
    /// of an image, and that image's configuration. For an index, the image is the member that
    /// stands for it. After an error, `collected` has what was read so far.
    async fn collect_details(
        &self,
        image: &Image,
        mut manifest: Manifest,
        access: &Access,
        collected: &mut ImageDetails,
    ) -> Result<(), RegistryError> {
        if let Manifest::Index { representative, members, details, .. } = manifest {
            let members = members.into_iter().map(|member| member.digest).collect();
            *collected = ImageDetails { index_manifests: members, ..details };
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
    pub async fn read_members(
        &self,
        image: &Image,
        digest: &str,
        access: &Access,
    ) -> Result<Vec<IndexMember>, RegistryError> {
        match self.with_timeout(image.host(), self.read_manifest(image, digest, access)).await? {
            Manifest::Index { members, .. } => Ok(members),
            Manifest::Image { .. } | Manifest::Other { .. } => Ok(Vec::new()),
        }
    }

    /// Whether the registry still has a member of an index. A cleanup of untagged manifests deletes
    /// members and leaves their index, so the result is never cached.
    pub async fn has_member(
        &self,
        image: &Image,
        member: &IndexMember,
        access: &Access,
    ) -> Result<bool, RegistryError> {
        let base = self.base_url(image.host(), RequestKind::Manifest)?;
        let head = self.request_manifest(Method::HEAD, &base, image, &member.digest, access);
        let reply = self.with_timeout(image.host(), head).await?;
        match reply.status {
            StatusCode::NOT_FOUND => Ok(false),
            // The registry does not support HEAD. A GET would count as a pull, so assume that it
            // exists.
            StatusCode::METHOD_NOT_ALLOWED => Ok(true),
            _ => reply.require_ok().map(|_| true),
        }
    }

    /// Describes an index with these platforms, and takes its date from one of its members.
    async fn describe_with_date(
        &self,
        image: &Image,
        platforms: Vec<Platform>,
        representative: &str,
        access: &Access,
    ) -> Result<Content, RegistryError> {
        let member = match self.read_manifest(image, representative, access).await {
            Ok(manifest) => self.describe(image, manifest, access).await,
            Err(error) => Err(error),
        };

        match member {
            Ok(Content::Image { built, .. }) => Ok(Content::Image { platforms, built }),
            // An index without platforms may hold other artifacts, such as charts.
            Ok(other) if platforms.is_empty() => Ok(other),
            Err(error) if !error.is_permanent() => Err(error),
            Ok(_) | Err(_) => Ok(Content::Image { platforms, built: None }),
        }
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
        let cell = self.contents.manifests.cell(image, digest);
        let manifest = cell.get_or_try_init(|| async {
            let base = self.base_url(image.host(), RequestKind::Manifest)?;
            let reply = self.request_manifest(Method::GET, &base, image, digest, access).await?;
            let reply = require_digest(reply, digest)?;
            Manifest::parse(&reply.body).map_err(|problem| reply.unreadable(problem))
        });
        manifest.await.cloned()
    }

    async fn read_config(
        &self,
        image: &Image,
        digest: &str,
        access: &Access,
    ) -> Result<ImageConfig, RegistryError> {
        let cell = self.contents.configs.cell(image, digest);
        let config = cell.get_or_try_init(|| async {
            let base = self.base_url(image.host(), RequestKind::Manifest)?;
            let url = image.url(&base, "blobs", digest);
            let reply = self.request(RegistryRequest::get(RequestKind::Blob, url, access)).await?;
            let reply = require_digest(reply, digest)?;
            ImageConfig::parse(&reply.body)
                .ok_or_else(|| reply.unreadable(ResponseProblem::NoPlatform))
        });
        config.await.cloned()
    }
}

/// Accepts only a successful response whose body has this digest.
fn require_digest(reply: Reply, digest: &str) -> Result<Reply, RegistryError> {
    let reply = reply.require_ok()?;
    if sha256(&reply.body) == digest {
        Ok(reply)
    } else {
        Err(reply.unreadable(ResponseProblem::CorruptContent))
    }
}

fn fill_missing(details: &mut ImageDetails, fallback: ImageDetails) {
    details.version = details.version.take().or(fallback.version);
    details.revision = details.revision.take().or(fallback.revision);
}
