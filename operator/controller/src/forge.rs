//! Converts the poller's shared results into the facts about one target.

use belay_adapters::forge::{Reading, Unknown, View};
use belay_engine::{
    Timestamp,
    observed::{Fact, SourceAnswer},
    selection::{ListedVersion, ReleaseQuery, Versions},
};

/// Whether a target's namespace may follow its repository.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RepoAccess {
    /// Whether it is allowed if the repository is public.
    pub(crate) public: bool,
    /// Whether it is allowed if the repository is private.
    pub(crate) private: bool,
    /// Whether GitHub is read without a credential.
    pub(crate) is_anonymous: bool,
}

/// Extracts what one target asked for from its repository's last poll.
pub(crate) fn fact(
    view: Option<&View>,
    ask: &ReleaseQuery,
    access: RepoAccess,
    now: Timestamp,
) -> Fact<SourceAnswer> {
    if !access.public && !access.private {
        return Fact::known(SourceAnswer::NotAllowed, now);
    }
    let Some(view) = view else {
        let why = format!("GitHub was not asked for {} yet", ask.repo);
        return Fact::Unknown { why, read: now };
    };
    let read = view.reading.at;
    match read_of(&view.reading, ask, access) {
        Ok(SourceAnswer::Found { repository_id, releases, is_anonymous, .. }) => {
            let is_low = view.is_low;
            Fact::known(SourceAnswer::Found { repository_id, releases, is_anonymous, is_low }, read)
        }
        Ok(forge) => Fact::known(forge, read),
        // A different message would tell a tenant which private repositories exist.
        Err(Unknown::Hidden) if !access.private => Fact::known(SourceAnswer::NotAllowed, read),
        Err(Unknown::Hidden) => Fact::known(SourceAnswer::NotFound, read),
        Err(Unknown::Throttled { until }) => {
            Fact::known(SourceAnswer::Throttled { until: *until }, read)
        }
        Err(Unknown::Denied { status }) => {
            let why = format!(
                "GitHub refuses the credential for {} ({status}); check the operator's token or App",
                ask.repo
            );
            Fact::Unknown { why, read }
        }
        Err(Unknown::Failed { why, .. }) => Fact::Unknown { why: why.clone(), read },
    }
}

/// Returns the latest release, if the poll found one.
pub(crate) fn latest(reading: &Reading) -> Option<ListedVersion> {
    reading.latest.clone()?.ok()?
}

/// Whether the poller has yet to read some or all of what the target asked for.
pub(crate) fn is_under_way(view: Option<&View>, ask: &ReleaseQuery, access: RepoAccess) -> bool {
    if !access.public && !access.private {
        return false;
    }
    let Some(view) = view else { return true };
    let answer = read_of(&view.reading, ask, access);
    matches!(answer, Err(Unknown::Failed { category: UNDER_WAY, .. }))
}

fn read_of<'r>(
    reading: &'r Reading,
    ask: &ReleaseQuery,
    access: RepoAccess,
) -> Result<SourceAnswer, &'r Unknown> {
    let identity = reading.identity.as_ref()?;
    let is_allowed = if identity.private { access.private } else { access.public };
    if !is_allowed {
        return Ok(SourceAnswer::NotAllowed);
    }
    // A rate limit delays this target's next poll even if it hit a part that the target does not
    // need.
    if let Some(throttled @ Unknown::Throttled { .. }) = reading.problem() {
        return Err(throttled);
    }
    let mut releases = Versions::default();
    if ask.wants.latest {
        match &reading.latest {
            Some(latest) => {
                let latest = latest.as_ref()?;
                releases.latest = latest.as_ref().map(|release| release.tag.clone());
                releases.items.extend(latest.clone());
            }
            None => return Err(&NOT_READ),
        }
    }
    if ask.wants.list {
        let Some(list) = &reading.list else { return Err(&NOT_READ) };
        let list = list.as_ref()?;
        releases.items.extend(list.items.iter().cloned());
        releases.truncated = list.truncated;
    }
    let pages = [(ask.wants.recent, &reading.recent), (ask.wants.backport, &reading.backport)];
    for (_, page) in pages.into_iter().filter(|(is_wanted, _)| *is_wanted) {
        let Some(page) = page else { return Err(&NOT_READ) };
        releases.items.extend(page.as_ref()?.iter().cloned());
    }
    for tag in &ask.wants.tags {
        match reading.tags.get(tag) {
            Some(found) => releases.items.extend(found.as_ref()?.clone()),
            None => return Err(&NOT_READ),
        }
    }
    if ask.wants.commits {
        let Some(commits) = &reading.commits else { return Err(&NOT_READ) };
        let commits = commits.as_ref()?;
        for release in &mut releases.items {
            release.commit = commits.get(&release.tag).cloned();
        }
    }
    // A leftover draft can have the tag of a published release.
    releases.items.sort_by_key(|release| release.draft);
    let mut known = std::collections::HashSet::new();
    releases.items.retain(|release| known.insert(release.tag.clone()));
    let repository_id = i64::try_from(identity.id).unwrap_or(i64::MAX);
    let is_anonymous = access.is_anonymous;
    Ok(SourceAnswer::Found { repository_id, releases, is_anonymous, is_low: false })
}

/// The error category of a part that has not been read yet.
const UNDER_WAY: &str = "not-read";

/// The error for a part that the target asked for after the last poll. The next poll will read it.
static NOT_READ: std::sync::LazyLock<Unknown> = std::sync::LazyLock::new(|| Unknown::Failed {
    why: "GitHub was not asked for all of it yet".to_owned(),
    category: UNDER_WAY,
});
