//! `belay` writes to a workload while controllers write to it too.

use std::sync::atomic::{AtomicUsize, Ordering};

use anyhow::Result;
use belay_suite::helms::WEB;
use rstest::rstest;
use serde_json::{Value, json};

use crate::{
    fake_server::{Answer, FakeServer, live},
    runs::{Belay, LIVE, marked_manifest},
};

/// The live workload after the two entries of its `managedFields` have swapped places that often.
fn reordered(swaps: usize) -> Value {
    let mut workload = live("shop", WEB, LIVE);
    workload["metadata"]["resourceVersion"] = json!(swaps.to_string());

    let entries = &mut workload["metadata"]["managedFields"];
    let mut other = entries[0].clone();
    other["manager"] = json!("controller");
    other["fieldsV1"] = json!({ "f:status": { "f:replicas": {} } });

    let mut both = [entries[0].take(), other];
    both.rotate_left(swaps % 2);
    *entries = json!(both);
    workload
}

/// Rejects the first `rejections` patches. `swaps` has a number for each of the first patches,
/// which says how often the entries swap places before `belay` reads them again.
async fn busy_server(swaps: &'static [usize], rejections: usize) -> Result<FakeServer> {
    let patches = AtomicUsize::new(0);
    FakeServer::start(move |head| {
        if !head.contains("/deployments/web") {
            return Answer::json("200 OK", &json!({ "kind": "SecretList", "items": [] }));
        }
        if is_handover(head) && patches.fetch_add(1, Ordering::Relaxed) < rejections {
            return Answer::whole("422 Unprocessable Entity", &[], "rejected");
        }

        let swaps = swaps.iter().take(patches.load(Ordering::Relaxed)).sum();
        Answer::json("200 OK", &reordered(swaps))
    })
    .await
}

fn is_handover(head: &str) -> bool {
    head.contains("application/json-patch+json")
}

#[rstest]
#[case::many_other_writes(&[1; 9], 9, 10, None)]
#[case::the_order_changes_back(&[2; 9], 9, 10, None)]
#[case::a_brief_failure(&[], 2, 3, None)]
#[case::a_lasting_failure(&[], usize::MAX, 3, Some("/managedFields/0/manager"))]
#[case::the_command_has_the_last_order(&[1; 3], usize::MAX, 6, Some("/managedFields/1/manager"))]
#[tokio::test]
async fn an_upgrade_stops_only_if_the_patch_fails_on_an_unchanged_workload(
    #[case] swaps: &'static [usize],
    #[case] rejections: usize,
    #[case] expected_patches: usize,
    #[case] printed_path: Option<&str>,
) -> Result<()> {
    let server = busy_server(swaps, rejections).await?;
    let belay = Belay::in_upgrade()
        .await?
        .args(["--server-side=true", "-n", "shop", "--kube-apiserver", &server.url()])
        .env("BELAY_ACCEPT_IMAGE", "true")
        .env("BELAY_TIMEOUT", "50s");

    let ended = belay.input(marked_manifest()).run().await?;

    if let Some(path) = printed_path {
        ended.refused(&["answered 422", "kubectl patch", path]);
    } else {
        ended.passed();
    }
    let patches = server.heads().iter().filter(|head| is_handover(head)).count();
    assert_eq!(patches, expected_patches, "{}", ended.report());
    Ok(())
}

/// The controller's answer to the mark shows in the third read after it.
#[rstest]
#[case::helm_replaces("--force-replace", 3)]
#[case::helm_patches("--wait", 0)]
#[tokio::test]
async fn a_replacement_waits_until_the_controller_has_answered(
    #[case] flag: &str,
    #[case] expected_reads: usize,
) -> Result<()> {
    let requests_since_mark = AtomicUsize::new(0);
    let server = FakeServer::start(move |head| {
        if !head.contains("/deployments/web") {
            return Answer::json("200 OK", &json!({ "kind": "SecretList", "items": [] }));
        }
        if head.starts_with("PATCH") || requests_since_mark.load(Ordering::Relaxed) > 0 {
            requests_since_mark.fetch_add(1, Ordering::Relaxed);
        }

        let requests = requests_since_mark.load(Ordering::Relaxed);
        let mut workload = live("shop", WEB, LIVE);
        workload["metadata"]["annotations"]["belay.dev/repo"] = json!("acme/web");
        workload["metadata"]["generation"] = json!(if requests > 0 { 2 } else { 1 });
        workload["status"] = json!({ "observedGeneration": if requests > 3 { 2 } else { 1 } });
        let headers = ["Content-Type: application/json", "Date: Thu, 01 Jan 2026 00:00:00 GMT"];
        Answer::whole("200 OK", &headers, workload.to_string())
    })
    .await?;
    let followed = "  annotations:\n    belay.dev/repo: acme/web\n";
    let belay = Belay::in_upgrade()
        .await?
        .args(["--server-side=false", flag, "-n", "shop", "--kube-apiserver", &server.url()])
        .env("BELAY_TIMEOUT", "50s");

    let ended = belay.input(marked_manifest().replace("  annotations:\n", followed)).run().await?;

    ended.passed();
    let heads = server.heads();
    let reads = heads.iter().rev().position(|head| head.starts_with("PATCH"));
    assert_eq!(reads, Some(expected_reads), "{}", ended.report());
    Ok(())
}
