//! What the shared readings of GitHub say about one target.

use belay_adapters::forge::{Reading, Unknown, View};
use belay_engine::{
    Timestamp,
    observed::{Fact, Forge},
    selection::{ForgeAsk, GithubRelease, GithubReleases},
};

/// Who may see what.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RepoAccess {
    /// Whether the configuration permits this repository, if it is public.
    pub(crate) public: bool,
    /// Whether it does, if it is private.
    pub(crate) private: bool,
    /// Whether GitHub is asked without a credential.
    pub(crate) is_anonymous: bool,
}

/// The fact for one target of a repository.
pub(crate) fn fact(
    view: Option<&View>,
    ask: &ForgeAsk,
    access: RepoAccess,
    now: Timestamp,
) -> Fact<Forge> {
    if !access.public && !access.private {
        return Fact::known(Forge::NotAllowed, now);
    }
    let Some(view) = view else {
        let why = format!("GitHub was not asked for {} yet", ask.repo);
        return Fact::Unknown { why, read: now };
    };
    let read = view.reading.at;
    match read_of(&view.reading, ask, access) {
        Ok(Forge::Found { repository_id, releases, is_anonymous, .. }) => {
            let is_low = view.is_low;
            Fact::known(Forge::Found { repository_id, releases, is_anonymous, is_low }, read)
        }
        Ok(forge) => Fact::known(forge, read),
        // Other words would tell a tenant which private repositories exist.
        Err(Unknown::Hidden) if !access.private => Fact::known(Forge::NotAllowed, read),
        Err(Unknown::Hidden) => Fact::known(Forge::NotFound, read),
        Err(Unknown::Throttled { until }) => Fact::known(Forge::Throttled { until: *until }, read),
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

/// The latest release, if the reading has it.
pub(crate) fn latest(reading: &Reading) -> Option<GithubRelease> {
    reading.latest.clone()?.ok()?
}

/// Whether the answer to this is still under way: GitHub was not asked yet, or not for all of it.
pub(crate) fn is_under_way(view: Option<&View>, ask: &ForgeAsk, access: RepoAccess) -> bool {
    if !access.public && !access.private {
        return false;
    }
    let Some(view) = view else { return true };
    let answer = read_of(&view.reading, ask, access);
    matches!(answer, Err(Unknown::Failed { category: UNDER_WAY, .. }))
}

fn read_of<'r>(
    reading: &'r Reading,
    ask: &ForgeAsk,
    access: RepoAccess,
) -> Result<Forge, &'r Unknown> {
    let identity = reading.identity.as_ref()?;
    let is_allowed = if identity.private { access.private } else { access.public };
    if !is_allowed {
        return Ok(Forge::NotAllowed);
    }
    // A limit that began in a part that this target does not need delays its next poll all the same.
    if let Some(throttled @ Unknown::Throttled { .. }) = reading.problem() {
        return Err(throttled);
    }
    let mut releases = GithubReleases::default();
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
    Ok(Forge::Found { repository_id, releases, is_anonymous, is_low: false })
}

/// The category of a reading that is under way.
const UNDER_WAY: &str = "not-read";

/// The last reading was made before this target asked for more; the next one is under way.
static NOT_READ: std::sync::LazyLock<Unknown> = std::sync::LazyLock::new(|| Unknown::Failed {
    why: "GitHub was not asked for all of it yet".to_owned(),
    category: UNDER_WAY,
});
