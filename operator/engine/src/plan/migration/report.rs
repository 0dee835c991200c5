//! Shows what has happened to the schema, in the same way on every member of a group.

use belay_api::{
    Release,
    target::{Note, ProgressingReason},
};

use crate::{
    history::{created, open_activation, tag},
    migration::{Outcome, Record, newer_schema},
    plan::{
        findings::{Findings, Progress, Stall},
        group,
        target::{Member, Target},
    },
};

/// A stored record of a migration.
struct Run<'t> {
    release: &'t Release,
    record: Record,
    /// The member whose Release holds the record; `None` for the target itself.
    member: Option<&'t Member<'t>>,
}

pub(crate) fn report(target: &Target<'_>, findings: &mut Findings) {
    let own = target.releases().filter_map(|release| {
        Some(Run { release, record: target.migration(release)?, member: None })
    });
    let others = target.peers.iter().flat_map(|peer| {
        let run = move |(release, record): (_, &Record)| Run {
            release,
            record: record.clone(),
            member: Some(peer),
        };
        peer.migrations().map(run)
    });
    let runs: Vec<_> =
        own.chain(others).filter(|run| run.record.outcome != Outcome::Postponed).collect();
    let running = runs.iter().find(|run| run.record.outcome == Outcome::Running);
    if let Some(Run { record, .. }) = running {
        findings.progress(
            Progress::MigrationUnread,
            format!("the migration's Job {} has not ended", record.job),
        );
    }
    let waiting = || target.peers.iter().find(|peer| peer.waits_for_migration());
    if let Some(peer) = running.map_or_else(waiting, |run| run.member) {
        repeat(peer, findings);
    }
    if runs.is_empty() {
        return;
    }
    let (version, _) = target.live_version();
    let by_version = |one: &Run<'_>, other: &Run<'_>| {
        let order = target.rank(one.release).order(&target.rank(other.release));
        order.then(one.record.since.cmp(&other.record.since))
    };
    let succeeded = runs.iter().filter(|run| run.record.outcome == Outcome::Succeeded);
    let highest = succeeded.max_by(|one, other| by_version(one, other));
    if let Some(run) = highest.filter(|run| is_ahead(target, run)) {
        findings.note(Note::NewerSchema, newer_schema(&version, tag(run.release)));
    }
    let latest = runs.iter().max_by(|one, other| {
        let by_time = one.record.since.cmp(&other.record.since);
        by_time
            .then_with(|| by_version(one, other))
            .then(one.record.attempt.cmp(&other.record.attempt))
    });
    if let Some(run) = latest.filter(|run| is_open(target, run))
        && let Outcome::Failed(error) = &run.record.outcome
    {
        let tag = tag(run.release);
        let message = format!(
            "{version} still runs, and the schema may be partly migrated to {tag}: {error}"
        );
        findings.stall(Stall::MigrationFailed, message);
    }
}

/// Whether a migration belongs to a later version than the running one. Digests have no order, so
/// another digest counts as later unless its Release was created before the active one.
fn is_ahead(target: &Target<'_>, run: &Run<'_>) -> bool {
    let (rank, running) = (target.rank(run.release), target.live_version().1);
    if rank.digest.is_none() {
        return rank.is_above(&running);
    }
    let made = |release: &Release| created(&release.metadata);
    rank != running && target.active.is_none_or(|active| made(run.release) >= made(active))
}

/// Only the member that runs the migration reads its Job, so the other members copy from that member's
/// status.
fn repeat(peer: &Member<'_>, findings: &mut Findings) {
    let stalls = [Stall::MigrationCannotStart, Stall::MigrationOverdue];
    if let Some((stall, message)) = peer.conditions.stalled_by(&stalls) {
        findings.stall(stall, message);
    }
    let progress = peer.conditions.progress;
    if let Some(own) = progress.filter(|one| one.reason == Some(ProgressingReason::Migrating)) {
        findings.progress(Progress::PeerMigrating, own.message);
    }
}

/// Whether a failed migration still needs attention. It no longer does after a move to another version,
/// a hold, an `allow`, or the removal of the annotation `before`.
fn is_open(target: &Target<'_>, run: &Run<'_>) -> bool {
    let (active, is_allowed) = match run.member {
        Some(peer) => (peer.active, peer.allows(tag(run.release))),
        None => {
            (target.active, target.allowed().is_some_and(|one| target.has_tag(run.release, one)))
        }
    };
    let has_moved = (active.and_then(open_activation))
        .is_some_and(|open| open.start_time.0 > run.record.since)
        || !is_ahead(target, run);
    !has_moved && !is_allowed && group::migrates(target) && !group::is_held(target)
}
