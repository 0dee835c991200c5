//! The installations of a GitHub App. Each has its own client, because it has its own token and rate limit.

use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use jiff::Timestamp;
use serde::Deserialize;

use super::{Answer, AppKey, Client, Credential, Settings, Unknown};
use crate::clock::between;

/// How long the list is cached. Reading an unchanged list costs no rate limit.
const LIST_TTL: Duration = Duration::from_mins(1);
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

#[derive(Debug, Default)]
pub(super) struct Installations {
    /// When the list was last requested. The lock is held during the request, so that callers share
    /// it.
    listed: tokio::sync::Mutex<Option<Timestamp>>,
    /// Oldest first.
    known: Mutex<Vec<(Installation, Arc<Client>)>>,
}

impl Installations {
    /// Returns the client of the owner's installation. If there is none, it returns any active one,
    /// which can still read public repositories.
    pub(super) fn of(&self, owner: &str) -> Option<Arc<Client>> {
        let known = self.known();
        let accounts = || {
            known.iter().filter_map(|(one, client)| {
                Some((one.account.as_ref()?.login.as_ref()?, one, client))
            })
        };
        let own = accounts().find(|(login, ..)| login.eq_ignore_ascii_case(owner));
        own.or_else(|| accounts().find(|(_, one, _)| one.suspended_at.is_none()))
            .map(|(.., client)| client.clone())
    }

    pub(super) fn clients(&self) -> Vec<Arc<Client>> {
        self.known().iter().map(|(_, client)| client.clone()).collect()
    }

    /// Reloads the list if it is stale or empty. After a failure, the previous list stays.
    pub(super) async fn refresh(&self, app: &Client, key: &AppKey) -> Result<(), Unknown> {
        let mut listed = self.listed.lock().await;
        let now = app.now();
        if listed.is_some_and(|at| at <= now && between(at, now) < LIST_TTL)
            && !self.known().is_empty()
        {
            return Ok(());
        }
        *listed = Some(now);
        let mut all = list(app).await?;
        all.sort_by_key(|one| one.id);
        let mut known = self.known();
        let with_client = |one: Installation| {
            if let Some((_, client)) = known.iter().find(|(old, _)| old.id == one.id) {
                return Ok((one, client.clone()));
            }
            let credential = Credential::App(AppKey { installation: Some(one.id), ..key.clone() });
            let client = Client::new(Settings { credential, ..app.settings.clone() });
            Ok((one, Arc::new(client.map_err(|error| Unknown::from(&error))?)))
        };
        *known = all.into_iter().map(with_client).collect::<Result<_, Unknown>>()?;
        Ok(())
    }

    fn known(&self) -> MutexGuard<'_, Vec<(Installation, Arc<Client>)>> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

async fn list(app: &Client) -> Result<Vec<Installation>, Unknown> {
    let mut all = Vec::new();
    for number in 1..=MAX_PAGES {
        let path = format!("/app/installations?per_page=100&page={number}");
        let page = match app.get::<Vec<Installation>>(&path).await.into() {
            Answer::Found { page, .. } => page,
            Answer::Unknown { why, .. } => return Err(why),
            Answer::Missing | Answer::Moved(_) => return Err(Unknown::Denied { status: 404 }),
        };
        all.extend(page.value.iter().cloned());
        if !page.more {
            break;
        }
    }
    Ok(all)
}
