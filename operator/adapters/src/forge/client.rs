//! Sends conditional requests to GitHub within the rate limit, with a size limit and no retries.

use std::{
    fmt,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use http::{HeaderMap, HeaderValue, StatusCode, header};
use http_body_util::BodyExt as _;
use jiff::Timestamp;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::sync::Semaphore;

use super::{
    Answer, Budget, ForgeError, Page, Settings, Unknown,
    answer::{has_next, moved_to},
    etags::{EtagCache, Validator},
    session::Session,
    wire::{WireError, mentions_limit},
};

/// A GitHub client for one credential.
pub struct Client {
    pub(super) settings: Settings,
    base: http::Uri,
    session: tokio::sync::Mutex<Option<Arc<Session>>>,
    /// Limits the number of concurrent requests.
    slots: Semaphore,
    budget: Mutex<Budget>,
    etags: Mutex<EtagCache>,
}

impl Client {
    /// Builds the client without sending a request.
    ///
    /// # Errors
    /// [`ForgeError::Transport`] if the base URL is invalid.
    pub fn new(settings: Settings) -> Result<Self, ForgeError> {
        let base = http::Uri::try_from(settings.base.as_str().trim_end_matches('/'))
            .map_err(|error| transport(settings.base.as_str(), error))?;
        Ok(Self {
            base,
            session: tokio::sync::Mutex::new(None),
            slots: Semaphore::new(settings.concurrency.max(1)),
            budget: Mutex::new(Budget::default()),
            etags: Mutex::new(EtagCache::new(settings.cache_size)),
            settings,
        })
    }

    /// A snapshot of the rate-limit state.
    pub fn budget(&self) -> Budget {
        lock(&self.budget).clone()
    }

    pub fn is_anonymous(&self) -> bool {
        self.settings.credential.is_anonymous()
    }

    pub(crate) fn now(&self) -> Timestamp {
        self.settings.clock.now()
    }

    /// Gets `path`, which starts with `/` and is relative to the base URL. The request is
    /// conditional if a response is cached.
    pub async fn get<T>(&self, path: &str) -> Result<Answer<T>, ForgeError>
    where
        T: DeserializeOwned + Send + Sync + 'static,
    {
        let session = self.session().await?;
        // `acquire` fails only on a closed semaphore, and this one is never closed.
        let slot = self.slots.acquire().await;
        if let Some(until) = self.budget().closed_until(self.now()) {
            return Ok(Answer::throttled(until, false));
        }
        if self.budget().is_rejected(self.now()) {
            return Ok(Answer::Unknown { why: Unknown::Denied { status: 401 }, asked: false });
        }

        let cached = lock(&self.etags).get(session.serial, path);
        let cached = cached.and_then(|entry| Some((entry.page::<T>()?, entry.validator)));
        let mut headers = HeaderMap::new();
        headers.insert(header::ACCEPT, HeaderValue::from_static("application/vnd.github+json"));
        headers.extend(cached.as_ref().map(|(_, validator)| validator.header(self.now())));

        let sent = match session.ready().await {
            Ok(octocrab) => octocrab._get_with_headers(path, Some(headers)).await,
            Err(error) => Err(error),
        };
        let (head, body) = match sent {
            Ok(response) => response.into_parts(),
            Err(error) => return self.failed(path, error),
        };
        // The `wire` layer has already buffered the body.
        let body = body.collect().await.map(http_body_util::Collected::to_bytes);
        let body = body.map_err(|error| transport(path, error))?;

        if let Some(until) = self.update_budget(head.status, &head.headers, mentions_limit(&body)) {
            return Ok(Answer::throttled(until, true));
        }

        let status = head.status.as_u16();
        Ok(match status {
            200 => {
                let value = Arc::new(decode(path, &body)?);
                let page = Page { value, more: has_next(&head.headers) };
                let mut etags = lock(&self.etags);
                match Validator::of(path, &head.headers, self.now()) {
                    Some(validator) => etags.put(session.serial, path, validator, &page),
                    None => etags.forget(session.serial, path),
                }
                Answer::Found { page, fresh: true }
            }
            304 => match cached {
                Some((_, validator)) if validator.is_contradicted(&head.headers) => {
                    // The 304 is about another release, so ask again without a condition.
                    lock(&self.etags).forget(session.serial, path);
                    drop(slot);
                    return Box::pin(self.get(path)).await;
                }
                Some((page, _)) => Answer::Found { page, fresh: false },
                None => Answer::refused(status),
            },
            404 => {
                lock(&self.etags).forget(session.serial, path);
                Answer::Missing
            }
            301 | 302 | 307 | 308 => Answer::Moved(moved_to(&head.headers, &self.settings.base)),
            _ => Answer::refused(status),
        })
    }

    /// Drops the cached responses whose path begins with `prefix`.
    pub(super) fn forget_below(&self, prefix: &str) {
        lock(&self.etags).forget_below(prefix);
    }

    /// Sends one GET, or one POST if there is a body, without caching or retries. Returns the
    /// status and the JSON body. Every rate limit is reported as 429.
    pub(super) async fn send(
        &self,
        path: &str,
        body: Option<&Value>,
    ) -> Result<(u16, Value), ForgeError> {
        let rate_limited =
            |until| (429, json!({ "message": format!("rate limit until {until:.0}") }));
        let session = self.session().await?;
        let _slot = self.slots.acquire().await;
        if let Some(until) = self.budget().closed_until(self.now()) {
            return Ok(rate_limited(until));
        }

        let sent = async {
            let octocrab = session.ready().await?;
            let response = if body.is_some() {
                octocrab._post(path, body).await?
            } else {
                octocrab._get(path).await?
            };
            let (head, body) = response.into_parts();
            Ok((head, body.collect().await?.to_bytes()))
        };
        match sent.await {
            Ok((head, body)) => {
                if let Some(until) =
                    self.update_budget(head.status, &head.headers, mentions_limit(&body))
                {
                    return Ok(rate_limited(until));
                }
                Ok((head.status.as_u16(), serde_json::from_slice(&body).unwrap_or_default()))
            }
            Err(error) => match self.failed::<()>(path, error)? {
                Answer::Unknown { why: Unknown::Denied { status }, .. } => {
                    Ok((status, Value::Null))
                }
                _ => Ok((503, json!({ "message": "no installation token" }))),
            },
        }
    }

    /// Records a response in the budget. If it is a rate limit, returns when that ends.
    fn update_budget(
        &self,
        status: StatusCode,
        headers: &HeaderMap,
        mentions_limit: bool,
    ) -> Option<Timestamp> {
        let now = self.now();
        lock(&self.budget).note(status, headers, mentions_limit, now)
    }

    /// Returns the session for the current credential, and starts a new one if it has changed.
    async fn session(&self) -> Result<Arc<Session>, ForgeError> {
        let mut current = self.session.lock().await;
        let loaded = self.settings.credential.load().await?;
        let serial = match current.as_ref() {
            Some(session) if session.fingerprint == loaded.fingerprint => {
                return Ok(session.clone());
            }
            Some(session) => session.serial + 1,
            None => 0,
        };

        let session = Session::new(&self.settings, &self.base, loaded, serial)
            .map_err(|error| transport(self.settings.base.as_str(), error))?;
        let session = Arc::new(session);

        if current.replace(session.clone()).is_some() {
            tracing::info!("GitHub's credential has changed");
            lock(&self.budget).renew();
            lock(&self.etags).keep_only(serial);
        }
        Ok(session)
    }

    /// Classifies a failed request.
    fn failed<T>(&self, path: &str, error: octocrab::Error) -> Result<Answer<T>, ForgeError> {
        let path = path.to_owned();
        let octocrab::Error::Service { source, .. } = error else {
            // This includes a malformed token response. Drop octocrab's error, which may quote it.
            let problem = "octocrab cannot use it";
            return Err(ForgeError::Unreadable { path, problem });
        };

        let wire = match source.downcast::<WireError>() {
            Ok(wire) => *wire,
            Err(source) => return Err(ForgeError::Transport { path, source }),
        };
        match wire {
            WireError::Transport(source) => Err(ForgeError::Transport { path, source }),
            WireError::Deadline => {
                Err(ForgeError::Deadline { path, timeout: self.settings.timeout })
            }
            WireError::TooLarge => Err(ForgeError::TooLarge { path, limit: self.settings.limit }),
            WireError::Token { status, headers, mentions_limit } => {
                // A rate limit on the token request delays this client too, but its quota headers
                // are the App's, not the installation's.
                let now = self.now();
                let mut budget = lock(&self.budget);
                let installation_quota = budget.quota(now);
                let wait = budget.note(status, &headers, mentions_limit, now);
                budget.set_quota(installation_quota);
                if let Some(until) = wait {
                    return Ok(Answer::throttled(until, true));
                }
                // A 404 here means that the installation is gone, not that the resource is missing.
                Ok(Answer::refused(status.as_u16()))
            }
        }
    }
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").field("settings", &self.settings).finish_non_exhaustive()
    }
}

fn transport(path: &str, source: impl Into<tower::BoxError>) -> ForgeError {
    ForgeError::Transport { path: path.to_owned(), source: source.into() }
}

/// Parses a body. serde_json's message is dropped, because it quotes the response.
fn decode<T: DeserializeOwned>(path: &str, body: &[u8]) -> Result<T, ForgeError> {
    serde_json::from_slice(body).map_err(|error| {
        let problem = match error.classify() {
            serde_json::error::Category::Data => "its fields are not those GitHub documents",
            serde_json::error::Category::Eof => "it ends in the middle",
            _ => "it is no JSON",
        };
        ForgeError::Unreadable { path: path.to_owned(), problem }
    })
}

/// Ignores poisoning: the guarded values stay consistent if a holder panics.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
