//! Decides whether a group has to run a migration, and which member runs it.
//!
//! The members share one database, so exactly one of them may run the Job, and all must arrive at
//! the same choice.

use belay_api::Release;

use crate::{
    history,
    plan::target_view::{Member, Target},
    stored::migration::{MigrationOutcome, MigrationRecord},
};

/// The template of the migration, if the target or any member has `before`.
fn template<'t>(target: &'t Target<'_>) -> Option<&'t str> {
    target.group.migration_template.as_deref().or(target.settings.before.as_deref())
}

/// Whether the target's updates run a migration first.
pub(crate) fn has_migration(target: &Target<'_>) -> bool {
    template(target).is_some()
}

/// The members' Releases of a tag, the target's own first.
pub(crate) fn releases<'t>(
    target: &'t Target<'_>,
    tag: &'t str,
) -> impl Iterator<Item = &'t Release> {
    let own = target.release_of(tag);
    own.into_iter().chain(target.peers.iter().filter_map(move |peer| peer.release(tag)))
}

/// The record that the migration for `tag` has succeeded. That a member runs `tag` does not prove
/// this: the member may have been updated before it joined the group.
pub(crate) fn successful_migration(target: &Target<'_>, tag: &str) -> Option<MigrationRecord> {
    let of_peers = target.peers.iter().flat_map(Member::releases);
    let mut records = target
        .releases()
        .chain(of_peers)
        .filter(|release| history::is_same_tag(history::tag(release), tag))
        .filter_map(|release| target.migration_record(release));
    records.find(|record| record.outcome == MigrationOutcome::Succeeded)
}

/// Whether `tag` needs no migration, or its migration has succeeded.
pub(crate) fn is_schema_ready(target: &Target<'_>, tag: &str) -> bool {
    !has_migration(target) || successful_migration(target, tag).is_some()
}

/// The template of the migration, if this target must run it for `tag`.
pub(crate) fn migration_template<'t>(target: &'t Target<'_>, tag: &str) -> Option<&'t str> {
    let is_runner = choose_runner(target, tag)? == target.settings.target.as_str();
    if is_runner { template(target) } else { None }
}

/// Chooses who must run the migration for `tag`. Of the members that have yet to move, it prefers
/// one that is not a CronJob, and then one with the annotation `before`. The name breaks a tie.
///
/// A CronJob is the last member to be updated, so it is the last choice for what must come first.
pub(super) fn choose_runner<'t>(target: &'t Target<'_>, tag: &str) -> Option<&'t str> {
    if is_schema_ready(target, tag) {
        return None;
    }

    let behind = target.peers.iter().filter(|peer| peer.is_behind(tag));
    let members = behind
        .filter_map(|peer| Some((peer.settings?, peer.is_cron_job())))
        .chain([(&*target.settings, target.is_cron_job())]);
    // `false` sorts before `true`.
    let (first, _) = members.min_by_key(|(settings, is_cron_job)| {
        (*is_cron_job, settings.before.is_none(), settings.target.as_str())
    })?;
    Some(first.target.as_str())
}
