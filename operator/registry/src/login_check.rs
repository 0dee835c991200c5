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
type Verdicts = BTreeMap<LoginKey, Arc<OnceCell<Verdict>>>;

#[derive(Clone, Copy)]
enum Verdict {
    Accepted,
    /// With this HTTP status.
    Refused(u16),
    Unknown,
}

#[derive(Default)]
pub(super) struct LoginChecks(Mutex<Verdicts>);

impl LoginChecks {
    fn verdicts(&self) -> MutexGuard<'_, Verdicts> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Registry {
    /// Returns whether the registry is known to accept the password at `url`. Fails if it refuses
    /// it, or has done so before. Only a client with [`Patience`](super::Patience) checks that,
    /// because the verdict is kept for ever.
    pub(super) async fn check_login(
        &self,
        url: &Url,
        image: &Image,
        credential: &PullCredential,
    ) -> Result<bool, RegistryError> {
        if self.patience.is_none() {
            return Ok(false);
        }

        let key = (image.registry().to_owned(), credential.fingerprint());
        let verdict = self.login_checks.verdicts().entry(key).or_default().clone();
        match *verdict.get_or_init(|| Box::pin(self.try_login(url, credential))).await {
            Verdict::Refused(status) => {
                let host = image.registry().to_owned();
                Err(RegistryError::Denied { host, kind: RequestKind::Token, status })
            }
            Verdict::Accepted => Ok(true),
            Verdict::Unknown => Ok(false),
        }
    }

    /// A failure other than a refusal is left for the next request to report.
    async fn try_login(&self, url: &Url, credential: &PullCredential) -> Verdict {
        let access =
            Access { auth: credential.basic_auth(), ..Access::anonymous(url, Some(credential)) };
        let request = RegistryRequest::get(RequestKind::Token, url.clone(), &access);
        match self.request(request).await.and_then(Reply::require_ok) {
            Err(RegistryError::Denied { status, .. }) => Verdict::Refused(status),
            Err(RegistryError::Throttled { .. }) => Verdict::Refused(429),
            Err(_) => Verdict::Unknown,
            Ok(_) => Verdict::Accepted,
        }
    }

    /// Returns the HTTP status with which the image's registry has refused this password, if it
    /// has.
    pub fn login_refusal(&self, image: &Image, credential: &PullCredential) -> Option<u16> {
        let key = (image.registry().to_owned(), credential.fingerprint());
        match *self.login_checks.verdicts().get(&key)?.get()? {
            Verdict::Refused(status) => Some(status),
            Verdict::Accepted | Verdict::Unknown => None,
        }
    }
}
