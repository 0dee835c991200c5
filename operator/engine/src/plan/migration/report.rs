//! Reports the state of the database's migrations, in the same way on every member of a group.

use std::cmp::Ordering;

use belay_api::{
    Release,
    target::{Note, ProgressingReason},
};

use crate::{
    history::{created, open_activation, tag},
    migration::newer_schema_warning,
    plan::{
        findings::{Findings, Progress, Stall},
        group,
        target_view::{Member, Target},
    },
    stored::migration::{MigrationOutcome, MigrationRecord},
};

/// A stored record of a migration.
struct RecordedMigration<'t> {
    release: &'t Release,
    record: MigrationRecord,
    /// The member whose Release holds the record; `None` for the target itself.
    member: Option<&'t Member<'t>>,
}

pub(crate) fn report(target: &Target<'_>, findings: &mut Findings) {
    let migrations = started_migrations(target);
    let running =
        migrations.iter().find(|migration| migration.record.outcome == MigrationOutcome::Running);
    if let Some(RecordedMigration { record, .. }) = running {
        // This progress has the lowest precedence, so it shows only if nothing else is under way.
        // Whatever this reconcile has read about the Job replaces it.
        let message = format!("the migration's Job {} has not ended", record.job);
        findings.show_progress(Progress::MigrationUnread, message);
    }

    let migrating_peer = match running {
        Some(migration) => migration.member,
        None => target.peers.iter().find(|peer| peer.waits_for_migration()),
    };
    if let Some(peer) = migrating_peer {
        copy_status(peer, findings);
    }

    report_newer_schema(target, &migrations, findings);
    report_failure(target, &migrations, findings);
}

/// The migrations of all members, except those that were postponed. The Job of such a migration
/// was never started, because the update was no longer possible by then.
fn started_migrations<'t>(target: &'t Target<'_>) -> Vec<RecordedMigration<'t>> {
    let mut migrations = Vec::new();
    for release in target.releases() {
        if let Some(record) = target.migration_record(release) {
            migrations.push(RecordedMigration { release, record, member: None });
        }
    }
    for peer in &target.peers {
        for (release, record) in peer.migrations() {
            migrations.push(RecordedMigration {
                release,
                record: record.clone(),
                member: Some(peer),
            });
        }
    }

    migrations.retain(|migration| migration.record.outcome != MigrationOutcome::Postponed);
    migrations
}

/// Adds a note if the database was migrated to a later version than the one that runs.
fn report_newer_schema(
    target: &Target<'_>,
    migrations: &[RecordedMigration<'_>],
    findings: &mut Findings,
) {
    let succeeded = migrations
        .iter()
        .filter(|migration| migration.record.outcome == MigrationOutcome::Succeeded);
    let highest = succeeded.max_by(|left, right| {
        by_version(target, left, right).then(left.record.since.cmp(&right.record.since))
    });
    if let Some(migration) = highest
        && is_ahead(target, migration)
    {
        let message = newer_schema_warning(&target.live_version().tag, tag(migration.release));
        findings.note(Note::NewerSchema, message);
    }
}

/// Stalls the target if the latest migration has failed.
fn report_failure(
    target: &Target<'_>,
    migrations: &[RecordedMigration<'_>],
    findings: &mut Findings,
) {
    // Times are whole seconds, so the version and then the attempt break ties.
    let latest = migrations.iter().max_by(|left, right| {
        left.record
            .since
            .cmp(&right.record.since)
            .then_with(|| by_version(target, left, right))
            .then(left.record.attempt.cmp(&right.record.attempt))
    });
    if let Some(migration) = latest
        && let MigrationOutcome::Failed(error) = &migration.record.outcome
        && needs_attention(target, migration)
    {
        let running = target.live_version().tag;
        let tag = tag(migration.release);
        let message = format!(
            "{running} still runs, and the schema may be partly migrated to {tag}: {error}"
        );
        findings.stall(Stall::MigrationFailed, message);
    }
}

fn by_version(
    target: &Target<'_>,
    left: &RecordedMigration<'_>,
    right: &RecordedMigration<'_>,
) -> Ordering {
    target.rank(left.release).total_cmp(&target.rank(right.release))
}

/// Whether a migration belongs to a later version than the running one. Digests and commits have
/// no order, so another one counts as later unless its Release was created before the active one.
fn is_ahead(target: &Target<'_>, migration: &RecordedMigration<'_>) -> bool {
    let rank = target.rank(migration.release);
    let running = target.live_version();
    if !rank.has_no_order() {
        return rank.is_above(&running.rank);
    }

    tag(migration.release) != running.tag
        && target
            .active
            .is_none_or(|active| created(&migration.release.metadata) >= created(&active.metadata))
}

/// Copies a migration's state from the status of the member that runs it, because only that member
/// reads the Job.
fn copy_status(peer: &Member<'_>, findings: &mut Findings) {
    let stalls =
        [Stall::JobRefusedByAdmission, Stall::MigrationCannotStart, Stall::MigrationOverdue];
    if let Some((stall, message)) = peer.conditions.stalled_by(&stalls) {
        findings.stall(stall, message);
    }
    if let Some(progress) = peer.conditions.progress
        && progress.reason == Some(ProgressingReason::Migrating)
    {
        findings.show_progress(Progress::PeerMigrating, progress.message);
    }
}

/// Whether a failed migration still needs attention. It no longer does once another version runs,
/// or after a hold, an `allow`, or the removal of the annotation `before`.
fn needs_attention(target: &Target<'_>, migration: &RecordedMigration<'_>) -> bool {
    let release = migration.release;
    let active = migration.member.map_or(target.active, |peer| peer.active);
    let is_allowed = match migration.member {
        Some(peer) => peer.may_retry(tag(release)),
        None => target.unused_allow().is_some_and(|allowed| target.has_tag(release, allowed)),
    };

    let activation = active.and_then(open_activation);
    let has_moved = activation
        .is_some_and(|activation| activation.start_time.0 > migration.record.since)
        || !is_ahead(target, migration);
    !has_moved && !is_allowed && group::has_migration(target) && !group::is_held(target)
}
