//! Keeps what one poll of a repository has learned for the next: its token and its page size.

use std::{
    collections::HashMap,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use tokio::time::Instant;

use super::{Access, Image, PullCredential};

/// A token may outlive the revocation of its password, so that must be shown again now and then.
const LIFETIME: Duration = Duration::from_mins(10);

/// A host, a repository and a credential's fingerprint, so that no tenant gets another's token.
type Key = (String, String, Option<[u8; 32]>);

pub(super) struct Session {
    pub(super) access: Access,
    pub(super) page_size: usize,
    pub(super) started: Instant,
}

#[derive(Default)]
pub(super) struct Sessions(Mutex<HashMap<Key, Session>>);

impl Sessions {
    /// Only a poll that succeeds puts the session back.
    pub(super) fn take(
        &self,
        image: &Image,
        credential: Option<&PullCredential>,
    ) -> Option<Session> {
        self.live().remove(&key(image, credential))
    }

    pub(super) fn put(&self, image: &Image, credential: Option<&PullCredential>, session: Session) {
        self.live().insert(key(image, credential), session);
    }

    fn live(&self) -> MutexGuard<'_, HashMap<Key, Session>> {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|_, session| session.started.elapsed() < LIFETIME);
        all
    }
}

fn key(image: &Image, credential: Option<&PullCredential>) -> Key {
    let fingerprint = credential.map(PullCredential::fingerprint);
    (image.host().to_owned(), image.repository().to_owned(), fingerprint)
}
