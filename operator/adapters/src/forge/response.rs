//! GitHub's response to one request.

use std::sync::Arc;

use http::{HeaderMap, header};
use jiff::Timestamp;

use super::{ForgeError, ReadFailure};

/// One page of a response.
#[derive(Debug, PartialEq, Eq)]
pub struct Page<T> {
    pub value: Arc<T>,
    /// Whether another page follows.
    pub has_next: bool,
}

/// GitHub's response. A failed connection or a malformed response is a [`ForgeError`] instead.
#[derive(Debug)]
pub enum ForgeResponse<T> {
    /// 200, or 304 with the cached value.
    Found {
        page: Page<T>,
        /// Whether it was a 200.
        is_modified: bool,
    },
    /// 404: the resource does not exist, or this credential cannot see it.
    Missing,
    /// 301, 302, 307 or 308: the repository was renamed. Holds its numeric id if the redirect stays
    /// on the same server. Other redirects are not followed.
    Moved(Option<u64>),
    /// A rate limit, a denial or a failure.
    Unknown {
        failure: ReadFailure,
        /// Whether a request was sent. None is sent while a rate limit lasts.
        was_sent: bool,
    },
}

impl<T> ForgeResponse<T> {
    /// GitHub responded with a rate limit.
    pub(super) fn throttled(until: Timestamp) -> Self {
        Self::Unknown { failure: ReadFailure::Throttled { until }, was_sent: true }
    }

    /// No request was sent, because of an earlier response.
    pub(super) fn not_sent(failure: ReadFailure) -> Self {
        Self::Unknown { failure, was_sent: false }
    }

    /// Classifies an unexpected status. A 4xx means a bad credential, a missing permission or
    /// required single sign-on. Any other status is a failure of GitHub.
    pub(super) fn from_status(status: u16) -> Self {
        let failure = match status {
            400..=499 => ReadFailure::Denied { status },
            _ => server_failure(status),
        };
        Self::Unknown { failure, was_sent: true }
    }

    /// Whether GitHub gave up on the request. It does so after ten seconds, with a 502 or a 504.
    pub(super) fn took_too_long(&self) -> bool {
        let Self::Unknown { failure, .. } = self else { return false };
        *failure == server_failure(502) || *failure == server_failure(504)
    }

    /// Returns the repository's id if this is a redirect after a rename.
    pub(super) fn renamed_id(&self) -> Option<u64> {
        match self {
            Self::Moved(id) => *id,
            _ => None,
        }
    }
}

fn server_failure(status: u16) -> ReadFailure {
    ReadFailure::Failed { message: format!("GitHub answered {status}"), category: "upstream" }
}

/// Turns an error into [`ForgeResponse::Unknown`], for callers that treat all failures alike.
impl<T> From<Result<Self, ForgeError>> for ForgeResponse<T> {
    fn from(result: Result<Self, ForgeError>) -> Self {
        result.unwrap_or_else(|error| Self::Unknown {
            failure: ReadFailure::from(&error),
            was_sent: true,
        })
    }
}

/// Whether the `Link` header names a next page.
pub(crate) fn has_next_page(headers: &HeaderMap) -> bool {
    let values = headers.get_all(header::LINK).iter();
    values.filter_map(|value| value.to_str().ok()).any(|links| links.contains("rel=\"next\""))
}

/// Returns the id of the repository that a redirect points to.
///
/// Only a location of the form `/repositories/ID…` under `base` is accepted. The id survives a
/// rename, and a request to another host would have no credential or the wrong one.
pub(crate) fn redirected_repository_id(headers: &HeaderMap, base: &reqwest::Url) -> Option<u64> {
    let location = headers.get(header::LOCATION)?.to_str().ok()?;
    let destination = base.join(location).ok()?;
    if destination.origin() != base.origin() {
        return None;
    }

    let path = destination.path().strip_prefix(base.path().trim_end_matches('/'))?;
    let rest = path.strip_prefix("/repositories/")?;
    rest.split('/').next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("https://api.github.com", "https://api.github.com/repositories/7/releases", Some(7))]
    #[case("https://api.github.com", "/repositories/7", Some(7))]
    #[case("https://ghes/api/v3", "https://ghes/api/v3/repositories/7/releases/latest", Some(7))]
    #[case("https://ghes/api/v3", "https://ghes/repositories/7", None)]
    #[case("https://api.github.com", "https://evil.example/repositories/7", None)]
    #[case("https://api.github.com", "http://api.github.com/repositories/7", None)]
    #[case("https://api.github.com", "//evil.example/repositories/7", None)]
    #[case("https://api.github.com", "/repositories/-7", None)]
    #[case("https://api.github.com", "/repositories/", None)]
    #[case("https://api.github.com", "/repos/acme/site", None)]
    #[case("https://api.github.com", "http://[", None)]
    fn only_an_id_on_the_same_server_is_followed(
        #[case] base: &str,
        #[case] location: &str,
        #[case] id: Option<u64>,
    ) {
        let mut headers = HeaderMap::new();
        headers.insert(header::LOCATION, HeaderValue::from_str(location).unwrap());
        assert_eq!(redirected_repository_id(&headers, &base.parse().unwrap()), id);
    }

    #[rstest]
    #[case("", false)]
    #[case("<https://x/?page=2>; rel=\"next\", <https://x/?page=9>; rel=\"last\"", true)]
    #[case("<https://x/?page=1>; rel=\"prev\"", false)]
    fn a_next_page_is_recognised_in_the_link_header(#[case] link: &str, #[case] next: bool) {
        let mut headers = HeaderMap::new();
        headers.insert(header::LINK, HeaderValue::from_str(link).unwrap());
        assert_eq!(has_next_page(&headers), next);
    }
}
