//! Sends conditional requests to GitHub within the rate limit, with a size limit and no retries.

use std::{
    fmt,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, StatusCode, header};
use http_body_util::BodyExt as _;
use jiff::Timestamp;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::sync::Semaphore;

use super::{
    Budget, ForgeError, ForgeResponse, ForgeSettings, Page, ReadFailure,
    etags::{CachedPage, EtagCache, Validator},
    response::{has_next_page, redirected_repository_id},
    session::Session,
    transport::{TransportError, mentions_limit},
};
use crate::driver::JsonResponse;

/// A GitHub client for one credential.
pub struct ForgeClient {
    pub(super) settings: ForgeSettings,
    base: http::Uri,
    session: tokio::sync::Mutex<Option<Arc<Session>>>,
    /// Limits the number of concurrent requests.
    slots: Semaphore,
    budget: Mutex<Budget>,
    etags: Mutex<EtagCache>,
}

impl ForgeClient {
    /// Builds the client without sending a request.
    ///
    /// # Errors
    /// [`ForgeError::Transport`] if the base URL is invalid.
    pub fn new(settings: ForgeSettings) -> Result<Self, ForgeError> {
        let base = http::Uri::try_from(settings.base.as_str().trim_end_matches('/'))
            .map_err(|error| connection_error(settings.base.as_str(), error))?;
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
    pub async fn get<T>(&self, path: &str) -> Result<ForgeResponse<T>, ForgeError>
    where
        T: DeserializeOwned + Send + Sync + 'static,
    {
        let session = self.load_session().await?;
        // `acquire` fails only on a closed semaphore, and this one is never closed.
        let slot = self.slots.acquire().await;
        if let Some(until) = self.budget().throttled_until(self.now()) {
            return Ok(ForgeResponse::not_sent(ReadFailure::Throttled { until }));
        }
        if self.budget().is_rejected(self.now()) {
            return Ok(ForgeResponse::not_sent(ReadFailure::Denied { status: 401 }));
        }

        let cached = lock(&self.etags).get::<T>(session.serial, path);
        let mut headers = HeaderMap::new();
        headers.insert(header::ACCEPT, HeaderValue::from_static("application/vnd.github+json"));
        if let Some(cached) = &cached {
            let (name, value) = cached.validator.header(self.now());
            headers.insert(name, value);
        }

        // octocrab's methods with a leading underscore are public. They return the raw response.
        let result = match session.authorized_client().await {
            Ok(octocrab) => octocrab._get_with_headers(path, Some(headers)).await,
            Err(error) => Err(error),
        };
        let (head, body) = match result {
            Ok(response) => response.into_parts(),
            Err(error) => return self.classify_error(path, error),
        };
        // The transport has already buffered the body.
        let body = body.collect().await.map_err(|error| connection_error(path, error))?.to_bytes();

        if let Some(until) = self.update_budget(head.status, &head.headers, &body) {
            return Ok(ForgeResponse::throttled(until));
        }

        let status = head.status.as_u16();
        Ok(match status {
            200 => {
                let value = Arc::new(parse_body(path, &body)?);
                let page = Page { value, has_next: has_next_page(&head.headers) };
                self.cache_page(&session, path, &head.headers, &page);
                ForgeResponse::Found { page, is_modified: true }
            }
            304 => match cached {
                Some(cached) if cached.validator.is_about_other_release(&head.headers) => {
                    // The request asked whether the release has changed since a date. GitHub also
                    // answers 304 if an older release is now at this path, as it can be at
                    // `releases/latest`. So ask again without a condition.
                    lock(&self.etags).forget(session.serial, path);
                    drop(slot);
                    // An async function can call itself only through a box.
                    return Box::pin(self.get(path)).await;
                }
                Some(CachedPage { page, .. }) => ForgeResponse::Found { page, is_modified: false },
                None => ForgeResponse::from_status(status),
            },
            404 => {
                lock(&self.etags).forget(session.serial, path);
                ForgeResponse::Missing
            }
            301 | 302 | 307 | 308 => {
                ForgeResponse::Moved(redirected_repository_id(&head.headers, &self.settings.base))
            }
            _ => ForgeResponse::from_status(status),
        })
    }

    /// Caches a page if its response has an ETag, and otherwise drops the previous one.
    fn cache_page<T>(&self, session: &Session, path: &str, headers: &HeaderMap, page: &Page<T>)
    where
        T: Send + Sync + 'static,
    {
        let mut etags = lock(&self.etags);
        match Validator::from_response(path, headers, self.now()) {
            Some(validator) => etags.put(session.serial, path, validator, page),
            None => etags.forget(session.serial, path),
        }
    }

    /// Drops the cached responses whose path begins with `prefix`.
    pub(super) fn forget_with_prefix(&self, prefix: &str) {
        lock(&self.etags).forget_with_prefix(prefix);
    }

    /// Sends one GET, or one POST if there is a body, without caching or retries. Every rate limit
    /// is reported as 429.
    pub(super) async fn send_uncached(
        &self,
        path: &str,
        body: Option<&Value>,
    ) -> Result<JsonResponse, ForgeError> {
        let session = self.load_session().await?;
        let _slot = self.slots.acquire().await;
        if let Some(until) = self.budget().throttled_until(self.now()) {
            return Ok(rate_limited(until));
        }

        let response = match get_or_post(&session, path, body).await {
            Ok(response) => response,
            Err(error) => return Ok(token_failure(&self.classify_error(path, error)?)),
        };
        match self.update_budget(response.status(), response.headers(), response.body()) {
            Some(until) => Ok(rate_limited(until)),
            None => Ok(JsonResponse::parse(response.status().as_u16(), response.body())),
        }
    }

    /// Records a response in the budget. If it is a rate limit, returns when that ends.
    fn update_budget(
        &self,
        status: StatusCode,
        headers: &HeaderMap,
        body: &[u8],
    ) -> Option<Timestamp> {
        let now = self.now();
        let mentions_limit = mentions_limit(body);
        lock(&self.budget).record_response(status, headers, mentions_limit, now)
    }

    /// Returns the session for the current credential, and starts a new one if it has changed.
    async fn load_session(&self) -> Result<Arc<Session>, ForgeError> {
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
            .map_err(|error| connection_error(self.settings.base.as_str(), error))?;
        let session = Arc::new(session);

        if current.replace(session.clone()).is_some() {
            tracing::info!("GitHub's credential has changed");
            lock(&self.budget).reset_for_new_token();
            lock(&self.etags).forget_other_credentials(serial);
        }
        Ok(session)
    }

    /// Classifies a request that got no response. The result is a [`ForgeResponse`] only if GitHub
    /// refused the installation token that the request needed.
    fn classify_error<T>(
        &self,
        path: &str,
        error: octocrab::Error,
    ) -> Result<ForgeResponse<T>, ForgeError> {
        let path = path.to_owned();
        let octocrab::Error::Service { source, .. } = error else {
            // This includes a malformed token response. Drop octocrab's error, which may quote it.
            let problem = "octocrab cannot use it";
            return Err(ForgeError::Unreadable { path, problem });
        };

        let error = match source.downcast::<TransportError>() {
            Ok(error) => *error,
            Err(source) => return Err(ForgeError::Transport { path, source }),
        };
        match error {
            TransportError::Connection(source) => Err(ForgeError::Transport { path, source }),
            TransportError::Deadline => {
                Err(ForgeError::Deadline { path, timeout: self.settings.timeout })
            }
            TransportError::TooLarge => {
                Err(ForgeError::TooLarge { path, limit: self.settings.size_limit })
            }
            TransportError::Token { status, headers, mentions_limit } => {
                // A rate limit on the token request delays this client too, but its quota headers
                // are the App's, not the installation's.
                let now = self.now();
                let mut budget = lock(&self.budget);
                let installation_quota = budget.quota(now);
                let wait = budget.record_response(status, &headers, mentions_limit, now);
                budget.set_quota(installation_quota);

                // A 404 here means that the installation is gone, not that the resource is missing.
                Ok(match wait {
                    Some(until) => ForgeResponse::throttled(until),
                    None => ForgeResponse::from_status(status.as_u16()),
                })
            }
        }
    }
}

impl fmt::Debug for ForgeClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ForgeClient").field("settings", &self.settings).finish_non_exhaustive()
    }
}

async fn get_or_post(
    session: &Session,
    path: &str,
    body: Option<&Value>,
) -> Result<http::Response<Bytes>, octocrab::Error> {
    let octocrab = session.authorized_client().await?;
    let response = if body.is_some() {
        octocrab._post(path, body).await?
    } else {
        octocrab._get(path).await?
    };

    let (head, body) = response.into_parts();
    Ok(http::Response::from_parts(head, body.collect().await?.to_bytes()))
}

fn rate_limited(until: Timestamp) -> JsonResponse {
    JsonResponse { status: 429, body: json!({ "message": format!("rate limit until {until:.0}") }) }
}

/// The response to report for a request that got no installation token.
fn token_failure(refusal: &ForgeResponse<()>) -> JsonResponse {
    match *refusal {
        ForgeResponse::Unknown { failure: ReadFailure::Denied { status }, .. } => {
            JsonResponse { status, body: Value::Null }
        }
        _ => JsonResponse { status: 503, body: json!({ "message": "no installation token" }) },
    }
}

fn connection_error(path: &str, source: impl Into<tower::BoxError>) -> ForgeError {
    ForgeError::Transport { path: path.to_owned(), source: source.into() }
}

/// Parses a body. serde_json's message is dropped, because it quotes the response.
fn parse_body<T: DeserializeOwned>(path: &str, body: &[u8]) -> Result<T, ForgeError> {
    serde_json::from_slice(body).map_err(|error| {
        let problem = match error.classify() {
            serde_json::error::Category::Data => "its fields are not those GitHub documents",
            serde_json::error::Category::Eof => "it ends in the middle",
            _ => "it is not JSON",
        };
        ForgeError::Unreadable { path: path.to_owned(), problem }
    })
}

/// Locks a mutex even if it is poisoned. The guarded values stay consistent if a holder panics.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
