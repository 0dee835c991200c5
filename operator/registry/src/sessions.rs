//! Keeps what one poll of a repository has learned for the next: its token and its page size.

use std::{
    collections::HashMap,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use tokio::time::Instant;

use super::{Access, Image, PullCredential};

/// How long a session lasts. A token may stay valid after its password was revoked, so the registry
/// must check the password again from time to time.
const SESSION_LIFETIME: Duration = Duration::from_mins(10);

/// Identifies a session. It includes the credential, so that no tenant gets another's token.
#[derive(PartialEq, Eq, Hash)]
struct SessionKey {
    host: String,
    repository: String,
    credential_id: Option<[u8; 32]>,
}

pub(super) struct RepositorySession {
    pub(super) access: Access,
    pub(super) page_size: usize,
    pub(super) started: Instant,
}

#[derive(Default)]
pub(super) struct Sessions(Mutex<HashMap<SessionKey, RepositorySession>>);

impl Sessions {
    /// Removes a session and returns it. Only a poll that succeeds puts it back.
    pub(super) fn take(
        &self,
        image: &Image,
        credential: Option<&PullCredential>,
    ) -> Option<RepositorySession> {
        self.unexpired().remove(&session_key(image, credential))
    }

    pub(super) fn put(
        &self,
        image: &Image,
        credential: Option<&PullCredential>,
        session: RepositorySession,
    ) {
        self.unexpired().insert(session_key(image, credential), session);
    }

    fn unexpired(&self) -> MutexGuard<'_, HashMap<SessionKey, RepositorySession>> {
        let mut sessions = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        sessions.retain(|_, session| session.started.elapsed() < SESSION_LIFETIME);
        sessions
    }
}

fn session_key(image: &Image, credential: Option<&PullCredential>) -> SessionKey {
    SessionKey {
        host: image.host().to_owned(),
        repository: image.repository().to_owned(),
        credential_id: credential.map(PullCredential::fingerprint),
    }
}
