use belay_api::{
    conditions::{ConditionStatus, State as _},
    reasons::{HeldReason, TargetReadyReason},
    target::{
        CandidateStatus, Current, Gate, ProgressingReason, StalledReason, TargetState, TargetStatus,
    },
};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use rstest::rstest;
use serde_json::{Value, json};

use super::*;
use crate::read::{Fact, Snapshot};

fn at(second: i64) -> Timestamp {
    Timestamp::from_second(second).unwrap()
}

fn condition(state: impl Into<TargetState>, message: &str) -> Condition {
    state.into().condition(ConditionStatus::True, message, None, Time(at(0)))
}

fn status(conditions: Vec<Condition>, candidates: &[(&str, Option<Gate>)]) -> TargetStatus {
    TargetStatus {
        conditions,
        current: Some(Current { tag: Some("0.4.0".to_owned()), ..Current::default() }),
        candidates: candidates.iter().map(|(tag, gate)| CandidateStatus::new(tag, *gate)).collect(),
        ..TargetStatus::default()
    }
}

fn of(status: &TargetStatus) -> Chain {
    with_pod(status, None)
}

fn with_pod(status: &TargetStatus, trouble: Option<&TroubledPod>) -> Chain {
    with_release(status, trouble, None)
}

fn with_release(
    status: &TargetStatus,
    trouble: Option<&TroubledPod>,
    active: Option<&Release>,
) -> Chain {
    let inputs = ChainInputs {
        namespace: "shop",
        name: "cart",
        status,
        live: None,
        followed: &[],
        active,
        source: "GitHub acme/cart, range ^0.5",
        trouble,
        names: Names {
            target: "cart",
            candidate: selected(status).map(|one| &*one.tag),
            ..Names::default()
        },
        stored: &[("v0.7.0", at(900))],
        rollback_cause: None,
        tried: &["v0.4.0", "v0.5.0"],
        end_observing: None,
        now: at(1020),
    };
    chain(&inputs)
}

fn broken(chain: &Chain) -> Option<(Step, Icon)> {
    chain.links.iter().find(|link| link.icon != Icon::Good).map(|link| (link.step, link.icon))
}

#[rstest]
#[case::conflict(StalledReason::FieldConflict, Step::Apply)]
#[case::person(StalledReason::ChangedByPerson, Step::Apply)]
#[case::config(StalledReason::InvalidConfig, Step::Policy)]
#[case::breaker(StalledReason::BreakerOpen, Step::Release)]
#[case::broken(StalledReason::Broken, Step::Rollout)]
#[case::rollback(StalledReason::RollbackFailed, Step::Health)]
fn what_stalls_breaks_its_link(#[case] reason: StalledReason, #[case] step: Step) {
    let status = status(
        vec![condition(TargetReadyReason::Stalled, ""), condition(reason, "words")],
        &[("v0.5.1", None), ("v0.6.0-rc1", Some(Gate::Prerelease))],
    );
    let chain = of(&status);
    assert_eq!(broken(&chain), Some((step, Icon::Bad)));
    assert_eq!(chain.title, "shop/cart has not moved to v0.5.1 for 17m; it runs 0.4.0.");
    assert!(chain.links.iter().any(|link| link.text == format!("{reason}: words")));
    assert!(!chain.next.is_empty() && chain.next.iter().all(|next| !next.contains("{t}")));
    let after = chain.links.iter().filter(|link| link.step > step);
    assert!(after.clone().all(|link| link.icon == Icon::None));
}

#[rstest]
#[case(Gate::Blocked, Step::Release)]
#[case(Gate::Age, Step::Release)]
#[case(Gate::WaitingForImage, Step::Image)]
fn a_gate_breaks_its_link(#[case] gate: Gate, #[case] step: Step) {
    let ready = condition(TargetReadyReason::Ready, "");
    let chain = of(&status(vec![ready], &[("v0.6.0", Some(Gate::Range)), ("v0.5.1", Some(gate))]));
    assert_eq!(broken(&chain), Some((step, Icon::Bad)));
    assert_eq!(
        chain.links[0].text,
        "selected v0.5.1 (GitHub acme/cart, range ^0.5; v0.6.0 ignored: Range)"
    );
    if gate == Gate::Blocked {
        let newer = "publish a newer release, or allow this one if it was not at fault";
        assert_eq!(chain.next, [newer, "kubectl release resume cart --allow v0.5.1"]);
    }
}

#[rstest]
#[case::since_its_gate("v0.6.0", "60s")]
#[case::since_its_release("v0.7.0", "2m")]
fn a_wait_counts_from_the_version_and_has_its_own_cause(#[case] tag: &str, #[case] age: &str) {
    let mut status =
        status(vec![condition(TargetReadyReason::Ready, "")], &[(tag, Some(Gate::InFlight))]);
    status.candidates[0].since = Some(Time(at(960)));
    status.candidates[0].message = Some("a restore may go on".to_owned());
    let chain = of(&status);
    assert_eq!(chain.title, format!("shop/cart has not moved to {tag} for {age}; it runs 0.4.0."));
    assert_eq!(chain.cause.as_deref(), Some("a restore may go on."));
}

#[rstest]
#[case(ProgressingReason::Rolling, Step::Rollout, Icon::Busy)]
#[case(ProgressingReason::Baking, Step::Health, Icon::Busy)]
#[case(ProgressingReason::QuotaExceeded, Step::Rollout, Icon::Bad)]
fn what_is_under_way_is_at_its_link(
    #[case] reason: ProgressingReason,
    #[case] step: Step,
    #[case] icon: Icon,
) {
    let conditions = vec![condition(TargetReadyReason::Progressing, ""), condition(reason, "")];
    assert_eq!(broken(&of(&status(conditions, &[("v0.5.1", None)]))), Some((step, icon)));
}

#[rstest]
#[case(TargetReadyReason::Unknown, None)]
#[case(TargetReadyReason::Progressing, Some(ProgressingReason::Baking))]
fn without_a_list_nothing_is_up_to_date(
    #[case] ready: TargetReadyReason,
    #[case] progress: Option<ProgressingReason>,
) {
    let message = "timeout; acme/cart was last read at 2026-02-03T04:05:06Z";
    let note = Note::SourceUnread;
    let mut conditions = vec![
        condition(ready, message),
        note.condition(ConditionStatus::True, message, None, Time(at(0))),
    ];
    conditions.extend(progress.map(|reason| condition(reason, "")));
    let chain = of(&status(conditions, &[("v0.4.0", Some(Gate::Lower))]));
    assert_eq!(broken(&chain), Some((Step::Policy, Icon::Warn)));
    assert!(chain.links[0].text.ends_with(message), "{chain:?}");
    assert!(!chain.title.contains("up to date"), "{chain:?}");
}

#[test]
fn a_hold_is_no_error() {
    let held = vec![condition(TargetReadyReason::Held, ""), condition(HeldReason::OnHold, "")];
    let chain = of(&status(held, &[("v0.5.1", Some(Gate::Hold))]));
    assert_eq!(broken(&chain), Some((Step::Release, Icon::Idle)));
    assert_eq!(chain.next, ["kubectl release resume cart"]);
}

#[rstest]
#[case::the_release_that_failed("v0.5.0", Step::Rollout)]
#[case::a_newer_one("v0.6.0", Step::Release)]
fn an_earlier_rollback_does_not_hide_a_gate(#[case] tag: &str, #[case] step: Step) {
    let back = condition(TargetReadyReason::RolledBack, "");
    let chain = of(&status(vec![back], &[(tag, Some(Gate::Blocked))]));
    assert_eq!(broken(&chain), Some((step, Icon::Bad)));
}

#[test]
fn nothing_is_broken_where_all_is_well() {
    let ready = condition(TargetReadyReason::Ready, "");
    let chain = of(&status(vec![ready], &[("v0.4.0", Some(Gate::Lower))]));
    assert_eq!(broken(&chain), None);
    assert_eq!(chain.title, "shop/cart runs 0.4.0 and is up to date.");
    assert_eq!((chain.cause, chain.next.len()), (None, 0));
}

#[test]
fn words_of_a_newer_operator_are_shown_as_they_are() {
    let mut stalled = condition(StalledReason::Broken, "because");
    stalled.reason = "NewWord".to_owned();
    let chain = of(&status(vec![condition(TargetReadyReason::Stalled, ""), stalled], &[]));
    assert_eq!(broken(&chain), Some((Step::Apply, Icon::Bad)));
    assert!(chain.links.iter().any(|link| link.text == "NewWord: because"));
}

fn pod(state: &Value, last: &Value, restarts: i32) -> Option<TroubledPod> {
    let pod = json!({
        "metadata": {"name": "cart-1"},
        "status": {"phase": "Running", "containerStatuses": [{
            "name": "app", "image": "", "imageID": "", "ready": false, "restartCount": restarts,
            "state": state, "lastState": last,
        }]},
    });
    let pods = Fact::Known(vec![serde_json::from_value(pod).unwrap()]);
    TroubledPod::all(&Snapshot { pods, ..Snapshot::default() }).pop()
}

#[rstest]
fn every_phase_of_a_crash_loop_reads_the_same(
    #[values("running", "terminated", "waiting")] phase: &str,
    #[values(ProgressingReason::Rolling, ProgressingReason::Baking)] reason: ProgressingReason,
) {
    let exit = json!({"terminated": {"exitCode": 3, "reason": "Error"}});
    let pod = match phase {
        "running" => pod(&json!({"running": {}}), &exit, 4),
        "terminated" => pod(&exit, &json!({}), 4),
        _ => pod(&json!({"waiting": {"reason": "CrashLoopBackOff"}}), &exit, 4),
    };
    let conditions = vec![condition(TargetReadyReason::Progressing, ""), condition(reason, "")];
    let chain = with_pod(&status(conditions, &[]), pod.as_ref());
    assert_eq!(broken(&chain), Some((Step::Rollout, Icon::Bad)));
    let expected = "CrashLoopBackOff: pod cart-1 app: exit code 3 (Error), 4 restarts";
    assert_eq!(chain.links[4].text, expected);
    assert_eq!(chain.next[0], "kubectl logs cart-1 -c app --previous");
}

#[test]
fn the_words_of_a_message_choose_no_hint() {
    let rolling = condition(ProgressingReason::Rolling, "waits for the Job CrashLoopBackOff");
    let chain = of(&status(vec![condition(TargetReadyReason::Progressing, ""), rolling], &[]));
    assert_eq!(broken(&chain), Some((Step::Rollout, Icon::Busy)));
    assert!(chain.next.iter().all(|command| !command.contains("logs")), "{chain:?}");
}

#[rstest]
#[case::lost_after_the_bake("False", Step::Health)]
#[case::failed_in_the_rollout("True", Step::Rollout)]
fn lost_availability_breaks_the_last_link(#[case] available: &str, #[case] step: Step) {
    let message = "v0.4.0 was healthy, but too few pods have been available for over a minute";
    let failed = condition(TargetReadyReason::Failed, message);
    let failed = Condition { status: "False".to_owned(), ..failed };
    let available =
        Condition { type_: AVAILABLE.to_owned(), status: available.to_owned(), ..failed.clone() };
    let active: Release = serde_json::from_value(json!({
        "metadata": { "name": "cart-1" },
        "config": { "targetName": "cart", "revisions": [] },
        "status": { "conditions": [available] },
    }))
    .unwrap();
    let exit = json!({"terminated": {"exitCode": 3, "reason": "Error"}});
    let chain =
        with_release(&status(vec![failed], &[]), pod(&exit, &exit, 9).as_ref(), Some(&active));
    assert_eq!(broken(&chain), Some((step, Icon::Bad)));
    assert!(chain.cause.as_ref().unwrap().contains("lost its availability"), "{chain:?}");
    assert!(!chain.title.contains("up to date"), "{chain:?}");
    assert!(chain.links.iter().any(|link| link.text.contains(message)), "{chain:?}");
    assert!(chain.next.iter().any(|one| one.contains("rollback cart")), "{chain:?}");
}

#[rstest]
#[case::under_way(None, Step::Image)]
#[case::past_its_deadline(Some(StalledReason::Broken), Step::Rollout)]
fn a_rollout_of_helm_shows_the_error_of_its_pod(
    #[case] stalled: Option<StalledReason>,
    #[case] step: Step,
) {
    let waiting = json!({"waiting": {"reason": "ImagePullBackOff", "message": "manifest unknown"}});
    let rolling =
        condition(ProgressingReason::Rolling, "a rollout that Belay did not begin is under way");
    let mut conditions = vec![condition(TargetReadyReason::Progressing, ""), rolling];
    conditions.extend(stalled.map(|reason| condition(reason, "no progress")));
    let chain = with_pod(&status(conditions, &[]), pod(&waiting, &json!({}), 0).as_ref());
    assert_eq!(broken(&chain), Some((step, Icon::Bad)));
    let link = chain.links.iter().find(|link| link.step == step).unwrap();
    assert!(link.text.contains("manifest unknown"), "{link:?}");
}

#[rstest]
#[case(Note::TagFormDerived, true)]
#[case(Note::NextReleaseUnclear, false)]
fn notes_about_the_next_image_are_at_the_policy(#[case] note: Note, #[case] is_well: bool) {
    let ready = condition(TargetReadyReason::Ready, "");
    let note = Condition { type_: note.to_string(), message: "words".to_owned(), ..ready.clone() };
    let chain = of(&status(vec![ready, note], &[("v0.4.0", Some(Gate::Lower))]));
    assert!(chain.links[0].text.contains("words"), "{chain:?}");
    assert_eq!(chain.title.contains("up to date"), is_well);
}
