//! How the `argocd` driver handles an Application.

use belay_api::rollback::Driver;
use belay_engine::driver::{DriverDeployment, DriverRequest, argocd::SyncAction};
use rstest::rstest;
use serde_json::{Value, from_value, json};

use super::asked;

const OURS: &str = "1234567";
const URL: &str = "https://git.example/acme/web.git";

/// The first request of a Rollback from `b` to a Release that has `more` revisions.
fn request(source: &str, more: &Value) -> DriverRequest {
    let mut case = asked(Driver::Argocd, json!({}));
    let revisions = &mut case.release_mut(OURS).spec.config.revisions;
    revisions[0].source = Some(source.to_owned());
    revisions.extend(from_value::<Vec<_>>(more.clone()).unwrap());
    case.reconcile_until_idle();
    DriverRequest { journal: None, ..case.outside.requests.remove(0) }
}

fn application(spec: &Value) -> Value {
    json!({ "metadata": { "annotations": { "belay.dev/moved-by": "shop/web" } }, "spec": spec })
}

fn source(revision: &str) -> Value {
    json!({ "repoURL": URL, "targetRevision": revision })
}

/// The next action, skipping those that only store a journal.
fn next(request: &mut DriverRequest, application: &Value) -> SyncAction {
    let DriverDeployment::Argocd(deployment) = &request.deployment else { panic!() };
    match deployment.next_action(application, request) {
        SyncAction::Report(answer) if answer.journal.is_some() => {
            request.journal = answer.journal;
            next(request, application)
        }
        action => action,
    }
}

fn shown(action: &SyncAction) -> String {
    match action {
        SyncAction::Report(answer) => format!("{:?} {}", answer.state, answer.message),
        SyncAction::Patch(body, answer) => {
            format!("Patch {} {}", body["patch"].as_str().unwrap(), answer.message)
        }
        SyncAction::Sync(body, _) => format!("Sync prune={}", body["prune"]),
    }
}

/// Builds an operation that began after the Rollback started, from `PHASE REVISION WHO`.
fn operation(words: &str) -> Value {
    let [phase, revision, who] = words.split(' ').collect::<Vec<_>>()[..] else {
        return Value::Null;
    };
    let mut operation =
        json!({ "sync": { "source": source(revision), "revision": format!("sha of {revision}") } });
    match who {
        "belay" => operation["info"] = json!([{ "name": "belay-rollback", "value": "uid-back/1" }]),
        "self-heal" => {
            (operation["initiatedBy"], operation["sync"]["resources"]) =
                (json!({ "automated": true }), json!([{}]));
        }
        "partial" => operation["sync"]["resources"] = json!([{}]),
        "dry-run" => operation["sync"]["dryRun"] = true.into(),
        "other-commit" => operation["sync"]["revision"] = "another".into(),
        _ => {}
    }
    json!({ "phase": phase, "startedAt": "later", "message": "waiting for a hook", "operation": operation })
}

#[derive(Clone, Copy, PartialEq)]
enum Stage {
    /// The patch was sent, but the response is unknown.
    Sent,
    Patched,
    Withdrawing,
}
use Stage::{Patched, Sent, Withdrawing};

#[rstest]
#[case::the_patch_was_lost(Sent, "b", "", false, "Patch")]
#[case::its_answer_was_lost(Sent, OURS, "", false, "Sync")]
#[case::and_it_was_put_back(Sent, "b", "Succeeded 1234567 auto", true, "Superseded")]
#[case::a_hanging_sync_is_in_the_way(
    Sent,
    "b",
    "Running b alice",
    false,
    "(waiting for a hook); if that sync hangs, end it: argocd app terminate-op web"
)]
#[case::somebody_was_quicker(Sent, "c", "", false, "Superseded")]
#[case::put_back(Patched, "b", "", true, "Superseded")]
#[case::put_back_while_it_syncs(Patched, "b", "Running 1234567 auto", true, "Superseded")]
#[case::put_back_and_nothing_syncs_that(
    Patched,
    "b",
    "Succeeded 1234567 belay",
    false,
    "Succeeded"
)]
#[case::ours_runs(Patched, OURS, "Running 1234567 belay", false, "terminate-op")]
#[case::ours_succeeded(Patched, OURS, "Succeeded 1234567 belay", false, "Succeeded")]
#[case::ours_failed(Patched, OURS, "Error 1234567 belay", false, "Failed")]
#[case::ours_synced_another_revision(Patched, OURS, "Succeeded b belay", false, "Superseded")]
#[case::an_automatic_sync_failed(Patched, OURS, "Failed 1234567 auto", true, "Failed")]
#[case::self_healed(Patched, OURS, "Succeeded 1234567 self-heal", true, "Succeeded")]
#[case::synced_by_a_person(Patched, OURS, "Succeeded 1234567 alice", false, "Succeeded")]
#[case::a_partial_sync(Patched, OURS, "Succeeded 1234567 partial", false, "Sync")]
#[case::a_dry_run(Patched, OURS, "Succeeded 1234567 dry-run", false, "Sync")]
#[case::another_commit(Patched, OURS, "Succeeded 1234567 other-commit", false, "Sync")]
#[case::undone(Withdrawing, OURS, "", false, r#""value":"b"}] Application web: Belay set"#)]
#[case::undone_after_a_failure(
    Withdrawing,
    OURS,
    "Failed 1234567 belay",
    false,
    "stays until you sync"
)]
#[case::not_under_a_running_sync(Withdrawing, OURS, "Running 1234567 belay", false, "Pending")]
#[case::succeeded_after_all(Withdrawing, OURS, "Succeeded 1234567 auto", true, "Succeeded")]
#[case::anothers_change_stays(Withdrawing, "c", "", false, "Abandoned")]
fn the_synced_revision_decides_the_outcome(
    #[case] stage: Stage,
    #[case] revision: &str,
    #[case] last: &str,
    #[case] is_automatic: bool,
    #[case] expected: &str,
) {
    let mut request = request("acme/web", &json!([]));
    let SyncAction::Patch(_, done) =
        next(&mut request, &application(&json!({ "source": source("b") })))
    else {
        panic!()
    };
    if stage != Sent {
        request.journal = done.journal.or(request.journal);
    }
    request.withdraw = stage == Withdrawing;
    let mut now = application(
        &json!({ "source": source(revision), "syncPolicy": { "automated": { "enabled": is_automatic } } }),
    );
    let compared = json!({ "status": "OutOfSync", "revision": format!("sha of {revision}"), "comparedTo": { "source": source(revision) } });
    now["status"] = json!({ "operationState": operation(last), "sync": compared });
    let action = shown(&next(&mut request, &now));
    assert!(
        action.starts_with(expected) || expected.contains([' ', '-']) && action.contains(expected),
        "{action}"
    );
}

#[rstest]
#[case::manual(json!(null), false, "Sync prune=false")]
#[case::automatic(json!({}), false, "Sync prune=false")]
#[case::prunes(json!({ "prune": true }), false, "Sync prune=true")]
#[case::switched_off(json!({ "prune": true, "enabled": false }), false, "Sync prune=false")]
#[case::down_to_nothing(json!({ "prune": true }), true, "Refused")]
#[case::may_be_empty(json!({ "prune": true, "allowEmpty": true }), true, "Sync prune=true")]
fn the_driver_prunes_only_as_automatic_sync_would(
    #[case] automated: Value,
    #[case] is_empty: bool,
    #[case] expected: &str,
) {
    let mut now =
        application(&json!({ "source": source(OURS), "syncPolicy": { "automated": automated } }));
    now["status"] = json!({ "sync": { "status": "OutOfSync" }, "resources": [{ "requiresPruning": true }, { "requiresPruning": is_empty }] });
    let action = shown(&next(&mut request("acme/web", &json!([])), &now));
    assert!(action.starts_with(expected), "{action}");
}

fn chart(name: &str) -> Value {
    json!({ "repoURL": "https://charts.example/", "chart": name, "targetRevision": "9" })
}

#[rstest]
#[case::both_of_one_repository(json!({ "sources": [source("b"), chart("base"), source("b")] }), json!([]), "0=1234567 2=1234567")]
#[case::a_chart_by_its_source(json!({ "sources": [chart("base"), source("b")] }), json!([{ "name": "x", "id": "8", "source": "base" }]), "0=8 1=1234567")]
#[case::a_chart_by_its_name(json!({ "sources": [chart("base"), source("b")] }), json!([{ "name": "base", "id": "8" }]), "0=8 1=1234567")]
#[case::an_image_needs_no_source(json!({ "sources": [chart("base"), source("b")] }), json!([{ "name": "x", "id": "8", "type": "container_image" }]), "1=1234567")]
#[case::no_source(json!({ "sources": [chart("base"), source("b")] }), json!([{ "name": "x", "id": "8" }]), "fits the revision x")]
#[case::two_charts(json!({ "sources": [chart("base"), chart("more"), source("b")] }), json!([{ "name": "x", "id": "8", "source": "https://charts.example" }]), "fits several")]
#[case::hydrator(json!({ "sourceHydrator": {} }), json!([]), "source hydrator")]
#[case::nothing(json!({}), json!([]), "none of its sources")]
fn all_sources_that_the_release_names_go_back_or_none(
    #[case] spec: Value,
    #[case] more: Value,
    #[case] expected: &str,
) {
    match next(&mut request("acme/web", &more), &application(&spec)) {
        SyncAction::Patch(body, _) => {
            let patch: Vec<Value> = serde_json::from_str(body["patch"].as_str().unwrap()).unwrap();
            let writes = patch
                .iter()
                .enumerate()
                .filter(|(_, operation)| operation["op"] != "test")
                .map(|(at, operation)| {
                    assert_eq!(patch[at - 1]["path"], operation["path"], "each write is guarded");
                    let path =
                        operation["path"].as_str().unwrap().trim_start_matches("/spec/sources/");
                    format!(
                        "{}={}",
                        path.trim_end_matches("/targetRevision"),
                        operation["value"].as_str().unwrap()
                    )
                });
            assert_eq!(writes.collect::<Vec<_>>().join(" "), expected);
        }
        action => assert!(
            shown(&action).starts_with("Refused") && shown(&action).contains(expected),
            "{action:?}"
        ),
    }
}

#[rstest]
#[case("acme/web", "https://git.example/Acme/Web.git", true)]
#[case("acme/web", "git@git.example:acme/web", true)]
#[case("git@git.example:acme/web.git", "ssh://git@git.example/acme/web", true)]
#[case("https://GIT.example/acme/web/", " https://git.example/acme/web.git", true)]
#[case("https://git.example/acme/web", "https://other.example/acme/web", false)]
#[case("acme/web", "https://git.example/not-acme/web", false)]
fn addresses_compare_as_in_argo_cd(
    #[case] recorded: &str,
    #[case] url: &str,
    #[case] is_same: bool,
) {
    let spec = json!({ "sources": [chart("base"), { "repoURL": url }] });
    let action = next(&mut request(recorded, &json!([])), &application(&spec));
    assert_eq!(matches!(action, SyncAction::Patch(..)), is_same, "{action:?}");
}

#[test]
fn without_consent_nothing_is_written_and_a_rollback_under_way_goes_on_looking() {
    let mut request = request("acme/web", &json!([]));
    let mut now = application(&json!({ "source": source("b") }));
    let mut under_way = request.clone();
    next(&mut under_way, &now);
    now["metadata"]["annotations"]["belay.dev/moved-by"] = "bank/web".into();
    assert!(shown(&next(&mut request, &now)).starts_with("Refused"));
    assert!(shown(&next(&mut under_way, &now)).starts_with("Pending"));
}

#[test]
fn a_stored_journal_is_read_and_undone() {
    let mut request = request("acme/web", &json!([]));
    let baseline = json!({ "attempt": 1, "revisions": { "0": "" }, "wasSet": true, "lastSync": "", "lastHistory": 4 });
    let stored = json!({ "rollback": "uid-back", "leftBehind": "x", "application": baseline, "gaveUp": { "timedOut": "y" } });
    request.journal = serde_json::from_str(&stored.to_string()).unwrap();
    request.withdraw = true;
    assert_eq!(json!(request.journal), stored);
    let action = shown(&next(&mut request, &application(&json!({ "source": source(OURS) }))));
    assert!(action.ends_with("back to HEAD"), "{action}");
}
