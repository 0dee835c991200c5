//! Tells whether a target in a list needs attention. A target can be Ready and still be behind, for
//! example if 2.0.0 needs an approval. `status --behind` and the dashboard share this rule.

use belay_api::target::{Attention, Gate, Note};

use crate::{
    facts::{
        obstacle::{
            GatedVersion, StuckRelease, has_rollout_problem, note_message, outside_range,
            versions_at_gates,
        },
        snapshot::{ListedTarget, prefix_of},
        summary::TargetSummary,
    },
    print::Icon,
    verbs::display::DisplayOptions,
};

/// Whether a version stays at this gate until a person acts.
pub(crate) fn needs_person(gate: Gate) -> bool {
    matches!(gate.attention(), Attention::Requested | Attention::Needed)
}

/// Whether a newer version does not run, or a person must act. A rollout that goes well is neither.
pub(crate) fn is_behind(
    listed: &ListedTarget,
    summary: &TargetSummary,
    options: &DisplayOptions,
) -> bool {
    // A target without a status has not been handled by any operator.
    let Some(status) = listed.status() else { return true };
    let current = status.current.as_ref().and_then(|current| current.tag.as_ref());
    let wanted = status.wanted.as_ref().and_then(|wanted| wanted.tag.as_ref());

    describe_problem(listed, summary).is_some()
        || (summary.progressing.is_none() && wanted.is_some() && wanted != current)
        || !newer_versions(listed, options).is_empty()
}

pub(crate) fn has_bad_state(summary: &TargetSummary) -> bool {
    matches!(summary.icon(), Icon::Bad | Icon::Warn) || has_rollout_problem(summary)
}

/// Describes what is wrong with the target itself, whatever newer versions there are.
pub(crate) fn describe_problem(listed: &ListedTarget, summary: &TargetSummary) -> Option<String> {
    const URGENT_NOTES: [Note; 4] =
        [Note::CrashLoop, Note::NextReleaseUnclear, Note::Withdrawn, Note::PauseOverdue];

    if has_bad_state(summary) {
        return Some(summary.sentence());
    }
    let status = listed.status()?;
    let urgent_note = URGENT_NOTES.into_iter().find_map(|note| note_message(status, note));
    describe_incomplete_first_rollout(listed, summary).or(urgent_note.map(str::to_owned))
}

/// Describes a first rollout that lacks pods. Belay has no Release to judge it by, and no earlier
/// version may be serving.
pub(super) fn describe_incomplete_first_rollout(
    listed: &ListedTarget,
    summary: &TargetSummary,
) -> Option<String> {
    let live = listed.live()?;
    if !live.has_replicas() || !summary.is_first_rollout() {
        return None;
    }

    let wanted = live.replicas.wanted;
    // The available pods may be old ones, and the updated pods may not be available yet.
    let running = live.replicas.available.min(live.replicas.updated);
    if running >= wanted {
        return None;
    }
    Some(format!("its first rollout has {running} of {wanted} pods"))
}

/// Returns the newer versions that do not run. Those that wait for an approval come first.
pub(crate) fn newer_versions(listed: &ListedTarget, options: &DisplayOptions) -> Vec<GatedVersion> {
    let Some(status) = listed.status() else { return Vec::new() };
    let prefix = prefix_of(&listed.target.value, options.prefix_flag.as_ref());

    let mut versions: Vec<_> = versions_at_gates(status).collect();
    versions.sort_by_key(|version| version.gate.attention() != Attention::Requested);
    versions.extend(StuckRelease::from_status(status).and_then(|stuck| stuck.gated));
    // The list reads no Releases.
    let order = listed.live().map(|live| live.order([], &prefix)).unwrap_or_default();
    versions.extend(outside_range(status, &order));
    versions
}

/// Returns the version that the column WANTED shows in place of the one that runs. A rollout or a
/// stall matters more than most gates, so it usually hides that version.
pub(crate) fn waiting_version(
    listed: &ListedTarget,
    summary: &TargetSummary,
    options: &DisplayOptions,
) -> Option<GatedVersion> {
    let first = newer_versions(listed, options).into_iter().next()?;
    let is_shown = match first.gate {
        // A migration counts as progress, but this version is the one that it runs for.
        Gate::WaitingForMigration if summary.migrating().is_some() => summary.stalled.is_none(),
        _ if summary.progressing.is_some() => false,
        // In observe mode, the column shows the update that Belay would make within the range.
        Gate::Range if observed_update(listed, summary).is_some() => false,
        // A request for an approval is shown even during a stall.
        Gate::Approval => true,
        _ => summary.stalled.is_none(),
    };
    is_shown.then_some(first)
}

/// Returns the tag that Belay would deploy, if it did not only observe the target.
pub(super) fn observed_update<'m>(
    listed: &'m ListedTarget,
    summary: &TargetSummary,
) -> Option<&'m str> {
    let wanted = listed.status()?.wanted.as_ref()?;
    if summary.is_in_observe_mode() && wanted.release.is_none() {
        wanted.tag.as_deref()
    } else {
        None
    }
}
