//! The chart on the oldest Kubernetes that it supports. An API server refuses a policy that its own
//! version of CEL cannot type, so only that server can tell.

use std::{collections::BTreeSet, fs};

use anyhow::{Result, ensure};
use belay_components::{Binary, Components, OLDEST_KUBERNETES};
use belay_suite::guard::{MESSAGE, wait_for_mode};
use belay_testkit::{
    Cluster,
    cluster::{Options, PrivateCluster},
    operator::chart,
    tool::Finished,
};
use serde_json::json;

use crate::{
    bed::{NAMESPACE, OPERATOR, RELEASE},
    deny::deployment,
};

const EVERY_POLICY: &str =
    "migrations.enabled=true,statefulSets.deleteStuckPods=true,rbac.editCanFreeze=true";

#[tokio::test]
async fn the_chart_creates_all_its_policies_and_the_guard_refuses() -> Result<()> {
    let components = Components::for_kubernetes(Some(OLDEST_KUBERNETES))?;
    let options = Options { components: Some(components), ..Options::server_alone() };
    let private = PrivateCluster::start(options).await?;
    let cluster = private.cluster;

    let version = cluster.admin()?.apiserver_version().await?;
    let needed = format!("kubeVersion: \">={}.{}.0-0\"", version.major, version.minor);
    let metadata = fs::read_to_string(chart().join("Chart.yaml"))?;
    ensure!(metadata.contains(&needed), "Chart.yaml lacks `{needed}`, which this server has");

    // The guard has other expressions in each mode.
    for mode in ["warn", "deny"] {
        let helm = cluster.tool(Binary::Helm4)?.args(["upgrade", "--install", RELEASE]);
        let helm = helm.arg(chart()).args(["--namespace", NAMESPACE, "--create-namespace"]);
        let helm = helm.arg("--disable-openapi-validation");
        helm.arg(format!("--set={EVERY_POLICY},helmGuard={mode}")).ok().await?;
        wait_for_mode(cluster, "default", mode).await?;
    }
    let created = created_policies(cluster).await?;
    assert_eq!(created.len(), count_policies_in_templates()?, "EVERY_POLICY gives {created:?}");

    // Without the annotation `followed`, the guard looks for the operator in `managedFields`.
    let web = deployment("web", "web:2", &json!({ "belay.dev/repo": "a/b" }));
    let apply = format!("apply --server-side --field-manager={OPERATOR} --validate=false -f-");
    kubectl(cluster, &apply, &web.to_string()).await?.ok()?;
    let undo = kubectl(cluster, "set image deploy/web app=web:1 --field-manager=helm", "").await?;
    ensure!(!undo.status.success() && undo.stderr.contains(MESSAGE), "{undo:?}");
    Ok(())
}

async fn kubectl(cluster: &Cluster, words: &str, input: &str) -> Result<Finished> {
    let kubectl = cluster.tool(Binary::Kubectl)?.args(words.split(' '));
    Ok(kubectl.input(input.to_owned()).run().await?)
}

/// The last word of each policy's name. One template makes the policies for images, for all kinds.
async fn created_policies(cluster: &Cluster) -> Result<BTreeSet<String>> {
    let names =
        kubectl(cluster, "get validatingadmissionpolicies --output=name", "").await?.ok()?;
    let words = names.lines().filter_map(|name| name.rsplit(['.', '-']).next());
    Ok(words.map(str::to_owned).collect())
}

fn count_policies_in_templates() -> Result<usize> {
    let mut count = 0;
    for entry in fs::read_dir(chart().join("templates"))? {
        let path = entry?.path();
        if path.is_file() {
            let template = fs::read_to_string(path)?;
            count += template.matches("\nkind: ValidatingAdmissionPolicy\n").count();
        }
    }
    Ok(count)
}
