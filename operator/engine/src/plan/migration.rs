//! Holds a release back until its migration has succeeded, and blocks it if the migration fails.

use std::ops::ControlFlow::{self, Break, Continue};

use belay_api::{
    Release,
    extra::{ExtraEventReason, ExtraGate},
    gates::Gate,
    limits,
    shell::quote,
};

use super::{
    Lookup, Notice, Outcome, Precondition, Step,
    report::{Findings, Stall},
    target::Target,
};
use crate::{
    history::{images, name, tag},
    migration::{Decision, JobWrite, Migration, Next, Outcome as JobOutcome, Record},
    selection::Selection,
    text,
};

/// Continues if `release` may be applied. `template` is the CronJob whose Job this target runs.
pub(super) fn gate(
    target: &Target<'_>,
    release: &Release,
    template: Option<&str>,
    findings: &mut Findings,
) -> ControlFlow<Outcome> {
    // Any running migration ends first, even that of another release or of a removed annotation.
    if let Some((of, record)) = running(target) {
        let decision = migration(target, of).follow(&record);
        return Break(wait(target, of, decision, findings));
    }
    let Some(template) = template else { return Continue(()) };
    let attempt = match Record::of(release, &target.settings.prefix) {
        None => 1,
        Some(Ok(Record { outcome: JobOutcome::Succeeded, .. })) => return Continue(()),
        // The block is written before the failure, so only `allow` leads here.
        Some(Ok(record)) => record.attempt.saturating_add(1),
        Some(Err(message)) => {
            findings.gate(ExtraGate::WaitingForMigration, message.clone());
            findings.stall(Stall::MigrationCannotStart, message);
            return Break(Outcome::Idle);
        }
    };
    let of_peers = target.peers.iter().filter_map(|peer| peer.release(tag(release)));
    let all = [release].into_iter().chain(of_peers).flat_map(images);
    let images: Vec<_> = all.map(|image| image.asked.as_str()).collect();
    let decision = migration(target, release).begin(template, attempt, &images);
    Break(wait(target, release, decision, findings))
}

/// Follows a running migration whose release is no longer the chosen candidate.
pub(super) fn follow(target: &Target<'_>, findings: &mut Findings) -> Option<Step> {
    let (release, record) = running(target)?;
    let decision = migration(target, release).follow(&record);
    // A Job that has not started yet waits until the target may move again.
    if matches!(decision.next, Next::Write(_)) {
        return None;
    }
    match act(target, release, decision, findings) {
        Outcome::Write(step) => Some(step),
        Outcome::Undecided | Outcome::Preparing | Outcome::Idle => None,
    }
}

/// Names the Job and its error on each candidate that a failed migration blocks.
pub(super) fn explain_blocks(target: &Target<'_>, selection: &mut Selection) {
    for candidate in selection.candidates.iter_mut().filter(|one| one.gate == Some(Gate::Blocked)) {
        let release = target.history.release(&target.release_name(&candidate.tag));
        if let Some(Record { job, outcome: JobOutcome::Failed(error), .. }) =
            release.and_then(|release| target.migration(release))
        {
            let (namespace, name) = (&target.observed.namespace, &target.config.target);
            let message = format!(
                "{error}; see kubectl logs -n {namespace} job/{job}; to run it again: kubectl \
                 release resume {name} -n {namespace} --allow {}",
                quote(&candidate.tag)
            );
            candidate.message = text::clipped(message, limits::ITEM_MESSAGE);
        }
    }
}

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

fn wait(
    target: &Target<'_>,
    release: &Release,
    decision: Decision,
    findings: &mut Findings,
) -> Outcome {
    let message = match &decision.next {
        Next::Wait(message) | Next::Overdue(message) | Next::CannotStart(message) => {
            message.clone()
        }
        Next::Read | Next::Write(_) | Next::Store(_) => {
            format!("waiting for the migration's Job {}", decision.query.job)
        }
    };
    findings.gate(ExtraGate::WaitingForMigration, message);
    act(target, release, decision, findings)
}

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
                findings.notice(Notice::of(ExtraEventReason::Migrating, message));
            }
            return Outcome::Write(Step::WriteJob(Box::new(write)));
        }
        Next::Wait(_) => {}
        Next::Overdue(message) => findings.stall(Stall::MigrationOverdue, message),
        Next::CannotStart(message) => findings.stall(Stall::MigrationCannotStart, message),
    }
    Outcome::Idle
}

fn store(target: &Target<'_>, release: &Release, record: &Record, findings: &mut Findings) -> Step {
    let tag = tag(release);
    match &record.outcome {
        JobOutcome::Running => {}
        JobOutcome::Succeeded => {
            let message = format!("the Job {} for {tag} succeeded", record.job);
            findings.notice(Notice::of(ExtraEventReason::Migrated, message));
        }
        JobOutcome::Failed(error) => {
            if let Some(step) = target.block_failed_migration(release, record.attempt) {
                return step;
            }
            let message = format!("{tag} is blocked: {error}");
            findings.notice(Notice::of(ExtraEventReason::MigrationFailed, message));
        }
    }
    Step::RecordMigration {
        name: name(release).to_owned(),
        from: Precondition::of(&release.metadata),
        value: record.to_annotation(),
    }
}
