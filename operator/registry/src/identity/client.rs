//! Requests to the clouds' token services. Errors never quote a token.

use std::time::Duration;

use belay_clock::Clock;
use belay_connect::Environment;
use http::header::CONTENT_TYPE;
use reqwest::{Client, RequestBuilder};
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::error::TokenError;
use crate::{
    HostPolicy, RegistrySettings,
    support::{body, credential_file, egress},
};

/// The size limit of a response.
const MAX_BYTES: usize = 256 << 10;
/// An error code has fewer bytes than this.
const ERROR_CODE_LIMIT: usize = 50;

/// The HTTP clients and the environment with which tokens are fetched.
pub(super) struct TokenClient {
    /// The client for the node's agent or metadata server, which a proxy cannot reach.
    pub(super) local: Client,
    /// The client for the cloud's APIs. It skips the address check, because private endpoints have
    /// private addresses.
    pub(super) remote: Client,
    /// The client for a registry that takes part in the exchange. A tenant chooses the registry, so
    /// its address is checked.
    pub(super) registries: Client,
    pub(super) hosts: HostPolicy,
    pub(super) clock: Clock,
    environment: Environment,
    timeout: Duration,
}

impl TokenClient {
    pub(super) fn new(
        environment: Environment,
        settings: &RegistrySettings,
        registries: Client,
    ) -> Result<Self, egress::SetupError> {
        Ok(Self {
            local: egress::builder(&settings.ca, None)?.no_proxy().build()?,
            remote: egress::builder(&settings.ca, settings.proxy.as_ref())?.build()?,
            registries,
            hosts: settings.hosts.clone(),
            clock: settings.clock.clone(),
            environment,
            // An exchange takes up to two requests, and the image check needs time too.
            timeout: settings.timeout / 3,
        })
    }

    /// Returns an environment variable of the pod. An empty one counts as missing.
    pub(super) fn variable(&self, name: &'static str) -> Result<&str, TokenError> {
        match self.environment.get(name) {
            Some(value) if !value.is_empty() => Ok(value),
            _ => Err(TokenError::NoVariable(name)),
        }
    }

    /// Reads the token from the file that `variable` names. The kubelet rotates the file.
    pub(super) async fn read_token_file(
        &self,
        variable: &'static str,
    ) -> Result<String, TokenError> {
        let path = self.variable(variable)?;
        match credential_file::read(path.as_ref()).await {
            Ok(text) if text.is_empty() => {
                Err(TokenError::EmptyFile { variable, path: path.to_owned() })
            }
            Ok(text) => Ok(text),
            Err(error) => {
                Err(TokenError::UnreadableFile { variable, path: path.to_owned(), error })
            }
        }
    }

    /// Sends a request and returns the body of a successful response. `service` names the server in
    /// errors.
    pub(super) async fn send(
        &self,
        service: &str,
        request: RequestBuilder,
    ) -> Result<String, TokenError> {
        let response = request.timeout(self.timeout).send().await.map_err(|error| {
            TokenError::Transport { service: service.to_owned(), error: error.without_url() }
        })?;

        let (head, body) = http::Response::from(response).into_parts();
        // A body that is too large or breaks off counts as empty. A refusal then still has its
        // status, and a success has no token.
        let bytes = body::read(body, MAX_BYTES).await.unwrap_or_default();
        let text = String::from_utf8_lossy(&bytes).into_owned();
        if head.status.is_success() {
            return Ok(text);
        }

        Err(TokenError::Refused {
            service: service.to_owned(),
            status: head.status.as_u16(),
            code: error_code(&text),
        })
    }

    pub(super) async fn send_for_json<T: DeserializeOwned>(
        &self,
        service: &str,
        request: RequestBuilder,
    ) -> Result<T, TokenError> {
        let text = self.send(service, request).await?;
        serde_json::from_str(&text).map_err(|_| no_token(service))
    }
}

pub(super) fn no_token(service: &str) -> TokenError {
    TokenError::NoToken { service: service.to_owned() }
}

pub(super) fn with_form(request: RequestBuilder, pairs: &[(&str, &str)]) -> RequestBuilder {
    let body = form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish();
    request.header(CONTENT_TYPE, "application/x-www-form-urlencoded").body(body)
}

/// Returns the text of an XML element. The elements that Belay reads contain only letters or
/// base64, so no unescaping is needed.
pub(super) fn xml_element<'x>(xml: &'x str, name: &str) -> Option<&'x str> {
    let (_, rest) = xml.split_once(&format!("<{name}>"))?;
    let (text, _) = rest.split_once(&format!("</{name}>"))?;
    Some(text.trim())
}

/// Extracts the code from an error response, such as `AccessDenied`.
fn error_code(text: &str) -> Option<String> {
    let json: Value = serde_json::from_str(text).unwrap_or_default();
    let in_json = ["/__type", "/error", "/errors/0/code"]
        .iter()
        .find_map(|pointer| json.pointer(pointer)?.as_str());
    let code = in_json.or_else(|| xml_element(text, "Code"))?;
    // AWS may put a namespace before the code: `com.amazonaws.ecr#AccessDenied`.
    let code = code.rsplit('#').next()?;

    // Anything but a short word might quote a token.
    let is_word = code.len() < ERROR_CODE_LIMIT
        && code.bytes().all(|byte| byte.is_ascii_alphabetic() || byte == b'_');
    if is_word { Some(code.to_owned()) } else { None }
}
