//! `explain`: runs the release selection once, without a cluster.
//!
//! It parses the annotations, reads GitHub and selects a release with the same code as the
//! operator. It contacts no registry, and knows of no blocks.

mod print;
mod subject;

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, bail};
use belay_adapters::{
    Clock,
    forge::{self, Reading as Answered, View},
};
use belay_engine::{
    Timestamp,
    annotations::{Reading, TargetSettings},
    observed::{Fact, SourceAnswer},
    selection::{
        Candidate, Context, ListedVersion, ReleaseQuery, Running, Selection, Versions, select,
    },
};

pub use self::print::Explanation;
use crate::{
    cli,
    config::ForgeConfig,
    forge::{RepoAccess, fact, latest},
};

/// Reads the repository and runs the selection.
pub async fn explain(arguments: &cli::Explain, clock: Clock) -> Result<Explanation> {
    let settings = subject::settings();
    let workload = subject::workload(arguments, &settings);
    let wanted = match workload.reading(&settings) {
        Reading::Followed { settings, .. } => *settings,
        Reading::Problems(problems) => {
            bail!("read the annotations: {}", subject::words(&problems, &settings))
        }
        Reading::NotFollowed => bail!("read the annotations: the repository is missing"),
    };
    let ask_after = |answered: Option<&Answered>| {
        ReleaseQuery::of(&workload, [], &settings, |_| answered.and_then(latest), clock.now())
            .context("read the annotations: they name no repository")
    };
    let first = ask_after(None)?;
    let hosts = belay_adapters::registry::HostPolicy::default();
    let client = ForgeConfig::of(&arguments.github, belay_api::Duration::default(), &hosts)
        .and_then(|config| config.client(clock.clone()))
        .context("prepare to ask GitHub")?;
    let is_anonymous = client.is_anonymous();
    let github = forge::Forge::new(client);
    let mut answered = github.read(&first.repo, &first.wants).await;
    let ask = ask_after(Some(&answered))?;
    if ask != first {
        answered = github.read(&ask.repo, &ask.wants).await;
    }
    let releases = releases(&answered, &ask, is_anonymous)?;
    let now = clock.now();
    let judged = judge(&wanted, releases, arguments.running.as_deref(), now);
    Ok(Explanation::of(&answered, &wanted, arguments.running.as_deref(), is_anonymous, judged))
}

/// Extracts the releases with the same conversion that a reconcile uses.
fn releases(answered: &Answered, ask: &ReleaseQuery, is_anonymous: bool) -> Result<Versions> {
    let repo = &ask.repo;
    let access = RepoAccess { public: true, private: true, is_anonymous };
    let view = View { reading: answered.clone(), next: answered.at, is_low: false };
    match fact(Some(&view), ask, access, answered.at) {
        Fact::Known { value: SourceAnswer::Found { releases, .. }, .. } => Ok(releases),
        Fact::Known { value: SourceAnswer::NotFound | SourceAnswer::NotAllowed, .. } => {
            let whom = if is_anonymous {
                "to those without a token; a private one needs --github-token-file"
            } else {
                "to this token"
            };
            bail!("read {repo}: GitHub shows no repository of this name {whom}")
        }
        Fact::Known { value: SourceAnswer::Throttled { until }, .. } => {
            bail!("read {repo}: GitHub asks not to be called before {until}")
        }
        Fact::Unknown { why, .. } => bail!("read {repo}: {why}"),
    }
}

/// The result of the selection.
struct Judged {
    candidates: Vec<Candidate>,
    /// The index of the chosen candidate.
    choice: Option<usize>,
    /// When a waiting candidate becomes eligible.
    wake: Option<Timestamp>,
    /// The number of releases that were read.
    read: usize,
    /// Whether GitHub has more releases.
    truncated: bool,
}

fn judge(
    settings: &TargetSettings,
    mut releases: Versions,
    running: Option<&str>,
    now: Timestamp,
) -> Judged {
    let read = releases.items.len();
    let running = match running {
        Some(tag) => Running { release_tag: None, image_tag: Some(tag) },
        None => older_than_all(&mut releases),
    };
    let context = Context {
        releases: &releases,
        running,
        prefix: &belay_api::AnnotationPrefix::default(),
        blocks: &[],
        allowed: None,
        missing: &BTreeMap::new(),
        now,
    };
    let Selection { mut candidates, choice, free, .. } = select(settings, &context);
    let wake = free.map(|(_, time)| time);
    let chosen = choice.and_then(|index| candidates.get(index)).map(|one| one.tag.clone());
    candidates.retain(|one| one.tag != NOTHING);
    let choice = candidates.iter().position(|one| Some(&one.tag) == chosen.as_ref());
    Judged { candidates, choice, wake, read, truncated: releases.truncated }
}

/// The tag of the placeholder release. No real tag is empty.
const NOTHING: &str = "";

/// Adds a placeholder release that is older than all others, and returns it as the running one.
fn older_than_all(releases: &mut Versions) -> Running<'static> {
    releases.items.push(ListedVersion {
        tag: NOTHING.to_owned(),
        published: Some(Timestamp::MIN),
        ..ListedVersion::default()
    });
    Running { release_tag: Some(NOTHING), image_tag: None }
}
