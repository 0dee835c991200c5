//! Tests that the exposed metrics match their definitions exactly.

use std::collections::{BTreeMap, BTreeSet};

use belay_adapters::forge::{PollTotals, Quota};
use belay_api::{ReleaseTarget, Rollback};
use serde_json::{Value, json};

use super::*;

fn condition(kind: &str, status: &str, reason: &str, day: u8) -> Value {
    json!({
        "type": kind, "status": status, "reason": reason, "message": "",
        "lastTransitionTime": format!("1970-01-0{day}T00:00:00Z"),
    })
}

fn target(namespace: &str, name: &str, status: &Value) -> Arc<ReleaseTarget> {
    let target = json!({
        "apiVersion": "belay.dev/v1alpha1", "kind": "ReleaseTarget",
        "metadata": { "namespace": namespace, "name": name }, "status": status,
    });
    Arc::new(serde_json::from_value(target).unwrap())
}

fn statuses() -> Vec<Arc<ReleaseTarget>> {
    let stalled = json!({ "conditions": [
        condition("Ready", "False", "Stalled", 1), condition("Stalled", "True", "TugOfWar", 1),
    ] });
    let waiting = json!({
        "current": { "tag": "1.0.0" },
        "candidates": [
            { "tag": "v3.0.0", "gate": "Range" },
            { "tag": "v2.1.0", "gate": "Age" },
            { "tag": "v2.0.0+\"", "gate": "Approval" },
        ],
        "conditions": [condition("Ready", "True", "Ready", 1)],
    });
    let reverted = json!({
        "current": { "image": "acme/old:1.0.0", "tag": "1.0.0" },
        "candidates": [{ "tag": "v1.1.0", "gate": "Blocked" }],
        "blocked": [{ "from": "v1.1.0", "to": "v1.0.0", "reason": "RolledBackByHelm" }],
    });
    vec![
        target("shop", "cart", &stalled),
        target("pay", "api", &stalled),
        target("pay", "jobs", &stalled),
        target("shop", "web", &waiting),
        target("shop", "old", &reverted),
    ]
}

fn rollback(initiator: &str, result: &str, day: u8) -> Arc<Rollback> {
    let rollback = json!({
        "apiVersion": "belay.dev/v1alpha1", "kind": "Rollback", "metadata": { "namespace": "shop" },
        "spec": {
            "toReleaseRef": { "target": "web" }, "reason": "slow",
            "initiatedBy": { "principal": "alice", "type": initiator },
        },
        "status": { "conditions": [condition("Succeeded", "False", result, day)] },
    });
    Arc::new(serde_json::from_value(rollback).unwrap())
}

/// Returns metrics in which every metric has at least one series.
fn all_metrics() -> Metrics {
    let metrics = Metrics::new();
    metrics.record_reconcile("settled", Duration::from_millis(2));
    metrics.record_write("Release", "conflict");
    metrics.record_verdict(Verdict::Healthy);
    metrics.record_rollback(&FinishedRollback {
        status: SucceededReason::DeploymentSucceeded,
        namespace: "shop",
        driver: Driver::Native,
        initiator: InitiatorType::User,
        completion: Duration::from_secs(42),
        retries: 1,
    });
    metrics.record_image_check("throttled");
    metrics.record_tug_of_war();
    metrics.record_notifications("chat", notify::DeliveryOutcome::Dropped, 2);
    metrics.record_pause_proof(PauseProof::Resumed);
    metrics.record_pause_proof_duration(Duration::from_millis(200));
    metrics.set_sampler(|| Sample {
        is_leader: true,
        target_count: 7,
        release_targets: statuses(),
        rollbacks: vec![
            rollback("system", "Rejected", 3),
            rollback("user", "DeploymentFailed", 2),
            rollback("user", "Rejected", 4),
        ],
        unwritten_targets: vec![UnwrittenTarget { namespace: "shop".into(), name: "web".into() }],
        pauses: 2,
        pauses_overdue: 1,
        forge: ForgeSample {
            totals: PollTotals {
                polls: 10,
                requests: 20,
                not_modified: 19,
                last_success: "2026-03-01T12:00:00Z".parse().ok(),
            },
            quota: Some(Quota { limit: 5000, remaining: 4000, reset: jiff::Timestamp::UNIX_EPOCH }),
        },
    });
    metrics
}

/// Returns the label names of each metric.
fn series(text: &str) -> BTreeMap<String, BTreeSet<String>> {
    let mut series = BTreeMap::<_, BTreeSet<_>>::new();
    let mut current = String::new();
    for line in text.lines() {
        if let Some(rest) = line.strip_prefix("# TYPE ") {
            current = rest.split(' ').next().unwrap().to_owned();
            series.entry(current.clone()).or_default();
        } else if !line.starts_with('#') {
            assert!(line.starts_with(&current), "{line} is not of {current}");
            let labels =
                line.split_once('{').map_or("", |(_, rest)| rest.split('}').next().unwrap());
            let names =
                labels.split(',').filter_map(|pair| Some(pair.split_once('=')?.0.to_owned()));
            let names = names.filter(|name| name != "le");
            series.get_mut(&current).unwrap().extend(names);
        }
    }
    series
}

#[test]
fn the_exposed_names_and_labels_match_the_definitions() {
    let defined: BTreeMap<String, BTreeSet<String>> = ALL
        .iter()
        .map(|Definition { name, labels, .. }| {
            ((*name).to_owned(), labels.iter().map(|label| (*label).to_owned()).collect())
        })
        .collect();
    assert_eq!(defined.len(), ALL.len(), "a name is listed twice");
    assert_eq!(series(&all_metrics().encode()), defined);
}

#[test]
fn the_exposed_types_and_help_texts_match_the_definitions() {
    let text = all_metrics().encode();
    for Definition { name, kind, help, .. } in ALL {
        let lines = format!("# HELP {name} {help}.\n# TYPE {name} {}\n", kind.as_str());
        assert!(text.contains(&lines), "{lines} is not in\n{text}");
    }
}

#[test]
fn the_exposed_values_are_the_recorded_ones() {
    let text = all_metrics().encode();
    for line in [
        "belay_rollback_terminal_total{status=\"DeploymentSucceeded\",namespace=\"shop\",\
         driver=\"native\",initiator_type=\"user\"} 1",
        "belay_targets 7",
        "belay_targets_reverted 1",
        concat!(
            r#"belay_target_info{namespace="shop",workload_namespace="shop",target="web","#,
            r#"version="1.0.0",state="Ready",stalled="",reverted="",next="v2.0.0+\"","#,
            r#"gate="Approval"} 1"#,
        ),
        concat!(
            r#"belay_target_info{namespace="shop",workload_namespace="shop",target="old","#,
            r#"version="1.0.0",state="Unknown",stalled="",reverted="true",next="v1.1.0","#,
            r#"gate="Blocked"} 1"#,
        ),
        concat!(
            r#"belay_rollback_last_failure_timestamp_seconds{namespace="shop","#,
            r#"workload_namespace="shop",target="web"} 172800"#,
        ),
        "belay_targets_stalled{reason=\"TugOfWar\"} 3",
        "belay_targets_stalled{reason=\"Broken\"} 0",
        "belay_namespace_targets_stalled{namespace=\"pay\",reason=\"TugOfWar\"} 2",
        "belay_forge_not_modified_total 19",
        "belay_forge_budget_remaining 4000",
        "belay_forge_last_success_timestamp_seconds 1772366400",
        "belay_write_total{kind=\"Release\",outcome=\"conflict\"} 1",
        concat!("belay_build_info{version=\"", env!("CARGO_PKG_VERSION"), "\"} 1"),
    ] {
        assert!(text.lines().any(|exposed| exposed == line), "{line} is not in\n{text}");
    }
}

#[test]
fn the_buckets_of_a_rollbacks_duration_range_from_5_seconds_to_an_hour() {
    let text = all_metrics().encode();
    let bounds: Vec<_> = text
        .lines()
        .filter_map(|line| line.strip_prefix("belay_rollback_completion_duration_seconds_bucket"))
        .filter_map(|rest| Some(rest.split_once("le=\"")?.1.split_once('"')?.0.to_owned()))
        .collect();
    assert_eq!(bounds.first().map(String::as_str), Some("5"));
    assert_eq!(bounds.iter().rev().nth(1).map(String::as_str), Some("3600"));
}

#[test]
fn unknown_values_are_absent_and_not_zero() {
    let metrics = Metrics::new();
    assert!(!metrics.encode().contains("belay_targets"));
    metrics.set_sampler(Sample::default);
    let text = metrics.encode();
    assert!(text.contains("\nbelay_targets 0\n"), "{text}");
    assert!(!text.contains("belay_forge_budget"), "{text}");
    assert!(!text.contains("last_success"), "{text}");
}

#[test]
fn names_and_labels_follow_prometheus_conventions() {
    let is_word = |text: &str| text.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_');
    for Definition { name, labels, kind, help } in ALL {
        assert!(name.starts_with("belay_") && is_word(name), "{name}");
        assert_eq!(*kind == Kind::Counter, name.ends_with("_total"), "{name}");
        assert!(labels.iter().all(|label| is_word(label)), "{name}");
        assert!(!help.ends_with('.') && !help.contains('|'), "{help}");
    }
}
