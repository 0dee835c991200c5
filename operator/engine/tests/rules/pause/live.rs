//! How long a claim is kept, what happens if someone removes it, and what ends it.

use belay_api::{annotations::AnnotationKey, release::Verdict, rollback::InitiatorType};
use belay_engine::{
    observed::{Fact, PauseKind, RefusalCause, SourceAnswer},
    plan::{Lookup, Step},
};
use rstest::rstest;

use super::{claimed_for, claims, rolling};
use crate::{
    case::{Case, Fate, HOUR, image, name_of},
    keda::{brief, scaled_object},
};

const OURS: [(PauseKind, bool, bool); 1] = [(PauseKind::ScaleIn, true, false)];

#[test]
fn a_claim_is_renewed_after_half_its_lifetime() {
    let mut case = rolling();
    case.annotate(AnnotationKey::Deadline, "2h");
    let start = case.now;
    case.reconcile_until_idle();
    // The claim was made for a deadline of 600 s, so a deadline of two hours renews it immediately.
    let expires = |case: &mut Case| case.status().pause.clone().unwrap().expires.0.as_second();
    let lasts = 4 * HOUR + 300;
    assert_eq!(expires(&mut case), start + lasts);
    assert_eq!(brief(&case.work(2 * HOUR - 60)), [] as [&str; 0]);
    // Another new pod restarts the deadline.
    case.workload().rollout.updated = 2;
    case.changed();
    assert_eq!(brief(&case.work(60 + 149)), [] as [&str; 0]);
    assert_eq!(claims(&case.work(1)), claimed_for("v1.1.0", start));
    assert_eq!(expires(&mut case), start + lasts / 2 + lasts);
}

#[rstest]
#[case::the_key(|case: &mut Case| case.strip_pauses())]
#[case::all_of_it(|case: &mut Case| {
    case.object().claim = None;
    case.strip_pauses();
})]
#[case::the_object(|case: &mut Case| {
    case.keda.objects = vec![scaled_object("web")];
    case.object().uid = "uid-anew".to_owned();
    case.show_claims();
})]
fn a_pause_that_is_removed_in_mid_rollout_is_claimed_again(#[case] take: fn(&mut Case)) {
    let mut case = rolling();
    case.wait(60);
    take(&mut case);
    assert_eq!(case.plan().lookups, [Lookup::Scaler]);
    let steps = case.reconcile_until_idle();
    assert_eq!(brief(&steps), ["claim scale-in"]);
    assert_eq!(claims(&steps)[0].1, name_of("v1.1.0"));
    assert_eq!(case.pauses(), OURS);
    assert!(case.event_reasons.contains("PauseLost"));
    // The rollout did not wait for the pause.
    assert_eq!(case.reason("Progressing").as_deref(), Some("Rolling"));
}

#[test]
fn each_lost_pause_is_reported_once() {
    let mut case = rolling();
    let mut event_count = 0;
    for _ in 0..3 {
        case.wait(20);
        case.strip_pauses();
        for _ in 0..10 {
            let (decided, _) = case.reconcile();
            event_count +=
                decided.events.iter().filter(|notice| notice.reason == "PauseLost").count();
        }
    }
    assert_eq!(event_count, 3);
}

#[test]
fn a_pause_that_somebody_turns_off_in_mid_rollout_is_not_claimed_again() {
    let mut case = rolling();
    case.wait(60);
    case.set_foreign_pause(PauseKind::ScaleIn, "false");
    let steps = case.work(120);
    assert_eq!(brief(&steps), [] as [&str; 0]);
    assert!(case.message("RolledUnpaused").starts_with("somebody else has set"));
    assert!(case.event_reasons.contains("RolledUnpaused"));
    assert_eq!(case.pauses(), [(PauseKind::ScaleIn, false, true)]);
}

#[test]
fn somebody_elses_pause_in_mid_rollout_serves() {
    let mut case = rolling();
    case.wait(60);
    case.set_foreign_pause(PauseKind::ScaleIn, "true");
    case.complete();
    case.changed();
    case.work(300);
    assert_eq!(case.reason("Ready").as_deref(), Some("Ready"));
    assert_eq!(case.pauses(), [(PauseKind::ScaleIn, false, true)]);
    assert_eq!(case.reason("ResumeUnproven"), None);
}

#[test]
fn the_pause_mode_may_change_in_mid_rollout() {
    let mut case = rolling();
    case.wait(60);
    case.annotate(AnnotationKey::Pause, "full");
    assert_eq!(brief(&case.reconcile_until_idle()), ["claim full"]);
    assert_eq!(case.pauses(), [(PauseKind::Paused, true, false)]);
    assert!(!case.event_reasons.contains("PauseLost"));
}

/// After each of these changes in mid-rollout, the next mutation drops the pause.
#[rstest]
#[case::observe(|case: &mut Case| case.annotate(AnnotationKey::Mode, "observe"))]
#[case::mode_none(|case: &mut Case| case.annotate(AnnotationKey::Pause, "none"))]
#[case::unnamed(|case: &mut Case| case.strip(AnnotationKey::ScaledObject))]
#[case::named_otherwise(|case: &mut Case| case.annotate(AnnotationKey::ScaledObject, "other"))]
#[case::bad_configuration(|case: &mut Case| case.annotate(AnnotationKey::Mode, "soon"))]
#[case::paused(|case: &mut Case| {
    case.workload().rollout.paused = true;
    case.changed();
})]
#[case::scaled_to_zero(|case: &mut Case| {
    let rollout = &mut case.workload().rollout;
    rollout.desired_replicas = 0;
    rollout.replicas = 0;
    rollout.updated = 0;
    rollout.available = 0;
    case.changed();
})]
#[case::another_target_has_it(|case: &mut Case|
    case.neighbours().scaled_object_used_by = Some("Deployment/old".to_owned()))]
#[case::succeeded(|case: &mut Case| {
    case.complete();
    case.changed();
})]
fn a_pause_is_dropped_once_the_rollout_no_longer_needs_it(#[case] change: fn(&mut Case)) {
    let mut case = rolling();
    case.wait(60);
    change(&mut case);
    let steps = case.reconcile_until_idle();
    assert_eq!(brief(&steps), ["drop"]);
    assert_eq!(case.pauses(), []);
    // Only the write that records the activity or the success may come first.
    let before = steps.iter().position(|step| matches!(step, Step::DropPause { .. })).unwrap();
    assert!(before <= 1, "{steps:?}");
    assert_eq!(brief(&case.work(200)).first(), None);
}

#[test]
fn success_is_recorded_before_the_pause_is_dropped() {
    let mut case = rolling();
    case.complete();
    case.changed();
    let steps = case.reconcile_until_idle();
    let Some(Step::ReleaseStatus { status, .. }) = steps.first() else { panic!("{steps:?}") };
    assert!(status.progress.as_ref().unwrap().succeeded_time.is_some());
    assert!(matches!(steps[1], Step::DropPause { .. }), "{steps:?}");
}

#[test]
fn a_foreign_image_change_drops_the_pause_in_the_next_write() {
    let mut case = rolling();
    case.wait(60);
    case.write("kubectl-edit", false, &image("1.0.0"));
    let mut steps = case.reconcile_until_idle();
    // The causes of both activations are stored in writes of their own.
    steps.retain(|step| !matches!(step, Step::Annotate { .. }));
    let Some(Step::ReleaseStatus { status, .. }) = steps.first() else { panic!("{steps:?}") };
    let last = status.activations.last().unwrap();
    assert_eq!(last.verdict.as_ref().unwrap().known(), Some(Verdict::Superseded));
    let brief = brief(&steps);
    assert_eq!(brief, ["drop"]);
    let dropped = steps.iter().position(|step| matches!(step, Step::DropPause { .. }));
    // Only the activation of the replacing Release may come first.
    assert!(dropped.unwrap() <= 3, "{steps:?}");
    assert_eq!(case.pauses(), []);
}

#[test]
fn a_workload_that_goes_on_after_a_stop_is_paused_again_without_waiting() {
    let mut case = rolling();
    case.wait(60);
    case.workload().rollout.paused = true;
    case.changed();
    assert_eq!(brief(&case.work(600)), ["drop"]);
    assert_eq!(case.reason("Progressing").as_deref(), Some("TargetPaused"));
    case.workload().rollout.paused = false;
    case.changed();
    assert_eq!(brief(&case.reconcile_until_idle()), ["claim scale-in"]);
    assert_eq!(case.reason("Progressing").as_deref(), Some("Rolling"));
    assert!(!case.event_reasons.contains("PauseLost"));
}

#[test]
fn one_claim_spans_a_failed_rollout_and_its_rollback() {
    let mut case = rolling();
    let steps = case.work(700);
    assert_eq!(brief(&steps), ["rollback", "apply 1.0.0"]);
    let release = case.status().pause.clone().unwrap().release;
    assert_eq!(release, name_of("v1.1.0"));
    case.complete();
    case.changed();
    assert_eq!(brief(&case.work(300)), ["drop"]);
    assert_eq!(case.verdict("v1.0.0"), Some(Verdict::Healthy));
}

#[test]
fn a_failed_rollback_drops_the_pause() {
    let mut case = rolling();
    let steps = brief(&case.work(2_000));
    assert_eq!(steps[..2], ["rollback", "apply 1.0.0"]);
    assert_eq!(steps.last().map(String::as_str), Some("drop"));
    assert_eq!(case.stalled().as_deref(), Some("RollbackFailed"));
    assert_eq!(case.pauses(), []);
}

#[rstest]
#[case::as_asked(|case: &mut Case| case.annotate(AnnotationKey::OnFailure, "stop"))]
#[case::with_nowhere_to_go(|case: &mut Case| case.releases().retain(|release|
    release.metadata.name != Some(name_of("v1.0.0"))))]
fn a_failure_without_a_rollback_drops_the_pause(#[case] change: fn(&mut Case)) {
    let mut case = rolling();
    change(&mut case);
    let steps = brief(&case.work(3_000));
    assert_eq!(steps, ["drop"]);
    assert_eq!(case.stalled().as_deref(), Some("Broken"));
}

#[test]
fn a_manual_rollback_in_mid_rollout_keeps_the_pause() {
    let mut case = rolling();
    case.request_rollback("by-hand", "", InitiatorType::User);
    let steps = case.reconcile_until_idle();
    assert_eq!(brief(&steps), ["apply 1.0.0"]);
    assert_eq!(case.status().pause.clone().unwrap().release, name_of("v1.1.0"));
    case.complete();
    case.changed();
    assert_eq!(brief(&case.work(300)), ["drop"]);
    assert_eq!(case.outcome("by-hand"), "DeploymentSucceeded");
}

#[test]
fn a_rollback_of_a_paused_workload_waits_without_a_pause() {
    let mut case = Case::scaled();
    case.publish("v1.1.0");
    case.work(300);
    case.workload().rollout.paused = true;
    case.changed();
    case.request_rollback("by-hand", "", InitiatorType::User);
    assert_eq!(brief(&case.work(300)), [] as [&str; 0]);
    case.workload().rollout.paused = false;
    case.changed();
    assert_eq!(brief(&case.work(300)), ["claim scale-in", "apply 1.0.0", "drop"]);
}

/// Changes that block the candidate while it waits for its pause.
#[rstest]
#[case::a_hold(|case: &mut Case| case.annotate(AnnotationKey::Hold, "true"))]
#[case::the_limit_of_rollouts(|case: &mut Case| case.neighbours().rollouts_elsewhere = 10)]
#[case::its_end(|case: &mut Case| {
    case.github().items.retain(|release| release.tag == "v1.0.0");
    case.github().latest = Some("v1.0.0".to_owned());
})]
#[case::a_repository_that_is_gone(|case: &mut Case|
    case.observed.source = Fact::known(SourceAnswer::NotFound, crate::case::at(case.now)))]
fn a_claim_for_what_is_not_applied_after_all_is_dropped(#[case] change: fn(&mut Case)) {
    let mut case = Case::scaled();
    case.keda.is_down = true;
    case.publish("v1.1.0");
    assert_eq!(brief(&case.reconcile_until_idle()), ["claim scale-in"]);
    change(&mut case);
    assert_eq!(brief(&case.reconcile_until_idle()), ["drop"]);
    assert_eq!(case.pauses(), []);
    assert_eq!(case.reason("Progressing").as_deref(), Some("Idle"));
}

#[test]
fn a_denied_apply_drops_the_pause_and_a_failed_one_keeps_it() {
    for (refusal, expected) in [
        (RefusalCause::Denied { message: "no".to_owned() }, &["apply 1.1.0", "drop"][..]),
        (RefusalCause::Failed { message: "no".to_owned() }, &["apply 1.1.0"]),
    ] {
        let mut case = Case::scaled();
        case.refusals = vec![refusal.clone()];
        case.publish("v1.1.0");
        assert_eq!(brief(&case.reconcile_until_idle()), [] as [&str; 0], "the dry run comes first");
        case.wait(15);
        assert!((0..9).any(|_| brief(case.reconcile().0.step.as_slice()) == ["claim scale-in"]));
        case.refusals = vec![refusal];
        assert_eq!(brief(&case.reconcile_until_idle()), expected);
    }
}

#[test]
fn until_github_has_answered_a_claim_for_a_candidate_is_kept_for_a_minute() {
    let mut case = Case::scaled();
    case.keda.is_down = true;
    case.publish("v1.1.0");
    let start = case.now;
    case.reconcile_until_idle();
    let found = case.observed.source.clone();
    let reason = "not asked yet".to_owned();
    case.observed.source = Fact::Unknown { reason, read: crate::case::at(case.now) };
    assert_eq!(brief(&case.work(59)), [] as [&str; 0]);
    assert_eq!(case.pauses(), OURS);
    assert_eq!(case.plan().wake.unwrap().as_second(), start + 60);
    assert_eq!(brief(&case.work(1)), ["drop"]);
    case.observed.source = found;
    assert_eq!(brief(&case.reconcile_until_idle()), ["claim scale-in"]);
}

#[test]
fn a_refused_drop_blocks_nothing_else() {
    let mut case = rolling();
    case.keda.refusals = vec![RefusalCause::Denied { message: "no".to_owned() }; 3];
    case.fate = Fate::Succeeds;
    case.complete();
    case.changed();
    let start = case.now;
    let steps = brief(&case.work(200));
    assert_eq!(steps, ["drop"]);
    assert_eq!(case.verdict("v1.1.0"), Some(Verdict::Healthy));
    let message = "the pause of the ScaledObject web cannot be dropped: no";
    assert_eq!(case.message("ResumeUnproven"), message);
    assert!(case.status().pause.is_some());
    let steps = brief(&case.work(900));
    assert_eq!(steps, ["drop", "drop", "drop"]);
    assert_eq!(case.now - start, 1_100);
    assert_eq!(case.pauses(), []);
    assert_eq!(case.reason("ResumeUnproven"), None);
}

#[test]
fn two_targets_do_not_share_the_pause_of_one_scaled_object() {
    let mut case = Case::scaled();
    case.neighbours().scaled_object_used_by = Some("Deployment/old".to_owned());
    case.publish("v1.1.0");
    assert_eq!(brief(&case.work(300)), [] as [&str; 0]);
    assert_eq!(case.stalled().as_deref(), Some("DuplicateTarget"));
    let message = "Deployment/old has the ScaledObject web and is older; to follow this one too: \
                   use another belay.dev/scaledobject";
    assert_eq!(case.message("Stalled"), message);
    // The target keeps its own status, which still reports the active Release.
    assert_eq!(case.status().active, Some(name_of("v1.0.0")));
    case.strip(AnnotationKey::ScaledObject);
    assert_eq!(brief(&case.work(300)), ["apply 1.1.0"]);
}
