//! After a successful rollout, the operator confirms that autoscaling has resumed before it starts
//! the bake, or reports that it could not.

use belay_api::{annotations::AnnotationKey, release::Verdict, target::WaitReason};
use belay_engine::{
    observed::{HpaFacts, PauseKind},
    plan::Lookup,
};
use rstest::rstest;

use super::rolling;
use crate::{
    case::{Case, DAY, Fate, seconds},
    keda::{brief, scaled_object},
};

/// The rollout has succeeded and its pause is dropped; KEDA is down.
fn dropped() -> Case {
    let mut case = rolling();
    case.keda.is_down = true;
    case.complete();
    case.changed();
    assert_eq!(brief(&case.reconcile_until_idle()), ["drop"]);
    case
}

fn is_baking(case: &mut Case) -> bool {
    has_begun_to_bake(case, "v1.1.0")
}

fn is_baking_back(case: &mut Case) -> bool {
    has_begun_to_bake(case, "v1.0.0")
}

fn has_begun_to_bake(case: &mut Case, tag: &str) -> bool {
    let progress = case.release_mut(tag).status.clone().unwrap().progress;
    progress.is_some_and(|progress| progress.bake_since.is_some())
}

#[test]
fn the_bake_starts_when_autoscaling_has_resumed() {
    let mut case = dropped();
    let start = case.now;
    assert_eq!(case.reason("Progressing").as_deref(), Some("Resuming"));
    let waiting = case.status().waiting.clone().unwrap();
    assert_eq!(waiting.reason.known(), Some(WaitReason::ResumeProof));
    assert_eq!(waiting.until.unwrap().0.as_second(), start + 30);
    assert_eq!(case.plan().lookups, [Lookup::Scaler]);
    case.wait(20);
    case.reconcile_until_idle();
    assert!(!is_baking(&mut case));
    case.keda.is_down = false;
    case.reconcile_until_idle();
    assert!(is_baking(&mut case));
    assert_eq!(case.reason("Progressing").as_deref(), Some("Baking"));
    case.work(59);
    assert_eq!(case.verdict("v1.1.0"), None);
    case.work(1);
    assert_eq!(case.verdict("v1.1.0"), Some(Verdict::Healthy));
    assert_eq!(case.reason("ResumeUnproven"), None);
    assert!(!case.event_reasons.contains("ResumeUnproven"));
}

#[test]
fn the_bake_starts_after_half_a_minute_without_proof_of_resuming_and_says_so() {
    let mut case = dropped();
    case.work(30);
    assert!(is_baking(&mut case));
    assert_eq!(case.reason("Progressing").as_deref(), Some("Baking"));
    let message = "the pause of the ScaledObject web was dropped, and KEDA has not been seen to \
                   resume";
    assert_eq!(case.message("ResumeUnproven"), message);
    assert!(case.event_reasons.contains("ResumeUnproven"));
    case.work(60);
    assert_eq!(case.verdict("v1.1.0"), Some(Verdict::Healthy));
    case.work(3_600);
    assert_eq!(case.message("ResumeUnproven"), message);
    assert_eq!(case.reason("Ready").as_deref(), Some("Ready"));
    // The operator polls every 30 seconds.
    let wake = case.plan().wake.unwrap().as_second() - case.now;
    assert!((1..=30).contains(&wake), "{wake}");
    case.keda.is_down = false;
    case.work(30);
    assert_eq!(case.reason("ResumeUnproven"), None);
    assert_eq!(case.plan().lookups, []);
    assert_eq!(case.work(DAY), []);
}

/// Each case gives the state read after the pause was dropped, and whether it proves that
/// autoscaling has resumed.
#[rstest]
#[case::as_it_was(None, Some((None, Some(3), Some(3))), true)]
#[case::by_the_servers_default(None, Some((Some("Max"), Some(3), Some(3))), true)]
#[case::as_its_spec_asks(Some("Min"), Some((Some("Min"), Some(3), Some(3))), true)]
#[case::not_as_its_spec_asks(Some("Min"), Some((None, Some(3), Some(3))), false)]
#[case::still_disabled(None, Some((Some("Disabled"), Some(3), Some(3))), false)]
#[case::disabled_by_its_spec(Some("Disabled"), Some((Some("Disabled"), Some(3), Some(3))), true)]
#[case::not_seen(None, Some((None, Some(3), Some(2))), false)]
#[case::made_anew_and_not_seen(None, Some((None, Some(1), None)), false)]
#[case::no_hpa(None, None, false)]
#[case::on_an_old_server(None, Some((None, None, None)), true)]
fn the_hpa_proves_that_autoscaling_has_resumed(
    #[case] spec: Option<&str>,
    #[case] hpa: Option<(Option<&str>, Option<i64>, Option<i64>)>,
    #[case] is_proven: bool,
) {
    let mut case = dropped();
    case.object().scale_down = spec.map(ToOwned::to_owned);
    case.object().hpa = hpa.map(|(policy, generation, observed_generation)| HpaFacts {
        min_replicas: None,
        scale_down: policy.map(ToOwned::to_owned),
        generation,
        observed_generation,
    });
    case.wait(1);
    case.reconcile_until_idle();
    assert_eq!(is_baking(&mut case), is_proven);
}

/// Cases that need no proof that autoscaling has resumed.
#[rstest]
#[case::a_pause_of_somebody_else(|case: &mut Case| case.set_foreign_pause(PauseKind::Paused, "true"))]
#[case::keda_is_gone(|case: &mut Case| case.keda.is_absent = true)]
#[case::the_scaled_object_is_gone(|case: &mut Case| case.keda.objects.clear())]
#[case::it_is_being_deleted(|case: &mut Case| case.object().deleting = true)]
#[case::it_scales_something_else(|case: &mut Case| case.object().scales_name = "api".to_owned())]
#[case::it_is_not_named_any_more(|case: &mut Case| case.strip(AnnotationKey::ScaledObject))]
#[case::nothing_is_to_be_paused(|case: &mut Case| case.annotate(AnnotationKey::Pause, "none"))]
fn the_bake_starts_at_once_if_there_is_no_resuming_to_prove(#[case] change: fn(&mut Case)) {
    let mut case = dropped();
    change(&mut case);
    case.wait(1);
    case.reconcile_until_idle();
    assert!(is_baking(&mut case));
    case.work(300);
    assert_eq!(case.verdict("v1.1.0"), Some(Verdict::Healthy));
    assert_eq!(case.reason("ResumeUnproven"), None);
}

/// A Rollback's rollout is paused, baked and checked in the same way.
#[test]
fn resuming_is_also_checked_after_a_rollback() {
    let mut case = rolling();
    case.fate = Fate::Succeeds;
    case.work(599);
    case.keda.is_down = true;
    assert_eq!(brief(&case.work(1)), ["rollback", "apply 1.0.0", "drop"]);
    assert_eq!(case.verdict("v1.1.0"), Some(Verdict::Failed));
    assert!(!is_baking_back(&mut case));
    case.work(29);
    assert!(!case.event_reasons.contains("ResumeUnproven"));
    case.work(1);
    assert!(is_baking_back(&mut case));
    assert!(case.event_reasons.contains("ResumeUnproven"));
    case.work(60);
    assert_eq!(case.verdict("v1.0.0"), Some(Verdict::Healthy));
    assert!(case.reason("ResumeUnproven").is_some());
    case.keda.is_down = false;
    case.work(30);
    assert_eq!(case.reason("ResumeUnproven"), None);
}

#[test]
fn resuming_needs_no_proof_at_zero_replicas() {
    let mut case = dropped();
    let rollout = &mut case.workload().rollout;
    rollout.desired_replicas = 0;
    rollout.replicas = 0;
    rollout.updated = 0;
    rollout.available = 0;
    case.changed();
    case.work(300);
    assert_eq!(case.reason("ResumeUnproven"), None);
    assert_eq!(case.plan().lookups, []);
}

#[test]
fn a_rollout_that_was_not_paused_needs_no_proof_of_resuming() {
    let mut case = Case::scaled();
    case.keda.unreadable = Some("forbidden".to_owned());
    case.publish("v1.1.0");
    case.work(300);
    assert_eq!(case.verdict("v1.1.0"), Some(Verdict::Healthy));
    assert_eq!(case.reason("ResumeUnproven"), None);
}

#[test]
fn the_wait_for_resuming_survives_an_operator_restart() {
    let mut case = dropped();
    case.observed.scaler = None;
    assert!(!is_baking(&mut case));
    case.wait(10);
    case.reconcile_until_idle();
    assert_eq!(case.reason("Progressing").as_deref(), Some("Resuming"));
    case.work(600);
    case.observed.scaler = None;
    case.reconcile_until_idle();
    assert!(case.reason("ResumeUnproven").is_some());
}

#[test]
fn the_wait_for_resuming_does_not_count_as_an_unstable_bake() {
    let mut case = rolling();
    case.annotate(AnnotationKey::Bake, "5s");
    case.annotate(AnnotationKey::Deadline, "1s");
    case.keda.is_down = true;
    case.complete();
    case.changed();
    case.work(100);
    assert_eq!(case.verdict("v1.1.0"), Some(Verdict::Healthy));
    assert_eq!(seconds(30), case.settings.timings.pause_proof_timeout);
}

#[test]
fn a_replaced_scaled_object_is_judged_by_its_own_state() {
    let mut case = dropped();
    case.keda.objects = vec![scaled_object("web")];
    case.object().uid = "uid-anew".to_owned();
    case.wait(1);
    case.reconcile_until_idle();
    assert!(is_baking(&mut case));
}
