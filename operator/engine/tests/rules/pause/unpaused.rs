//! If scale-in cannot be paused, a rollout waits or continues, and a Rollback always continues.

use belay_api::annotations::AnnotationKey;
use belay_engine::{
    observed::{PauseKind, RefusalCause},
    plan::Lookup,
};
use rstest::rstest;

use super::Way;
use crate::{
    case::{Case, Fate, image},
    keda::brief,
};

fn denied() -> RefusalCause {
    RefusalCause::Denied { message: "admission says no".to_owned() }
}

fn conflict() -> RefusalCause {
    RefusalCause::Conflict { managers: vec!["argocd".to_owned()] }
}

fn failed() -> RefusalCause {
    RefusalCause::Failed { message: "timeout".to_owned() }
}

/// Each case gives the obstacle, its message, and the seconds after which the operator stops
/// waiting.
#[rstest]
#[case::no_keda(|case: &mut Case| case.keda.is_absent = true,
    "the cluster serves no ScaledObjects (KEDA is not installed), so web cannot be paused", 0)]
#[case::missing(|case: &mut Case| case.keda.objects.clear(), "there is no ScaledObject web", 0)]
#[case::deleted(|case: &mut Case| case.object().deleting = true,
    "the ScaledObject web is being deleted", 0)]
#[case::of_another_kind(|case: &mut Case| case.object().scales_kind = "StatefulSet".to_owned(),
    "the ScaledObject web scales StatefulSet web, not Deployment web", 0)]
#[case::of_another_workload(|case: &mut Case| case.object().scales_name = "api".to_owned(),
    "the ScaledObject web scales Deployment api, not Deployment web", 0)]
#[case::forbidden(|case: &mut Case| case.keda.unreadable = Some("403 forbidden".to_owned()),
    "the ScaledObject web cannot be read: 403 forbidden", 30)]
#[case::denied(|case: &mut Case| case.keda.refusals = vec![denied(); 200],
    "the pause of the ScaledObject web is refused: admission says no", 0)]
#[case::in_conflict(|case: &mut Case| case.keda.refusals = vec![conflict(); 200],
    "the pause of the ScaledObject web is refused: somebody else owns its annotations", 0)]
#[case::failed(|case: &mut Case| case.keda.refusals = vec![failed(); 200],
    "the pause of the ScaledObject web is refused: timeout", 30)]
#[case::keda_is_down(|case: &mut Case| case.keda.is_down = true,
    "the pause of the ScaledObject web was not proven within 30s: KEDA has not disabled scale-in \
     of its HPA", 30)]
#[case::somebody_says_no(|case: &mut Case| case.set_foreign_pause(PauseKind::ScaleIn, "false"),
    "somebody else has set autoscaling.keda.sh/paused-scale-in to \"false\" on the ScaledObject \
     web", 0)]
fn a_rollout_that_cannot_be_paused_waits_or_continues_and_says_why(
    #[case] hinder: fn(&mut Case),
    #[case] sentence: &str,
    #[case] waits: i64,
    #[values(Way::Forward, Way::Reassert, Way::Restore, Way::Rollback, Way::SystemRollback)]
    way: Way,
    #[values(true, false)] is_written: bool,
) {
    let mut case = way.begin();
    if is_written {
        case.annotate(AnnotationKey::Pause, "scale-in");
    }
    hinder(&mut case);
    case.fate = Fate::Hangs;
    let before = case.live();
    // Get past the earlier steps, such as the wait after a user's revert.
    if way == Way::Reassert {
        case.work(60);
    }
    case.reconcile_until_idle();
    if waits > 0 {
        assert_eq!(case.live(), before);
        assert_eq!(case.reason("Progressing").as_deref(), Some("Pausing"));
        case.work(waits);
    }
    if is_written && !way.is_rollback() {
        assert_eq!(case.live(), before);
        assert_eq!(case.reason("Progressing").as_deref(), Some("CouldNotFreeze"));
        let message = case.message("Progressing");
        assert!(message.starts_with(sentence), "{message}");
        let command = "kubectl annotate -n shop deployment/web belay.dev/pause-";
        assert!(message.ends_with(command), "{message}");
        assert_eq!(case.reason("RolledUnpaused"), None);
        // The operator checks again later.
        let wake = case.plan().wake.unwrap().as_second() - case.now;
        assert!((1..=30).contains(&wake), "{wake}");
    } else {
        assert_ne!(case.live(), before);
        assert_eq!(case.message("RolledUnpaused"), sentence);
        assert!(case.event_reasons.contains("RolledUnpaused"));
    }
}

#[rstest]
#[case::keda_is_installed_later(|case: &mut Case| case.keda.is_absent = true,
    |case: &mut Case| case.keda.is_absent = false)]
#[case::keda_comes_up_later(|case: &mut Case| case.keda.is_down = true,
    |case: &mut Case| case.keda.is_down = false)]
#[case::it_is_permitted_later(|case: &mut Case| case.keda.unreadable = Some("no".to_owned()),
    |case: &mut Case| case.keda.unreadable = None)]
fn a_waiting_rollout_continues_when_the_pause_is_proven(
    #[case] hinder: fn(&mut Case),
    #[case] mend: fn(&mut Case),
) {
    let mut case = Case::scaled();
    case.annotate(AnnotationKey::Pause, "scale-in");
    hinder(&mut case);
    case.publish("v1.1.0");
    case.work(3_600);
    assert_eq!(case.reason("Progressing").as_deref(), Some("CouldNotFreeze"));
    assert_eq!(case.live(), image("1.0.0"));
    mend(&mut case);
    let steps = brief(&case.work(300));
    assert_eq!(&steps[steps.len() - 2..], ["apply 1.1.0", "drop"]);
    assert_eq!(case.reason("RolledUnpaused"), None);
    assert_eq!(case.pauses(), []);
}

#[test]
fn a_waiting_rollout_continues_when_the_annotation_is_removed() {
    let mut case = Case::scaled();
    case.annotate(AnnotationKey::Pause, "scale-in");
    case.keda.is_absent = true;
    case.publish("v1.1.0");
    case.work(3_600);
    case.fate = Fate::Hangs;
    case.strip(AnnotationKey::Pause);
    assert_eq!(brief(&case.reconcile_until_idle()), ["apply 1.1.0"]);
}

#[test]
fn an_unpaused_rollout_is_noted_as_long_as_it_lasts() {
    let mut case = Case::scaled();
    case.keda.is_absent = true;
    case.publish("v1.1.0");
    case.fate = Fate::Hangs;
    case.work(300);
    assert_eq!(case.reason("Progressing").as_deref(), Some("Rolling"));
    assert!(case.reason("RolledUnpaused").is_some());
    case.complete();
    case.changed();
    case.work(300);
    assert_eq!(case.reason("Ready").as_deref(), Some("Ready"));
    assert_eq!(case.reason("RolledUnpaused"), None);
    assert_eq!(case.reason("ResumeUnproven"), None);
}

#[test]
fn an_unpaused_rollout_is_noted_before_the_apply_and_announced_once() {
    let mut case = Case::scaled();
    case.keda.is_absent = true;
    case.publish("v1.1.0");
    let mut event_count = 0;
    for _ in 0..20 {
        let (decided, _) = case.reconcile();
        event_count +=
            decided.events.iter().filter(|notice| notice.reason == "RolledUnpaused").count();
        if case.live() == image("1.1.0") {
            break;
        }
    }
    assert_eq!(event_count, 1);
    assert!(case.reason("RolledUnpaused").is_some());
}

#[test]
fn the_claim_of_an_unpaused_rollout_stays_and_may_take_effect_later() {
    let mut case = Case::scaled();
    case.keda.is_down = true;
    case.fate = Fate::Hangs;
    case.publish("v1.1.0");
    case.work(60);
    assert_eq!(case.live(), image("1.1.0"));
    assert_eq!(case.pauses(), [(PauseKind::ScaleIn, true, false)]);
    case.complete();
    case.changed();
    case.work(10);
    assert_eq!(case.pauses(), []);
}

#[test]
fn a_missing_scaled_object_is_looked_up_again_during_the_rollout() {
    let mut case = Case::scaled();
    case.keda.is_absent = true;
    case.fate = Fate::Hangs;
    case.publish("v1.1.0");
    case.reconcile_until_idle();
    assert_eq!(case.plan().lookups, []);
    case.wait(15);
    assert_eq!(case.plan().lookups, []);
    case.wait(16);
    assert_eq!(case.plan().lookups, [Lookup::Scaler]);
    case.keda.is_absent = false;
    assert_eq!(brief(&case.reconcile_until_idle()), ["claim scale-in"]);
    assert!(!case.event_reasons.contains("PauseLost"));
}

#[rstest]
#[case::denied(denied(), 300)]
#[case::failed(failed(), 1)]
fn a_refused_claim_is_tried_again_later(#[case] refusal: RefusalCause, #[case] after: i64) {
    let mut case = Case::scaled();
    case.fate = Fate::Hangs;
    case.annotate(AnnotationKey::Pause, "scale-in");
    case.keda.refusals = vec![refusal];
    case.publish("v1.1.0");
    let start = case.now;
    assert_eq!(brief(&case.reconcile_until_idle()), ["claim scale-in"]);
    while case.pauses().is_empty() {
        assert!(case.now <= start + 400);
        case.wait(1);
        case.reconcile_until_idle();
    }
    let took = case.now - start;
    assert!((after..after + 32).contains(&took), "{took}");
}
