//! The plugin reads the settings that a real operator has published on its Lease.

use anyhow::{Result, ensure};
use belay_api::target::Gate;
use belay_suite::operator::{Bed, Running, Wiring, support::gated};
use k8s_openapi::api::coordination::v1::Lease;
use kube::Api;
use serde_json::json;

use crate::{
    run::Shell,
    shown::has,
    state::{run, says},
};

const RESUME: &str = "resume web --dry-run";
const UNKNOWN: &str = "unknown: it depends on the operator's settings, and";

#[tokio::test(flavor = "multi_thread")]
async fn a_forecast_follows_the_settings_of_the_operator_that_runs() -> Result<()> {
    let bed = Bed::new("published").await?;
    let operator = bed.following(Wiring::default()).await?;
    run(&bed, "hold web").await;
    bed.annotate("web", "before", json!("migrate")).await?;
    bed.release("v1.1.0").await?;
    gated(&bed, "web", "v1.1.0", Gate::Hold).await?;
    says(&bed, RESUME, &["nothing, while web is stalled (MigrationCannotStart)"]).await?;

    // The Lease keeps the annotation, but the next operator may have other settings.
    operator.stop().await?;
    has(&run(&bed, RESUME).await.1, &[&format!("{UNKNOWN} no operator runs")])?;

    let mut wiring = Wiring::default();
    wiring.settings.migrations = true;
    wiring.settings.write_namespaces = Some([bed.namespace.clone(), "hidden".to_owned()].into());
    let operator = Running::start(&bed, wiring)?;
    says(&bed, RESUME, &["Belay deploys v1.1.0, and runs its migration first"]).await?;

    let leases = Api::<Lease>::namespaced(bed.world.cluster.admin()?, &bed.namespace);
    let lease = json!(leases.get("belay-operator").await?).to_string();
    ensure!(!lease.contains("hidden") && !lease.contains(bed.world.registry.host()), "{lease}");

    let groups = ["", "apps", "belay.dev"];
    let rules = json!([{ "apiGroups": groups, "resources": ["*"], "verbs": ["*"] }]);
    let access = bed.world.cluster.account(&bed.namespace, "team", &rules).await?;
    let team = Shell::of(bed.world.cluster, &format!("team-{}", bed.namespace), &access)?;
    let ran = team.run(RESUME).await?;
    has(&(ran.stdout + &ran.stderr), &[&format!("{UNKNOWN} you may not read its Lease")])?;
    operator.stop().await
}
