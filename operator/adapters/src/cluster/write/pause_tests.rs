//! Tests of the requests that write to ScaledObjects.

use belay_api::annotations::PauseMode;
use belay_clock::Clock;
use belay_engine::{
    observed::RefusalCause,
    plan::{PauseIntent, Precondition, Step},
    settings::Settings,
    stored::pause_owner::PauseClaim,
};
use rstest::rstest;
use serde_json::{Value, json};

use super::{WriteResult, WriteScope, Writer, WriterSettings};
use crate::cluster::{
    ErrorClass, PauseKeys,
    fake::{RecordedRequest, Scripted, Server},
};

const SCALED_OBJECT: &str = "PATCH /apis/keda.sh/v1alpha1/namespaces/shop/scaledobjects/web-scaler";

fn writer(server: &Server) -> Writer {
    let settings = Settings {
        prefix: "example.com".parse().unwrap(),
        pause_field_manager: "pauser".to_owned(),
        ..Settings::default()
    };
    let pause = PauseKeys::from_settings(&settings);
    let settings = WriterSettings { pause, ..WriterSettings::default() };
    Writer::new(server.client(), Clock::system(), settings)
}

async fn act(
    answer: Scripted,
    step: Step,
) -> (Result<WriteResult, crate::cluster::RequestError>, Option<RecordedRequest>) {
    let server = Server::answering([answer]);
    // A claim can outlive its workload.
    let scope = WriteScope { namespace: "shop", target: "web", workload: None };
    let result = writer(&server).act(scope, &step).await;
    (result, server.requests().into_iter().next())
}

fn precondition() -> Precondition {
    Precondition { uid: "s-1".to_owned(), resource_version: "12".to_owned() }
}

fn claim(mode: PauseMode) -> Step {
    Step::ClaimPause(PauseIntent {
        scaled_object: "web-scaler".to_owned(),
        precondition: precondition(),
        mode,
        claim: PauseClaim {
            instance: "belay/op".to_owned(),
            target: "web".to_owned(),
            release: "web-1234567".to_owned(),
            since: "2026-01-01T00:00:00Z".parse().unwrap(),
        },
        expires: "2026-01-01T00:25:00Z".parse().unwrap(),
    })
}

fn answer() -> Scripted {
    let metadata = json!({ "name": "web-scaler", "namespace": "shop", "resourceVersion": "13" });
    Scripted::ok(&json!({ "metadata": metadata, "spec": { "whatever": [1] }, "status": 5 }))
}

fn metadata(annotations: Option<Value>) -> Value {
    let mut metadata = json!({
        "name": "web-scaler", "namespace": "shop", "uid": "s-1", "resourceVersion": "12",
    });
    if let Some(annotations) = annotations {
        metadata["annotations"] = annotations;
    }
    json!({ "apiVersion": "keda.sh/v1alpha1", "kind": "ScaledObject", "metadata": metadata })
}

#[rstest]
#[case::scale_in(PauseMode::ScaleIn, "autoscaling.keda.sh/paused-scale-in")]
#[case::full(PauseMode::Full, "autoscaling.keda.sh/paused")]
#[tokio::test]
async fn a_claim_is_three_annotations_and_never_forced(#[case] mode: PauseMode, #[case] key: &str) {
    let (result, request) = act(answer(), claim(mode)).await;
    let WriteResult::Paused(object) = result.unwrap() else { panic!("another kind") };
    assert_eq!(object.metadata.resource_version.as_deref(), Some("13"));
    let request = request.unwrap();
    assert_eq!(request.line, SCALED_OBJECT);
    assert_eq!(request.content_type, "application/apply-patch+yaml");
    assert_eq!(request.query, ["fieldManager=pauser", "fieldValidation=Strict"]);

    let owner = "{\"instance\":\"belay/op\",\"target\":\"web\",\"release\":\"web-1234567\",\
                 \"since\":\"2026-01-01T00:00:00Z\"}";
    let annotations = json!({
        key: "true",
        "example.com/pause-owner": owner,
        "example.com/pause-expires": "2026-01-01T00:25:00Z",
    });
    assert_eq!(request.body, metadata(Some(annotations)));
}

#[tokio::test]
async fn a_claim_that_pauses_nothing_is_not_sent() {
    let (result, request) = act(answer(), claim(PauseMode::None)).await;
    assert_eq!(result.unwrap_err().class(), ErrorClass::Bug);
    assert_eq!(request, None);
}

#[tokio::test]
async fn dropping_a_pause_applies_only_the_preconditions() {
    let step =
        Step::DropPause { scaled_object: "web-scaler".to_owned(), precondition: precondition() };
    let (result, request) = act(answer(), step).await;
    assert!(matches!(result, Ok(WriteResult::Paused(_))), "{result:?}");
    let request = request.unwrap();
    assert_eq!((request.line.as_str(), &request.body), (SCALED_OBJECT, &metadata(None)));
    assert_eq!(request.query, ["fieldManager=pauser", "fieldValidation=Strict"]);
}

#[tokio::test]
async fn removing_an_earlier_operators_pause_removes_its_marks_too() {
    let marks = vec!["old.example/by".to_owned()];
    let step = Step::RemovePause {
        scaled_object: "web-scaler".to_owned(),
        precondition: precondition(),
        marks,
    };

    let (result, request) = act(answer(), step).await;
    assert!(matches!(result, Ok(WriteResult::Paused(_))), "{result:?}");
    let request = request.unwrap();
    assert_eq!(request.line, SCALED_OBJECT);
    assert_eq!(request.content_type, "application/merge-patch+json");

    let expected = json!({ "metadata": {
        "uid": "s-1", "resourceVersion": "12",
        "annotations": {
            "autoscaling.keda.sh/paused": null,
            "autoscaling.keda.sh/paused-scale-in": null,
            "autoscaling.keda.sh/paused-replicas": null,
            "old.example/by": null,
        },
    } });
    assert_eq!(request.body, expected);
}

#[rstest]
#[case::policy(422, "Invalid", "no", json!({}), Some(RefusalCause::Denied { message: "no".into() }))]
#[case::no_permission(
    403, "Forbidden", "cannot patch resource", json!({ "name": "web-scaler" }),
    Some(RefusalCause::Denied { message: "cannot patch resource".into() })
)]
#[case::somebody_elses_value(
    409, "Conflict", "",
    json!({ "causes": [{
        "reason": "FieldManagerConflict", "message": "conflict with \"kubectl\"",
        "field": ".metadata.annotations.autoscaling.keda.sh/paused",
    }] }),
    Some(RefusalCause::Conflict { managers: vec!["kubectl".into()] })
)]
#[case::stale(409, "Conflict", "modified", json!({ "name": "web-scaler" }), None)]
#[case::recreated(409, "Conflict", "uid mismatch", json!({ "name": "web-scaler" }), None)]
#[case::gone_and_no_right_to_create(
    403, "Forbidden", "User \"op\" cannot create resource \"scaledobjects\"", json!({}), None
)]
#[tokio::test]
async fn a_refused_claim_is_a_refusal_or_a_conflict(
    #[case] code: u16,
    #[case] reason: &str,
    #[case] message: &str,
    #[case] details: Value,
    #[case] expected: Option<RefusalCause>,
) {
    let answer = Scripted::refusal(code, reason, message, details);
    let (result, _) = act(answer, claim(PauseMode::ScaleIn)).await;
    if let Some(refusal) = expected {
        assert_eq!(result.unwrap(), WriteResult::Refused(refusal));
    } else {
        let error = result.unwrap_err();
        assert_eq!(error.class(), ErrorClass::Conflict, "{error}");
        assert_eq!(error.to_string(), "claim the pause of ScaledObject shop/web-scaler");
    }
}

#[tokio::test]
async fn a_write_without_keda_is_a_transient_error() {
    let answer = Scripted::Response(404, Vec::new(), "404 page not found".to_owned());
    let step =
        Step::DropPause { scaled_object: "web-scaler".to_owned(), precondition: precondition() };
    let (result, _) = act(answer, step).await;
    assert_eq!(result.unwrap_err().class(), ErrorClass::Transient);
}
