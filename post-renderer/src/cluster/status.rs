//! The `Status` object in the API server's error responses.

use belay_connect::{
    not_found::{Missing, Requested},
    redact::one_line,
};
use serde::Deserialize;

use super::error::InvalidResponse;

/// How much of a response that is not a `Status`, such as a proxy's page, is shown.
const MAX_SHOWN_BYTES: usize = 200;

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Status {
    kind: String,
    pub(super) message: String,
}

impl Status {
    /// Parses an error response. If it is not a `Status`, the start of the body becomes the
    /// message.
    pub(super) fn parse(body: &[u8]) -> Self {
        let status: Self = serde_json::from_slice(body).unwrap_or_default();
        if status.kind == "Status" && !status.message.is_empty() {
            return Self { message: one_line(&status.message), ..status };
        }

        let text = String::from_utf8_lossy(&body[..body.len().min(MAX_SHOWN_BYTES)]);
        Self { message: one_line(text.trim()), ..Self::default() }
    }
}

/// Checks that a 404 is the API server's `NotFound` for this object. Otherwise a proxy's 404 page
/// would look like a first install.
pub(super) fn check_not_found(
    resource: &str,
    name: &str,
    body: &[u8],
) -> Result<(), InvalidResponse> {
    let requested = Requested { namespace: None, resource, name: Some(name) };
    let status = serde_json::from_slice(body).unwrap_or_default();
    if requested.find_missing(&status) == Some(Missing::Object) {
        return Ok(());
    }
    Err(InvalidResponse::ForeignNotFound(Status::parse(body).message))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_servers_message_becomes_one_line_of_limited_length() {
        let long = format!("{{\"kind\":\"Status\",\"message\":\"a\\nb{}\"}}", "c".repeat(10_000));
        let message = Status::parse(long.as_bytes()).message;
        assert!(message.starts_with("a b") && message.len() == 500, "{message}");
        let page = format!("<html>\n{}", "d".repeat(10_000));
        assert_eq!(Status::parse(page.as_bytes()).message.len(), 200);
    }
}
