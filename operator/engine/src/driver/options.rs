//! Reads a Rollback's `deploymentOptions`, and finds the revision that they name.

use std::str::FromStr;

use belay_api::{AnnotationPrefix, Release, Rollback, release::Revision};
use serde_json::Value;

use crate::annotations::RepoSlug;

/// Why a Rollback's `deploymentOptions` and its Release do not make a valid request.
#[derive(Debug, thiserror::Error)]
pub(crate) enum InvalidOptions {
    #[error("{0} must be a string")]
    NotAString(&'static str),
    #[error("{0} is not a valid name")]
    NotAName(&'static str),
    #[error("{option} is not one of {}", known.join(", "))]
    Unknown { option: String, known: &'static [&'static str] },
    #[error("{0}")]
    Repo(<RepoSlug as FromStr>::Err),
    /// `of_type` is empty, or the words that name the type of revision that is needed.
    #[error("the Release has no revision{of_type}")]
    NoRevision { of_type: String },
    #[error("{option} must name one of the Release's revisions{of_type}")]
    UnclearRevision { option: &'static str, of_type: String },
}

/// A Rollback with the Releases that it moves between.
pub(crate) struct ResolvedRollback<'a> {
    pub(crate) rollback: &'a Rollback,
    pub(crate) from: Option<&'a Release>,
    pub(crate) to: &'a Release,
    pub(crate) namespace: &'a str,
    pub(crate) prefix: &'a AnnotationPrefix,
}

impl ResolvedRollback<'_> {
    /// Reads one of the Rollback's `deploymentOptions`.
    pub(super) fn option(&self, name: &'static str) -> Result<Option<&str>, InvalidOptions> {
        match self.rollback.spec.deployment_options.get(name) {
            None => Ok(None),
            Some(Value::String(text)) => Ok(Some(text)),
            Some(_) => Err(InvalidOptions::NotAString(name)),
        }
    }

    /// Finds the revision that `option` names, or else the only one. With `kind`, only revisions of
    /// that type count.
    pub(super) fn find_revision(
        &self,
        option: &'static str,
        kind: Option<&str>,
    ) -> Result<&Revision, InvalidOptions> {
        let named = self.option(option)?;
        let mut fitting = self.to.config().revisions.iter().filter(|revision| {
            named.is_none_or(|name| revision.name == name)
                && (kind.is_none() || revision.type_.as_deref() == kind)
        });

        let of_type = kind.map(|kind| format!(" of type {kind}")).unwrap_or_default();
        let first = fitting.next();
        let has_several = first.is_some() && fitting.next().is_some();
        match first {
            Some(revision) if !has_several => Ok(revision),
            None if named.is_none() => Err(InvalidOptions::NoRevision { of_type }),
            _ => Err(InvalidOptions::UnclearRevision { option, of_type }),
        }
    }
}
