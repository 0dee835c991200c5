//! Whether an image is there.

use data_encoding::HEXLOWER;
use futures::{Stream, StreamExt as _, stream};
use http::{HeaderMap, Method, StatusCode};
use oci_client::{manifest, secrets::RegistryAuth};
use reqwest::Url;
use sha2::{Digest as _, Sha256};

use super::{
    Image, PullCredential, Registry, RegistryError, Stage,
    challenge::{self, Challenge},
    exchange::{Access, Ask, Reply},
    realm::is_akin,
};

/// All four kinds: a registry that is not offered an index answers with another digest.
pub(crate) const MANIFESTS: &str = "application/vnd.oci.image.index.v1+json, \
    application/vnd.oci.image.manifest.v1+json, \
    application/vnd.docker.distribution.manifest.list.v2+json, \
    application/vnd.docker.distribution.manifest.v2+json";

/// What a registry says.
#[derive(Debug, Clone)]
pub enum Head {
    /// The image is there.
    Found {
        /// The digest, `sha256:…`: of the index, where there is one.
        digest: String,
        /// With what it was found.
        access: Access,
    },
    /// It is not there (404).
    Missing,
}

/// The outcome of a check with all credentials that match.
#[derive(Debug)]
pub struct Checked {
    /// What came out of it.
    pub head: Result<Head, RegistryError>,
    /// The Secret whose credential was used last; none for an anonymous check.
    pub secret: Option<String>,
}

impl Registry {
    /// Asks for an image with the credentials that [`Keyring::lookup`](super::Keyring::lookup) gives,
    /// in their order, and anonymously only where there is none. A refusal or a 404 leads to the next one:
    /// some registries hide what a credential may not read.
    pub async fn check(&self, image: &Image, credentials: &[PullCredential]) -> Checked {
        self.check_each(image, stream::iter(credentials.to_vec())).await
    }

    /// The same with credentials that are fetched only when their turn comes.
    pub(super) async fn check_each(
        &self,
        image: &Image,
        mut credentials: impl Stream<Item = PullCredential> + Unpin,
    ) -> Checked {
        let (mut missing, mut denied) = (None, None);
        while let Some(credential) = credentials.next().await {
            let head = self.head(image, Some(&credential)).await;
            let checked = Checked { head, secret: Some(credential.secret().to_owned()) };
            match checked.head {
                Ok(Head::Missing) => missing = Some(checked),
                Err(RegistryError::Denied { .. }) => denied = Some(checked),
                _ => return checked,
            }
        }
        match missing.or(denied) {
            Some(checked) => checked,
            None => Checked { head: self.head(image, None).await, secret: None },
        }
    }

    /// Asks for an image with one credential, or with none: a HEAD, a token where one is demanded, and
    /// the HEAD again. A GET follows only a HEAD that was answered 405, or 200 without a digest.
    ///
    /// # Errors
    /// What stood in the way.
    pub async fn head(
        &self,
        image: &Image,
        credential: Option<&PullCredential>,
    ) -> Result<Head, RegistryError> {
        self.timed(image.host(), self.exchange(image, credential)).await
    }

    async fn exchange(
        &self,
        image: &Image,
        credential: Option<&PullCredential>,
    ) -> Result<Head, RegistryError> {
        let base = self.base(image.host(), Stage::Manifest)?;
        let who = credential.map(PullCredential::fingerprint);
        let mut access = Access { auth: RegistryAuth::Anonymous, at: base.clone().into(), who };
        let mut reply = self.probe(&base, image, &access).await?;
        if reply.status == StatusCode::UNAUTHORIZED {
            // After a redirect to somebody else's host, only an anonymous token is fetched.
            let credential = credential.filter(|_| is_akin(&base, &reply.url));
            *access.at = reply.url.clone();
            access.auth = match (challenge::of(&reply.headers), credential) {
                (Challenge::Bearer { realm, service }, _) => {
                    let challenge = (realm.as_str(), service.as_deref());
                    self.token(&reply.url, challenge, image, credential).await?
                }
                (Challenge::Basic, Some(it)) => {
                    RegistryAuth::Basic(it.username().to_owned(), it.password().to_owned())
                }
                (Challenge::Basic, None) | (Challenge::None, _) => {
                    return Err(reply.trouble());
                }
            };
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

    /// A HEAD, or a GET where the registry has no HEAD.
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

    /// The digest of a manifest whose registry does not tell it.
    async fn hash(
        &self,
        base: &Url,
        image: &Image,
        access: &Access,
    ) -> Result<String, RegistryError> {
        let reply = self.manifest(Method::GET, base, image, image.version(), access).await?.ok()?;
        // Whoever answers everything with 200 and a page, or nothing, is no registry.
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

/// `sha256:` and 64 digits; anything else is as good as none.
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
