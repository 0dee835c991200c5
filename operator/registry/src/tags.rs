//! Lists the tags of a repository.

use std::time::Duration;

use belay_clock::between;
use belay_engine::selection::{Shortlist, TagFilter, Versions};
use http::{StatusCode, header};
use reqwest::Url;
use tokio::time::{Instant, sleep_until};

use super::{
    Access, Image, OperatorCredentialError, PullCredential, Registry, RegistryError, RequestKind,
    ResponseProblem,
    credential_order::{CredentialResult, WorkloadCredentials},
    exchange::RegistryRequest,
    hosts::host_name,
    paging::{BorrowedText, DEFAULT_PAGE_SIZE, Paging, TagPage},
    reply::Reply,
    sessions::RepositorySession,
};
use crate::support::json_object::JsonObject;

/// The timeout for all pages of a list together.
const LIST_TIMEOUT: Duration = Duration::from_mins(5);
/// How many tags are filtered before other tasks get a turn.
const TAGS_PER_TURN: usize = 1_000;
/// If a later page is throttled, the list waits up to this long instead of starting again.
const MAX_PAUSE: Duration = Duration::from_mins(2);

impl Registry {
    /// Lists the repository of `image` once, and returns each filter's shortlist, or `None` if the
    /// repository does not exist. An incomplete list is an error.
    ///
    /// # Errors
    /// One of the operator's credentials is unavailable, and the tags could not be listed without
    /// it.
    pub async fn list_tags(
        &self,
        image: &Image,
        credentials: WorkloadCredentials,
        filters: &[TagFilter],
    ) -> Result<CredentialResult<Vec<Versions>>, OperatorCredentialError> {
        let list = |credential| self.list_tags_with(image, credential, filters);
        self.with_credentials(image, credentials, list).await
    }

    /// Like [`Registry::list_tags`], but with one credential, or anonymously.
    pub async fn list_tags_with(
        &self,
        image: &Image,
        credential: Option<PullCredential>,
        filters: &[TagFilter],
    ) -> Result<Option<Vec<Versions>>, RegistryError> {
        let list = self.list_all_pages(image, credential.as_ref(), filters);
        self.within_unless_patient(LIST_TIMEOUT, image.host(), list).await
    }

    /// Lists the repository with one credential. It continues the session of the last poll, which
    /// holds that poll's token and page size.
    async fn list_all_pages(
        &self,
        image: &Image,
        credential: Option<&PullCredential>,
        filters: &[TagFilter],
    ) -> Result<Option<Vec<Versions>>, RegistryError> {
        let base = self.hosts.base_url(image.host(), RequestKind::Tags)?;
        let mut session =
            self.sessions.take(image, credential).unwrap_or_else(|| RepositorySession {
                access: Access::anonymous(&base, credential),
                page_size: DEFAULT_PAGE_SIZE,
                started: Instant::now(),
            });
        let mut paging = Paging::new(image.url(&base, "tags", "list"), session.page_size);
        let mut url = paging.first_page();
        let mut shortlists: Vec<_> = filters.iter().map(Shortlist::new).collect();
        let incomplete = |problem| RegistryError::Unreadable {
            host: host_name(&base),
            kind: RequestKind::Tags,
            problem,
        };

        loop {
            let access = &mut session.access;
            let mut reply = self.read_page(&base, &url, image, credential, access).await;
            if let Some(pause) = self.pause_after(&reply)
                && !paging.is_at_start()
            {
                #[expect(
                    clippy::disallowed_methods,
                    reason = "the wait that a throttled page asks for"
                )]
                sleep_until(Instant::now() + pause).await;
                reply = self.read_page(&base, &url, image, credential, access).await;
            }

            let reply = reply?;
            if reply.status == StatusCode::NOT_FOUND && paging.is_at_start() {
                return Ok(None);
            }
            let reply = reply.require_ok()?;
            let Ok(JsonObject(page)) =
                serde_json::from_slice::<JsonObject<TagPage<'_>>>(&reply.body)
            else {
                return Err(incomplete(ResponseProblem::NotATagList));
            };
            add_to_shortlists(&mut shortlists, &page.tags).await;

            match paging.next_page(&reply, &page).map_err(incomplete)? {
                Some(next) => url = next,
                None => break,
            }
        }

        session.page_size = paging.size;
        self.sessions.put(image, credential, session);
        Ok(Some(shortlists.into_iter().map(Shortlist::finish).collect()))
    }

    /// How long to wait before a throttled page is asked for once more.
    fn pause_after(&self, reply: &Result<Reply, RegistryError>) -> Option<Duration> {
        let Err(RegistryError::Throttled { until, .. }) = reply else { return None };
        // The margin covers the difference between the clock and the timer.
        let margin = Duration::from_millis(100);
        let pause = between(self.clock.now(), *until) + margin;
        if pause <= MAX_PAUSE { Some(pause) } else { None }
    }

    /// Reads one page, and authenticates if necessary. Any page may need that, because a token can
    /// expire at any time.
    async fn read_page(
        &self,
        base: &Url,
        url: &Url,
        image: &Image,
        credential: Option<&PullCredential>,
        access: &mut Access,
    ) -> Result<Reply, RegistryError> {
        let mut reply = self.get_page(url, access).await?;
        // Some registries refuse an expired token without a challenge.
        let has_challenge = reply.headers.contains_key(header::WWW_AUTHENTICATE)
            && reply.status == StatusCode::UNAUTHORIZED;
        if reply.status.is_client_error() && !has_challenge && !access.is_anonymous() {
            *access = Access::anonymous(base, credential);
            reply = self.get_page(url, access).await?;
        }

        if reply.status != StatusCode::UNAUTHORIZED {
            return Ok(reply);
        }
        *access = self.authenticate(base, reply, image, credential).await?;
        self.get_page(url, access).await
    }

    async fn get_page(&self, url: &Url, access: &Access) -> Result<Reply, RegistryError> {
        self.request(RegistryRequest::get(RequestKind::Tags, url.clone(), access)).await
    }
}

async fn add_to_shortlists(shortlists: &mut [Shortlist<'_>], tags: &[BorrowedText<'_>]) {
    for chunk in tags.chunks(TAGS_PER_TURN) {
        for shortlist in &mut *shortlists {
            for BorrowedText(tag) in chunk {
                shortlist.add(tag);
            }
        }
        // Some registries send all tags at once, and reconciles share this thread.
        tokio::task::yield_now().await;
    }
}
