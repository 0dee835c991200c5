use belay_engine::advice::remedy;
use rstest::rstest;
use serde_json::{Value, json};

use super::*;

fn release(name: &str, status: &Value) -> Release {
    serde_json::from_value(json!({
        "apiVersion": "belay.dev/v1alpha1",
        "kind": "Release",
        "metadata": {"name": name, "creationTimestamp": "2026-01-01T00:00:00Z"},
        "config": {"targetName": "web", "revisions": [
            {"name": "application", "id": "v1.9.2", "type": "github", "source": "acme/web"},
        ]},
        "status": status,
    }))
    .unwrap()
}

fn condition(kind: &str, status: &str, reason: &str, message: &str) -> Value {
    json!({
        "type": kind, "status": status, "reason": reason, "message": message,
        "lastTransitionTime": "2026-01-02T00:00:00Z",
    })
}

fn activation(start: &str, end: Option<&str>, verdict: Option<&str>) -> Value {
    json!({
        "ordinal": 1, "startTime": start, "endTime": end, "initiator": "GitHub v1.9.2",
        "verdict": verdict,
    })
}

const DAY_2: &str = "2026-01-02T00:00:00Z";
const DAY_3: &str = "2026-01-03T00:00:00Z";

#[rstest]
#[case::active(json!([condition("Active", "True", "Applied", ""), condition("Ready", "True", "Healthy", "")]), "active")]
#[case::rolling(json!([condition("Active", "True", "Applied", ""), condition("Ready", "Unknown", "Rolling", "")]), "rolling")]
#[case::past(json!([condition("Ready", "True", "Healthy", "")]), "superseded")]
#[case::blocked(json!([condition("Blocked", "True", "RolledBack", ""), condition("Ready", "False", "Failed", "")]), "blocked")]
#[case::failed(json!([condition("Ready", "False", "Failed", "")]), "failed")]
#[case::newer(json!([condition("Ready", "False", "Levitating", "")]), "levitating")]
#[case::new(json!([]), "new")]
fn a_releases_conditions_give_its_status_word(#[case] conditions: Value, #[case] word: &str) {
    let entry =
        HistoryEntry::without_rollbacks(&release("web-1", &json!({"conditions": conditions})));
    assert_eq!(entry.status, word);
}

#[test]
fn the_tag_is_that_of_the_application_wherever_it_is_listed() {
    let mut release = release("web-1", &json!({}));
    let chart = json!({"name": "chart", "id": "7.0.0"});
    release.spec.config.revisions.insert(0, serde_json::from_value(chart).unwrap());
    assert_eq!(HistoryEntry::without_rollbacks(&release).tag, "v1.9.2");
}

#[test]
fn an_entry_has_the_image_the_times_and_the_initiator() {
    let release = release(
        "web-1",
        &json!({
            "images": [{"container": "app", "asked": "ghcr.io/acme/web:1.9.2"}],
            "activations": [activation(DAY_2, None, None)],
            "progress": {"succeededTime": "2026-01-02T00:00:48Z"},
        }),
    );
    let entry = HistoryEntry::without_rollbacks(&release);
    assert_eq!((entry.image.as_str(), entry.tag.as_str()), ("web:1.9.2", "1.9.2"));
    assert_eq!(entry.time.unwrap().to_string(), DAY_2);
    assert_eq!(entry.rollout_duration.unwrap().as_secs(), 48);
    assert_eq!(entry.activated_by.as_deref(), Some("Belay"));
}

#[test]
fn an_entry_without_a_status_uses_the_releases_config() {
    let entry = HistoryEntry::without_rollbacks(&release("web-1", &Value::Null));
    assert_eq!((entry.image.as_str(), entry.tag.as_str()), ("v1.9.2", "v1.9.2"));
    assert_eq!(entry.time.unwrap().to_string(), "2026-01-01T00:00:00Z");
    assert_eq!(entry.activated_by.as_deref(), Some("Belay"));
}

#[test]
fn the_note_of_a_failed_release_is_its_cause() {
    let failed = release(
        "web-1",
        &json!({
            "activations": [activation(DAY_2, Some(DAY_3), Some("Failed"))],
            "conditions": [condition("Healthy", "False", "ImagePullFailed", "manifest unknown")],
        }),
    );
    let entry = HistoryEntry::without_rollbacks(&failed);
    assert_eq!(entry.note.as_deref(), Some("manifest unknown"));
}

#[test]
fn the_note_after_a_rollback_names_the_version_that_was_left() {
    let rollback: Rollback = serde_json::from_value(json!({
        "apiVersion": "belay.dev/v1alpha1",
        "kind": "Rollback",
        "metadata": {"name": "rb"},
        "spec": {
            "toReleaseRef": {"target": "web", "name": "web-1"},
            "reason": "slow",
            "initiatedBy": {"principal": "alice", "type": "user"},
        },
        "status": {
            "startTime": "2026-01-01T23:59:00Z",
            "completionTime": DAY_3,
            "fromReleaseRef": {"target": "web", "name": "web-0"},
            "toReleaseRef": {"target": "web", "name": "web-1"},
        },
    }))
    .unwrap();
    let back = release("web-1", &json!({"activations": [activation(DAY_2, None, None)]}));
    let left = release("web-0", &Value::Null);

    let note = |releases: &[&Release]| HistoryEntry::new(&back, releases, &[&rollback]).note;
    assert_eq!(note(&[&left]).as_deref(), Some("rolled back from v1.9.2: slow"));
    assert_eq!(note(&[]).as_deref(), Some("rolled back from web-0: slow"));
}

#[test]
fn the_previous_release_is_the_last_that_ended_before_this_one_began() {
    let old = release(
        "web-0",
        &json!({"activations": [
        activation("2026-01-01T00:00:00Z", Some("2026-01-01T12:00:00Z"), None)]}),
    );
    let mid = release(
        "web-1",
        &json!({"activations": [
        activation("2026-01-01T12:00:00Z", Some(DAY_2), None)]}),
    );
    let new = release("web-2", &json!({"activations": [activation(DAY_2, None, None)]}));
    let all = [&old, &mid, &new];
    let name = |release: &Release| {
        previous_release(&all, release).and_then(|previous| previous.metadata.name.clone())
    };
    assert_eq!(name(&new).as_deref(), Some("web-1"));
    assert_eq!(name(&mid).as_deref(), Some("web-0"));
    assert_eq!(name(&old), None);
}

#[test]
fn a_pruned_previous_release_is_reported() {
    let new = release(
        "web-1",
        &json!({"previousRelease": {
        "releaseRef": {"target": "web", "name": "web-0"}, "transitionTime": DAY_2}}),
    );
    let old = release("web-0", &Value::Null);
    assert!(is_pruned(&[&new]));
    assert!(!is_pruned(&[&new, &old]));
}

#[rstest]
#[case::judged("2026-01-02T00:00:48Z", "RolloutHealthy", Some(48))]
#[case::of_an_activation_before("2026-01-01T00:00:48Z", "RolloutHealthy", None)]
#[case::found_running(DAY_2, "RolloutHealthy", None)]
#[case::not_reached("2026-01-02T00:00:48Z", "Undetermined", None)]
fn a_release_keeps_its_rollout_time_after_the_verdict(
    #[case] time: &str,
    #[case] reason: &str,
    #[case] expected: Option<i64>,
) {
    let mut required = condition("RollbackRequired", "False", reason, "");
    required["lastTransitionTime"] = json!(time);
    let activations = json!([activation(DAY_2, None, Some("Healthy"))]);
    let release = release("web-1", &json!({"activations": activations, "conditions": [required]}));
    let entry = HistoryEntry::without_rollbacks(&release);
    assert_eq!(entry.rollout_duration.map(|took| took.as_secs()), expected);
}

#[test]
fn the_failure_before_the_active_release_names_its_cause() {
    let status = |start: &str, end: Option<&str>, verdict: &str| {
        json!({
            "images": [{"container": "app", "asked": "ghcr.io/acme/web:2.0.0"}],
            "activations": [activation(start, end, Some(verdict))],
            "conditions": [condition("Healthy", "False", "ImagePullFailed", "no such image")],
        })
    };
    let failed = release("web-2", &status(DAY_2, Some(DAY_3), "Failed"));
    let superseded = release("web-2", &status(DAY_2, Some(DAY_3), "Superseded"));
    let active = release("web-1", &status(DAY_3, None, "Healthy"));
    let advice = previous_failure(&[&failed, &active], &active);
    assert_eq!(advice.as_deref(), Some("2.0.0 failed: no such image"));
    assert_eq!(
        remedy(&failed),
        Some(belay_api::NextStep::Advice("check the image and the pull secret"))
    );
    assert_eq!(previous_failure(&[&superseded, &active], &active), None);
}

#[rstest]
#[case::active_again(None, "set again; first by Belay")]
#[case::left_again(Some(DAY_3), "rolled back to v1.9.1")]
fn the_note_is_that_of_the_last_activation(#[case] end: Option<&str>, #[case] note: &str) {
    let mut again = activation(DAY_3, end, Some("Healthy"));
    again["initiator"] = json!("helm");
    let status = json!({
        "activations": [activation(DAY_2, Some(DAY_3), Some("Healthy")), again],
        "conditions": [condition("Blocked", "True", "RolledBack", "rolled back to v1.9.1")],
    });
    let entry = HistoryEntry::without_rollbacks(&release("web-1", &status));
    assert_eq!(entry.note.as_deref(), Some(note));
}
