//! Requests to the clouds' token services. Errors never quote a token.

use std::time::Duration;

use belay_connect::{Environment, error_chain};
use http::header::CONTENT_TYPE;
use reqwest::{Client, RequestBuilder};
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::{Clock, body, credential_file, egress, registry::Settings};

const MAX_BYTES: usize = 256 << 10;

pub(super) struct Calls {
    /// For the node's agent or metadata server, which a proxy cannot reach.
    pub(super) local: Client,
    /// For the cloud's APIs. It skips the address check, because private endpoints have private
    /// addresses.
    pub(super) remote: Client,
    pub(super) clock: Clock,
    environment: Environment,
    timeout: Duration,
}

impl Calls {
    pub(super) fn new(
        environment: Environment,
        settings: &Settings,
    ) -> Result<Self, egress::SetupError> {
        Ok(Self {
            local: egress::builder(&settings.ca, None)?.no_proxy().build()?,
            remote: egress::builder(&settings.ca, settings.proxy.as_ref())?.build()?,
            clock: settings.clock.clone(),
            environment,
            timeout: settings.timeout / 3,
        })
    }

    pub(super) fn variable(&self, name: &str) -> Result<&str, String> {
        let value = self.environment.get(name).filter(|value| !value.is_empty());
        value.map(String::as_str).ok_or_else(|| {
            format!(
                "the pod has no {name}; bind an identity to its ServiceAccount, then restart it"
            )
        })
    }

    /// Reads the token from the file that `variable` names. The kubelet rotates the file.
    pub(super) async fn token_in(&self, variable: &str) -> Result<String, String> {
        let path = self.variable(variable)?;
        match credential_file::read(path.as_ref()).await {
            Ok(text) if text.is_empty() => Err(format!("{variable} names the empty file {path}")),
            Ok(text) => Ok(text),
            Err(error) => Err(format!("read {path}, which {variable} names: {error}")),
        }
    }

    pub(super) async fn text(
        &self,
        service: &str,
        request: RequestBuilder,
    ) -> Result<String, String> {
        let answer = request.timeout(self.timeout).send().await;
        let answer = answer
            .map_err(|error| format!("ask {service}: {}", error_chain(&error.without_url())))?;
        let (head, body) = http::Response::from(answer).into_parts();
        let bytes = body::read(body, MAX_BYTES).await.unwrap_or_default();
        let text = String::from_utf8_lossy(&bytes).into_owned();
        if head.status.is_success() {
            return Ok(text);
        }
        let code = error_code(&text).map(|code| format!(" ({code})")).unwrap_or_default();
        Err(format!("{service} answered {}{code}", head.status.as_u16()))
    }

    pub(super) async fn json<T: DeserializeOwned>(
        &self,
        service: &str,
        request: RequestBuilder,
    ) -> Result<T, String> {
        serde_json::from_str(&self.text(service, request).await?).map_err(|_| no_token(service))
    }
}

pub(super) fn no_token(service: &str) -> String {
    format!("the answer of {service} holds no token")
}

pub(super) fn form(request: RequestBuilder, pairs: &[(&str, &str)]) -> RequestBuilder {
    let body = form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish();
    request.header(CONTENT_TYPE, "application/x-www-form-urlencoded").body(body)
}

/// Returns the text of an XML element. The elements that Belay reads contain only letters or
/// base64, so no unescaping is needed.
pub(super) fn element<'x>(xml: &'x str, name: &str) -> Option<&'x str> {
    Some(xml.split_once(&format!("<{name}>"))?.1.split_once(&format!("</{name}>"))?.0.trim())
}

/// Extracts the code from an error response, such as `AccessDenied`.
fn error_code(text: &str) -> Option<String> {
    let json: Value = serde_json::from_str(text).unwrap_or_default();
    let named =
        ["/__type", "/error", "/errors/0/code"].iter().find_map(|at| json.pointer(at)?.as_str());
    let code = named.or_else(|| element(text, "Code"))?.rsplit('#').next()?;
    (code.len() < 50 && code.bytes().all(|one| one.is_ascii_alphabetic() || one == b'_'))
        .then(|| code.to_owned())
}
