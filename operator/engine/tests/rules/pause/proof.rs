//! The evidence that scale-in is paused.

use belay_api::annotations::AnnotationKey;
use belay_engine::observed::{HpaFacts, PauseKind, ScalerFacts};
use rstest::rstest;

use crate::{
    case::{Case, Fate},
    keda::brief,
};

fn hpa(policy: Option<&str>, generation: Option<i64>, observed: Option<i64>) -> HpaFacts {
    let scale_down = policy.map(ToOwned::to_owned);
    HpaFacts { min_replicas: Some(1), scale_down, generation, observed_generation: observed }
}

const OFF: Option<&str> = Some("Disabled");

/// Each case gives the state read after the claim, and whether the image is then applied.
#[rstest]
#[case::seen(Some(hpa(OFF, Some(2), Some(2))), true, 0, true)]
#[case::seen_later(Some(hpa(OFF, Some(2), Some(3))), true, 0, true)]
#[case::not_seen(Some(hpa(OFF, Some(2), Some(1))), true, 0, false)]
#[case::never_seen(Some(hpa(OFF, Some(1), None)), true, 0, false)]
#[case::not_disabled(Some(hpa(None, Some(2), Some(2))), true, 0, false)]
#[case::another_policy(Some(hpa(Some("Min"), Some(2), Some(2))), true, 0, false)]
#[case::no_hpa(None, true, 0, false)]
#[case::nobody_says_what_was_seen(Some(hpa(OFF, None, None)), true, 1, false)]
#[case::but_it_must_have_been_by_now(Some(hpa(OFF, None, None)), true, 2, true)]
#[case::it_cannot_scale_in(Some(HpaFacts { min_replicas: Some(50), ..hpa(OFF, None, None) }), true, 0, true)]
#[case::not_disabled_on_an_old_server(Some(hpa(None, None, None)), true, 2, false)]
fn the_apply_waits_for_proof_of_a_scale_in_pause(
    #[case] hpa: Option<HpaFacts>,
    #[case] is_paused: bool,
    #[case] later: i64,
    #[case] is_proven: bool,
) {
    let is_applied = is_applied("scale-in", later, |object| {
        object.hpa = hpa;
        object.is_paused = is_paused;
    });
    assert_eq!(is_applied, is_proven);
}

#[rstest]
#[case::no_hpa(None, true, true)]
#[case::the_hpa_lives_on(Some(hpa(None, Some(1), Some(1))), true, false)]
#[case::held_by_a_pause_of_scale_in(Some(hpa(OFF, Some(2), Some(2))), true, false)]
#[case::not_reported(None, false, false)]
fn the_apply_waits_for_proof_of_a_full_pause(
    #[case] hpa: Option<HpaFacts>,
    #[case] is_paused: bool,
    #[case] is_proven: bool,
) {
    let is_applied = is_applied("full", 0, |object| {
        object.hpa = hpa;
        object.is_paused = is_paused;
    });
    assert_eq!(is_applied, is_proven);
}

/// Whether the image is applied immediately, given the KEDA state that `change` sets up.
fn is_applied(mode: &str, later: i64, change: impl FnOnce(&mut ScalerFacts)) -> bool {
    let mut case = Case::scaled();
    case.annotate(AnnotationKey::Pause, mode);
    case.keda.is_down = true;
    case.fate = Fate::Hangs;
    case.publish("v1.1.0");
    assert_eq!(brief(&case.reconcile_until_idle()), [format!("claim {mode}")]);
    change(case.object());
    case.wait(later);
    brief(&case.reconcile_until_idle()) == ["apply 1.1.0"]
}

#[test]
fn a_pause_is_proven_only_while_its_annotation_exists() {
    let mut case = Case::scaled();
    case.publish("v1.1.0");
    case.reconcile();
    while case.pauses().is_empty() {
        case.reconcile();
    }
    case.poll_scaler();
    // KEDA has acted on the pause, and then someone removes the pause.
    case.object().pauses.clear();
    let object = case.object().clone();
    assert_eq!(object.hpa, Some(hpa(OFF, Some(2), Some(2))));
    case.keda.is_down = true;
    case.show_claims();
    case.poll_scaler();
    assert_eq!(brief(&case.plan().step.into_iter().collect::<Vec<_>>()), ["claim scale-in"]);
}

#[test]
fn a_pause_is_proven_after_two_seconds_on_a_server_without_observed_generations() {
    let mut case = Case::scaled();
    case.keda.is_old = true;
    case.fate = Fate::Hangs;
    case.publish("v1.1.0");
    case.reconcile_until_idle();
    assert_eq!(case.pauses(), [(PauseKind::ScaleIn, true, false)]);
    assert_eq!(case.live(), crate::case::image("1.0.0"));
    case.wait(2);
    assert_eq!(brief(&case.reconcile_until_idle()), ["apply 1.1.0"]);
}
