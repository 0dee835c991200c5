//! The migration that runs before a release.

use std::collections::BTreeMap;

use belay_api::{annotations::AnnotationKey, rollback::InitiatorType, target::Gate};
use belay_engine::{
    annotations::LiveContainer,
    migration::{
        EarlierPod, HelmJob, JobFacts, JobState, JobWrite, MigrationFacts, MigrationObjects,
        MigrationQuery, MigrationTemplate, PodState, RefusedJob,
    },
    observed::{Fact, ImageAnswer, RefusalCause},
    plan::Step,
};
use rstest::rstest;

use crate::case::{Case, DAY, at, held_by, image};

/// The namespace's Jobs, and the number of starts.
#[derive(Default)]
pub(crate) struct Jobs {
    all: BTreeMap<String, JobFacts>,
    pub(crate) starts: usize,
    /// A pod of a deleted Job that still runs.
    earlier: Option<EarlierPod>,
    helm_job: Option<HelmJob>,
    /// The image of a second container that the template names.
    pub(crate) own_image: Option<&'static str>,
    /// The answer with which the API server refuses every write to a Job.
    refusal: Option<&'static str>,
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

    pub(crate) fn read_migration(&mut self, query: &MigrationQuery) {
        let images = [image("0.1")].into_iter().chain(self.jobs.own_image.map(str::to_owned));
        let containers = ["app", "sql"].into_iter().zip(images);
        let template = query.template.clone().map(|name| MigrationTemplate {
            name,
            is_suspended: true,
            containers: containers
                .map(|(name, image)| LiveContainer { name: name.parse().unwrap(), image })
                .collect(),
            container_annotation: self.jobs.own_image.map(|_| "app,sql".to_owned()),
            ..MigrationTemplate::default()
        });
        let job = self.jobs.all.get(&query.job).cloned();
        let helm_job = query.helm_job.as_ref().and(self.jobs.helm_job);
        let earlier_pod = self.jobs.earlier.clone();
        let found = MigrationObjects { job, template, earlier_pod, helm_job };
        self.observed.automation.migration.answer =
            Some((query.clone(), Fact::known(found, at(self.now))));
    }

    pub(crate) fn write_job(&mut self, write: &JobWrite) {
        self.observed.automation.migration.answer = None;
        if let Some(refusal) = self.jobs.refusal {
            let job = write.job().to_owned();
            let refused = RefusedJob { job, message: refusal.to_owned(), at: at(self.now) };
            self.observed.automation.migration.refused_write = Some(refused);
            return;
        }

        let new = JobFacts {
            uid: self.version.to_string(),
            is_owned_by_release: true,
            ..JobFacts::default()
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

    fn show_pod(&mut self, pod: PodState, trouble: Option<&str>) {
        let job = self.jobs.all.values_mut().next().unwrap();
        job.pod = pod;
        job.trouble = trouble.map(str::to_owned);
        self.work(20);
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
    assert!(case.message("Progressing").ends_with("is running"));
    assert_eq!(case.message("Ready"), case.message("Progressing"));
    case.end_job(JobState::Succeeded);
    assert_eq!(case.live(), image("1.1.0"));
    case.jobs.all.clear();
    case.request_rollback("back", "", InitiatorType::User);
    case.work(200);
    assert_eq!(case.live(), image("1.0.0"));
    assert!(case.message("NewerSchema").starts_with("v1.0.0 runs on the newer schema of v1.1.0"));
    case.annotate(AnnotationKey::Allow, "v1.1.0");
    case.work(200);
    assert_eq!((case.live(), case.jobs.starts), (image("1.1.0"), 1));
    assert_eq!(case.plan().lookups, []);
}

#[rstest]
#[case::before_the_rollout(false, 10)]
#[case::after_the_rollout(true, 100)]
fn no_migration_starts_beside_the_one_of_a_helm_upgrade(#[case] is_late: bool, #[case] delay: i64) {
    let mut case = Case::new();
    case.settings.migrations = true;
    case.annotate(AnnotationKey::Before, "migrate");
    case.reconcile_until_idle();
    case.publish("v1.1.0");
    let time = at(case.now).as_second();
    let announced = format!(r#"{{"time":{time},"job":"db","isJobLate":{is_late}}}"#);
    case.target_record().announced = Some(announced);

    case.jobs.helm_job = Some(HelmJob { created: at(case.now - DAY), has_ended: true });
    case.work(delay);
    assert_eq!(case.jobs.starts, 0, "Helm may not have created its Job yet");

    let created = at(case.now);
    case.jobs.helm_job = Some(HelmJob { created, has_ended: false });
    case.work(100);
    assert_eq!(case.jobs.starts, 0);
    assert!(case.message("Progressing").ends_with("the Job db of a Helm upgrade"));

    case.jobs.helm_job = Some(HelmJob { created, has_ended: true });
    case.work(10);
    assert_eq!(case.jobs.starts, 1);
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
        assert_eq!(case.stalled().as_deref(), Some("MigrationFailed"));
        let message = case.status().candidates[0].message.clone().unwrap();
        assert!(message.contains("Job web-migrate-") && message.contains("Backoff"), "{message}");
        case.strip(AnnotationKey::Allow);
        case.reconcile_until_idle();
        case.annotate(AnnotationKey::Allow, "v1.1.0");
        case.work(10);
    }
    case.end_job(JobState::Succeeded);
    assert_eq!((case.live(), case.jobs.starts), (image("1.1.0"), 3));
    assert_eq!(case.status().blocked, []);
}

#[rstest]
fn no_crash_or_deletion_starts_a_migration_twice(#[values(false, true)] deletes: bool) {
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

#[rstest]
#[case::foreign_owner(|case: &mut Case| case.workload().containers[0].owners.push(held_by("terraform", true, 0)), "FieldConflict")]
#[case::admission(|case: &mut Case| case.refusals = vec![RefusalCause::Denied { message: "unsigned".into() }; 99], "ApplyRefused")]
#[case::verifier_is_down(|case: &mut Case| case.refusals = vec![RefusalCause::Failed { message: "timeout".into() }; 99], "WriteFailed")]
fn no_job_exists_while_the_update_would_be_refused(
    #[case] refuse: fn(&mut Case),
    #[case] reason: &str,
) {
    let mut case = Case::with_migration();
    refuse(&mut case);
    case.work(600);
    assert_eq!(case.stalled().as_deref(), Some(reason));
    assert!(case.jobs.all.is_empty());
    let is_temporary = !std::mem::take(&mut case.refusals).is_empty();
    case.work(600);
    assert_eq!((case.jobs.starts, case.status().blocked.len()), (usize::from(is_temporary), 0));
}

#[test]
fn a_job_that_was_created_for_a_release_that_can_no_longer_follow_never_starts() {
    let mut case = Case::with_migration();
    assert!((0..20).any(|_| matches!(case.reconcile().0.step, Some(Step::RecordMigration { .. }))));
    case.annotate(AnnotationKey::Hold, "true");
    case.work(DAY);
    assert_eq!((case.jobs.starts, case.stalled()), (0, None));
    case.strip(AnnotationKey::Hold);
    case.work(10);
    assert_eq!((case.jobs.starts, case.jobs.all.len()), (1, 1));
}

#[test]
fn the_next_migration_waits_for_the_pod_of_a_deleted_job() {
    let mut case = Case::with_migration();
    case.work(10);
    case.publish("v1.2.0");
    case.jobs.all.clear();
    case.jobs.earlier =
        Some(EarlierPod { name: "old-x7k2p".to_owned(), since: at(case.now + 300) });
    case.work(800);
    assert_eq!((case.jobs.starts, case.stalled()), (1, None));
    assert!(case.message("Progressing").contains("old-x7k2p"));
    case.work(200);
    assert_eq!((case.jobs.starts, case.stalled().as_deref()), (1, Some("MigrationOverdue")));
    case.jobs.earlier = None;
    case.work(20);
    assert_eq!((case.jobs.starts, case.stalled()), (2, None));
}

#[rstest]
#[case::a_webhook("admission webhook \"signatures\" denied the request: unsigned", true)]
#[case::rbac("jobs.batch \"j\" is forbidden: User \"belay\" cannot create resource", false)]
#[case::own_policy(
    "jobs.batch \"j\" is forbidden: ValidatingAdmissionPolicy 'belay.belay-operator.jobs' with",
    false
)]
fn a_note_says_if_somebody_elses_policy_refuses_the_job(
    #[case] refusal: &'static str,
    #[case] has_note: bool,
) {
    let mut case = Case::with_migration();
    case.jobs.refusal = Some(refusal);
    case.work(100);
    assert_eq!(case.stalled().as_deref(), Some("MigrationCannotStart"));
    assert!(case.message("Stalled").ends_with(refusal));
    assert_eq!(case.reason("JobRefusedByAdmission").is_some(), has_note);

    case.jobs.refusal = None;
    case.work(20);
    assert_eq!((case.jobs.starts, case.stalled()), (1, None));
    assert_eq!(case.reason("JobRefusedByAdmission"), None);
}

#[test]
fn the_own_image_of_a_migration_must_exist_too() {
    let mut case = Case::with_migration();
    case.jobs.own_image = Some("ghcr.io/acme/sql:1.0.0");
    case.work(100);
    assert_eq!((case.jobs.all.len(), case.gate("v1.1.0")), (0, Some(Gate::WaitingForImage)));
    let present = ImageAnswer::Present {
        digest: None,
        missing_platforms: Vec::new(),
        built: None,
        details: None,
    };
    case.registry.insert("ghcr.io/acme/sql:1.1.0".to_owned(), present);
    case.work(400);
    assert_eq!(case.jobs.starts, 1);
}

#[test]
fn a_job_without_a_pod_says_why_and_the_last_cause_outlives_the_pod() {
    let mut case = Case::with_migration();
    case.work(10);
    case.show_pod(PodState::Refused, Some("its pod is refused: failed quota"));
    assert_eq!(case.stalled().as_deref(), Some("MigrationCannotStart"));
    assert!(case.message("Stalled").ends_with("has no pod: its pod is refused: failed quota"));
    case.show_pod(PodState::Exists, Some("secret db not found"));
    assert_eq!(case.stalled(), None);
    case.show_pod(PodState::Missing, None);
    case.observed.automation.migration = MigrationFacts::default();
    case.end_job(JobState::Failed("DeadlineExceeded".to_owned()));
    assert!(case.message("Stalled").ends_with("failed (DeadlineExceeded): secret db not found"));
}

#[rstest]
#[case::nothing(|_: &mut Case| {}, true)]
#[case::hold(|case: &mut Case| case.annotate(AnnotationKey::Hold, "true"), false)]
#[case::newer(|case: &mut Case| case.publish("v1.2.0"), false)]
fn a_failure_stalls_until_a_newer_release_or_a_person_answers_it(
    #[case] answer: fn(&mut Case),
    #[case] is_stalled: bool,
) {
    let mut case = Case::with_migration();
    case.work(10);
    case.fail_job();
    answer(&mut case);
    case.work(100);
    assert_eq!(case.stalled().is_some(), is_stalled);
}
