//! Builds HTTP responses.

use bytes::Bytes;
use http::{HeaderValue, Response, StatusCode, header};
use http_body_util::Full;

pub(super) type HttpResponse = Response<Full<Bytes>>;

const PLAIN_TEXT: &str = "text/plain; charset=utf-8";

/// Builds a response with one line of text.
pub(super) fn text(status: StatusCode, text: &str) -> HttpResponse {
    // An error message may contain newlines.
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    body(status, PLAIN_TEXT, text + "\n")
}

/// Builds a response that must not be cached or sniffed.
pub(super) fn body(
    status: StatusCode,
    content_type: &'static str,
    body: impl Into<Bytes>,
) -> HttpResponse {
    let mut response = Response::new(Full::new(body.into()));
    *response.status_mut() = status;

    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));

    response
}

/// Builds the 404 response. It is always the same, so it does not reveal why a page is missing.
pub(super) fn not_found() -> HttpResponse {
    text(StatusCode::NOT_FOUND, "not found")
}

/// Adds a header.
pub(super) fn with_header(
    mut response: HttpResponse,
    name: header::HeaderName,
    value: &'static str,
) -> HttpResponse {
    response.headers_mut().insert(name, HeaderValue::from_static(value));
    response
}
