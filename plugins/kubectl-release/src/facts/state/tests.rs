use belay_api::{
    AnnotationPrefix,
    reasons::TargetReadyReason::{Failed, Held, Ready, RolledBack, Unknown},
    target::StalledReason,
};
use rstest::rstest;

use super::*;
use crate::facts::{
    diagnosis::tests::{NOW, Scene, at},
    snapshot::{Fact, Snapshot, UnknownReason},
};

/// Gives the workload these counts. One of its pods may be unavailable.
fn with_pods(scene: &Scene, available: i32, wanted: i32) -> Snapshot {
    let mut snapshot = scene.snapshot();
    let Fact::Known(Some(workload)) = &mut snapshot.workload else { unreachable!() };
    workload.data["spec"]["replicas"] = wanted.into();
    workload.data["spec"]["strategy"]["rollingUpdate"]["maxUnavailable"] = 1.into();
    workload.data["status"]["replicas"] = wanted.into();
    workload.data["status"]["availableReplicas"] = available.into();
    Snapshot { pods: Fact::default(), ..snapshot }
}

fn assessed(snapshot: &Snapshot) -> Assessment {
    snapshot.assess(&AnnotationPrefix::default(), at(NOW))
}

fn at_gate(gate: Gate) -> Scene {
    Scene::new(Ready).candidate("v2", Some(gate))
}

fn noted(note: Note) -> Scene {
    Scene::new(Ready).note(note, "the note")
}

fn rolling() -> Scene {
    Scene::progressing(ProgressingReason::Rolling)
}

#[rstest]
#[case(Scene::new(Ready), (5, 5), State::Ready, "")]
#[case(Scene::new(Ready), (0, 0), State::Ready, "")]
#[case(at_gate(Gate::Lower), (5, 5), State::Ready, "")]
#[case(at_gate(Gate::Range), (5, 5), State::Ready, "")]
#[case(at_gate(Gate::Window), (5, 5), State::Waiting, "v2 waits for its time window")]
#[case(at_gate(Gate::Blocked), (5, 5), State::Waiting, "v2 is blocked")]
#[case(at_gate(Gate::Approval), (5, 5), State::NeedsApproval, "v2 waits for an approval")]
#[case(at_gate(Gate::Approval), (4, 5), State::NeedsApproval, "4 of 5 pods are available; v2")]
#[case(at_gate(Gate::Approval), (0, 5), State::PodsMissing, "no pod is available; v2")]
#[case(at_gate(Gate::RegistryDenied), (5, 5), State::NeedsAttention, "v2 cannot be checked")]
#[case(Scene::new(Ready), (4, 5), State::PodsMissing, "4 of 5 pods are available")]
#[case(Scene::new(Held), (0, 5), State::PodsMissing, "no pod is available")]
#[case(Scene::new(Held), (5, 5), State::Held, "")]
#[case(Scene::new(Unknown), (5, 5), State::Unknown, "")]
#[case(noted(Note::Withdrawn), (5, 5), State::NeedsAttention, "the note")]
#[case(noted(Note::CrashLoop), (5, 5), State::Failing, "the note")]
#[case(noted(Note::Outage), (0, 5), State::Outage, "the note")]
#[case(rolling(), (5, 5), State::Progressing, "a rollout is under way")]
#[case(rolling().note(Note::PodProblem, "why"), (5, 5), State::Failing, "why; a rollout")]
#[case(Scene::new(Failed).saying("was healthy, but no secret").note(Note::PodProblem, "no secret"),
    (0, 5), State::Failing, "no secret")]
#[case(Scene::stalled(StalledReason::TugOfWar, "words"), (0, 5), State::Stalled, "no pod is")]
#[case(Scene::new(RolledBack).candidate("v2", Some(Gate::Blocked)),
    (5, 5), State::RolledBack, "v2 is blocked")]
fn the_status_and_the_counts_decide_the_state(
    #[case] scene: Scene,
    #[case] (available, wanted): (i32, i32),
    #[case] state: State,
    #[case] start_of_line: &str,
) {
    let assessment = assessed(&with_pods(&scene, available, wanted));

    assert_eq!(assessment.state, state);
    assert!(assessment.line.starts_with(start_of_line), "{}", assessment.line);
}

#[rstest]
#[case(5, 5, false)]
#[case(4, 5, false)]
#[case(3, 5, true)]
#[case(0, 1, true)]
#[case(0, 0, false)]
fn pods_are_too_few_beyond_what_the_strategy_permits(
    #[case] available: i32,
    #[case] wanted: i32,
    #[case] expected: bool,
) {
    let snapshot = with_pods(&Scene::new(Ready), available, wanted);

    assert_eq!(assessed(&snapshot).has_too_few_pods(), expected);
}

#[rstest]
#[case(Fact::Unknown(UnknownReason::Forbidden("forbidden".to_owned())))]
#[case(Fact::Known(None))]
fn counts_that_could_not_be_read_are_never_green(
    #[case] workload: Fact<Option<kube::api::DynamicObject>>,
) {
    let snapshot = Snapshot { workload, ..Scene::new(Ready).snapshot() };

    assert_eq!(assessed(&snapshot).state, State::Unknown);
}

#[test]
fn pods_make_the_cause_more_exact_but_change_no_state() {
    let scene = Scene::new(Ready).pod_waits("ImagePullBackOff");
    let snapshot = Snapshot { pods: scene.snapshot().pods, ..with_pods(&scene, 4, 5) };

    let Assessment { state, line, .. } = assessed(&snapshot);

    assert_eq!(state, State::PodsMissing);
    assert!(line.contains("manifest unknown"), "{line}");
}
