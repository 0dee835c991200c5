//! Admission policies that affect an apply.

use anyhow::{Result, bail, ensure};
use belay_adapters::cluster::WriteResult;
use belay_engine::observed::RefusalCause;
use belay_testkit::{wait, webhook::Webhook};
use k8s_openapi::api::apps::v1::Deployment;
use kube::{
    Api,
    api::{ApiResource, DynamicObject, GroupVersionKind, Patch, PatchParams, PostParams},
};
use serde_json::{Value, json};

use crate::bed::{Bed, WEB, images, release_of, web};

/// Creates a policy for the namespace's Deployments, and waits until it refuses a dry run.
async fn with_policy(bed: &Bed, spec: &Value) -> Result<()> {
    let kind = "ValidatingAdmissionPolicy";
    let group = |kind: &str| GroupVersionKind::gvk("admissionregistration.k8s.io", "v1", kind);
    let name = &bed.namespace;
    let mut policy = json!({ "failurePolicy": "Fail", "matchConstraints": {
        "namespaceSelector": { "matchLabels": { "kubernetes.io/metadata.name": name } },
        "resourceRules": [{
            "apiGroups": ["apps"], "apiVersions": ["v1"], "resources": ["deployments"],
            "operations": ["UPDATE"],
        }],
    } });
    let fields = spec.as_object().cloned().unwrap_or_default();
    policy.as_object_mut().into_iter().for_each(|policy| policy.extend(fields.clone()));
    let binding = json!({ "policyName": name, "validationActions": ["Deny"] });
    for (kind, spec) in [(kind.to_owned(), policy), (format!("{kind}Binding"), binding)] {
        let resource = ApiResource::from_gvk(&group(&kind));
        let api: Api<DynamicObject> = Api::all_with(bed.client.clone(), &resource);
        let object = json!({
            "apiVersion": "admissionregistration.k8s.io/v1", "kind": kind,
            "metadata": { "name": name }, "spec": spec,
        });
        api.create(&PostParams::default(), &serde_json::from_value(object)?).await?;
    }
    let api = bed.api::<Deployment>();
    let canary = json!({ "metadata": { "labels": { "canary": "1" } } });
    let params = PatchParams::default().dry_run();
    wait::until("the policy to be in force", wait::SOON, || async {
        let answer = api.patch(WEB, &params, &Patch::Merge(&canary)).await;
        if answer.is_err() { Ok(()) } else { Err(format!("{answer:?}")) }
    })
    .await?;
    Ok(())
}

const NEXT: [&str; 1] = ["app=r.example/web:2"];

#[tokio::test]
async fn a_refusal_by_an_admission_policy_is_quoted() -> Result<()> {
    let bed = Bed::new().await?;
    bed.deploy(&web()).await?;
    let spec = json!({ "validations": [
        { "expression": "false", "message": "nothing moves on a Friday" },
    ] });
    with_policy(&bed, &spec).await?;
    let done = bed.apply(&NEXT, true).await?;
    let WriteResult::Refused(RefusalCause::Denied { message }) = done else { bail!("{done:?}") };
    ensure!(message.contains("nothing moves on a Friday"), "{message}");
    ensure!(message.contains("ValidatingAdmissionPolicy"), "{message}");
    assert_eq!(release_of(&bed.at_rest(WEB).await?), None);
    Ok(())
}

#[tokio::test]
async fn an_image_that_admission_rewrites_is_ours_all_the_same() -> Result<()> {
    let bed = Bed::new().await?;
    bed.deploy(&web()).await?;
    let to_mirror = |image: &str| image.replace("r.example/web:2", "mirror.example/web:2");
    let _webhook = Webhook::for_images(bed.cluster, &bed.namespace, to_mirror).await?;
    let done = bed.apply(&NEXT, true).await?;
    let (workload, surprise) = crate::bed::applied(&bed, done).await?;
    assert_eq!(surprise, None);
    ensure!(images(&workload).contains(&"app=mirror.example/web:2".to_owned()), "{workload:?}");
    Ok(())
}

#[tokio::test]
async fn ownership_that_is_not_what_was_applied_is_a_surprise() -> Result<()> {
    let bed = Bed::new().await?;
    bed.deploy(&web()).await?;
    let clear = |_: &Value| json!([{ "op": "remove", "path": "/metadata/managedFields" }]);
    let _webhook = Webhook::start(bed.cluster, &bed.namespace, clear).await?;
    let done = bed.apply(&NEXT, true).await?;
    let (workload, surprise) = crate::bed::applied(&bed, done).await?;
    let expected = "there is no entry of belay-operator in managedFields";
    assert_eq!(surprise.as_deref(), Some(expected));
    assert_eq!(release_of(&workload), Some("web-1234567"), "it is applied all the same");
    Ok(())
}
