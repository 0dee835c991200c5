//! `explain`: runs the release selection once, without a cluster.
//!
//! It parses the annotations, reads the source and selects a version with the same code as the
//! operator. It checks no image, and knows of no blocks.

mod print;
mod read;
mod subject;

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, bail};
use belay_adapters::{Clock, forge::PollResult};
use belay_engine::{
    Timestamp,
    annotations::{ParsedAnnotations, Source, TargetSettings},
    selection::{Candidate, Context, ListedVersion, Query, Running, Selection, Versions, select},
};

pub use self::print::Explanation;
use crate::cli;

/// Reads the repository and runs the selection.
pub async fn explain(arguments: &cli::Explain, clock: Clock) -> Result<Explanation> {
    let settings = subject::settings();
    let workload = subject::workload(arguments, &settings);
    let target_settings = match workload.parse_annotations(&settings) {
        ParsedAnnotations::Followed { settings, .. } => *settings,
        ParsedAnnotations::Problems(problems) => {
            bail!("read the annotations: {}", subject::describe_problems(&problems, &settings))
        }
        ParsedAnnotations::NotFollowed => bail!("read the annotations: the repository is missing"),
    };

    let query_with = |latest| Query::of(&workload, [], &settings, |_| latest, clock.now());
    let (repository, versions) =
        match query_with(None).context("read the annotations: they name no repository")? {
            Query::Releases(first) => {
                let second = |polled: &PollResult| query_with(polled.latest_version());
                read::releases(arguments, first, second, clock.clone()).await?
            }
            Query::Tags(query) => read::tags(arguments, query, clock.clone()).await?,
        };

    let running = arguments.running.as_deref();
    let selected = select_version(&target_settings, versions, running, clock.now());
    Ok(Explanation::of(repository, &target_settings, running, selected))
}

/// The result of the selection.
struct Selected {
    candidates: Vec<Candidate>,
    /// The index of the chosen candidate.
    choice: Option<usize>,
    /// When a waiting candidate becomes eligible.
    eligible_at: Option<Timestamp>,
    /// The number of releases that were read.
    read: usize,
    /// Whether GitHub has more releases.
    truncated: bool,
    /// Why nothing is chosen although a version may be newer.
    unclear: Option<String>,
}

fn select_version(
    settings: &TargetSettings,
    mut releases: Versions,
    running: Option<&str>,
    now: Timestamp,
) -> Selected {
    let read = releases.items.len();

    // Registry tags have no publication dates, so without a running version none would count as
    // newer. With a range, every version in it counts as an update, so use the range `*`.
    let mut settings = settings.clone();
    let is_registry = matches!(settings.repo, Source::Registry(_));
    if is_registry && running.is_none() && settings.range.is_none() {
        settings.range = "*".parse().ok();
        settings.prereleases = false;
    }

    let running = match running {
        Some(tag) => Running { release_tag: None, image_tag: Some(tag) },
        None => older_than_all(&mut releases),
    };
    let context = Context {
        releases: &releases,
        running,
        prefix: &belay_api::AnnotationPrefix::default(),
        namespace: None,
        blocks: &[],
        allowed: None,
        missing: &BTreeMap::new(),
        flaws: &BTreeMap::new(),
        approvals: &BTreeMap::new(),
        seen: &BTreeMap::new(),
        now,
    };
    let selection = select(&settings, &context);

    let chosen = selection.chosen().map(|candidate| candidate.tag.clone());
    let Selection { mut candidates, free, unclear, .. } = selection;
    let eligible_at = free.map(|(_, time)| time);
    candidates.retain(|candidate| candidate.tag != PLACEHOLDER_TAG);
    let choice = candidates.iter().position(|candidate| Some(&candidate.tag) == chosen.as_ref());
    Selected { candidates, choice, eligible_at, read, truncated: releases.truncated, unclear }
}

/// The tag of the placeholder release. No real tag is empty.
const PLACEHOLDER_TAG: &str = "";

/// Adds a placeholder release that is older than all others, and returns it as the running one.
fn older_than_all(releases: &mut Versions) -> Running<'static> {
    releases.items.push(ListedVersion {
        tag: PLACEHOLDER_TAG.into(),
        published: Some(Timestamp::MIN),
        ..ListedVersion::default()
    });
    Running { release_tag: Some(PLACEHOLDER_TAG), image_tag: None }
}
