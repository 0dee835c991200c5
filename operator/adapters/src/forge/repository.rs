//! Reads any repository with the right client, and keeps its cache between reads.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use jiff::Timestamp;

use super::{
    AppKey, Budget, ForgeClient, ForgeCredential, PollResult, Quota, ReadFailure, RepoSlug,
    WantedReleases,
    installations::Installations,
    reader::{RepoCache, RepoReader},
};

/// How often a read may start. It can go by name, then by the id after a rename, then by name again
/// if someone has taken it.
const MAX_ATTEMPTS: u32 = 3;

/// Reads repositories with one credential, and remembers renames.
#[derive(Debug)]
pub struct Forge {
    client: Arc<ForgeClient>,
    installations: Installations,
    caches: Mutex<HashMap<RepoSlug, RepoCache>>,
}

impl Forge {
    pub fn new(client: ForgeClient) -> Self {
        Self {
            client: Arc::new(client),
            installations: Installations::default(),
            caches: Mutex::default(),
        }
    }

    pub fn client(&self) -> &ForgeClient {
        &self.client
    }

    /// Returns the client for an owner's repositories. Only a GitHub App without a configured
    /// installation has more than one.
    pub(super) async fn find_client(&self, owner: &str) -> Result<Arc<ForgeClient>, ReadFailure> {
        let ForgeCredential::App(key @ AppKey { installation: None, .. }) =
            &self.client.settings.credential
        else {
            return Ok(self.client.clone());
        };

        // If the refresh fails, an installation that is already known still serves.
        let refreshed = self.installations.refresh(&self.client, key).await;
        if let Some(client) = self.installations.client_for(owner) {
            return Ok(client);
        }

        // `client_for` falls back to another owner's installation, so no usable one is known.
        refreshed?;
        Err(ReadFailure::unexpected(
            "the operator's GitHub App is installed nowhere; install it for the repository's owner",
        ))
    }

    /// The rate limit that a repository's requests count against.
    pub(super) fn budget(&self, repo: &RepoSlug) -> Budget {
        match self.installations.client_for(repo.owner()) {
            Some(client) => client.budget(),
            None => self.client.budget(),
        }
    }

    /// Returns the quota with the fewest remaining requests.
    pub fn lowest_quota(&self, now: Timestamp) -> Option<Quota> {
        let clients = self.installations.clients();
        let quotas =
            clients.iter().chain([&self.client]).filter_map(|client| client.budget().quota(now));
        quotas.min_by_key(|quota| quota.remaining)
    }

    /// Reads the requested parts of a repository. Failures are reported in the result, part by
    /// part.
    pub async fn read(&self, repo: &RepoSlug, wants: &WantedReleases) -> PollResult {
        let client = match self.find_client(repo.owner()).await {
            Ok(client) => client,
            Err(failure) => return PollResult::unknown(self.client.now(), wants, &failure),
        };

        let cache = self.caches().get(repo).cloned().unwrap_or_default();
        let mut reader = RepoReader::new(&client, repo, cache);
        for _ in 0..MAX_ATTEMPTS {
            // An error means that the name now leads somewhere else, so the read starts over.
            if let Ok(result) = reader.read(wants).await {
                self.caches().insert(repo.clone(), reader.cache);
                return PollResult { requests: reader.requests, ..result };
            }
        }

        let failure = ReadFailure::unexpected("GitHub redirects the repository again and again");
        let result = PollResult::unknown(self.client.now(), wants, &failure);
        PollResult { requests: reader.requests, ..result }
    }

    /// Drops the cached state of a name that has no followers left.
    pub fn forget(&self, repo: &RepoSlug) {
        self.caches().remove(repo);
    }

    /// Drops the cached pages of releases, so that the next read fetches them.
    pub(super) fn forget_pages(&self, repo: &RepoSlug) {
        if let Some(cache) = self.caches().get_mut(repo) {
            cache.forget_pages();
        }
    }

    fn caches(&self) -> MutexGuard<'_, HashMap<RepoSlug, RepoCache>> {
        self.caches.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
