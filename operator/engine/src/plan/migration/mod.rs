//! Holds a release back until its migration has succeeded, and blocks it if the migration fails.
//!
//! `crate::migration` decides what happens to the Job. This module connects that to the plan: to
//! the group, the gates and the blocks.

mod report;

use std::ops::ControlFlow::{self, Break, Continue};

use belay_api::{
    Release, limits,
    shell::quote,
    target::{EventReason, Gate},
};

pub(super) use self::report::report;
use super::{
    Lookup, Outcome, Precondition, Step,
    findings::{Findings, Progress, Stall},
    group,
    target::Target,
};
use crate::{
    annotations::LiveContainer,
    history::{first_image, images, is_same, name, tag},
    image::ImageRef,
    migration::{Decision, JobWrite, Migration, Next, Outcome as JobOutcome, Record, Tags},
    selection::Selection,
    text,
};

/// Continues if `release` may be applied.
pub(super) fn gate(
    target: &Target<'_>,
    release: &Release,
    findings: &mut Findings,
) -> ControlFlow<Outcome> {
    // Wait for any running migration first, even if it belongs to another release or the annotation
    // `before` has been removed.
    if let Some((migrating, record)) = running(target) {
        let may_start = is_same(migrating, release);
        let decision = observe(target, migrating, &record, may_start);
        wait(release, &decision, findings);
        return Break(act(target, migrating, decision, findings));
    }

    let own = Record::of(release, &target.settings.prefix);
    if let Some(success) = group::migrated(target, tag(release)) {
        // Each member copies the record of success, so that it survives if the member that ran the
        // Job leaves.
        return match own {
            Some(Ok(Record { outcome: JobOutcome::Succeeded, .. })) => Continue(()),
            _ => Break(Outcome::Write(write(release, &success))),
        };
    }

    let Some(template) = group::migration_template(target, tag(release)) else {
        return Continue(());
    };
    if let Some(Err(message)) = own {
        findings.gate(tag(release), Gate::WaitingForMigration, message.clone());
        findings.stall(Stall::MigrationCannotStart, message);
        return Break(Outcome::Idle);
    }

    let decision = begin(target, release, template, &[]);
    wait(release, &decision, findings);
    Break(act(target, release, decision, findings))
}

/// The containers that the Job of `release` would get, if this target is to create one. `own`
/// supplies the Release's images if they are not stored in its status yet.
pub(super) fn planned_images(
    target: &Target<'_>,
    release: &Release,
    own: &[&str],
    findings: &mut Findings,
) -> ControlFlow<Outcome, Option<Vec<LiveContainer>>> {
    let Some(template) = group::migration_template(target, tag(release)) else {
        return Continue(None);
    };
    // A target can look up only one migration at a time, and a running one has priority.
    if running(target).is_some() {
        return Continue(None);
    }

    let decision = begin(target, release, template, own);
    match decision.next {
        Next::Read => Break(act(target, release, decision, findings)),
        Next::Write(JobWrite::Create { images, .. }) => Continue(Some(images)),
        _ => Continue(None),
    }
}

/// Decides the next step of a migration that has no running record. `own` is as in
/// [`planned_images`].
fn begin(target: &Target<'_>, release: &Release, template: &str, own: &[&str]) -> Decision {
    let of_group = || group::releases(target, tag(release));

    // A failed migration blocks the Release before its failure is recorded. So this code is reached
    // after a failed attempt only if the user has set `allow`.
    let attempts = of_group().filter_map(|other| target.migration(other)).map(|record| {
        record.attempt.saturating_add(u32::from(record.outcome != JobOutcome::Postponed))
    });

    let stored = of_group().flat_map(images).map(|image| image.asked.as_str());
    let pullable =
        |image: &str| target.replacement(tag(release), image).unwrap_or_else(|| image.to_owned());
    let images: Vec<_> = own.iter().copied().chain(stored).map(pullable).collect();
    let images: Vec<_> = images.iter().map(String::as_str).collect();

    let earlier = earlier_tags(target, release);
    let earlier: Vec<_> = earlier.iter().map(|(old, new)| (old.as_str(), new.as_str())).collect();
    let tags = Tags { images: &images, earlier: &earlier };
    migration(target, release).begin(template, attempts.max().unwrap_or(1), tags)
}

/// Pairs the release tag and the image tag of each other version with those of `release`.
fn earlier_tags(target: &Target<'_>, release: &Release) -> Vec<(String, String)> {
    // A fixed tag is the same in every version, and an unrelated image may have the same tag, such
    // as `latest`.
    if target.config.repo.fixed_tag().is_some() {
        return Vec::new();
    }

    let spellings = |tag: &str, image: &str| {
        let image = image.parse::<ImageRef>().ok();
        let tags = [Some(tag), image.as_ref().and_then(ImageRef::tag)];
        tags.map(|tag| tag.map(|tag| tag.strip_prefix('v').unwrap_or(tag).to_owned()))
    };

    let spellings_of =
        |other: &Release| spellings(tag(other), first_image(other).unwrap_or_default());
    let live = spellings(&target.live_version().tag, target.live_image());
    let others =
        target.releases().filter(|other| !is_same(other, release)).map(spellings_of).chain([live]);
    let new = spellings_of(release);
    let pairs = others.flat_map(|old| old.into_iter().zip(new.clone()));
    pairs.filter_map(|(old, new)| old.zip(new)).collect()
}

/// Follows a running migration while its release is not the next move.
pub(super) fn follow(target: &Target<'_>, findings: &mut Findings) -> Outcome {
    let Some((release, record)) = running(target) else { return Outcome::Idle };
    act(target, release, observe(target, release, &record, false), findings)
}

/// Decides the next step of a recorded migration. If its Job has not started and the update cannot
/// follow (`may_start`), it is postponed.
fn observe(target: &Target<'_>, release: &Release, record: &Record, may_start: bool) -> Decision {
    let mut decision = migration(target, release).follow(record);
    if matches!(decision.next, Next::Write(_)) && !may_start {
        decision.next = Next::Store(Record { outcome: JobOutcome::Postponed, ..record.clone() });
    }
    decision
}

/// Names the Job and its error on each candidate that a failed migration blocks.
pub(super) fn explain_blocks(target: &Target<'_>, selection: &mut Selection) {
    for candidate in
        selection.candidates.iter_mut().filter(|candidate| candidate.gate == Some(Gate::Blocked))
    {
        let release = target.release_of(&candidate.tag);
        if let Some(Record { outcome: JobOutcome::Failed(error), .. }) =
            release.and_then(|release| target.migration(release))
        {
            let resume = target.command("resume");
            let tag = quote(&candidate.tag);
            let message = format!("{error}; to run it again: {resume} --allow {tag}");
            candidate.message = text::clipped(message, limits::ITEM_MESSAGE);
        }
    }
}

/// The target's own migration that has not ended.
fn running<'a>(target: &Target<'a>) -> Option<(&'a Release, Record)> {
    target.releases().find_map(|release| {
        let record = target.migration(release)?;
        (record.outcome == JobOutcome::Running).then_some((release, record))
    })
}

fn migration<'t>(target: &'t Target<'_>, release: &'t Release) -> Migration<'t> {
    Migration {
        namespace: &target.observed.namespace,
        target: &target.config,
        release,
        tag: tag(release),
        facts: &target.observed.automation.migration,
        settings: target.settings,
        now: target.now,
    }
}

/// Shows that the Release waits for the migration.
fn wait(release: &Release, decision: &Decision, findings: &mut Findings) {
    let message = match &decision.next {
        Next::Wait(message) | Next::Overdue(message) => message.clone(),
        Next::CannotStart(message) => message.to_string(),
        Next::Read | Next::Write(_) | Next::Store(_) => {
            format!("waiting for the migration's Job {}", decision.query.job)
        }
    };
    findings.gate(tag(release), Gate::WaitingForMigration, message);
}

/// Turns a decision about a migration into a write or a report.
fn act(
    target: &Target<'_>,
    release: &Release,
    decision: Decision,
    findings: &mut Findings,
) -> Outcome {
    if target.settings.migrations {
        match decision.read_at {
            Some(time) => findings.wake(time),
            None => findings.look_up(Lookup::Migration(decision.query)),
        }
    }

    match decision.next {
        Next::Read => return Outcome::Undecided,
        Next::Store(record) => return Outcome::Write(store(target, release, &record, findings)),
        Next::Write(write) => {
            if let JobWrite::Start { job, .. } = &write {
                let message = format!("started the Job {job} for {}", tag(release));
                findings.event(EventReason::Migrating, message);
            }
            return Outcome::Write(Step::WriteJob(Box::new(write)));
        }
        Next::Wait(message) => findings.progress(Progress::Migrating, message),
        Next::Overdue(message) => findings.stall(Stall::MigrationOverdue, message),
        Next::CannotStart(message) => findings.stall(Stall::MigrationCannotStart, message),
    }
    Outcome::Idle
}

/// Stores a record. A failure blocks the Release first, so that a crash cannot leave it unblocked.
fn store(target: &Target<'_>, release: &Release, record: &Record, findings: &mut Findings) -> Step {
    let tag = tag(release);
    match &record.outcome {
        JobOutcome::Postponed | JobOutcome::Running => {}
        JobOutcome::Succeeded => {
            let message = format!("the Job {} for {tag} succeeded", record.job);
            findings.event(EventReason::Migrated, message);
        }
        JobOutcome::Failed(error) => {
            if let Some(step) = target.block_failed_migration(release, record.attempt) {
                return step;
            }
            let message = format!("{tag} is blocked: {error}");
            findings.event(EventReason::MigrationFailed, message);
        }
    }
    write(release, record)
}

fn write(release: &Release, record: &Record) -> Step {
    Step::RecordMigration {
        name: name(release).to_owned(),
        from: Precondition::of(&release.metadata),
        value: record.to_annotation(),
    }
}
