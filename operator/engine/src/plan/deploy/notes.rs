//! Says so if a chosen version keeps the next release away, which would otherwise look like being
//! up to date.

use super::{ordinary, version};
use crate::{
    history::tag,
    order::{starts_with_version, version_of},
    plan::target_view::Target,
    selection::{Obstacle, Selection},
    stored::chosen::OrdinaryRelease,
    version::is_plain,
};

/// Says that the running tag's record counts it as a wrong version, and how updates go on.
pub(crate) fn describe_miscount(target: &Target<'_>) -> Option<String> {
    let wrong =
        version_of(target.miscount()?.tag(), &target.settings.tag_pattern)?.without_suffix();
    let running = tag(target.active?);
    Some(format!(
        "{running} was counted as version {wrong}, which can keep newer releases away; to let \
         them follow it, run: {}",
        target.deploy_command(running)
    ))
}

/// Adds why the running tag keeps a release away, if a person has chosen that tag.
pub(crate) fn explain_choice(target: &Target<'_>, selection: &mut Selection) {
    let Some(active) = target.active else { return };
    if !selection.updates.is_empty() {
        return;
    }
    let Some(chosen) = target.choice_of(tag(active)) else {
        return explain_odd_tag(target, tag(active), selection);
    };
    let Some(counts_as) = &chosen.counts_as else { return };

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
            target.deploy_command(&release)
        ));
    }
}

/// In a rebuilt cluster, the chart may name a tag such as `517-repair-checkout`, and no record says
/// what it counts as.
fn explain_odd_tag(target: &Target<'_>, running: &str, selection: &mut Selection) {
    let pattern = &target.settings.tag_pattern;
    let has_release =
        !target.settings.repo.is_registry() && target.listed_version(running).is_some();
    if (starts_with_version(running, pattern) && is_plain(running)) || has_release {
        return;
    }

    let listed = target.versions().into_iter().flat_map(|versions| &versions.items);
    let releases = listed.filter(|listed| {
        !listed.draft && !listed.prerelease && version::ends_odd_tag(target, &listed.tag, running)
    });
    let newest =
        releases.max_by_key(|listed| (is_plain(&listed.tag), version_of(&listed.tag, pattern)));
    let Some(newest) = newest else { return };

    let message = format!(
        "{running} is not numbered like the releases, so none replaces it; to go on with {}, run: {}",
        newest.tag,
        target.deploy_command(&newest.tag)
    );
    if selection.obstacle.is_some() {
        selection.obstacle = Some(Obstacle::NoNextTag(message.clone()));
    }
    selection.unclear_note = Some(message);
}
