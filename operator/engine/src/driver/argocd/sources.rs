//! Matches a Release's revisions to an Application's sources.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::driver::{list, text};

/// The new `targetRevision` of each source to change, by index.
pub(super) type Targets = BTreeMap<usize, String>;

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
pub(super) enum Unsuitable {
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
pub(super) fn sources(holder: &Value) -> &[Value] {
    match list(&holder["sources"]) {
        [] if holder["source"].is_object() => std::slice::from_ref(&holder["source"]),
        several => several,
    }
}

/// Whether the sources of `holder` have these revisions.
pub(super) fn has(holder: &Value, targets: &Targets) -> bool {
    targets.iter().all(|(index, id)| {
        sources(holder).get(*index).is_some_and(|source| text(&source["targetRevision"]) == id)
    })
}

/// Returns the sources to change, or why the Application cannot be rolled back. `chosen` is the
/// revision to use if it has only one source.
pub(super) fn assign(
    spec: &Value,
    revisions: &[WantedRevision],
    chosen: Option<&str>,
) -> Result<Targets, Unsuitable> {
    if !spec["sourceHydrator"].is_null() {
        return Err(Unsuitable::Hydrator);
    }
    let candidates = sources(spec);
    if let ([_], Some(id)) = (candidates, chosen) {
        return Ok([(0, id.to_owned())].into());
    }

    let mut targets = Targets::new();
    for revision in revisions {
        let name = &revision.name;
        // Match by name if the source is missing or ambiguous.
        let by_name = revision.source.is_none()
            || revisions.iter().any(|other| other.name != *name && other.source == revision.source);
        let fits = |source: &Value| {
            revision.source.as_ref().is_none_or(|own| is_from(source, own))
                && (!by_name || ["name", "ref", "chart"].iter().any(|key| source[key] == *name))
        };
        let fitting: Vec<_> =
            candidates.iter().enumerate().filter(|(_, source)| fits(source)).collect();

        let places: BTreeSet<_> = fitting
            .iter()
            .map(|(_, source)| (address(text(&source["repoURL"])), text(&source["chart"])))
            .collect();
        if places.len() > 1 {
            return Err(Unsuitable::SeveralSources(name.clone()));
        }
        if fitting.is_empty() && revision.is_required {
            return Err(Unsuitable::NoSource(name.clone()));
        }

        for (index, _) in fitting {
            if targets.insert(index, revision.id.clone()).is_some_and(|other| other != revision.id)
            {
                return Err(Unsuitable::SharedSource(name.clone()));
            }
        }
    }

    if targets.is_empty() {
        return Err(Unsuitable::NothingFits);
    }
    Ok(targets)
}

/// Whether a source of the Application is the one that a revision names. `own` is a chart name, a
/// repository URL, or the end of one, such as `acme/web`.
fn is_from(source: &Value, own: &str) -> bool {
    let url = address(text(&source["repoURL"]));
    source["chart"] == *own
        || url
            .strip_suffix(&address(own))
            .is_some_and(|rest| rest.is_empty() || rest.ends_with('/'))
}

/// Normalises a repository's URL. Like Argo CD's `NormalizeGitURL`, this ignores case, `.git` and
/// the choice of SSH syntax. It also ignores a Helm repository's trailing slash.
fn address(url: &str) -> String {
    let url = url.trim().to_lowercase();
    let url = url.trim_end_matches('/');
    let url = url.strip_suffix(".git").unwrap_or(url);
    let is_scp = url.split_once('@').is_some_and(|(user, _)| !user.contains(['/', ':']));
    match url.strip_prefix("ssh://") {
        Some(rest) => rest.to_owned(),
        None if is_scp => url.replacen(':', "/", 1),
        None => url.to_owned(),
    }
}
