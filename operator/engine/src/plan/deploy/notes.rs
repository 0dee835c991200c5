//! Says so if a chosen version keeps the next release away, which would otherwise look like being
//! up to date.

use belay_api::shell::quote;

use super::ordinary;
use crate::{
    deploy::OrdinaryRelease, history::tag, plan::target_view::Target, selection::Selection,
};

/// Says that Belay 0.3.0 took the running tag for a wrong version, and how updates go on.
pub(crate) fn describe_miscount(target: &Target<'_>) -> Option<String> {
    let wrong = target.miscount()?.to_semver();
    let running = tag(target.active?);
    Some(format!(
        "{running} was counted as version {wrong}, so no release replaces it; to let newer \
         releases follow it again, run: {}",
        deploy_command(target, running)
    ))
}

/// Adds what only the record of the running choice can explain.
pub(crate) fn explain_choice(target: &Target<'_>, selection: &mut Selection) {
    let Some(active) = target.active else { return };
    let Some(chosen) = target.choice_of(tag(active)) else { return };
    let Some(counts_as) = &chosen.counts_as else { return };
    if !selection.updates.is_empty() {
        return;
    }

    // Whoever deploys commits by name does not wait for Belay to find one. The note stays.
    if target.has_no_order(active) {
        selection.obstacle = None;
    }

    let is_known =
        matches!(chosen.release, Some(OrdinaryRelease::Existed | OrdinaryRelease::Missing));
    if !is_known
        && let Some(release) = ordinary::listed_release(target, counts_as)
        && release != tag(active)
        && !ordinary::has_run(target, &release)
    {
        selection.unclear_note.get_or_insert(format!(
            "{release} is skipped: {}, which runs, may be a fix on top of it; if it is not, run: {}",
            tag(active),
            deploy_command(target, &release)
        ));
    }
}

fn deploy_command(target: &Target<'_>, tag: &str) -> String {
    format!("{} {}", target.plugin_command("deploy"), quote(tag))
}
