//! What `migrations.enabled` lets the operator's account do to Jobs, on the real API server.

use anyhow::{Result, ensure};
use belay_components::Binary;
use belay_testkit::{Cluster, objects::Workload, operator::chart, wait};
use k8s_openapi::api::batch::v1::Job;
use kube::{
    Api,
    api::{DeleteParams, Patch, PatchParams, PostParams},
};
use serde_json::{Value, json};

use crate::bed::{OPERATOR, RELEASE};

const NAME: &str = "shop-migrate-0123456789";

/// A migration's Job, with some fields of `metadata` or `spec` replaced.
fn job(patch: &Value) -> Result<Job> {
    let mut job = Workload::job(NAME).image("app", "web:2").json().clone();
    job["spec"]["suspend"] = json!(true);
    job["metadata"]["labels"] = json!({ "belay.dev/migration": "true" });
    // The garbage collector cannot look up this version, so the Job stays without its owner.
    job["metadata"]["ownerReferences"] =
        json!([{ "apiVersion": "belay.dev/v0", "kind": "Release", "name": "web", "uid": "1" }]);
    for part in ["metadata", "spec"] {
        for (field, value) in patch[part].as_object().into_iter().flatten() {
            job[part][field] = value.clone();
        }
    }
    Ok(serde_json::from_value(job)?)
}

fn is_refused_by<T>(answer: &kube::Result<T>, words: &str) -> bool {
    answer.as_ref().is_err_and(|error| error.to_string().contains(words))
}

#[tokio::test]
async fn the_operator_only_creates_and_starts_the_jobs_of_migrations() -> Result<()> {
    const POLICY: &str = "ValidatingAdmissionPolicy";
    let cluster = Cluster::shared().await?;
    let namespace = cluster.namespace("jobs").await?;
    let install = async |enabled: bool| {
        let values = json!({
            "crds": { "install": false }, "scope": "namespace",
            "admissionPolicy": { "install": true }, "migrations": { "enabled": enabled },
        });
        let helm = cluster.tool(Binary::Helm4)?.args(["upgrade", "--install", RELEASE]);
        let helm = helm.arg(chart()).args(["--namespace", &namespace, "--values=-"]);
        anyhow::Ok(helm.input(values.to_string()).ok().await?)
    };
    install(false).await?;
    let operator = cluster.client(&cluster.token_of(&namespace, OPERATOR).await?)?;
    let jobs: Api<Job> = Api::namespaced(operator, &namespace);
    let admin: Api<Job> = Api::namespaced(cluster.admin()?, &namespace);
    let post = PostParams::default();
    let good = job(&json!({}))?;
    ensure!(is_refused_by(&jobs.create(&post, &good).await, "cannot create resource"));

    install(true).await?;
    let dry = PostParams { dry_run: true, ..PostParams::default() };
    for patch in [
        json!({ "spec": { "suspend": false } }),
        json!({ "metadata": { "name": "backup" } }),
        json!({ "metadata": { "labels": null } }),
        json!({ "metadata": { "ownerReferences": null } }),
    ] {
        let bad = job(&patch)?;
        // The API server learns of roles and policies by watches.
        wait::until(&format!("a policy to refuse {patch}"), wait::SOON, || async {
            let answer = jobs.create(&dry, &bad).await;
            is_refused_by(&answer, POLICY).then_some(()).ok_or_else(|| format!("{answer:?}"))
        })
        .await?;
    }
    jobs.create(&post, &good).await?;
    let foreign = json!({ "metadata": { "name": "backup", "ownerReferences": null } });
    admin.create(&post, &job(&foreign)?).await?;

    let patch = async |api: &Api<Job>, name: &str, spec: Value| {
        api.patch(name, &PatchParams::default(), &Patch::Merge(json!({ "spec": spec }))).await
    };
    let start = || json!({ "suspend": false });
    ensure!(is_refused_by(&patch(&jobs, "backup", start()).await, POLICY));
    let more = json!({ "suspend": false, "parallelism": 9 });
    ensure!(is_refused_by(&patch(&jobs, NAME, more).await, POLICY));
    patch(&jobs, NAME, start()).await?;
    ensure!(is_refused_by(&patch(&jobs, NAME, json!({ "suspend": true })).await, POLICY));
    patch(&admin, NAME, json!({ "suspend": true })).await?;
    ensure!(is_refused_by(&patch(&jobs, NAME, start()).await, POLICY));
    let deleted = jobs.delete(NAME, &DeleteParams::default()).await;
    ensure!(is_refused_by(&deleted, "cannot delete resource"));
    Ok(())
}
