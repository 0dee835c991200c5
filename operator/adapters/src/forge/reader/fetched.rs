//! One part of a repository, as GitHub returned it.
//!
//! GitHub responds with 404 both to something that does not exist and to something that the
//! credential may not see. What a 404 means is therefore settled only at the end of a read, when it
//! is known whether the repository itself is readable.

use crate::forge::{ReadFailure, RepoIdentity};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Fetched<T> {
    Found(T),
    /// GitHub responded with 404.
    NotFound,
    Unknown(ReadFailure),
}

impl<T> Fetched<T> {
    pub(super) fn found(&self) -> Option<&T> {
        match self {
            Self::Found(value) => Some(value),
            Self::NotFound | Self::Unknown(_) => None,
        }
    }

    pub(super) fn map<U>(self, convert: impl FnOnce(T) -> U) -> Fetched<U> {
        match self {
            Self::Found(value) => Fetched::Found(convert(value)),
            Self::NotFound => Fetched::NotFound,
            Self::Unknown(failure) => Fetched::Unknown(failure),
        }
    }

    /// Interprets a part that may not exist, such as a single release. A 404 means that it does not
    /// exist only if the repository itself is readable.
    pub(super) fn into_optional(
        self,
        identity: &Result<RepoIdentity, ReadFailure>,
    ) -> Result<Option<T>, ReadFailure> {
        match (self, identity) {
            // Nothing counts that was read from a repository that is now hidden.
            (_, Err(ReadFailure::Hidden)) => Err(ReadFailure::Hidden),
            (Self::Found(value), _) => Ok(Some(value)),
            (Self::Unknown(failure), _) => Err(failure),
            (Self::NotFound, Err(failure)) => Err(failure.clone()),
            (Self::NotFound, Ok(_)) => Ok(None),
        }
    }

    /// Interprets a list. A readable repository always has its lists, even if they are empty, so a
    /// 404 means a missing permission.
    pub(super) fn into_required(
        self,
        identity: &Result<RepoIdentity, ReadFailure>,
    ) -> Result<T, ReadFailure> {
        self.into_optional(identity)?.ok_or_else(no_permission)
    }
}

pub(super) fn no_permission() -> ReadFailure {
    ReadFailure::unexpected(
        "the repository is readable, but its releases are not; give the token `Contents: read`",
    )
}

pub(super) fn unfollowed_redirect() -> ReadFailure {
    ReadFailure::unexpected("GitHub redirects the repository to a place that is not followed")
}
