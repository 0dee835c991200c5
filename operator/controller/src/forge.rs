//! Converts what the GitHub poller has read, which all targets share, into what one target is
//! allowed to see.

use belay_adapters::forge::{LastPoll, ReadFailure};
use belay_engine::{
    observed::{Fact, SourceAnswer},
    selection::ReleaseQuery,
};

/// What one target may learn about a repository.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RepoAccess {
    /// Whether the repository is allowed if it is private. A public one always is.
    pub(crate) may_be_private: bool,
    /// Whether GitHub is read without a credential.
    pub(crate) is_anonymous: bool,
}

/// Returns the source's answer for one target. It is `None` until the poller has read everything
/// that the query asks for.
pub(crate) fn source_fact(
    last_poll: &LastPoll,
    query: &ReleaseQuery,
    access: RepoAccess,
) -> Option<Fact<SourceAnswer>> {
    let read = last_poll.result.started_at;
    let answer = match &last_poll.result.identity {
        Ok(identity) if identity.is_private && !access.may_be_private => {
            Ok(SourceAnswer::NotAllowed)
        }
        Ok(identity) => {
            let versions = last_poll.result.versions(&query.wanted)?;
            versions.map(|releases| SourceAnswer::Found {
                repository_id: Some(i64::try_from(identity.id).unwrap_or(i64::MAX)),
                releases,
                is_anonymous: access.is_anonymous,
                is_quota_low: last_poll.is_quota_low,
            })
        }
        Err(failure) => Err(failure),
    };

    let answer = match answer {
        Ok(answer) => answer,
        Err(ReadFailure::Hidden) if access.is_anonymous => {
            SourceAnswer::NotPublic { needs_entry: !access.may_be_private }
        }
        // GitHub does not say whether the repository is missing or private. Answer as for a private
        // one that is not allowed, because otherwise a tenant could find out which ones exist.
        Err(ReadFailure::Hidden) if !access.may_be_private => SourceAnswer::NotAllowed,
        Err(ReadFailure::Hidden) => SourceAnswer::NotFound,
        Err(ReadFailure::Throttled { until }) => SourceAnswer::Throttled { until: *until },
        Err(ReadFailure::Denied { status: status @ (401 | 403 | 404) }) => {
            SourceAnswer::Denied { is_anonymous: access.is_anonymous, status: *status }
        }
        // Any other status comes from something between Belay and GitHub, such as a proxy, and may
        // be temporary.
        Err(ReadFailure::Denied { status }) => {
            let reason = format!("GitHub refuses the request for {} ({status})", query.repo);
            return Some(Fact::Unknown { reason, read });
        }
        Err(
            ReadFailure::Failed { message: reason, .. }
            | ReadFailure::ProxyRefusedPassword { message: reason },
        ) => {
            return Some(Fact::Unknown { reason: reason.clone(), read });
        }
    };
    Some(Fact::known(answer, read))
}
