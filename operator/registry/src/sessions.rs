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

#[derive(Clone)]
pub(super) struct RepositorySession {
    pub(super) access: Access,
    pub(super) page_size: usize,
    pub(super) started: Instant,
}

#[derive(Default)]
pub(super) struct Sessions(Mutex<HashMap<SessionKey, RepositorySession>>);

impl RepositorySession {
    fn is_current(&self) -> bool {
        self.started.elapsed() < SESSION_LIFETIME
    }
}

impl Sessions {
    /// Returns a session and leaves it, for the requests that are under way at the same time.
    pub(super) fn get(
        &self,
        image: &Image,
        credential: Option<&PullCredential>,
    ) -> Option<RepositorySession> {
        let session = self.all().get(&session_key(image, credential)).cloned();
        session.filter(RepositorySession::is_current)
    }

    /// Removes a session and returns it. Only a poll that succeeds puts it back.
    pub(super) fn take(
        &self,
        image: &Image,
        credential: Option<&PullCredential>,
    ) -> Option<RepositorySession> {
        self.all().remove(&session_key(image, credential)).filter(RepositorySession::is_current)
    }

    pub(super) fn put(
        &self,
        image: &Image,
        credential: Option<&PullCredential>,
        session: RepositorySession,
    ) {
        let mut sessions = self.all();
        // Looking at all sessions for each poll would cost the square of the repositories.
        if sessions.len() == sessions.capacity() {
            sessions.retain(|_, session| session.is_current());
        }
        sessions.insert(session_key(image, credential), session);
    }

    fn all(&self) -> MutexGuard<'_, HashMap<SessionKey, RepositorySession>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn session_key(image: &Image, credential: Option<&PullCredential>) -> SessionKey {
    SessionKey {
        host: image.host().to_owned(),
        repository: image.repository().to_owned(),
        credential_id: credential.map(PullCredential::fingerprint),
    }
}
