//! Sends requests to one API server and returns the raw status and body.

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use belay_connect::{Overrides, Proxy, Transport};
use belay_render_rules::FetchError;
use bytes::Bytes;
use http::{Request, StatusCode, header};
use http_body_util::{BodyExt as _, LengthLimitError, Limited};
use jiff::{Timestamp, fmt::rfc2822::DateTimeParser};
use kube::client::Body;
use secrecy::{ExposeSecret, SecretString};
use tower::ServiceExt as _;

use crate::cluster::{ConfigError, Destination};

const USER_AGENT: &str = concat!("belay/", env!("CARGO_PKG_VERSION"));

/// Size limit of a response. By default etcd stores objects of at most 1.5 MiB, and their JSON is
/// not much larger.
const MAX_RESPONSE_MIB: usize = 8;
const MAX_RESPONSE_BYTES: usize = MAX_RESPONSE_MIB * 1024 * 1024;

/// What the API server has answered, whether or not the request succeeded.
pub(super) struct ApiResponse {
    pub(super) status: StatusCode,
    pub(super) body: Bytes,
}

/// A client for one API server and one identity.
#[derive(Clone)]
pub struct Cluster {
    service: Transport,
    pub(super) server: String,
    /// Kept only to remove it from error responses.
    token: Option<SecretString>,
    /// The `Date` of the first response.
    first_response_time: Arc<OnceLock<Timestamp>>,
}

impl Cluster {
    /// Builds the client without sending a request. This runs the kubeconfig's credential plugin,
    /// if there is one. Requests are retried for up to `retry_for`.
    ///
    /// # Errors
    ///
    /// Fails if the configured credentials, certificates or proxy are unusable.
    pub fn new(destination: &Destination, retry_for: Duration) -> Result<Self, ConfigError> {
        let server = destination.server.value.clone();
        let client_error = |cause| ConfigError::Client { server: server.clone(), cause };
        let proxy = Proxy::choose(
            &destination.config,
            &Overrides::default(),
            &belay_connect::read_environment(),
        )
        .map_err(|error| client_error(format!("{error}; {}", error.hint).into()))?;

        let options = belay_connect::TransportOptions {
            agent: USER_AGENT,
            proxy,
            retry_for,
            uses_http2: true,
        };
        let service =
            belay_connect::build_transport(&destination.config, options).map_err(client_error)?;
        let token = destination.config.auth_info.token.clone();
        Ok(Self { service, server, token, first_response_time: Arc::default() })
    }

    /// When this run began to read, by the API server's clock. The operator compares that with
    /// times from the cluster, and the clock of the machine that runs Helm may be wrong.
    pub(crate) fn time_of_reading(&self) -> Option<Timestamp> {
        self.first_response_time.get().copied()
    }

    /// Returns the status and the whole body. An HTTP error status is not an `Err`.
    pub(super) async fn get(
        &self,
        path: &str,
        accept: &'static str,
    ) -> Result<ApiResponse, FetchError> {
        self.send(Request::get(path).header(header::ACCEPT, accept), Body::empty()).await
    }

    pub(super) async fn send(
        &self,
        request: http::request::Builder,
        body: Body,
    ) -> Result<ApiResponse, FetchError> {
        let request = request.body(body).map_err(|error| self.unreachable_error(&error))?;
        let response = self.service.clone().oneshot(request).await;
        let response = response.map_err(|error| self.unreachable_error(error.as_ref()))?;
        if let Some(date) = response.headers().get(header::DATE)
            && let Ok(time) = DateTimeParser::new().parse_timestamp(date.as_bytes())
        {
            self.first_response_time.get_or_init(|| time);
        }

        let status = response.status();
        let body = Limited::new(response.into_body(), MAX_RESPONSE_BYTES);
        let body = body.collect().await.map_err(|error| {
            if error.is::<LengthLimitError>() {
                return self.server_error(&format!(
                    "gave an answer that is larger than {MAX_RESPONSE_MIB} MiB, too large \
                     for an object"
                ));
            }
            self.unreachable_error(error.as_ref())
        })?;
        let body = body.to_bytes();
        if status == StatusCode::OK {
            return Ok(ApiResponse { status, body });
        }

        // Error responses are shown to the user, and may quote the token.
        Ok(ApiResponse { status, body: self.without_token(body) })
    }

    fn without_token(&self, body: Bytes) -> Bytes {
        let Some(token) = self.token.as_ref().map(ExposeSecret::expose_secret) else { return body };
        if token.is_empty() || memchr::memmem::find(&body, token.as_bytes()).is_none() {
            return body;
        }
        String::from_utf8_lossy(&body).replace(token, "[redacted]").into()
    }
}
