//! Checks whether an image exists.

use data_encoding::HEXLOWER;
use http::{HeaderMap, Method, StatusCode};
use oci_client::manifest::OciManifest;
use reqwest::Url;
use sha2::{Digest as _, Sha256};
use tokio::time::Instant;

use super::{
    Access, Image, OperatorCredentialError, PullCredential, Registry, RegistryError, RequestKind,
    ResponseProblem,
    credential_order::{CredentialResult, WorkloadCredentials},
    exchange::RegistryRequest,
    paging::DEFAULT_PAGE_SIZE,
    reply::Reply,
    sessions::RepositorySession,
};

/// Whether an image exists.
#[derive(Debug, Clone)]
pub enum ImagePresence {
    Found {
        /// The `sha256:…` digest of the index, or of the manifest if there is no index.
        digest: String,
        /// The authorization that worked.
        access: Access,
    },
    /// The registry responded with 404.
    Missing,
}

/// The result of a check with all matching credentials.
#[derive(Debug)]
pub struct ImageCheck {
    pub presence: Result<ImagePresence, RegistryError>,
    /// The Secret whose credential gave this result, or `None` for an anonymous check.
    pub secret_name: Option<String>,
}

impl Registry {
    /// Checks an image with each of the pod's credentials in order, then with the operator's if
    /// they are allowed, or anonymously if there are none. After a denial or a 404 it tries the
    /// next one, because some registries hide images that a credential may not read.
    ///
    /// # Errors
    /// One of the operator's credentials is unavailable, and the image was not found without it.
    pub async fn check_for_workload(
        &self,
        image: &Image,
        credentials: WorkloadCredentials,
    ) -> Result<ImageCheck, OperatorCredentialError> {
        let find = |credential| self.find_image(image, credential);
        let result = self.with_credentials(image, credentials, find).await?;
        let presence = result.outcome.map(|presence| presence.unwrap_or(ImagePresence::Missing));
        Ok(ImageCheck { presence, secret_name: result.secret_name })
    }

    /// Returns the digest that a tag names. The token is kept for the next poll, which then needs
    /// only one request.
    ///
    /// # Errors
    /// As for [`Registry::check_for_workload`].
    pub async fn poll_digest(
        &self,
        image: &Image,
        credentials: WorkloadCredentials,
    ) -> Result<CredentialResult<String>, OperatorCredentialError> {
        let find = |credential| async {
            Ok(self.find_digest(image, credential).await?.map(|(digest, _)| digest))
        };
        self.with_credentials(image, credentials, find).await
    }

    /// Returns the image's digest and the authorization that worked, or `None` for a missing image.
    /// It continues the session of the last poll.
    pub async fn find_digest(
        &self,
        image: &Image,
        credential: Option<PullCredential>,
    ) -> Result<Option<(String, Access)>, RegistryError> {
        let credential = credential.as_ref();
        let session = self.sessions.get(image, credential);
        // Listing tags uses the same session, so its page size must be kept. So must its start,
        // from which its lifetime counts.
        let page_size = session.as_ref().map_or(DEFAULT_PAGE_SIZE, |session| session.page_size);
        let started = session.as_ref().map_or_else(Instant::now, |session| session.started);
        let cached_access = session.map(|session| session.access);

        let head = self.authenticated_head(image, credential, cached_access);
        match self.with_timeout(image.host(), head).await {
            Ok(ImagePresence::Found { digest, access }) => {
                let session = RepositorySession { access: access.clone(), page_size, started };
                self.sessions.put(image, credential, session);
                Ok(Some((digest, access)))
            }
            failed => {
                self.sessions.take(image, credential);
                failed.map(|_| None)
            }
        }
    }

    /// Like [`Registry::head`], but returns `None` for a missing image.
    async fn find_image(
        &self,
        image: &Image,
        credential: Option<PullCredential>,
    ) -> Result<Option<ImagePresence>, RegistryError> {
        match self.head(image, credential.as_ref()).await? {
            ImagePresence::Missing => Ok(None),
            presence @ ImagePresence::Found { .. } => Ok(Some(presence)),
        }
    }

    /// Checks an image with one credential, or anonymously. It sends a HEAD and, if challenged,
    /// authenticates and sends it again. It falls back to a GET only if the HEAD gets 405, or 200
    /// without a digest.
    pub async fn head(
        &self,
        image: &Image,
        credential: Option<&PullCredential>,
    ) -> Result<ImagePresence, RegistryError> {
        let cached_access = None;
        let head = self.authenticated_head(image, credential, cached_access);
        self.with_timeout(image.host(), head).await
    }

    async fn authenticated_head(
        &self,
        image: &Image,
        credential: Option<&PullCredential>,
        cached_access: Option<Access>,
    ) -> Result<ImagePresence, RegistryError> {
        let base = self.hosts.base_url(image.host(), RequestKind::Manifest)?;
        let (reply, access) =
            self.probe_with_login(Method::HEAD, &base, image, credential, cached_access).await?;
        if reply.status == StatusCode::NOT_FOUND {
            return Ok(ImagePresence::Missing);
        }
        let reply = reply.require_ok()?;
        let digest = match digest_in_headers(&reply.headers) {
            Some(digest) => digest,
            None => self.compute_digest(&base, image, &access).await?,
        };
        if image.digest().is_some_and(|requested| requested != digest) {
            return Err(reply.unreadable(ResponseProblem::OtherDigest));
        }
        Ok(ImagePresence::Found { digest, access })
    }

    /// Asks for the image's manifest, and authenticates if `cached_access` is missing or no longer
    /// accepted.
    pub(super) async fn probe_with_login(
        &self,
        method: Method,
        base: &Url,
        image: &Image,
        credential: Option<&PullCredential>,
        cached_access: Option<Access>,
    ) -> Result<(Reply, Access), RegistryError> {
        let mut access = cached_access.unwrap_or_else(|| Access::anonymous(base, credential));
        let mut reply = self.probe(method.clone(), base, image, &access).await?;
        // Some registries refuse an expired token without a challenge.
        if reply.status.is_client_error() && !access.is_anonymous() {
            access = Access::anonymous(base, credential);
            reply = self.probe(method.clone(), base, image, &access).await?;
        }
        if reply.status == StatusCode::UNAUTHORIZED {
            access = self.authenticate(base, reply, image, credential).await?;
            reply = self.probe(method, base, image, &access).await?;
        }
        Ok((reply, access))
    }

    /// Asks for the image's manifest, with a GET if the registry does not support the method.
    async fn probe(
        &self,
        method: Method,
        base: &Url,
        image: &Image,
        access: &Access,
    ) -> Result<Reply, RegistryError> {
        let reply =
            self.request_manifest(method, base, image, image.tag_or_digest(), access).await?;
        if reply.status != StatusCode::METHOD_NOT_ALLOWED {
            return Ok(reply);
        }
        self.request_manifest(Method::GET, base, image, image.tag_or_digest(), access).await
    }

    /// Computes the digest from the manifest, for a registry that does not send it.
    async fn compute_digest(
        &self,
        base: &Url,
        image: &Image,
        access: &Access,
    ) -> Result<String, RegistryError> {
        let reply =
            self.request_manifest(Method::GET, base, image, image.tag_or_digest(), access).await?;
        let reply = reply.require_ok()?;
        // A server that returns 200 for every path, with a web page or no body, is not a registry.
        if serde_json::from_slice::<OciManifest>(&reply.body).is_err() {
            return Err(reply.unreadable(ResponseProblem::NotAManifest));
        }
        Ok(sha256(&reply.body))
    }

    /// Requests the manifest that a tag or a digest names.
    pub(super) async fn request_manifest(
        &self,
        method: Method,
        base: &Url,
        image: &Image,
        tag_or_digest: &str,
        access: &Access,
    ) -> Result<Reply, RegistryError> {
        let url = image.url(base, "manifests", tag_or_digest);
        let get = RegistryRequest::get(RequestKind::Manifest, url, access);
        self.request(RegistryRequest { method, ..get }).await
    }
}

/// Reads `Docker-Content-Digest`. Anything but `sha256:` and 64 hex digits is ignored.
fn digest_in_headers(headers: &HeaderMap) -> Option<String> {
    let text = headers.get("docker-content-digest")?.to_str().ok()?.trim();
    let digits = text.strip_prefix("sha256:")?;
    let is_valid =
        digits.len() == 64 && digits.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    if is_valid { Some(text.to_owned()) } else { None }
}

/// Computes a digest in the form `sha256:HEX`.
pub(crate) fn sha256(bytes: &[u8]) -> String {
    format!("sha256:{}", HEXLOWER.encode(&Sha256::digest(bytes)))
}
