//! The installations of a GitHub App. Each has its own client, because it has its own token and
//! rate limit.

use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use belay_clock::between;
use jiff::Timestamp;
use serde::Deserialize;

use super::{AppKey, ForgeClient, ForgeCredential, ForgeResponse, ForgeSettings, ReadFailure};

/// How long the list is cached. Reading an unchanged list costs no rate limit.
const LIST_TTL: Duration = Duration::from_mins(1);
/// How many pages are read. With 100 installations on each, this is enough for 1,000.
const MAX_PAGES: u32 = 10;

#[derive(Debug, Clone, Deserialize)]
struct Installation {
    id: u64,
    account: Option<Account>,
    suspended_at: Option<Timestamp>,
}

#[derive(Debug, Clone, Deserialize)]
struct Account {
    /// An enterprise account has no login.
    login: Option<String>,
}

impl Installation {
    fn login(&self) -> Option<&str> {
        self.account.as_ref()?.login.as_deref()
    }

    fn belongs_to(&self, owner: &str) -> bool {
        self.login().is_some_and(|login| login.eq_ignore_ascii_case(owner))
    }

    fn can_read_public_repositories(&self) -> bool {
        self.login().is_some() && self.suspended_at.is_none()
    }
}

/// An installation, and the client that uses its token.
#[derive(Debug)]
struct InstallationClient {
    installation: Installation,
    client: Arc<ForgeClient>,
}

#[derive(Debug, Default)]
pub(super) struct Installations {
    /// When the list was last requested. The lock is held during the request, so that callers share
    /// it.
    listed_at: tokio::sync::Mutex<Option<Timestamp>>,
    /// The installations, oldest first.
    known: Mutex<Vec<InstallationClient>>,
}

impl Installations {
    /// Returns the client of the owner's installation. It does so even if that is suspended, so
    /// that the owner's targets report the denial. If there is none, it returns any active one,
    /// which can still read public repositories.
    pub(super) fn client_for(&self, owner: &str) -> Option<Arc<ForgeClient>> {
        let known = self.known();
        let own = known.iter().find(|entry| entry.installation.belongs_to(owner));
        let chosen = own.or_else(|| {
            known.iter().find(|entry| entry.installation.can_read_public_repositories())
        })?;
        Some(chosen.client.clone())
    }

    pub(super) fn clients(&self) -> Vec<Arc<ForgeClient>> {
        self.known().iter().map(|entry| entry.client.clone()).collect()
    }

    /// Reloads the list if it is stale or empty. After a failure, the previous list stays.
    pub(super) async fn refresh(&self, app: &ForgeClient, key: &AppKey) -> Result<(), ReadFailure> {
        let mut listed_at = self.listed_at.lock().await;
        let now = app.now();
        // A time in the future means that the clock has been set back.
        let is_fresh = listed_at.is_some_and(|time| time <= now && between(time, now) < LIST_TTL);
        // An empty list is never reused, so that the App works as soon as somebody installs it.
        if is_fresh && !self.known().is_empty() {
            return Ok(());
        }

        *listed_at = Some(now);
        let mut installations = list_installations(app).await?;
        installations.sort_by_key(|installation| installation.id);

        // An installation keeps its client, which holds its token, its budget and its ETags.
        let mut known = self.known();
        let mut updated = Vec::new();
        for installation in installations {
            let client = match known.iter().find(|entry| entry.installation.id == installation.id) {
                Some(entry) => entry.client.clone(),
                None => new_client(app, key, installation.id)?,
            };
            updated.push(InstallationClient { installation, client });
        }
        *known = updated;
        Ok(())
    }

    fn known(&self) -> MutexGuard<'_, Vec<InstallationClient>> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn new_client(
    app: &ForgeClient,
    key: &AppKey,
    installation: u64,
) -> Result<Arc<ForgeClient>, ReadFailure> {
    let credential =
        ForgeCredential::App(AppKey { installation: Some(installation), ..key.clone() });
    let client = ForgeClient::new(ForgeSettings { credential, ..app.settings.clone() });
    client.map(Arc::new).map_err(|error| ReadFailure::from(&error))
}

async fn list_installations(app: &ForgeClient) -> Result<Vec<Installation>, ReadFailure> {
    let mut installations = Vec::new();
    for number in 1..=MAX_PAGES {
        let path = format!("/app/installations?per_page=100&page={number}");
        let page = match app.get::<Vec<Installation>>(&path).await.into() {
            ForgeResponse::Found { page, .. } => page,
            ForgeResponse::Unknown { failure, .. } => return Err(failure),
            ForgeResponse::Missing | ForgeResponse::Moved(_) => {
                return Err(ReadFailure::Denied { status: 404 });
            }
        };
        installations.extend(page.value.iter().cloned());
        if !page.has_next {
            break;
        }
    }
    Ok(installations)
}
