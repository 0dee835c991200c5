//! Matches a Release's revisions to an Application's sources.
//!
//! An Application may have several sources, such as a chart and a repository with its values. A
//! revision that went to the wrong one would deploy something that never ran, so Belay refuses
//! every match that is not clear.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{
    stored::journal::SourceRevisions,
    support::json::{list, text},
};

/// A revision of the Release to roll back to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct WantedRevision {
    pub(super) name: String,
    pub(super) id: String,
    pub(super) source: Option<String>,
    /// Whether the Rollback must fail if no source matches this revision.
    pub(super) is_required: bool,
}

/// Why Belay cannot roll an Application back.
#[derive(Debug, thiserror::Error)]
pub(super) enum UnsuitableApplication {
    /// One message covers all three cases, so that a tenant learns nothing about others'
    /// Applications.
    #[error(
        "it does not exist, the operator's token cannot read it, or it lacks the annotation {key}: \
         {value}"
    )]
    NoConsent { key: String, value: String },
    #[error("it uses the source hydrator, which Belay cannot roll back")]
    Hydrator,
    #[error(
        "the revision {0} fits several repositories or charts; record the exact one as its source"
    )]
    SeveralSources(String),
    #[error(
        "none of its sources fits the revision {0}; record that revision's repoURL or chart as its \
         source, or give the source the name {0}"
    )]
    NoSource(String),
    #[error("the revision {0} and another fit the same source")]
    SharedSource(String),
    #[error("none of its sources fits a revision of the Release")]
    NothingFits,
}

/// Returns the sources of a spec, a sync or a history entry.
pub(super) fn sources(parent: &Value) -> &[Value] {
    match list(&parent["sources"]) {
        [] if parent["source"].is_object() => std::slice::from_ref(&parent["source"]),
        several => several,
    }
}

/// Whether the sources of `parent` have these revisions.
pub(super) fn has_revisions(parent: &Value, revisions: &SourceRevisions) -> bool {
    revisions.iter().all(|(index, id)| {
        sources(parent).get(*index).is_some_and(|source| text(&source["targetRevision"]) == id)
    })
}

/// Returns the revisions that the Application's spec has for the sources in `wanted`.
pub(super) fn current_revisions(application: &Value, wanted: &SourceRevisions) -> SourceRevisions {
    sources(&application["spec"])
        .iter()
        .enumerate()
        .filter(|(index, _)| wanted.contains_key(index))
        .map(|(index, source)| (index, text(&source["targetRevision"]).to_owned()))
        .collect()
}

/// Formats revisions for a message. Argo CD treats an empty one as `HEAD`.
pub(super) fn describe_revisions(revisions: &SourceRevisions) -> String {
    let mut names: Vec<_> =
        revisions.values().map(|id| if id.is_empty() { "HEAD" } else { id }).collect();
    names.dedup();
    names.join(" and ")
}

/// Returns the sources to change, or why the Application cannot be rolled back. `chosen` is the
/// revision to use if it has only one source.
pub(super) fn match_revisions(
    spec: &Value,
    revisions: &[WantedRevision],
    chosen: Option<&str>,
) -> Result<SourceRevisions, UnsuitableApplication> {
    if !spec["sourceHydrator"].is_null() {
        return Err(UnsuitableApplication::Hydrator);
    }

    let candidates = sources(spec);
    if let ([_], Some(id)) = (candidates, chosen) {
        return Ok([(0, id.to_owned())].into());
    }

    let mut wanted = SourceRevisions::new();
    for revision in revisions {
        let name = &revision.name;
        let fitting: Vec<_> = candidates
            .iter()
            .enumerate()
            .filter(|(_, source)| fits(source, revision, revisions))
            .collect();

        // Several sources may fit if they share one repository and chart, for example with
        // different paths. They then all get this revision.
        let origins: BTreeSet<_> = fitting
            .iter()
            .map(|(_, source)| (normalize_url(text(&source["repoURL"])), text(&source["chart"])))
            .collect();
        if origins.len() > 1 {
            return Err(UnsuitableApplication::SeveralSources(name.clone()));
        }
        if fitting.is_empty() && revision.is_required {
            return Err(UnsuitableApplication::NoSource(name.clone()));
        }

        for (index, _) in fitting {
            let other = wanted.insert(index, revision.id.clone());
            if other.is_some_and(|other| other != revision.id) {
                return Err(UnsuitableApplication::SharedSource(name.clone()));
            }
        }
    }

    if wanted.is_empty() {
        return Err(UnsuitableApplication::NothingFits);
    }
    Ok(wanted)
}

/// Whether `revision`, which is one of `revisions`, belongs to a source of the Application.
fn fits(source: &Value, revision: &WantedRevision, revisions: &[WantedRevision]) -> bool {
    let has_its_name = ["name", "ref", "chart"].iter().any(|key| source[key] == revision.name);
    let Some(origin) = &revision.source else { return has_its_name };

    // If two revisions come from the same repository, only their names tell them apart.
    let is_ambiguous = revisions
        .iter()
        .any(|other| other.name != revision.name && other.source == revision.source);
    is_from(source, origin) && (has_its_name || !is_ambiguous)
}

/// Whether a source of the Application is the one that a revision names. `origin` is a chart name,
/// a repository URL, or the end of one, such as `acme/web`.
fn is_from(source: &Value, origin: &str) -> bool {
    if source["chart"] == *origin {
        return true;
    }

    let url = normalize_url(text(&source["repoURL"]));
    let start = url.strip_suffix(&normalize_url(origin));
    start.is_some_and(|start| start.is_empty() || start.ends_with('/'))
}

/// Normalises a repository's URL. Like Argo CD's `NormalizeGitURL`, this ignores case, `.git` and
/// the choice of SSH syntax. It also ignores a Helm repository's trailing slash.
fn normalize_url(url: &str) -> String {
    let url = url.trim().to_lowercase();
    let url = url.trim_end_matches('/');
    let url = url.strip_suffix(".git").unwrap_or(url);

    // Git's short syntax for SSH is that of `scp`: `git@github.com:acme/web`.
    let is_scp = url.split_once('@').is_some_and(|(user, _)| !user.contains(['/', ':']));
    match url.strip_prefix("ssh://") {
        Some(rest) => rest.to_owned(),
        None if is_scp => url.replacen(':', "/", 1),
        None => url.to_owned(),
    }
}
