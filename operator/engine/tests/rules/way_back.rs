//! A rollback must go to an image that still exists and has worked.

use belay_api::{annotations::AnnotationKey, rollback::InitiatorType, target::Gate};
use belay_engine::{
    judge::{Availability, ContainerFacts, Exit, PodFacts},
    migration::JobState,
    observed::{Fact, ImageAnswer},
};
use rstest::rstest;

use crate::{
    act::applies,
    case::{Case, DAY, Fate, HOUR, REPOSITORY, at, digest, held_by, image},
    containers::new_container,
    mutable_tag::pinned,
    versions::tags::{following, show},
};

fn answer(letter: char, lacks: &[&str]) -> ImageAnswer {
    ImageAnswer::Present {
        digest: Some(digest(letter)),
        missing_platforms: lacks.iter().map(|platform| (*platform).to_owned()).collect(),
        built: None,
        details: None,
    }
}

fn app() -> ContainerFacts {
    ContainerFacts { pulled: true, ..new_container("app".parse().unwrap()) }
}

/// Two pods of the current template.
fn set_pods(case: &mut Case, container: &ContainerFacts) {
    let pod = |number| PodFacts {
        name: format!("web-{number}"),
        is_new: true,
        ready: container.ready,
        containers: vec![container.clone()],
        ..PodFacts::default()
    };
    case.observed.pods = Fact::known(vec![pod(1), pod(2)], at(case.now));
}

fn set_available(case: &mut Case, available: bool) {
    let since = Some(at(case.now));
    let rollout = &mut case.workload().rollout;
    rollout.available = if available { rollout.desired_replicas } else { 0 };
    rollout.availability = Some(Availability { available, since });
}

/// Lets the next update hang until its deadline. Returns the images that Belay applies.
fn fail_next_update(case: &mut Case) -> Vec<String> {
    case.fate = Fate::Hangs;
    let mut steps = case.work(10);
    case.observed.pods = Fact::known(Vec::new(), at(case.now));
    case.workload().rollout.availability = None;
    case.fate = Fate::Succeeds;
    steps.extend(case.work(HOUR / 2));
    applies(&steps).into_iter().map(|(image, _)| image).collect()
}

/// The pods of `edge` ran the digest `c`, and 3.1.0 has the digest `d`.
fn baseline_on_a_moving_tag() -> Case {
    let mut case = following("edge", &[("range", "^3"), ("hold", "true")]);
    let serving = ContainerFacts { ready: true, running: true, digest: Some(digest('c')), ..app() };
    set_pods(&mut case, &serving);
    case.serve("3.1.0", 'd');
    show(&mut case, &["edge", "3.1.0"]);
    case.work(HOUR);
    case.strip(AnnotationKey::Hold);
    case
}

#[rstest]
#[case::not_moved('c', Some(answer('c', &[])), Some(false))]
#[case::moved_to_the_bad_image('d', Some(answer('c', &[])), Some(true))]
#[case::moved_on('e', Some(answer('c', &[])), Some(true))]
#[case::the_registry_never_had_the_pods_digest('e', None, Some(false))]
#[case::the_pods_reported_one_platform('e', Some(answer('c', &["linux/arm64"])), Some(false))]
#[case::only_the_bad_image_is_left('d', None, None)]
fn a_rollback_to_the_baseline_writes_its_digest_only_if_the_tag_has_moved(
    #[case] tagged: char,
    #[case] of_pods: Option<ImageAnswer>,
    #[case] is_pinned: Option<bool>,
) {
    let by_digest = format!("{REPOSITORY}@{}", digest('c'));
    let mut case = baseline_on_a_moving_tag();
    case.serve("edge", tagged);
    case.registry.extend(of_pods.map(|answer| (by_digest.clone(), answer)));

    fail_next_update(&mut case);
    let expected = match is_pinned {
        Some(true) => by_digest,
        Some(false) => image("edge"),
        None => image("3.1.0"),
    };
    assert_eq!(case.live(), expected);
}

#[rstest]
#[case::kept(true)]
#[case::deleted(false)]
fn a_persons_rollback_gets_the_digest_that_ran_and_is_never_refused_for_it(#[case] is_kept: bool) {
    let by_digest = format!("{REPOSITORY}@{}", digest('c'));
    let mut case = baseline_on_a_moving_tag();
    case.serve("edge", 'd');
    case.registry.extend(is_kept.then(|| (by_digest.clone(), answer('c', &[]))));
    case.work(HOUR);

    case.request_rollback("back", "", InitiatorType::User);
    case.work(HOUR);
    assert_eq!(case.live(), if is_kept { by_digest } else { image("edge") });
    assert_eq!(case.outcome("back"), "DeploymentSucceeded");
}

#[derive(Clone, Copy, PartialEq)]
enum Trouble {
    Crashes,
    CrashedAndRecovered,
    Unready,
    CrashesAfterItsMigration,
    CrashesAndNoOtherImageIsLeft,
}

#[rstest]
#[case(Trouble::Crashes, "1.0.0")]
#[case(Trouble::CrashedAndRecovered, "1.1.0")]
#[case(Trouble::Unready, "1.1.0")]
#[case(Trouble::CrashesAfterItsMigration, "1.1.0")]
#[case(Trouble::CrashesAndNoOtherImageIsLeft, "1.1.0")]
fn a_release_that_was_crashing_when_it_was_replaced_is_the_last_choice(
    #[case] trouble: Trouble,
    #[case] expected: &str,
) {
    let mut case = Case::moved(DAY, Some(DAY));
    if trouble == Trouble::CrashesAfterItsMigration {
        case = Case::with_migration();
        case.work(10);
        case.jobs.end(JobState::Succeeded);
        case.work(HOUR);
        case.strip(AnnotationKey::Before);
    }
    if trouble == Trouble::CrashesAndNoOtherImageIsLeft {
        case.registry.remove(&image("1.0.0"));
    }

    let crashing = ContainerFacts {
        waiting: Some("CrashLoopBackOff".to_owned()),
        restarts: 4,
        exit: Some(Exit { code: 137, reason: Some("OOMKilled".to_owned()), ..Exit::default() }),
        ..app()
    };
    let unready = ContainerFacts { running: true, ..app() };
    set_pods(&mut case, if trouble == Trouble::Unready { &unready } else { &crashing });
    set_available(&mut case, false);
    case.work(HOUR);
    assert_eq!(case.reason("Ready").as_deref(), Some("Failed"));
    if trouble == Trouble::CrashedAndRecovered {
        set_pods(&mut case, &ContainerFacts { ready: true, ..unready });
        set_available(&mut case, true);
        case.work(HOUR);
    }

    case.publish("v1.2.0");
    assert_eq!(fail_next_update(&mut case), [image("1.2.0"), image(expected)]);
    assert_eq!(case.gate("v1.2.0"), Some(Gate::Blocked));
}

#[rstest]
#[case::the_first(0, "1.1.5", "v1.1.5")]
#[case::the_second(1, "1.1.5", "v1.1.0+mixed")]
#[case::back_to_one_that_ran(0, "1.0.0", "v1.0.0+mixed")]
fn a_version_that_a_person_set_in_one_container_is_a_way_back_once_resumed(
    #[case] index: usize,
    #[case] version: &str,
    #[case] recorded: &str,
) {
    let images = |case: &mut Case| {
        case.workload().containers.iter().map(|state| state.live.image.clone()).collect::<Vec<_>>()
    };
    let mut case = Case::moved(DAY, Some(DAY));
    case.follow_two();
    case.publish("v1.1.5");
    case.serve("1.1.5", 'a');
    let owner = held_by("kubectl-set", false, case.now);
    let container = &mut case.workload().containers[index];
    container.live.image = image(version);
    container.owners = vec![owner];
    case.changed();
    let by_hand = images(&mut case);
    case.annotate(AnnotationKey::Hold, "true");
    case.work(HOUR);
    assert!(!case.has_release(recorded));

    case.annotate(AnnotationKey::Adopt, &format!("kubectl-set={}", image(version)));
    case.work(HOUR);
    assert!(case.has_release(recorded));

    case.strip(AnnotationKey::Hold);
    case.publish("v1.2.0");
    assert!(fail_next_update(&mut case).contains(&image("1.2.0")));
    assert_eq!((images(&mut case), case.stalled()), (by_hand, None));
}

#[rstest]
#[case::never_had_it(&["linux/s390x"], false, Gate::Approval)]
#[case::had_it(&[], false, Gate::PlatformMissing)]
#[case::not_recorded(&[], true, Gate::Approval)]
fn the_successor_of_a_deleted_digest_waits_only_for_platforms_that_it_is_known_to_have_had(
    #[case] lacked: &[&str],
    #[case] is_from_earlier_version: bool,
    #[case] expected: Gate,
) {
    let mut case = Case::on_bare_main();
    case.registry.insert(pinned('a'), answer('a', lacked));
    case.annotate(AnnotationKey::Approval, "all");
    case.work(HOUR);
    if is_from_earlier_version {
        let name = case.status().active.clone().unwrap();
        Case::named(case.releases(), &name).metadata.annotations = None;
    }

    case.push('b');
    case.registry.insert(pinned('b'), answer('b', &["linux/s390x"]));
    case.registry.remove(&pinned('a'));
    case.work(HOUR);
    assert_eq!(case.status().candidates[0].known_gate(), Some(expected));
}
