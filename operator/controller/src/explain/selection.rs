//! Selects a version as the operator would, for a target without blocks, approvals or history.

use belay_engine::{
    Timestamp,
    annotations::{Source, TargetSettings},
    selection::{
        Candidate, ListedVersion, RunningImage, Selection, SelectionContext, Versions, select,
    },
};

/// The tag of the placeholder release. No real tag is empty.
const PLACEHOLDER_TAG: &str = "";

pub(super) struct SelectionResult {
    pub(super) candidates: Vec<Candidate>,
    /// The index of the chosen candidate.
    pub(super) choice: Option<usize>,
    /// When a waiting candidate becomes eligible.
    pub(super) eligible_at: Option<Timestamp>,
    /// The number of releases that were read.
    pub(super) read_count: usize,
    /// Whether GitHub has more releases.
    pub(super) truncated: bool,
    /// Why nothing is chosen although a version may be newer.
    pub(super) unclear: Option<String>,
}

pub(super) fn select_version(
    settings: &TargetSettings,
    mut releases: Versions,
    running: Option<&str>,
    now: Timestamp,
) -> SelectionResult {
    let read_count = releases.items.len();

    // Registry tags have no publication dates, so without a running version none would count as
    // newer. With a range, every version in it counts as an update, so use the range `*`.
    let mut settings = settings.clone();
    let is_registry = matches!(settings.repo, Source::Registry(_));
    if is_registry && running.is_none() && settings.range.is_none() {
        settings.range = "*".parse().ok();
        // This annotation has no effect without a range, and the added range must not give it one.
        settings.prereleases = false;
    }

    let running = match running {
        Some(tag) => RunningImage { release_tag: None, image_tag: Some(tag) },
        None => add_placeholder(&mut releases),
    };
    let prefix = belay_api::AnnotationPrefix::default();
    let context = SelectionContext::without_history(&releases, running, &prefix, now);
    let selection = select(&settings, &context);

    let chosen = selection.chosen().map(|candidate| candidate.tag.clone());
    let Selection { mut candidates, next_opening, unclear_note: unclear, .. } = selection;
    let eligible_at = next_opening.map(|(_, time)| time);

    candidates.retain(|candidate| candidate.tag != PLACEHOLDER_TAG);
    let choice = candidates.iter().position(|candidate| Some(&candidate.tag) == chosen.as_ref());
    SelectionResult {
        candidates,
        choice,
        eligible_at,
        read_count,
        truncated: releases.truncated,
        unclear,
    }
}

/// Adds a placeholder release that is older than all others, and returns it as the running one.
fn add_placeholder(releases: &mut Versions) -> RunningImage<'static> {
    releases.items.push(ListedVersion {
        tag: PLACEHOLDER_TAG.into(),
        published: Some(Timestamp::MIN),
        ..ListedVersion::default()
    });
    RunningImage { release_tag: Some(PLACEHOLDER_TAG), image_tag: None }
}
