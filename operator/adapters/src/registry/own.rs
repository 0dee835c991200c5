//! Tries a pod's credentials in turn, and then the operator's. The caller decides who may use those.

use futures::{FutureExt as _, Stream, StreamExt as _, stream};

use super::{Image, Keyring, PullCredential, PullSecret, Registry, RegistryError};
use crate::credential_file;

const NAME: &str = "of the operator (registry.credentials)";

/// The credentials that a workload may use. Workloads with equal ones get the same responses.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Credentials {
    /// From its pull secrets, in the kubelet's order.
    pub pod: Vec<PullCredential>,
    /// Whether the operator's own are tried after them.
    pub as_operator: bool,
}

/// The result of the credential that got furthest.
#[derive(Debug)]
pub struct Tried<T> {
    /// `None` for 404.
    pub found: Result<Option<T>, RegistryError>,
    /// The name of that credential's Secret; `None` if there was no credential.
    pub secret: Option<String>,
}

/// Tries the next credential after a denial or a 404, because some registries hide what a
/// credential may not read. The request is anonymous only if there are no credentials.
pub(super) async fn try_each<T, F: Future<Output = Result<Option<T>, RegistryError>>>(
    mut credentials: impl Stream<Item = PullCredential> + Unpin,
    attempt: impl Fn(Option<PullCredential>) -> F,
) -> Tried<T> {
    let (mut missing, mut denied) = (None, None);
    while let Some(credential) = credentials.next().await {
        let secret = Some(credential.secret().to_owned());
        let tried = Tried { found: attempt(Some(credential)).await, secret };
        match tried.found {
            Ok(None) => missing = Some(tried),
            Err(RegistryError::Denied { .. }) => denied = Some(tried),
            _ => return tried,
        }
    }
    match missing.or(denied) {
        Some(tried) => tried,
        None => Tried { found: attempt(None).await, secret: None },
    }
}

impl Registry {
    /// Fetches a cloud token only after all other credentials have failed. Fails if one of the
    /// operator's credentials is unavailable, unless the attempt succeeded without it.
    pub(super) async fn with_credentials<
        T,
        F: Future<Output = Result<Option<T>, RegistryError>>,
    >(
        &self,
        image: &Image,
        credentials: Credentials,
        attempt: impl Fn(Option<PullCredential>) -> F,
    ) -> Result<Tried<T>, String> {
        let Credentials { pod: mut credentials, as_operator } = credentials;
        let mounted = if as_operator { self.mounted(image).await } else { Ok(Vec::new()) };
        let mounted = mounted.map(|found| credentials.extend(found));
        let mut identity = Ok(());
        let token = async {
            let mut token = None;
            if let Some(tokens) = self.tokens.as_ref().filter(|_| as_operator) {
                identity = tokens.credential(self, image).await.map(|found| token = found);
            }
            stream::iter(token)
        };
        let credentials = stream::iter(credentials).chain(token.flatten_stream()).boxed();
        let tried = try_each(credentials, attempt).await;
        if !matches!(tried.found, Ok(Some(_))) {
            mounted.and(identity)?;
        }
        Ok(tried)
    }

    /// Reads the file on every call, because its Secret may be rotated.
    async fn mounted(&self, image: &Image) -> Result<Vec<PullCredential>, String> {
        let Some(path) = &self.credentials_file else { return Ok(Vec::new()) };
        let failed = |why: &str| format!("read the pull secret {NAME}: {why}");
        let text = credential_file::read(path).await.map_err(|error| failed(&error.to_string()))?;
        let secret = PullSecret::parse(NAME, &text).map_err(|error| failed(error.problem))?;
        Ok(Keyring::new([secret]).lookup(image))
    }
}
