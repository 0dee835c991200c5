//! Checks whether an image exists.

use data_encoding::HEXLOWER;
use futures::stream;
use http::{HeaderMap, Method, StatusCode};
use oci_client::{manifest, secrets::RegistryAuth};
use reqwest::Url;
use sha2::{Digest as _, Sha256};
use tokio::time::Instant;

use super::{
    Image, PullCredential, Registry, RegistryError, Stage,
    challenge::{self, Challenge},
    exchange::{Access, Ask, Reply},
    own::{Credentials, Tried, try_each},
    paging::PAGE,
    realm::has_same_owner,
    sessions::Session,
};

/// Accepts all four media types. A registry returns a different digest if the client does not
/// accept an index.
pub(crate) const MANIFESTS: &str = "application/vnd.oci.image.index.v1+json, \
    application/vnd.oci.image.manifest.v1+json, \
    application/vnd.docker.distribution.manifest.list.v2+json, \
    application/vnd.docker.distribution.manifest.v2+json";

/// Whether an image exists.
#[derive(Debug, Clone)]
pub enum Head {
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
pub struct Checked {
    pub head: Result<Head, RegistryError>,
    /// The Secret whose credential gave this result, or `None` for an anonymous check.
    pub secret: Option<String>,
}

impl From<Tried<Head>> for Checked {
    fn from(Tried { found, secret }: Tried<Head>) -> Self {
        Self { head: found.map(|head| head.unwrap_or(Head::Missing)), secret }
    }
}

impl Registry {
    /// Checks an image with each credential from [`Keyring::lookup`](super::Keyring::lookup) in
    /// order, or anonymously if there are none. After a denial or a 404 it tries the next one,
    /// because some registries hide images that a credential may not read.
    pub async fn check(&self, image: &Image, credentials: &[PullCredential]) -> Checked {
        let find = |credential| self.find(image, credential);
        try_each(stream::iter(credentials.to_vec()), find).await.into()
    }

    /// Runs [`Registry::check`] with the pod's credentials, then with the operator's if they are
    /// allowed.
    ///
    /// # Errors
    /// One of the operator's credentials is unavailable, and the image was not found without it.
    pub async fn check_with(
        &self,
        image: &Image,
        credentials: Credentials,
    ) -> Result<Checked, String> {
        let find = |credential| self.find(image, credential);
        self.with_credentials(image, credentials, find).await.map(Checked::from)
    }

    /// The digest that a tag names. It keeps the token for the next poll, which then is one request.
    ///
    /// # Errors
    /// As for [`Registry::check_with`].
    pub async fn poll_digest(
        &self,
        image: &Image,
        credentials: Credentials,
    ) -> Result<Tried<String>, String> {
        let poll = |credential: Option<PullCredential>| async move {
            let credential = credential.as_ref();
            let session = self.sessions.take(image, credential);
            let (known, page_size, started) = match session {
                Some(Session { access, page_size, started }) => (Some(access), page_size, started),
                None => (None, PAGE, Instant::now()),
            };
            let head = self.timed(image.host(), self.exchange(image, credential, known)).await?;
            let Head::Found { digest, access } = head else { return Ok(None) };
            self.sessions.put(image, credential, Session { access, page_size, started });
            Ok(Some(digest))
        };
        self.with_credentials(image, credentials, poll).await
    }

    async fn find(
        &self,
        image: &Image,
        credential: Option<PullCredential>,
    ) -> Result<Option<Head>, RegistryError> {
        let head = self.head(image, credential.as_ref()).await?;
        Ok(Some(head).filter(|head| !matches!(head, Head::Missing)))
    }

    /// Checks an image with one credential, or anonymously. It sends a HEAD and, if challenged,
    /// authenticates and sends it again. It falls back to a GET only if the HEAD gets 405, or 200
    /// without a digest.
    pub async fn head(
        &self,
        image: &Image,
        credential: Option<&PullCredential>,
    ) -> Result<Head, RegistryError> {
        self.timed(image.host(), self.exchange(image, credential, None)).await
    }

    async fn exchange(
        &self,
        image: &Image,
        credential: Option<&PullCredential>,
        known: Option<Access>,
    ) -> Result<Head, RegistryError> {
        let base = self.base(image.host(), Stage::Manifest)?;
        let mut access = known.unwrap_or_else(|| Access::anonymous(&base, credential));
        let mut reply = self.probe(&base, image, &access).await?;
        // Some registries refuse an expired token without a challenge.
        if reply.status.is_client_error() && access.auth != RegistryAuth::Anonymous {
            access = Access::anonymous(&base, credential);
            reply = self.probe(&base, image, &access).await?;
        }
        if reply.status == StatusCode::UNAUTHORIZED {
            access = self.authenticate(&base, reply, image, credential).await?;
            reply = self.probe(&base, image, &access).await?;
        }
        if reply.status == StatusCode::NOT_FOUND {
            return Ok(Head::Missing);
        }
        let reply = reply.ok()?;
        let digest = match digest_of(&reply.headers) {
            Some(digest) => digest,
            None => self.hash(&base, image, &access).await?,
        };
        if image.digest().is_some_and(|asked| asked != digest) {
            return Err(reply.unreadable("the answer has another digest than was asked for"));
        }
        Ok(Head::Found { digest, access })
    }

    /// Answers the challenge of a 401.
    pub(super) async fn authenticate(
        &self,
        base: &Url,
        reply: Reply,
        image: &Image,
        credential: Option<&PullCredential>,
    ) -> Result<Access, RegistryError> {
        let access = Access::anonymous(&reply.url, credential);
        // After a redirect to another owner's host, fetch only an anonymous token.
        let credential = credential.filter(|_| has_same_owner(base, &reply.url));
        let auth = match (challenge::of(&reply.headers), credential) {
            (Challenge::Bearer { realm, service, scope }, _) => {
                let challenge = (realm.as_str(), service.as_deref(), scope.as_deref());
                self.token(&reply.url, challenge, image, credential).await?
            }
            (Challenge::Basic, Some(it)) => {
                RegistryAuth::Basic(it.username().to_owned(), it.password().to_owned())
            }
            (Challenge::Basic, None) | (Challenge::None, _) => return Err(reply.into_error()),
        };
        Ok(Access { auth, ..access })
    }

    /// Sends a HEAD, or a GET if the registry does not support HEAD.
    async fn probe(
        &self,
        base: &Url,
        image: &Image,
        access: &Access,
    ) -> Result<Reply, RegistryError> {
        let reply = self.manifest(Method::HEAD, base, image, image.version(), access).await?;
        if reply.status != StatusCode::METHOD_NOT_ALLOWED {
            return Ok(reply);
        }
        self.manifest(Method::GET, base, image, image.version(), access).await
    }

    /// Computes the digest from the manifest, for a registry that does not send it.
    async fn hash(
        &self,
        base: &Url,
        image: &Image,
        access: &Access,
    ) -> Result<String, RegistryError> {
        let reply = self.manifest(Method::GET, base, image, image.version(), access).await?.ok()?;
        // A server that returns 200 for every path, with a web page or no body, is not a registry.
        if serde_json::from_slice::<manifest::OciManifest>(&reply.body).is_err() {
            return Err(reply.unreadable("the answer is no manifest"));
        }
        Ok(sha256(&reply.body))
    }

    pub(crate) async fn manifest(
        &self,
        method: Method,
        base: &Url,
        image: &Image,
        version: &str,
        access: &Access,
    ) -> Result<Reply, RegistryError> {
        let (stage, url) = (Stage::Manifest, image.url(base, "manifests", version));
        self.ask(Ask { stage, method, url, accept: MANIFESTS, access, follow: true }).await
    }
}

/// Reads `Docker-Content-Digest`. Anything but `sha256:` and 64 hex digits is ignored.
fn digest_of(headers: &HeaderMap) -> Option<String> {
    let text = headers.get("docker-content-digest")?.to_str().ok()?.trim();
    let digits = text.strip_prefix("sha256:")?;
    let good = digits.len() == 64
        && digits.bytes().all(|b| b.is_ascii_digit() || (b'a'..=b'f').contains(&b));
    good.then(|| text.to_owned())
}

pub(crate) fn sha256(bytes: &[u8]) -> String {
    format!("sha256:{}", HEXLOWER.encode(&Sha256::digest(bytes)))
}
