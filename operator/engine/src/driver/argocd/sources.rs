//! Which source of an Application each revision of a Release belongs to.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::driver::{list, text};

/// A `targetRevision` for each source that moves, by its position.
pub(super) type Targets = BTreeMap<usize, String>;

/// A revision of the Release to go to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Revision {
    pub(super) name: String,
    pub(super) id: String,
    pub(super) source: Option<String>,
    /// Whether the Rollback is incomplete unless a source takes it.
    pub(super) is_required: bool,
}

/// The sources of a spec, a sync, or an entry of the history.
pub(super) fn sources(holder: &Value) -> &[Value] {
    match list(&holder["sources"]) {
        [] if holder["source"].is_object() => std::slice::from_ref(&holder["source"]),
        several => several,
    }
}

/// Whether the sources of `holder` have these revisions.
pub(super) fn has(holder: &Value, targets: &Targets) -> bool {
    targets.iter().all(|(at, id)| {
        sources(holder).get(*at).is_some_and(|source| text(&source["targetRevision"]) == id)
    })
}

/// The sources to move, or why the Application cannot be rolled back. `chosen` is the revision for an
/// Application with one source.
pub(super) fn assign(
    spec: &Value,
    revisions: &[Revision],
    chosen: Option<&str>,
) -> Result<Targets, String> {
    if !spec["sourceHydrator"].is_null() {
        return Err("it uses the source hydrator, which Belay cannot roll back".to_owned());
    }
    let all = sources(spec);
    if let ([_], Some(id)) = (all, chosen) {
        return Ok([(0, id.to_owned())].into());
    }
    let mut targets = Targets::new();
    for revision in revisions {
        let name = &revision.name;
        // The name tells apart what the source does not.
        let by_name = revision.source.is_none()
            || revisions.iter().any(|other| other.name != *name && other.source == revision.source);
        let fits = |source: &Value| {
            revision.source.as_ref().is_none_or(|own| is_from(source, own))
                && (!by_name || ["name", "ref", "chart"].iter().any(|key| source[key] == *name))
        };
        let fitting: Vec<_> = all.iter().enumerate().filter(|(_, source)| fits(source)).collect();
        let places: BTreeSet<_> = fitting
            .iter()
            .map(|(_, source)| (address(text(&source["repoURL"])), text(&source["chart"])))
            .collect();
        if places.len() > 1 {
            return Err(format!(
                "the revision {name} fits several repositories or charts; record the exact one as its source"
            ));
        }
        if fitting.is_empty() && revision.is_required {
            return Err(format!(
                "none of its sources fits the revision {name}; record that revision's repoURL or chart as its source, or give the source the name {name}"
            ));
        }
        for (at, _) in fitting {
            if targets.insert(at, revision.id.clone()).is_some_and(|other| other != revision.id) {
                return Err(format!("the revision {name} and another fit the same source"));
            }
        }
    }
    if targets.is_empty() {
        return Err("none of its sources fits a revision of the Release".to_owned());
    }
    Ok(targets)
}

/// `own` is a chart's name, a repository's address, or the end of one, such as `acme/web`.
fn is_from(source: &Value, own: &str) -> bool {
    let url = address(text(&source["repoURL"]));
    source["chart"] == *own
        || url
            .strip_suffix(&address(own))
            .is_some_and(|rest| rest.is_empty() || rest.ends_with('/'))
}

/// Argo CD's `NormalizeGitURL`: case, `.git` and the two spellings of SSH make no difference. A Helm
/// repository's trailing slash makes none either.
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
