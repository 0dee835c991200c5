//! Checks a password once for each registry, before any repository uses it.
//!
//! A refusal for one repository does not show whether the password is wrong or only lacks a right.
//! So the check names no repository, as with `docker login`.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use reqwest::Url;
use tokio::sync::OnceCell;

use super::{
    Access, Image, PullCredential, Registry, RegistryError, RequestKind, exchange::RegistryRequest,
    reply::Reply,
};

/// The registry, and the fingerprint of the credential.
type LoginKey = (String, [u8; 32]);
/// The HTTP status with which the registry has refused the login, if it has.
type Verdict = Arc<OnceCell<Option<u16>>>;

#[derive(Default)]
pub(super) struct LoginChecks(Mutex<BTreeMap<LoginKey, Verdict>>);

impl LoginChecks {
    fn verdicts(&self) -> MutexGuard<'_, BTreeMap<LoginKey, Verdict>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Registry {
    /// Fails if the registry refuses the password at `url`, or has done so before. Only a client
    /// with [`Patience`](super::Patience) checks that, because the verdict is kept for ever.
    pub(super) async fn check_login(
        &self,
        url: &Url,
        image: &Image,
        credential: &PullCredential,
    ) -> Result<(), RegistryError> {
        if self.patience.is_none() {
            return Ok(());
        }

        let key = (image.registry().to_owned(), credential.fingerprint());
        let verdict = self.login_checks.verdicts().entry(key).or_default().clone();
        match *verdict.get_or_init(|| Box::pin(self.try_login(url, credential))).await {
            Some(status) => {
                let host = image.registry().to_owned();
                Err(RegistryError::Denied { host, kind: RequestKind::Token, status })
            }
            None => Ok(()),
        }
    }

    /// Returns the status of a refusal. Any other failure is left for the next request to report.
    async fn try_login(&self, url: &Url, credential: &PullCredential) -> Option<u16> {
        let access =
            Access { auth: credential.basic_auth(), ..Access::anonymous(url, Some(credential)) };
        let request = RegistryRequest::get(RequestKind::Token, url.clone(), &access);
        match self.request(request).await.and_then(Reply::require_ok) {
            Err(RegistryError::Denied { status, .. }) => Some(status),
            Err(RegistryError::Throttled { .. }) => Some(429),
            Ok(_) | Err(_) => None,
        }
    }

    /// Returns the HTTP status with which the image's registry has refused this password, if it
    /// has.
    pub fn login_refusal(&self, image: &Image, credential: &PullCredential) -> Option<u16> {
        let key = (image.registry().to_owned(), credential.fingerprint());
        *self.login_checks.verdicts().get(&key)?.get()?
    }
}
