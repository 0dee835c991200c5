//! The chart's admission policies and the ServiceAccount that they restrict, so that an operator in
//! a test can write only what an installed one can.

use anyhow::Result;
use belay_components::Binary;
use belay_testkit::{Cluster, cluster::identity::Access, operator::chart, wait};
use kube::{
    Api,
    api::{ApiResource, DynamicObject, GroupVersionKind, PostParams},
};
use serde_json::json;

/// The Helm release name and the namespace for rendering the chart. No test installs it there.
const RELEASE: &str = "belay";
const NAMESPACE: &str = "belay-under-test";
/// Like `RELEASE`, for an operator that removes the pauses of an earlier one.
const MIGRATING: &str = "belay-migrating";
/// The name of the operator's ServiceAccount in the chart.
const ACCOUNT: &str = "belay-operator";

/// Installs the policies, and returns credentials for the ServiceAccount that they restrict. It has
/// all permissions, so only the policies can deny a request.
pub(super) async fn install(cluster: &Cluster) -> Result<Access> {
    install_as(cluster, NAMESPACE, &[]).await
}

/// Like `install`, for a separate ServiceAccount that may also remove pauses with these marks
/// (`migrateFrom.pauseMarks`).
pub async fn migrating(cluster: &Cluster, marks: &[&str]) -> Result<Access> {
    install_as(cluster, MIGRATING, marks).await
}

async fn install_as(cluster: &Cluster, namespace: &str, marks: &[&str]) -> Result<Access> {
    let values = json!({
        "migrateFrom": { "pauseMarks": marks },
        "kinds": ["Deployment", "StatefulSet", "CronJob"],
        "statefulSets": { "deleteStuckPods": true },
        "migrations": { "enabled": true },
    });
    let tool = cluster.tool(Binary::Helm4)?.args(["template", RELEASE]).arg(chart());
    let tool = tool.args(["--namespace", namespace, "--values", "-", "--show-only"]);
    let tool = tool.args(["templates/admission.yaml", "--set", "admissionPolicy.install=true"]);
    let tool = tool.args(["--show-only", "templates/admission-jobs.yaml"]);
    let rendered = tool.input(values.to_string()).ok().await?;

    let apply = cluster.tool(Binary::Kubectl)?.args(["apply", "--server-side", "--filename", "-"]);
    let _ = apply.input(rendered).ok().await?;

    let user = format!("system:serviceaccount:{namespace}:{ACCOUNT}");
    let access = cluster.user(&user, &["system:masters"])?;
    wait_until_enforced(cluster, &access).await?;
    Ok(access)
}

/// The API server loads policies through a watch. Waits until it denies the creation of both kinds,
/// where they exist.
async fn wait_until_enforced(cluster: &Cluster, access: &Access) -> Result<()> {
    let client = cluster.client(access)?;
    let workload = json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": { "name": "canary" },
        "spec": {
            "selector": { "matchLabels": { "app": "canary" } },
            "template": {
                "metadata": { "labels": { "app": "canary" } },
                "spec": { "containers": [{ "name": "app", "image": "canary" }] },
            },
        },
    });
    let scaled = json!({
        "apiVersion": "keda.sh/v1alpha1", "kind": "ScaledObject", "metadata": { "name": "canary" },
        "spec": {
            "scaleTargetRef": { "name": "canary" },
            "triggers": [{ "type": "cpu", "metadata": { "value": "50" } }],
        },
    });

    let dry_run = PostParams { dry_run: true, ..PostParams::default() };
    for canary in [workload, scaled] {
        let canary: DynamicObject = serde_json::from_value(canary)?;
        let types = canary.types.clone().unwrap_or_default();
        let kind = ApiResource::from_gvk(&GroupVersionKind::try_from(types)?);
        let api: Api<DynamicObject> = Api::namespaced_with(client.clone(), "default", &kind);
        let what = format!("the policy of {} to take hold", kind.plural);
        wait::until(&what, wait::SOON, || async {
            match api.create(&dry_run, &canary).await {
                Ok(_) => Err("the operator's account may create one".to_owned()),
                Err(kube::Error::Api(status)) if status.code == 404 => Ok(()),
                Err(error) if error.to_string().contains("ValidatingAdmissionPolicy") => Ok(()),
                Err(error) => Err(error.to_string()),
            }
        })
        .await?;
    }
    Ok(())
}
