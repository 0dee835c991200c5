//! One request to one webhook.
//!
//! Whoever knows the address of a chat webhook can post to it, so no error contains any part of
//! it.

use std::{io, path::PathBuf, str::FromStr, sync::Arc, time::Duration};

use belay_connect::error_chain;
use http::{StatusCode, header::CONTENT_TYPE};
use jiff::Timestamp;
use reqwest::Url;
use tracing::{Dispatch, instrument::WithSubscriber as _};

use super::signature::SigningKeys;
use crate::{
    credential_file,
    egress::{Proxy, RefusedPassword, is_proxy_refusal},
    registry::{HostPolicy, HostRefusal},
    retry_after,
};

pub(super) struct Webhook {
    pub(super) name: String,
    folder: PathBuf,
    hosts: Arc<HostPolicy>,
    http: reqwest::Client,
    proxy: Option<Proxy>,
}

/// The content of a webhook's Secret.
pub(super) struct WebhookSecret {
    url: Url,
    /// Without keys, messages are not signed.
    keys: Option<SigningKeys>,
}

/// Why a message was not delivered.
pub(super) struct PostFailure {
    pub(super) cause: String,
    /// The receiver refused the message, and would do so again.
    pub(super) is_final: bool,
    pub(super) retry_after: Duration,
}

impl PostFailure {
    fn temporary(cause: String) -> Self {
        Self { cause, is_final: false, retry_after: Duration::ZERO }
    }

    /// Further attempts with a refused password could lock the account.
    fn refused_by_proxy() -> Self {
        let cause = "the proxy has refused the password (407); correct proxy.credentialsSecret and \
                     restart the operator, or have the proxy allow the webhook's host";
        Self { cause: cause.to_owned(), is_final: true, retry_after: Duration::ZERO }
    }

    /// Classifies a response with an error status. Its body is never read, because that may be
    /// endless, or repeat the address.
    fn from_response(response: &reqwest::Response) -> Self {
        let status = response.status();
        if status == StatusCode::PROXY_AUTHENTICATION_REQUIRED {
            return Self::refused_by_proxy();
        }

        let is_final = !status.is_server_error() && !matches!(status.as_u16(), 408 | 429);
        let hint = match status.as_u16() {
            400 | 413 => {
                "; it may not take this format: try the webhook's format text, or teams for \
                 Microsoft Teams"
            }
            _ if is_final => "; check the Secret's url, and its key if the receiver needs one",
            _ => "",
        };

        let retry_after = retry_after::until_reset(response.headers())
            .or_else(|| retry_after::in_headers(response.headers(), Timestamp::now()));
        Self {
            cause: format!("the receiver answered {status}{hint}"),
            is_final,
            retry_after: retry_after.unwrap_or_default(),
        }
    }
}

/// Why a request got no response.
#[derive(Debug, thiserror::Error)]
enum SendError {
    #[error(transparent)]
    Http(#[from] reqwest::Error),
    #[error(transparent)]
    RefusedPassword(#[from] RefusedPassword),
}

/// Why a webhook's Secret cannot be used.
#[derive(Debug, thiserror::Error)]
pub(super) enum SecretError {
    #[error("read {}: {cause}; the Secret must exist and have url", path.display())]
    Unreadable { path: PathBuf, cause: io::Error },
    #[error("the Secret's url is invalid: {0}")]
    InvalidUrl(<Url as FromStr>::Err),
    #[error("the Secret's url {0}")]
    RefusedUrl(&'static str),
    #[error(
        "the Secret's key is invalid: expected 24 to 64 bytes in base64, as from \
         `openssl rand -base64 32`"
    )]
    InvalidKey,
}

impl Webhook {
    pub(super) fn new(
        folder: PathBuf,
        hosts: Arc<HostPolicy>,
        http: reqwest::Client,
        proxy: Option<Proxy>,
    ) -> Self {
        let name = folder.file_name().unwrap_or_default().to_string_lossy().into_owned();
        Self { name, folder, hosts, http, proxy }
    }

    /// Reads the webhook's address and keys. This happens before each attempt, so a Secret can be
    /// corrected or replaced without a restart.
    pub(super) async fn read_secret(&self) -> Result<WebhookSecret, SecretError> {
        let url: Url = self.read_file("url").await?.parse().map_err(SecretError::InvalidUrl)?;
        self.hosts.check(&url).map_err(|refusal| refused_url(&refusal))?;

        let keys = match self.read_file("key").await {
            Ok(text) => Some(SigningKeys::parse(&text).ok_or(SecretError::InvalidKey)?),
            Err(SecretError::Unreadable { cause, .. })
                if cause.kind() == io::ErrorKind::NotFound =>
            {
                None
            }
            Err(error) => return Err(error),
        };
        Ok(WebhookSecret { url, keys })
    }

    async fn read_file(&self, file: &str) -> Result<String, SecretError> {
        let path = self.folder.join(file);
        let text = credential_file::read(&path).await;
        text.map_err(|cause| SecretError::Unreadable { path, cause })
    }

    pub(super) async fn post(&self, id: &str, body: &str) -> Result<(), PostFailure> {
        let WebhookSecret { url, keys } =
            self.read_secret().await.map_err(|error| PostFailure::temporary(error.to_string()))?;

        let timestamp = Timestamp::now().as_second();
        let mut request = self
            .http
            .post(url.clone())
            .header(CONTENT_TYPE, "application/json")
            .header("webhook-id", id)
            .header("webhook-timestamp", timestamp)
            .body(body.to_owned());
        if let Some(keys) = keys {
            request = request.header("webhook-signature", keys.sign(id, timestamp, body));
        }

        // The HTTP and TLS libraries would log the host.
        let sending = async { Ok(request.send().with_subscriber(Dispatch::none()).await?) };
        let response = match &self.proxy {
            Some(proxy) => proxy.send(&url, sending, reqwest::Response::status).await,
            None => sending.await,
        };
        match response {
            Ok(response) if response.status().is_success() => Ok(()),
            Ok(response) => Err(PostFailure::from_response(&response)),
            Err(SendError::Http(error)) if !is_proxy_refusal(&error) => {
                Err(PostFailure::temporary(describe_without_host(error, &url)))
            }
            Err(_) => Err(PostFailure::refused_by_proxy()),
        }
    }
}

fn refused_url(refusal: &HostRefusal) -> SecretError {
    SecretError::RefusedUrl(match refusal {
        HostRefusal::NoTls { .. } => {
            "has no TLS: use https, or name it in --allow-host as http://HOST:PORT"
        }
        HostRefusal::InvalidUrl => "must begin with https:// and have no user or password",
        _ => "has a private address or a port that is not allowed: name it in --allow-host",
    })
}

/// Describes a request that got no response. The word `HOST` takes the place of the host's name.
fn describe_without_host(error: reqwest::Error, url: &Url) -> String {
    if let Some(refusal) = HostRefusal::find_in(&error) {
        return refused_url(refusal).to_string();
    }

    // TLS errors name the host.
    error_chain(&error.without_url()).replace(url.host_str().unwrap_or("HOST"), "HOST")
}
