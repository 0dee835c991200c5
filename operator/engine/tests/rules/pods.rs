//! When pods are watched: while a rollout or a Rollback is under way, or a pod is missing.

use belay_api::rollback::InitiatorType::User;
use belay_engine::observed::Fact;

use crate::case::{Case, Fate, HOUR, at, image};

/// Reconciles until a plan asks for pods, or nothing is left to do.
fn asks(case: &mut Case) -> bool {
    for _ in 0..40 {
        let (decided, moved) = case.reconcile();
        if decided.watches_pods || !moved {
            return decided.watches_pods;
        }
    }
    panic!("no rest")
}

#[test]
fn pods_are_not_watched_at_rest() {
    assert!(!Case::new().plan().watches_pods);
}

#[test]
fn pods_are_watched_from_the_apply_to_the_verdict() {
    let mut case = Case::new();
    case.publish("v1.1.0");
    while case.live() != image("1.1.0") {
        case.reconcile();
    }
    // Every reconcile asks for pods until the bake ends.
    let end = case.now + 60;
    while case.now < end {
        let (decided, moved) = case.reconcile();
        assert!(decided.watches_pods, "{decided:?}");
        if !moved {
            case.wait(1);
        }
    }
    case.work(10);
    assert!(!case.plan().watches_pods);
}

#[test]
fn the_reconcile_that_applies_an_image_starts_the_pod_watch() {
    let mut case = Case::new();
    case.publish("v1.1.0");
    let applies = loop {
        let (decided, _) = case.reconcile();
        if let Some(belay_engine::plan::Step::Apply(_)) = decided.step {
            break decided;
        }
        assert!(!decided.watches_pods);
    };
    assert!(applies.watches_pods);
}

#[test]
fn an_update_without_replicas_watches_pods_only_once_it_is_scaled_up() {
    let mut case = Case::new();
    case.workload().rollout.desired_replicas = 0;
    case.complete();
    case.publish("v1.1.0");
    assert!(!asks(&mut case));
    assert_eq!(case.live(), image("1.1.0"));

    case.workload().rollout.desired_replicas = 2;
    case.hang();
    assert!(asks(&mut case));
}

#[test]
fn pods_are_watched_while_a_baseline_bakes() {
    let mut case = Case::bare("1.0.0");
    assert!(asks(&mut case));
    case.work(30);
    assert!(case.plan().watches_pods);
    case.work(60);
    assert!(!case.plan().watches_pods);
}

#[test]
fn pods_are_watched_while_a_rollback_waits() {
    let mut case = Case::moved(3 * HOUR, Some(2 * HOUR));
    case.workload().rollout.paused = true;
    case.request_rollback("by-hand", "", User);
    case.work(60);
    assert!(case.plan().watches_pods);
}

#[test]
fn a_briefly_failed_read_does_not_close_the_pod_watch() {
    let mut case = Case::new();
    case.fate = Fate::Hangs;
    case.publish("v1.1.0");
    case.work(60);
    assert!(case.plan().watches_pods);
    let read = at(case.now);
    case.observed.releases = Fact::Unknown { reason: "because".to_owned(), read };
    case.reconcile();
    assert!(case.plan().watches_pods);
}

#[test]
fn pods_are_watched_during_a_foreign_rollout() {
    let mut case = Case::new();
    case.hang();
    case.reconcile_until_idle();
    assert!(case.plan().watches_pods);
    case.complete();
    assert!(!case.plan().watches_pods);
}
