//! Reads what a digest names: an image with its platforms, date and labels, or another artifact.
//!
//! What is read by its digest is verified against that. It is cached, because Docker Hub counts
//! each GET of a manifest as a pull.

use belay_engine::observed::ImageDetails;
use http::{Method, StatusCode};
use jiff::Timestamp;

use super::{
    Access, Image, Platform, PullCredential, Registry, RegistryError, RequestKind, ResponseProblem,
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
            let manifest = self.read_manifest(image, digest, access).await?;
            if with_date {
                self.describe_with_date(image, manifest, access).await
            } else {
                self.describe(image, manifest, access).await
            }
        };
        self.with_timeout(image.host(), read).await
    }

    /// Describes what a tag names, with its date, or returns `None` if the tag is missing. It uses
    /// the token with which the tags were listed.
    pub async fn read_tag(
        &self,
        image: &Image,
        credential: Option<&PullCredential>,
    ) -> Result<Option<Content>, RegistryError> {
        // A HEAD costs a round trip but no pull, and two tags may name the same digest.
        if image.is_on_docker_hub() {
            let found = self.find_digest(image, credential.cloned()).await?;
            let Some((digest, access)) = found else { return Ok(None) };
            let with_date = true;
            return self.read_content(image, &digest, &access, with_date).await.map(Some);
        }

        let base = self.hosts.base_url(image.host(), RequestKind::Manifest)?;
        let access = self.sessions.get(image, credential).map(|session| session.access);
        let (reply, access) =
            self.probe_with_login(Method::GET, &base, image, credential, access).await?;
        if reply.status == StatusCode::NOT_FOUND {
            return Ok(None);
        }
        let manifest = parse_manifest(reply.require_ok()?)?;
        self.describe_with_date(image, manifest, &access).await.map(Some)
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
        let base = self.hosts.base_url(image.host(), RequestKind::Manifest)?;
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

    /// Like `describe`, but takes the date of an index from one of its members.
    async fn describe_with_date(
        &self,
        image: &Image,
        manifest: Manifest,
        access: &Access,
    ) -> Result<Content, RegistryError> {
        let Manifest::Index { platforms, representative: Some(member), .. } = manifest else {
            return self.describe(image, manifest, access).await;
        };
        let member = match self.read_manifest(image, &member, access).await {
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
            let base = self.hosts.base_url(image.host(), RequestKind::Manifest)?;
            let reply = self.request_manifest(Method::GET, &base, image, digest, access).await?;
            parse_manifest(require_digest(reply, digest)?)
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
            let base = self.hosts.base_url(image.host(), RequestKind::Manifest)?;
            let url = image.url(&base, "blobs", digest);
            let reply = self.request(RegistryRequest::get(RequestKind::Blob, url, access)).await?;
            let reply = require_digest(reply, digest)?;
            ImageConfig::parse(&reply.body)
                .ok_or_else(|| reply.unreadable(ResponseProblem::NoPlatform))
        });
        config.await.cloned()
    }
}

fn parse_manifest(reply: Reply) -> Result<Manifest, RegistryError> {
    Manifest::parse(&reply.body).map_err(|problem| reply.unreadable(problem))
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
