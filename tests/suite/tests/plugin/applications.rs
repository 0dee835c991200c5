//! What the plugin says about groups, and about hooks that Belay's updates skip.

use anyhow::{Result, ensure};
use belay_engine::workload::WorkloadKind;
use belay_suite::{
    helms::Major,
    operator::{
        Bed, Running,
        support::{REPO, kubectl, wired},
    },
};
use belay_testkit::objects::Workload;
use kube::api::{Patch, PatchParams};
use kubectl_release::Exit;
use rstest::rstest;
use serde_json::json;

use crate::{helms::Scene, run::Cli, shown::has};

#[rstest]
#[tokio::test(flavor = "multi_thread")]
async fn exhaustive_an_upgrade_hook_is_named_before_the_first_update(
    #[values(Major::Three, Major::Four)] major: Major,
) -> Result<()> {
    let scene = Scene::new().await?;
    let run = async |verb| Cli::new(scene.cluster, &scene.namespace, &[verb, "web"]).run().await;
    // Without the post-renderer, nothing refuses a chart that does not say who migrates.
    scene.helm(major, "install", "--set jobs=true,skipHooks=false").await?.ok()?;
    scene.target().await?;

    let hook = ["Job migrate", "belay.dev/before"];
    has(&run("doctor").await.ended(Exit::Bad)?, &hook)?;
    has(&run("why").await.ok()?, &hook)?;

    // The chart has a second Job, which no update needs.
    let settings = json!({ "belay.dev/before": "migrate", "belay.dev/hooks": "skip" });
    let before = json!({ "metadata": { "annotations": settings } });
    scene.deployments()?.patch("web", &PatchParams::default(), &Patch::Merge(before)).await?;
    for verb in ["doctor", "why"] {
        let shown = run(verb).await.ok()?;
        ensure!(!shown.contains("may migrate"), "{shown}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn status_rollback_and_hold_name_the_other_members() -> Result<()> {
    let bed = Bed::new("members").await?;
    bed.release("v1.0.0").await?;
    for name in ["web", "worker", "alone"] {
        bed.create(&bed.workload(name, "1.0.0"), "helm").await?;
    }
    kubectl(&bed, &["annotate", "deployment", "web", "worker", "belay.dev/group=shop"]).await?;
    let operator = bed.operator()?;
    for tag in ["v1.0.0", "v1.1.0"] {
        for name in ["web", "worker"] {
            bed.wait_for_healthy(name, tag).await?;
        }
        if tag == "v1.0.0" {
            bed.release("v1.1.0").await?;
        }
    }
    let cli = |words: &[&str]| Cli::new(bed.world.cluster, &bed.namespace, words);
    let shown = cli(&["status", "web"]).run().await.ok()?;
    has(&shown, &["Group:", "all members run 1.1.0", "worker"])?;
    ensure!(!shown.contains("alone"), "{shown}");
    let plan = cli(&["rollback", "web", "--dry-run"]).run().await.ok()?;
    has(&plan, &["rolls back worker (group shop)"])?;
    has(&cli(&["hold", "web"]).run().await.stderr, &["also stops updates of worker (group shop)"])?;

    // The block is on the member that goes back first, and the command may name any.
    cli(&["rollback", "worker", "--yes", "--wait=60s"]).run().await.ok()?;
    says(&bed, "why worker", &["--allow v1.1.0"]).await?;
    bed.wait_for_image("web", &bed.image("1.0.0")).await?;
    let plan = cli(&["resume", "web", "--allow", "v1.1.0"]).run().await.ok()?;
    has(&plan, &["that also holds for worker"])?;
    for name in ["web", "worker"] {
        bed.wait_for_image(name, &bed.image("1.1.0")).await?;
    }
    operator.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn why_quotes_the_event_with_which_a_stateful_sets_pod_was_refused() -> Result<()> {
    let bed = Bed::new("refusedpod").await?;
    bed.release("v1.0.0").await?;
    let enforce = "pod-security.kubernetes.io/enforce=restricted";
    kubectl(&bed, &["label", "namespace", &bed.namespace, enforce]).await?;
    let ledger = Workload::stateful_set("ledger")
        .replicas(1)
        .image("app", &bed.image("1.0.0"))
        .annotation("belay.dev/repo", REPO);
    let tool = bed.world.cluster.tool(belay_components::Binary::Kubectl)?;
    let tool = tool.args(["create", "-n", &bed.namespace, "-f", "-"]);
    tool.input(ledger.json().to_string()).ok().await?;
    let wiring = wired(|settings| settings.kinds = WorkloadKind::FOLLOWABLE.into());
    let operator = Running::start(&bed, wiring)?;

    says(&bed, "why statefulset/ledger", &["violates PodSecurity"]).await?;
    operator.stop().await
}

/// Waits until a verb's output has these parts, and returns its exit code.
async fn says(bed: &Bed, words: &str, parts: &[&str]) -> Result<Exit> {
    let words: Vec<_> = words.split(' ').collect();
    bed.wait(&format!("{words:?} to say {parts:?}"), || async {
        let ran = Cli::new(bed.world.cluster, &bed.namespace, &words).run().await;
        has(&(ran.stdout + &ran.stderr), parts)?;
        Ok(ran.exit)
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn exhaustive_every_verb_tells_what_happened_to_the_schema_and_what_was_left_behind()
-> Result<()> {
    let bed = Bed::new("schema").await?;
    let apply = async |name: &str, suspend: bool, job: Workload| {
        let mut cron_job = job.image("app", &bed.image("1.0.0")).scheduled().json().clone();
        (cron_job["metadata"]["name"], cron_job["spec"]["suspend"]) = (json!(name), json!(suspend));
        cron_job["spec"]["schedule"] = json!("@yearly");
        let tool = bed.world.cluster.tool(belay_components::Binary::Kubectl)?;
        let tool = tool.args(["apply", "-n", &bed.namespace, "-f", "-"]);
        anyhow::Ok(tool.input(cron_job.to_string()).ok().await?)
    };
    let job = || Workload::job("job").spec("backoffLimit", json!(0));
    apply("report", false, job()).await?;
    apply("migrate", true, job().pod_annotation("testbed/start", "1h")).await?;
    let operator = bed.following(wired(|settings| settings.migrations = true)).await?;
    bed.create(&bed.workload("api", "1.0.0"), "helm").await?;
    bed.wait_for_healthy("api", "v1.0.0").await?;
    let annotations = ["belay.dev/group=shop", "belay.dev/before=migrate"];
    kubectl(&bed, &[&["annotate", "deployment", "web", "api"][..], &annotations].concat()).await?;
    says(&bed, "status web", &["Group:", "api"]).await?;

    bed.release("v1.1.0").await?;
    let describe = "kubectl describe job shop-migrate-";
    for name in ["api", "web"] {
        says(&bed, &format!("status {name}"), &["Progressing", "is running", describe]).await?;
        says(&bed, &format!("why {name}"), &["is moving to v1.1.0", describe, "kubectl logs"])
            .await?;
        says(&bed, &format!("history {name}"), &["migrating"]).await?;
    }
    kubectl(&bed, &["delete", "jobs", "--all", "--cascade=foreground"]).await?;
    for name in ["api", "web"] {
        // The group's table can show another member's stall before this one has its own.
        let failed = ["Fix:", "MigrationFailed", "was deleted"];
        ensure!(says(&bed, &format!("status {name}"), &failed).await? == Exit::Bad);
        says(&bed, &format!("history {name}"), &failed[2..]).await?;
        let why = Cli::new(bed.world.cluster, &bed.namespace, &["why", name]).run().await.ok()?;
        ensure!(!why.contains(describe) && !why.contains("kubectl logs"), "{why}");
    }

    apply("migrate", true, job()).await?;
    bed.release("v1.2.0").await?;
    bed.wait_for_healthy("web", "v1.2.0").await?;
    bed.wait_for_healthy("api", "v1.2.0").await?;
    for words in ["status web", "why api", "status", "status report"] {
        says(&bed, words, &["cronjob/report runs 1.0.0", "belay.dev/group: shop"]).await?;
    }
    says(&bed, "rollback web --yes", &[]).await?;
    for words in ["status web", "why web", "history web", "status api", "why api", "history api"] {
        says(&bed, words, &["v1.0.0 runs on the newer schema of v1.2.0"]).await?;
    }
    operator.stop().await
}
