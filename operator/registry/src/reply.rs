//! A registry's response.

use bytes::Bytes;
use http::{HeaderMap, StatusCode, Version, header};
use reqwest::Url;

use super::{RegistryError, RequestKind, ResponseProblem};

/// A response with its whole body.
#[derive(Debug)]
pub(crate) struct Reply {
    /// The final URL, after redirects.
    pub(crate) url: Url,
    pub(crate) host: String,
    pub(crate) kind: RequestKind,
    pub(crate) version: Version,
    pub(crate) status: StatusCode,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Bytes,
}

impl Reply {
    /// Returns where a redirect leads, or `None` if this is not a valid redirect.
    pub(crate) fn redirect_target(&self) -> Option<Url> {
        if !matches!(self.status.as_u16(), 301 | 302 | 303 | 307 | 308) {
            return None;
        }
        let location = self.headers.get(header::LOCATION)?.to_str().ok()?;
        self.url.join(location).ok()
    }

    /// Turns any status but 200 into an error.
    pub(crate) fn require_ok(self) -> Result<Self, RegistryError> {
        if self.status == StatusCode::OK { Ok(self) } else { Err(self.into_error()) }
    }

    /// Converts an unexpected status into an error.
    pub(crate) fn into_error(self) -> RegistryError {
        let Self { host, kind, status, .. } = self;
        let status = status.as_u16();
        match status {
            401 | 403 => RegistryError::Denied { host, kind, status },
            _ => RegistryError::Upstream { host, kind, status },
        }
    }

    pub(crate) fn unreadable(self, problem: ResponseProblem) -> RegistryError {
        RegistryError::Unreadable { host: self.host, kind: self.kind, problem }
    }
}
