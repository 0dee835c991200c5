//! The chart's admission policies and the ServiceAccount that they restrict, so that an operator in
//! a test can write only what an installed one can.

use anyhow::Result;
use belay_components::Binary;
use belay_testkit::{Cluster, cluster::identity::Access, operator::chart, wait};
use k8s_openapi::api::batch::v1::Job;
use kube::{Api, api::PostParams};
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
        "statefulSets": { "deleteStuckPods": true },
        "migrations": { "enabled": true },
    });
    let tool = cluster.tool(Binary::Helm4)?.args(["template", RELEASE]).arg(chart());
    let tool = tool.args(["--namespace", namespace, "--values", "-", "--show-only"]);
    let tool = tool.args(["templates/admission.yaml", "--set", "admissionPolicy.install=true"]);
    let tool = tool.args(["--show-only", "templates/admission-jobs.yaml"]);
    let rendered = tool.input(values.to_string()).ok().await?;

    let apply = cluster.tool(Binary::Kubectl)?.args(["apply", "--server-side", "--filename", "-"]);
    let _ = apply.arg("--validate=false").input(rendered).ok().await?;

    let user = format!("system:serviceaccount:{namespace}:{ACCOUNT}");
    let access = cluster.user(&user, &["system:masters"])?;
    wait_until_enforced(cluster, &access).await?;
    Ok(access)
}

/// The API server loads policies through a watch, in the order in which they were applied. Waits
/// until the last one denies the creation of a Job.
async fn wait_until_enforced(cluster: &Cluster, access: &Access) -> Result<()> {
    let jobs: Api<Job> = Api::namespaced(cluster.client(access)?, "default");
    let canary = serde_json::from_value(json!({
        "metadata": { "name": "canary" },
        "spec": { "template": { "spec": {
            "restartPolicy": "Never", "containers": [{ "name": "app", "image": "canary" }],
        }}},
    }))?;

    let dry_run = PostParams { dry_run: true, ..PostParams::default() };
    wait::until("the policies to take hold", wait::SOON, || async {
        match jobs.create(&dry_run, &canary).await {
            Ok(_) => Err("the operator's account may create any Job".to_owned()),
            Err(error) if error.to_string().contains("ValidatingAdmissionPolicy") => Ok(()),
            Err(error) => Err(error.to_string()),
        }
    })
    .await?;
    Ok(())
}
