//! The innermost tower service. It sends one request, with a timeout and a size limit.
//!
//! octocrab sends requests of its own for installation tokens, and reads their responses without a
//! limit. At this layer, the limits cover those too.

use std::{
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use belay_clock::Clock;
use bytes::Bytes;
use futures::future::BoxFuture;
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode, header};
use http_body_util::Full;
use jsonwebtoken::{Algorithm, EncodingKey, Header};
use octocrab::{OctoBody, service::middleware::reqwest_connector::ReqwestConnector};
use serde_json::json;
use tower::{BoxError, Service};

use crate::{
    body::{self, BodyError},
    egress::{Proxy, RefusedPassword, USER_AGENT},
    json_object::JsonObject,
};

/// GitHub advises to backdate a JWT by a minute, in case the two clocks differ.
const JWT_BACKDATE_SECONDS: i64 = 60;
/// GitHub's limit for a JWT is ten minutes. Belay counts them from the backdated time.
const JWT_LIFETIME_SECONDS: i64 = 600;

/// Signs requests as the App. octocrab would use the node's clock, and GitHub rejects the JWT if
/// that is a minute fast.
pub(crate) struct AppSigner {
    pub(crate) app: u64,
    pub(crate) key: EncodingKey,
    pub(crate) clock: Clock,
}

impl AppSigner {
    /// Returns an `Authorization` header with a new JWT.
    fn sign_bearer_token(&self) -> Result<HeaderValue, BoxError> {
        let issued_at = self.clock.now().as_second() - JWT_BACKDATE_SECONDS;
        let expires_at = issued_at + JWT_LIFETIME_SECONDS;
        let claims = json!({ "iss": self.app, "iat": issued_at, "exp": expires_at });

        let jwt = jsonwebtoken::encode(&Header::new(Algorithm::RS256), &claims, &self.key)?;
        let mut value = HeaderValue::try_from(format!("Bearer {jwt}"))?;
        value.set_sensitive(true);
        Ok(value)
    }
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum TransportError {
    #[error("send the request")]
    Connection(#[source] Box<dyn std::error::Error + Send + Sync>),
    #[error("wait for the whole answer")]
    Deadline,
    #[error("read an answer that is too large")]
    TooLarge,
    /// GitHub refused to issue the installation token that the request needs.
    #[error("fetch an installation token")]
    Token { status: StatusCode, headers: HeaderMap, mentions_limit: bool },
}

impl From<RefusedPassword> for TransportError {
    fn from(error: RefusedPassword) -> Self {
        Self::Connection(error.into())
    }
}

/// Sends requests through a [`reqwest::Client`].
#[derive(Clone)]
pub(crate) struct LimitedTransport {
    pub(crate) inner: ReqwestConnector,
    pub(crate) base: reqwest::Url,
    pub(crate) proxy: Option<Proxy>,
    pub(crate) timeout: Duration,
    pub(crate) size_limit: usize,
    pub(crate) signer: Option<Arc<AppSigner>>,
}

impl Service<Request<OctoBody>> for LimitedTransport {
    type Response = Response<Full<Bytes>>;
    type Error = TransportError;
    type Future = BoxFuture<'static, Result<Self::Response, TransportError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), TransportError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<OctoBody>) -> Self::Future {
        let mut transport = self.clone();
        Box::pin(async move {
            let timeout = transport.timeout;
            let response = tokio::time::timeout(timeout, transport.send(request)).await;
            response.unwrap_or(Err(TransportError::Deadline))
        })
    }
}

impl LimitedTransport {
    async fn send(
        &mut self,
        mut request: Request<OctoBody>,
    ) -> Result<Response<Full<Bytes>>, TransportError> {
        let headers = request.headers_mut();
        headers.insert(header::USER_AGENT, HeaderValue::from_static(USER_AGENT));
        headers.insert(header::ACCEPT_ENCODING, HeaderValue::from_static("gzip"));
        // GitHub refuses a version whose support has ended. Without one, each server answers with
        // its default, and the fields that Belay reads are the same in all.
        headers.remove("x-github-api-version");

        // octocrab signs a token request itself, with the node's clock, so that signature is
        // replaced. A request of the App itself, and not of an installation, has none yet.
        let is_token_request =
            request.method() == Method::POST && request.uri().path().ends_with("/access_tokens");
        let needs_signature =
            is_token_request || !request.headers().contains_key(header::AUTHORIZATION);
        if needs_signature && let Some(signer) = &self.signer {
            let bearer = signer.sign_bearer_token().map_err(TransportError::Connection)?;
            request.headers_mut().insert(header::AUTHORIZATION, bearer);
        }

        let sending = async { self.inner.call(request).await.map_err(connection_error) };
        let response = match &self.proxy {
            Some(proxy) => proxy.send(&self.base, sending, Response::status).await?,
            None => sending.await?,
        };
        let (head, body) = response.into_parts();
        let body = match body::read(body, self.size_limit).await {
            // A 304 may repeat the header, but has no body.
            Ok(body) if body::is_gzip(&head.headers) && !body.is_empty() => {
                body::gunzip(&body, self.size_limit).map_err(|error| match error {
                    BodyError::TooLarge => TransportError::TooLarge,
                    BodyError::Broken(error) => TransportError::Connection(error.into()),
                })?
            }
            Ok(body) => body,
            Err(BodyError::TooLarge) => return Err(TransportError::TooLarge),
            Err(BodyError::Broken(error)) => return Err(connection_error(error)),
        };

        if is_token_request && !head.status.is_success() {
            return Err(TransportError::Token {
                status: head.status,
                headers: head.headers,
                mentions_limit: mentions_limit(&body),
            });
        }
        Ok(Response::from_parts(head, Full::new(body)))
    }
}

/// Whether an error body mentions a rate limit. GitHub's documentation says to check the message.
pub(crate) fn mentions_limit(body: &[u8]) -> bool {
    #[derive(serde::Deserialize)]
    struct Message {
        message: String,
    }

    serde_json::from_slice::<JsonObject<Message>>(body)
        .is_ok_and(|JsonObject(error)| error.message.to_ascii_lowercase().contains("rate limit"))
}

/// Converts an error of octocrab. It keeps only the cause, because octocrab prints a backtrace.
fn connection_error(error: octocrab::Error) -> TransportError {
    TransportError::Connection(match error {
        octocrab::Error::Reqwest { source, .. } => Box::new(source.without_url()),
        other => Box::new(other),
    })
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::mentions_limit;

    #[rstest]
    #[case(r#"{"message":"You have exceeded a secondary rate limit. Please wait"}"#, true)]
    #[case(r#"{"message":"API Rate Limit exceeded for user"}"#, true)]
    #[case(r#"{"message":"Resource protected by organization SAML enforcement."}"#, false)]
    #[case(r#"{"documentation_url":"https://docs/rate limit"}"#, false)]
    #[case(r#"{"message":7}"#, false)]
    #[case("rate limit", false)]
    fn a_rate_limit_is_recognised_only_in_the_message(#[case] body: &str, #[case] expected: bool) {
        assert_eq!(mentions_limit(body.as_bytes()), expected);
    }
}
