//! Tests of the request for each step, and of the handling of responses to an apply.

#![expect(clippy::needless_pass_by_value, reason = "json! literals read better without a &")]

use std::error::Error as _;

use belay_api::{
    Release, ReleaseTarget,
    release::{ReleaseConfig, ReleaseFields, ReleaseStatus, Revision},
    rollback::RollbackStatus,
    target::TargetStatus,
};
use belay_clock::Clock;
use belay_engine::{
    annotations::ContainerName,
    observed::{RefusalCause, WorkloadFacts},
    plan::{IntendedImage, Intent, Precondition, Step},
};
use kube::api::ObjectMeta;
use rstest::rstest;
use serde_json::{Value, json};

use super::{WriteResult, WriteScope, Writer, WriterSettings};
use crate::cluster::{
    ErrorClass,
    fake::{RecordedRequest, Scripted, Server},
};

const RELEASES: &str = "/apis/belay.dev/v1alpha1/namespaces/shop/releases";
const TARGETS: &str = "/apis/belay.dev/v1alpha1/namespaces/shop/releasetargets";
const DEPLOYMENTS: &str = "/apis/apps/v1/namespaces/shop/deployments";

fn writer(server: &Server) -> Writer {
    let settings = WriterSettings {
        prefix: "example.com".parse().unwrap(),
        field_manager: "mover".to_owned(),
        ..WriterSettings::default()
    };
    Writer::new(server.client(), Clock::system(), settings)
}

fn workload() -> WorkloadFacts {
    let deployment = serde_json::from_value(json!({
        "metadata": { "name": "web", "namespace": "shop", "uid": "u-1", "resourceVersion": "7" },
    }))
    .unwrap();
    WorkloadFacts::from_object(&deployment, "example.com/release")
}

fn scope(workload: &WorkloadFacts) -> WriteScope<'_> {
    WriteScope { namespace: "shop", target: "web-target", workload: Some(workload) }
}

fn precondition() -> Precondition {
    Precondition { uid: "r-1".to_owned(), resource_version: "12".to_owned() }
}

fn release() -> Release {
    let revision = Revision { name: "application".into(), id: "v1".into(), ..Revision::default() };
    let config = ReleaseConfig {
        target_name: "web-target".into(),
        revisions: vec![revision],
        workload_ref: None,
    };
    Release {
        metadata: ObjectMeta { name: Some("web-target-1234567".into()), ..ObjectMeta::default() },
        spec: ReleaseFields { config },
        status: None,
    }
}

fn intent(force: bool) -> Intent {
    let image = |is_init, name: &str, image: &str| IntendedImage {
        container: ContainerName { is_init, name: name.into() },
        image: image.into(),
    };
    Intent {
        precondition: Precondition { uid: "u-1".into(), resource_version: "7".into() },
        generation: 3,
        images: vec![image(false, "app", "r/web:2"), image(true, "migrate", "r/web:2")],
        release: "web-target-1234567".into(),
        followed: vec!["app".parse().unwrap(), "init:migrate".parse().unwrap()],
        is_active: false,
        force,
        reason: belay_engine::plan::ApplyReason::Update,
        attempt: None,
        rollback_uid: None,
    }
}

async fn act(
    answer: Scripted,
    step: Step,
) -> (Result<WriteResult, super::RequestError>, RecordedRequest) {
    let server = Server::answering([answer]);
    let workload = workload();
    let result = writer(&server).act(scope(&workload), &step).await;
    let mut requests = server.requests();
    assert_eq!(requests.len(), 1, "{requests:?}");
    (result, requests.remove(0))
}

fn release_answer() -> Value {
    let mut answer = serde_json::to_value(release()).unwrap();
    answer["metadata"]["resourceVersion"] = json!("13");
    answer
}

#[tokio::test]
async fn a_release_is_created_in_its_namespace_with_strict_validation() {
    let step = Step::CreateRelease(Box::new(release()));
    let (result, request) = act(Scripted::with_status(201, &release_answer()), step).await;
    assert_eq!(request.line, format!("POST {RELEASES}"));
    assert_eq!(request.query, ["fieldManager=belay-operator-status", "fieldValidation=Strict"]);
    assert_eq!(request.body, serde_json::to_value(release()).unwrap());
    let WriteResult::Release(created) = result.unwrap() else { panic!("another kind") };
    assert_eq!(created.metadata.resource_version.as_deref(), Some("13"));
}

#[tokio::test]
async fn creating_an_existing_release_is_no_error() {
    let answer = Scripted::refusal(409, "AlreadyExists", "exists", json!({}));
    let (result, _) = act(answer, Step::CreateRelease(Box::new(release()))).await;
    assert_eq!(result.unwrap(), WriteResult::Exists);
}

#[tokio::test]
async fn a_status_is_replaced_whole_with_preconditions() {
    let status = ReleaseStatus { repository_id: Some(5), ..ReleaseStatus::default() };
    let expected = serde_json::to_value(&status).unwrap();
    let name = "web-target-1234567".to_owned();
    let step = Step::ReleaseStatus { name, precondition: precondition(), status: Box::new(status) };

    let (result, request) = act(Scripted::ok(&release_answer()), step).await;
    assert!(matches!(result, Ok(WriteResult::Release(_))), "{result:?}");
    assert_eq!(request.line, format!("PUT {RELEASES}/web-target-1234567/status"));
    assert_eq!(request.query, ["fieldManager=belay-operator-status", "fieldValidation=Strict"]);

    let body = json!({
        "apiVersion": "belay.dev/v1alpha1", "kind": "Release",
        "metadata": {
            "name": "web-target-1234567", "namespace": "shop",
            "uid": "r-1", "resourceVersion": "12",
        },
        "status": expected,
    });
    assert_eq!(request.body, body);
}

#[tokio::test]
async fn a_stale_status_is_a_conflict_that_names_the_object() {
    let status = Box::new(RollbackStatus::default());
    let step =
        Step::RollbackStatus { name: "back".to_owned(), precondition: precondition(), status };
    let answer = Scripted::refusal(409, "Conflict", "the object has been modified", json!({}));
    let (result, request) = act(answer, step).await;

    let error = result.unwrap_err();
    assert_eq!(error.class(), ErrorClass::Conflict);
    assert_eq!(error.to_string(), "write the status of Rollback shop/back");
    assert!(error.source().unwrap().to_string().contains("has been modified"));
    assert_eq!(request.line.split('/').next_back(), Some("status"));
}

#[tokio::test]
async fn a_block_is_one_annotation_under_the_prefix() {
    let step = Step::BlockRelease {
        name: "r".to_owned(),
        precondition: precondition(),
        value: "{}".to_owned(),
    };
    let (result, request) = act(Scripted::ok(&release_answer()), step).await;
    assert!(matches!(result, Ok(WriteResult::Release(_))), "{result:?}");
    assert_eq!(request.line, format!("PATCH {RELEASES}/r"));
    assert_eq!(request.content_type, "application/merge-patch+json");
    let body = json!({ "metadata": {
        "uid": "r-1", "resourceVersion": "12", "annotations": { "example.com/blocked": "{}" },
    } });
    assert_eq!(request.body, body);
}

#[rstest]
#[case::gone_now(Scripted::ok(&json!({ "kind": "Status", "status": "Success" })))]
#[case::gone_before(Scripted::not_found("releases", "r"))]
#[tokio::test]
async fn a_delete_has_preconditions_and_accepts_a_missing_object(#[case] answer: Scripted) {
    let step = Step::DeleteRelease { name: "r".to_owned(), precondition: precondition() };
    let (result, request) = act(answer, step).await;
    assert_eq!(result.unwrap(), WriteResult::Deleted);
    assert_eq!(request.line, format!("DELETE {RELEASES}/r"));
    assert_eq!(request.body, json!({ "preconditions": { "uid": "r-1", "resourceVersion": "12" } }));
}

#[tokio::test]
async fn an_object_that_a_finalizer_keeps_is_not_reported_as_deleted() {
    let kept = json!({ "metadata": { "name": "web-target", "finalizers": ["example.com/keep"] } });
    let (result, _) = act(Scripted::ok(&kept), Step::DeleteTarget { uid: "t-1".to_owned() }).await;
    assert_eq!(result.unwrap(), WriteResult::Target(serde_json::from_value(kept).unwrap()));
}

#[tokio::test]
async fn a_target_is_deleted_by_its_uid_alone() {
    let step = Step::DeleteTarget { uid: "t-1".to_owned() };
    let (result, request) = act(Scripted::ok(&json!({})), step).await;
    assert_eq!(result.unwrap(), WriteResult::Deleted);
    assert_eq!(request.line, format!("DELETE {TARGETS}/web-target"));
    assert_eq!(request.body, json!({ "preconditions": { "uid": "t-1" } }));
}

#[rstest]
#[case::unforced(false, &["fieldManager=mover", "fieldValidation=Strict"])]
#[case::forced(true, &["fieldManager=mover", "fieldValidation=Strict", "force=true"])]
#[tokio::test]
async fn an_apply_contains_only_the_images_and_the_annotation(
    #[case] force: bool,
    #[case] query: &[&str],
) {
    let (_, request) =
        act(Scripted::ok(&applied(intended_fields())), Step::Apply(intent(force))).await;
    assert_eq!(request.line, format!("PATCH {DEPLOYMENTS}/web"));
    assert_eq!(request.content_type, "application/apply-patch+yaml");
    assert_eq!(request.query, query);
    let body = json!({
        "apiVersion": "apps/v1", "kind": "Deployment",
        "metadata": {
            "name": "web", "namespace": "shop", "uid": "u-1", "resourceVersion": "7",
            "annotations": {
                "example.com/release": "web-target-1234567",
                "example.com/followed": "app,init:migrate",
            },
        },
        "spec": { "template": { "spec": {
            "initContainers": [{ "name": "migrate", "image": "r/web:2" }],
            "containers": [{ "name": "app", "image": "r/web:2" }],
        } } },
    });
    assert_eq!(request.body, body);
}

#[tokio::test]
async fn an_apply_omits_an_empty_list_of_containers() {
    let mut intent = intent(false);
    intent.images.truncate(1);
    let (_, request) = act(Scripted::ok(&applied(intended_fields())), Step::Apply(intent)).await;
    let pod = &request.body["spec"]["template"]["spec"];
    assert_eq!(*pod, json!({ "containers": [{ "name": "app", "image": "r/web:2" }] }));
}

/// The fields of the intent, in the format of `managedFields`.
fn intended_fields() -> Value {
    let item = json!({ ".": {}, "f:name": {}, "f:image": {} });
    json!({
        "f:metadata": {
            "f:annotations": { "f:example.com/release": {}, "f:example.com/followed": {} },
        },
        "f:spec": { "f:template": { "f:spec": {
            "f:containers": { "k:{\"name\":\"app\"}": item },
            "f:initContainers": { "k:{\"name\":\"migrate\"}": item },
        } } },
    })
}

fn entry(manager: &str, operation: &str, fields: Value) -> Value {
    json!({
        "manager": manager, "operation": operation, "apiVersion": "apps/v1",
        "fieldsType": "FieldsV1", "fieldsV1": fields,
    })
}

/// The response to an apply, in which our manager owns these fields.
fn applied(fields: Value) -> Value {
    let helm = entry("helm", "Update", json!({ "f:spec": { "f:replicas": {} } }));
    with_entries(vec![helm, entry("mover", "Apply", fields)])
}

fn with_entries(entries: Vec<Value>) -> Value {
    json!({ "metadata": { "name": "web", "managedFields": entries } })
}

async fn surprise_in(answer: &Value) -> Option<String> {
    let (result, _) = act(Scripted::ok(answer), Step::Apply(intent(false))).await;
    let WriteResult::Applied { workload, unexpected_ownership } = result.unwrap() else {
        panic!("not applied")
    };
    assert_eq!(workload.metadata.name.as_deref(), Some("web"));
    unexpected_ownership
}

#[tokio::test]
async fn owning_exactly_the_applied_fields_is_not_reported() {
    assert_eq!(surprise_in(&applied(intended_fields())).await, None);
}

#[tokio::test]
async fn extra_and_missing_owned_fields_are_reported() {
    let mut more = intended_fields();
    more["f:spec"]["f:replicas"] = json!({});
    let text = surprise_in(&applied(more.clone())).await.unwrap();
    assert_eq!(text, "mover also holds .spec.replicas");

    let mut less = more;
    let containers = "/f:spec/f:template/f:spec/f:containers/k:{\"name\":\"app\"}";
    less.pointer_mut(containers).unwrap().as_object_mut().unwrap().remove("f:image");
    let text = surprise_in(&applied(less)).await.unwrap();
    let expected = "mover also holds .spec.replicas and does not hold \
                    .spec.template.spec.containers[name=\"app\"].image";
    assert_eq!(text, expected);
}

#[tokio::test]
async fn a_missing_or_unreadable_managed_fields_entry_is_reported() {
    let updated = with_entries(vec![entry("mover", "Update", intended_fields())]);
    let text = surprise_in(&updated).await.unwrap();
    assert_eq!(text, "there is no entry of mover in managedFields");
    let broken = applied(json!({ "f:spec": 5 }));
    let text = surprise_in(&broken).await.unwrap();
    assert!(text.starts_with("the entry of mover cannot be read: "), "{text}");
}

fn conflict_cause(message: &str) -> Value {
    let field = ".spec.template.spec.containers[name=\"app\"].image";
    json!({ "reason": "FieldManagerConflict", "message": message, "field": field })
}

#[rstest]
#[case::managers(
    409, "Conflict", "Apply failed with 2 conflicts",
    json!({ "causes": [
        conflict_cause("conflict with \"helm\" using apps/v1 at 2026-11-27T02:00:00Z"),
        conflict_cause("conflict with \"argocd-controller\""),
        conflict_cause("conflict with \"helm\" with subresource \"status\" using apps/v1"),
    ] }),
    Some(RefusalCause::Conflict { managers: vec!["argocd-controller".into(), "helm".into()] })
)]
#[case::unknown_message_format(
    409, "Conflict", "", json!({ "causes": [conflict_cause("someone else has it")] }),
    Some(RefusalCause::Conflict { managers: vec!["someone else has it".into()] })
)]
#[case::a_policy(
    422, "Invalid", "deployments.apps \"web\" is forbidden: ValidatingAdmissionPolicy 'x' says no",
    json!({ "name": "web" }),
    Some(RefusalCause::Denied {
        message: "deployments.apps \"web\" is forbidden: ValidatingAdmissionPolicy 'x' says no"
            .into(),
    })
)]
#[case::a_webhook(
    403, "Forbidden", "admission webhook \"w\" denied the request: no", json!({}),
    Some(RefusalCause::Denied { message: "admission webhook \"w\" denied the request: no".into() })
)]
#[case::a_webhook_without_a_code(
    400, "", "admission webhook \"w\" denied the request: no", json!({}),
    Some(RefusalCause::Denied { message: "admission webhook \"w\" denied the request: no".into() })
)]
#[case::no_permission(
    403, "Forbidden", "User \"op\" cannot patch resource \"deployments\"", json!({ "name": "web" }),
    Some(RefusalCause::Denied { message: "User \"op\" cannot patch resource \"deployments\"".into() })
)]
#[case::stale(409, "Conflict", "the object has been modified", json!({ "name": "web" }), None)]
#[case::recreated(
    422, "Invalid", "",
    json!({ "causes": [{ "field": "metadata.uid", "reason": "FieldValueInvalid" }] }),
    None
)]
#[case::gone(404, "NotFound", "", json!({ "kind": "deployments", "name": "web" }), None)]
#[case::gone_and_no_right_to_create(
    403, "Forbidden", "User \"op\" cannot create resource \"deployments\"", json!({}), None
)]
#[tokio::test]
async fn a_refused_apply_is_a_refusal_or_a_conflict(
    #[case] code: u16,
    #[case] reason: &str,
    #[case] message: &str,
    #[case] details: Value,
    #[case] expected: Option<RefusalCause>,
) {
    let answer = Scripted::refusal(code, reason, message, details);
    let (result, _) = act(answer, Step::Apply(intent(false))).await;
    if let Some(refusal) = expected {
        assert_eq!(result.unwrap(), WriteResult::Refused(refusal));
    } else {
        let error = result.unwrap_err();
        assert_eq!(error.class(), ErrorClass::Conflict, "{error}");
        assert_eq!(error.to_string(), "apply images to Deployment shop/web");
    }
}

#[rstest]
#[case::throttled(429, "throttled")]
#[case::unavailable(503, "unavailable")]
#[case::of_a_webhook_that_cannot_be_reached(500, "unavailable")]
#[tokio::test]
async fn a_temporary_failure_of_an_apply_is_an_error(#[case] code: u16, #[case] category: &str) {
    let answer = Scripted::refusal(code, "", "failed calling webhook", json!({}));
    let (result, _) = act(answer, Step::Apply(intent(false))).await;
    assert_eq!(result.unwrap_err().category(), category);
}

#[tokio::test]
async fn without_a_workload_nothing_is_sent() {
    let server = Server::default();
    let scope = WriteScope { namespace: "shop", target: "web-target", workload: None };
    let writer = writer(&server);

    let error = writer.act(scope, &Step::Apply(intent(false))).await.unwrap_err();
    assert_eq!(error.class(), ErrorClass::Bug);
    let status = TargetStatus::default();
    let error = writer.write_target(scope, None, &status).await.unwrap_err();
    assert_eq!(error.class(), ErrorClass::Bug);
    assert!(server.lines().is_empty());
}

fn target(owner_uid: &str, version: &str) -> Value {
    json!({
        "apiVersion": "belay.dev/v1alpha1", "kind": "ReleaseTarget",
        "metadata": {
            "name": "web-target", "namespace": "shop", "uid": "t-1", "resourceVersion": version,
            "ownerReferences": [
                { "apiVersion": "apps/v1", "kind": "Deployment", "name": "web", "uid": owner_uid },
            ],
        },
    })
}

#[rstest]
#[case::none(None, &["POST", "PUT"])]
#[case::of_this_workload(Some("u-1"), &["PUT"])]
#[case::of_an_earlier_workload(Some("u-0"), &["PATCH", "PUT"])]
#[tokio::test]
async fn a_target_is_owned_by_its_workload_before_its_status_is_written(
    #[case] owner: Option<&str>,
    #[case] verbs: &[&str],
) {
    let versions = ["20", "21"];
    let answers =
        verbs.iter().zip(versions).map(|(_, version)| Scripted::ok(&target("u-1", version)));
    let server = Server::answering(answers);
    let existing: Option<ReleaseTarget> =
        owner.map(|owner| serde_json::from_value(target(owner, "19")).unwrap());
    let status = TargetStatus { hold: Some("true".into()), ..TargetStatus::default() };
    let workload = workload();

    let written =
        writer(&server).write_target(scope(&workload), existing.as_ref(), &status).await.unwrap();

    let requests = server.requests();
    let sent_verbs: Vec<_> =
        requests.iter().filter_map(|request| request.line.split(' ').next()).collect();
    assert_eq!(sent_verbs, verbs);
    let owner = json!([
        { "apiVersion": "apps/v1", "kind": "Deployment", "name": "web", "uid": "u-1" },
    ]);
    let first = &requests[0].body["metadata"];
    if verbs.len() > 1 {
        assert_eq!(first["ownerReferences"], owner);
    }
    if verbs[0] == "PATCH" {
        assert_eq!((&first["uid"], &first["resourceVersion"]), (&json!("t-1"), &json!("19")));
    }

    let last = requests.last().unwrap();
    assert_eq!(last.line, format!("PUT {TARGETS}/web-target/status"));
    assert_eq!(last.query, ["fieldManager=belay-operator-status", "fieldValidation=Strict"]);
    let read = if verbs.len() > 1 { "20" } else { "19" };
    assert_eq!(last.body["metadata"]["resourceVersion"], read);
    assert_eq!(last.body["status"], json!({ "hold": "true" }));
    assert_eq!(written.metadata.uid.as_deref(), Some("t-1"));
}

#[tokio::test]
async fn a_target_that_appears_meanwhile_is_a_conflict() {
    let server = Server::answering([Scripted::refusal(409, "AlreadyExists", "exists", json!({}))]);
    let workload = workload();
    let status = TargetStatus::default();
    let written = writer(&server).write_target(scope(&workload), None, &status).await;
    assert_eq!(written.unwrap_err().class(), ErrorClass::Conflict);
}
