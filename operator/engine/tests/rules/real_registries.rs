//! A mutable tag on a registry that drops digests, and gives one image many indexes. A letter
//! stands for a digest, and a digit for the manifest inside it.

use belay_api::{annotations::AnnotationKey, rollback::InitiatorType::User, target::Gate};
use belay_engine::{
    migration::JobState,
    notification::EventKind,
    observed::{ImageAnswer, ImageDetails},
    plan::Step,
};
use rstest::rstest;

use crate::{
    act::writes_workload,
    case::{Case, DAY, Fate, HOUR, digest, name_of},
    mutable_tag::{pinned, version},
    news::news,
};

const MIGRATIONS: &str = "ghcr.io/acme/migrations:main";

fn of_revision(revision: Option<&str>) -> ImageDetails {
    ImageDetails { revision: revision.map(str::to_owned), ..ImageDetails::default() }
}

impl Case {
    /// Healthy on the index `b` of the manifest `1`.
    fn indexed() -> Self {
        let mut case = Self::pinned();
        case.check_hourly();
        case.push_index('b', '1');
        case.work(HOUR);
        case
    }

    fn push_index(&mut self, index: char, manifest: char) {
        let index_manifests = vec![digest(manifest), digest('9')];
        let manifests_for_nodes = vec![digest(manifest)];
        self.push_with(
            index,
            ImageDetails { index_manifests, manifests_for_nodes, ..ImageDetails::default() },
        );
    }

    fn drop_digest(&mut self, letter: char) {
        self.registry.remove(&pinned(letter));
    }

    fn push_migration(&mut self, letter: char, revision: Option<&str>) {
        let answer = ImageAnswer::Present {
            digest: Some(digest(letter)),
            missing_platforms: Vec::new(),
            built: None,
            details: Some(of_revision(revision).into()),
        };
        let names = [MIGRATIONS.to_owned(), format!("{MIGRATIONS}@{}", digest(letter))];
        self.registry.extend(names.map(|name| (name, answer.clone())));
    }

    fn with_own_migration_image() -> Self {
        let mut case = Self::pinned();
        case.settings.migrations = true;
        case.jobs.own_image = Some(MIGRATIONS);
        case.annotate(AnnotationKey::Before, "migrate");
        case
    }

    fn waits_with(&mut self) -> String {
        self.status().candidates[0].message.clone().unwrap_or_default()
    }
}

#[test]
fn a_rebuild_of_the_running_image_changes_nothing_and_costs_no_request_after_a_restart() {
    let mut case = Case::indexed();
    case.annotate(AnnotationKey::Approval, "all");
    for index in "cdef0345678".chars() {
        case.push_index(index, '1');
        assert!(!writes_workload(&case.work(HOUR)));
        assert_eq!((case.releases().len(), case.gate(&version('b'))), (2, Some(Gate::Lower)));
    }
    case.forget_registry();
    assert_eq!(case.work(DAY), []);
    assert!(case.observed.images.is_empty());
}

#[rstest]
fn a_block_and_a_rejection_hold_for_a_rebuild(#[values(false, true)] is_rejected: bool) {
    let mut case = Case::indexed();
    case.fate = Fate::Hangs;
    if is_rejected {
        case.annotate(AnnotationKey::Approval, "all");
    }
    case.push_index('c', '2');
    case.work(10);
    if is_rejected {
        case.set_on_release(&version('b'), "rejected", &version('c'));
        case.strip(AnnotationKey::Approval);
    }
    case.fate = Fate::Succeeds;
    case.work(HOUR);
    case.drop_digest('c');
    case.forget_registry();
    case.push_index('d', '2');
    assert!(!writes_workload(&case.work(HOUR)));
    assert_eq!((case.live(), case.gate(&version('c'))), (pinned('b'), Some(Gate::Blocked)));
    case.push_index('e', '3');
    assert_eq!(case.moves(HOUR), [pinned('e')]);
}

#[test]
fn a_wait_counts_on_from_one_gate_to_the_next_and_a_rejection_under_a_hold_outlasts_a_rebuild() {
    let mut case = Case::indexed();
    case.annotate(AnnotationKey::MinAge, "10m");
    case.annotate(AnnotationKey::Hold, "true");
    case.push_index('c', '2');
    case.work(10);
    let since = case.status().candidates[0].since.clone();
    case.work(HOUR);
    assert_eq!(case.gate(&version('c')), Some(Gate::Hold));
    assert_eq!(case.status().candidates[0].since, since);
    case.set_on_release(&version('b'), "rejected", &version('c'));
    case.work(10);
    case.strip(AnnotationKey::Hold);
    case.push_index('d', '2');
    assert!(!writes_workload(&case.work(HOUR)));
}

#[test]
fn an_equal_index_replaces_a_dropped_one_even_under_a_hold_and_is_the_way_back() {
    let mut case = Case::indexed();
    case.annotate(AnnotationKey::Hold, "true");
    for (old, new) in [('b', 'c'), ('c', 'd')] {
        case.push_index(new, '1');
        assert!(!writes_workload(&case.work(200)));
        case.drop_digest(old);
        assert_eq!(case.moves(200), [pinned(new)]);
        assert_eq!((case.stalled(), case.reason("ChangedByAdmission")), (None, None));
    }
    case.strip(AnnotationKey::Hold);
    case.push_index('e', '2');
    case.work(HOUR);
    case.request_rollback("back", &name_of(&version('b')), User);
    assert_eq!(case.moves(HOUR), [pinned('d')]);
}

#[test]
fn an_approval_outlasts_a_rebuild_and_the_loss_of_its_index() {
    let mut case = Case::indexed();
    case.annotate(AnnotationKey::Approval, "all");
    case.push_index('c', '2');
    case.work(HOUR);
    case.approve(&version('c'), false);
    case.drop_digest('c');
    case.push_index('d', '2');
    assert_eq!(case.moves(HOUR), [pinned('d')]);
    assert_eq!(case.reason("Ready").unwrap(), "Ready");
}

#[test]
fn an_index_without_its_manifests_is_neither_deployed_nor_a_way_back() {
    let mut case = Case::pinned();
    "bc".chars().for_each(|letter| case.ship(letter));
    case.push('d');
    let hollow = ImageAnswer::ManifestMissing { manifest: digest('1') };
    case.registry.extend(['b', 'd'].map(|letter| (pinned(letter), hollow.clone())));
    assert!(!writes_workload(&case.work(HOUR)));
    assert_eq!(case.gate(&version('d')), Some(Gate::WaitingForImage));
    assert!(case.waits_with().contains("lacks its manifest sha256:111111111111"));
    case.request_rollback("back", "", User);
    assert_eq!(case.moves(HOUR), [pinned('a')]);
}

#[rstest]
#[case(Some((AnnotationKey::Approval, "all")), "release approve web -n shop main@sha256:cccccccccccc --now")]
#[case(Some((AnnotationKey::Hold, "true")), "release resume web -n shop")]
#[case(Some((AnnotationKey::MinAge, "24h")), "annotate -n shop deployment/web belay.dev/min-age-")]
#[case::freeze(None, "release resume --all -n shop")]
fn a_pin_that_is_dropped_while_the_next_digest_waits_is_an_emergency(
    #[case] gate: Option<(AnnotationKey, &str)>,
    #[case] command: &str,
    #[values(0, 300)] after: i64,
) {
    let mut case = Case::indexed();
    match gate {
        Some((key, value)) => case.annotate(key, value),
        None => case.neighbours().is_frozen = true,
    }
    case.push_index('c', '2');
    if after > 0 {
        case.work(after);
    }
    case.drop_digest('b');
    let events = news(&mut case, 180);
    let told = events.iter().find(|event| event.kind == EventKind::Stalled).unwrap();
    assert_eq!(told.next, format!("kubectl {command}"));
    assert_eq!(case.message("NextCommand"), told.next);
    assert_eq!((case.live(), case.reason("Ready").unwrap()), (pinned('b'), "Stalled".to_owned()));
    assert!(case.message("Stalled").contains("no new pod can start"));
    case.forget_registry();
    assert_eq!(news(&mut case, HOUR), []);
    match gate {
        Some((key, _)) => case.strip(key),
        None => case.neighbours().is_frozen = false,
    }
    assert_eq!((case.moves(HOUR), case.stalled()), (vec![pinned('c')], None));
}

#[test]
fn a_blocked_push_is_not_advised_when_the_running_digest_is_gone() {
    let mut case = Case::indexed();
    case.push_index('c', '2');
    case.work(HOUR);
    case.request_rollback("back", "", User);
    case.work(HOUR);
    case.drop_digest('b');

    let events = news(&mut case, DAY);

    assert!(case.message("NextCommand").contains(" --allow "), "{:?}", case.status());
    assert!(events.iter().all(|event| !event.next.contains("--allow")), "{events:?}");
    let stall = events.iter().find(|event| event.kind == EventKind::Stalled).unwrap();
    assert_eq!(stall.advice.as_deref(), Some("publish a release that corrects the cause"));
    assert_eq!(stall.next, "kubectl release why web -n shop");
}

#[test]
fn a_registry_that_drops_at_once_raises_no_alarm_for_a_push_that_deploys_but_warns_of_the_next() {
    let mut case = Case::indexed();
    case.push_index('c', '2');
    case.drop_digest('b');
    let kinds: Vec<_> = news(&mut case, 300).iter().map(|event| event.kind).collect();
    assert_eq!(kinds, [EventKind::Succeeded]);
    assert!(case.message("NoWayBack").contains("after the next push"));
}

#[test]
fn a_rollback_returns_to_a_dropped_digest_while_its_pods_serve() {
    let mut case = Case::indexed();
    case.drop_digest('b');
    case.ship_broken('c');
    assert_eq!(case.live(), pinned('b'));
    assert!(case.message("NextCommand").contains(" --allow "), "{:?}", case.status());
    case.ship('d');
    assert_eq!((case.live(), case.stalled()), (pinned('d'), None));
}

#[rstest]
#[case::pushed_later(Some("r2"), Some("r1"), "revision r2, but the migration's image")]
#[case::migration_without_label(Some("r2"), None, "migrations:main lacks the label")]
#[case::application_without_label(None, Some("r2"), "it lacks the label")]
fn a_migration_of_another_build_does_not_run(
    #[case] application: Option<&str>,
    #[case] migration: Option<&str>,
    #[case] cause: &str,
) {
    let mut case = Case::with_own_migration_image();
    case.push_migration('1', migration);
    case.push_with('b', of_revision(application));
    case.work(600);
    assert_eq!((case.jobs.starts, case.live()), (0, pinned('a')));
    assert!(case.waits_with().contains(cause), "{}", case.waits_with());
    case.push_with('c', of_revision(Some("r3")));
    case.work(20);
    case.push_migration('3', Some("r3"));
    case.work(60);
    case.jobs.end(JobState::Succeeded);
    assert_eq!(case.moves(HOUR), [pinned('c')]);
}

#[rstest]
fn an_inherited_revision_waits_for_a_new_migration_or_a_person(
    #[values(false, true)] by_person: bool,
) {
    let mut case = Case::with_own_migration_image();
    case.push_migration('1', Some("base"));
    case.push_with('b', of_revision(Some("base")));
    case.work(60);
    case.jobs.end(JobState::Succeeded);
    assert_eq!(case.moves(HOUR), [pinned('b')]);
    case.push_with('c', of_revision(Some("base")));
    case.work(600);
    assert_eq!((case.jobs.starts, case.live()), (1, pinned('b')));
    assert!(case.waits_with().contains("may be an earlier migration"), "{}", case.waits_with());
    if by_person {
        case.annotate(AnnotationKey::Approval, "all");
        case.work(60);
        case.approve(&version('c'), false);
    } else {
        case.push_migration('2', Some("base"));
    }
    case.work(360);
    assert_eq!(case.jobs.starts, 2);
    case.jobs.end(JobState::Succeeded);
    assert_eq!(case.moves(HOUR), [pinned('c')]);
}

#[rstest]
fn an_approval_covers_the_migration_s_digest(#[values(false, true)] is_dropped: bool) {
    let mut case = Case::with_own_migration_image();
    case.annotate(AnnotationKey::Approval, "all");
    case.push_migration('1', Some("r2"));
    case.push_with('b', of_revision(Some("r2")));
    case.work(HOUR);
    case.approve(&version('b'), false);
    case.push_migration('2', Some("r2"));
    let approved = format!("{MIGRATIONS}@{}", digest('1'));
    if is_dropped {
        case.registry.remove(&approved);
    }
    let steps = case.work(HOUR);
    let job = steps.iter().find(|step| matches!(step, Step::WriteJob(_)));
    assert_eq!(
        job.map(|job| format!("{job:?}").contains(&approved)),
        (!is_dropped).then_some(true)
    );
    assert_eq!(case.gate(&version('b')) == Some(Gate::Approval), is_dropped);
}
