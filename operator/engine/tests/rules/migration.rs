//! The migration that runs before a release.

use std::collections::BTreeMap;

use belay_api::{annotations::TargetAnnotation, gates::Gate, rollback::InitiatorType};
use belay_engine::{
    annotations::LiveContainer,
    migration::{Found, Job, JobState, JobWrite, MigrationFacts, Query, Template},
    observed::Fact,
};
use rstest::rstest;

use crate::case::{Case, DAY, at, image};

/// The namespace's Jobs, and the number of starts.
#[derive(Default)]
pub(crate) struct Jobs {
    all: BTreeMap<String, Job>,
    starts: usize,
}

impl Jobs {
    pub(crate) fn end(&mut self, state: JobState) {
        self.all.values_mut().find(|job| job.state == JobState::Running).unwrap().state = state;
    }
}

impl Case {
    pub(crate) fn with_migration() -> Self {
        let mut case = Self::new();
        case.settings.migrations = true;
        case.workload().annotations.insert("belay.dev/before".to_owned(), "migrate".to_owned());
        case.publish("v1.1.0");
        case
    }

    pub(crate) fn read_migration(&mut self, query: &Query) {
        let template = query.template.clone().map(|name| Template {
            name,
            resource_version: "1".to_owned(),
            is_suspended: true,
            containers: vec![LiveContainer { name: "app".parse().unwrap(), image: image("0.1") }],
        });
        let found = Found { job: self.jobs.all.get(&query.job).cloned(), template };
        self.observed.automation.migration.answer =
            Some((query.clone(), Fact::known(found, at(self.now))));
    }

    pub(crate) fn write_job(&mut self, write: &JobWrite) {
        self.observed.automation.migration.answer = None;
        let new = Job {
            uid: self.version.to_string(),
            is_owned_by_release: true,
            state: JobState::New,
            trouble: None,
        };
        match write {
            JobWrite::Create { job, .. } => drop(self.jobs.all.entry(job.clone()).or_insert(new)),
            JobWrite::Start { job, .. } => {
                if let Some(job) = self.jobs.all.get_mut(job) {
                    job.state = JobState::Running;
                    self.jobs.starts += 1;
                }
            }
        }
    }

    /// Ends the running Job, and lets the operator react.
    fn end_job(&mut self, state: JobState) {
        self.jobs.end(state);
        self.work(200);
    }

    fn fail_job(&mut self) {
        self.end_job(JobState::Failed("BackoffLimitExceeded".to_owned()));
    }

    fn gate_word(&mut self) -> String {
        self.status().candidates[0].gate.clone().unwrap().to_string()
    }
}

#[test]
fn a_release_moves_after_its_migration_and_neither_a_rollback_nor_allow_repeats_it() {
    let mut case = Case::with_migration();
    case.work(100);
    assert_eq!((case.live(), &*case.gate_word()), (image("1.0.0"), "WaitingForMigration"));
    case.end_job(JobState::Succeeded);
    assert_eq!(case.live(), image("1.1.0"));
    case.jobs.all.clear();
    case.request_rollback("back", "", InitiatorType::User);
    case.work(200);
    assert_eq!(case.live(), image("1.0.0"));
    case.annotate(TargetAnnotation::Allow, "v1.1.0");
    case.work(200);
    assert_eq!((case.live(), case.jobs.starts), (image("1.1.0"), 1));
    assert_eq!(case.plan().lookups, []);
}

#[test]
fn a_failure_blocks_the_release_and_each_allow_gives_one_more_try() {
    let mut case = Case::with_migration();
    case.work(10);
    for starts in [1, 2] {
        case.fail_job();
        case.work(DAY);
        assert_eq!((case.live(), case.jobs.starts), (image("1.0.0"), starts));
        assert_eq!(case.gate("v1.1.0"), Some(Gate::Blocked));
        let message = case.status().candidates[0].message.clone().unwrap();
        assert!(message.contains("Job web-migrate-") && message.contains("Backoff"), "{message}");
        case.strip(TargetAnnotation::Allow);
        case.reconcile_until_idle();
        case.annotate(TargetAnnotation::Allow, "v1.1.0");
        case.work(10);
    }
    case.end_job(JobState::Succeeded);
    assert_eq!((case.live(), case.jobs.starts), (image("1.1.0"), 3));
    assert_eq!(case.status().blocked, []);
}

#[rstest]
fn no_crash_or_deletion_starts_it_twice(#[values(false, true)] deletes: bool) {
    for passes in 0..16 {
        let mut case = Case::with_migration();
        for _ in 0..passes {
            case.reconcile();
        }
        case.observed.automation.migration = MigrationFacts::default();
        if deletes {
            case.jobs.all.clear();
        }
        case.work(100);
        let is_blocked = case.gate("v1.1.0") == Some(Gate::Blocked);
        assert!(case.jobs.starts == 1 || (case.jobs.starts == 0 && is_blocked), "after {passes}");
        assert_eq!(is_blocked, case.jobs.all.is_empty(), "after {passes}");
        assert_eq!(case.live(), image("1.0.0"));
    }
}

#[test]
fn an_endless_job_stalls_the_target_and_a_newer_release_waits_for_it() {
    let mut case = Case::with_migration();
    case.work(700);
    assert_eq!(case.stalled().as_deref(), Some("MigrationOverdue"));
    case.publish("v1.2.0");
    case.work(100);
    assert_eq!((case.jobs.starts, &*case.gate_word()), (1, "WaitingForMigration"));
    case.fail_job();
    case.end_job(JobState::Succeeded);
    assert_eq!((case.live(), case.stalled()), (image("1.2.0"), None));
}

#[test]
fn without_the_permission_nothing_moves_and_nothing_is_read() {
    let mut case = Case::with_migration();
    case.settings.migrations = false;
    case.work(DAY);
    assert_eq!(case.stalled().as_deref(), Some("MigrationCannotStart"));
    assert!(case.message("Stalled").contains("migrations.enabled"));
    assert_eq!(
        (case.live(), case.observed.automation.migration),
        (image("1.0.0"), MigrationFacts::default())
    );
}
