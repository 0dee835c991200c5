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
    let wanted = match workload.parse_annotations(&settings) {
        ParsedAnnotations::Followed { settings, .. } => *settings,
        ParsedAnnotations::Problems(problems) => {
            bail!("read the annotations: {}", subject::words(&problems, &settings))
        }
        ParsedAnnotations::NotFollowed => bail!("read the annotations: the repository is missing"),
    };
    let query = |latest| Query::of(&workload, [], &settings, |_| latest, clock.now());
    let (repository, versions) =
        match query(None).context("read the annotations: they name no repository")? {
            Query::Releases(first) => {
                let second = |answered: &PollResult| query(answered.latest_version());
                read::releases(arguments, first, second, clock.clone()).await?
            }
            Query::Tags(query) => read::tags(arguments, query, clock.clone()).await?,
        };
    let running = arguments.running.as_deref();
    let judged = judge(&wanted, versions, running, clock.now());
    Ok(Explanation::of(repository, &wanted, running, judged))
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
    unclear: Option<String>,
}

fn judge(
    settings: &TargetSettings,
    mut releases: Versions,
    running: Option<&str>,
    now: Timestamp,
) -> Judged {
    let read = releases.items.len();
    // Registry tags have no publication dates, so without a running version none would count as newer. With
    // a range, every version in it counts as an update, so use the range `*`.
    let mut settings = settings.clone();
    if matches!(settings.repo, Source::Registry(_)) && running.is_none() && settings.range.is_none()
    {
        (settings.range, settings.prereleases) = ("*".parse().ok(), false);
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
        standings: &BTreeMap::new(),
        seen: &BTreeMap::new(),
        now,
    };
    let selection = select(&settings, &context);
    let chosen = selection.chosen().map(|candidate| candidate.tag.clone());
    let Selection { mut candidates, free, unclear, .. } = selection;
    let wake = free.map(|(_, time)| time);
    candidates.retain(|one| one.tag != PLACEHOLDER_TAG);
    let choice = candidates.iter().position(|one| Some(&one.tag) == chosen.as_ref());
    Judged { candidates, choice, wake, read, truncated: releases.truncated, unclear }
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
