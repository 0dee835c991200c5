//! What the plugin says about groups, and about hooks that Belay's updates skip.

mod exhaustive {
    use anyhow::{Result, ensure};
    use belay_suite::{
        helms::Major,
        operator::{Bed, support::kubectl},
    };
    use kube::api::{Patch, PatchParams};
    use rstest::rstest;
    use serde_json::json;

    use crate::{helms::Scene, run::Cli, shown::has};

    #[rstest]
    #[tokio::test(flavor = "multi_thread")]
    async fn an_upgrade_hook_is_named_before_the_first_update(
        #[values(Major::Three, Major::Four)] major: Major,
    ) -> Result<()> {
        let scene = Scene::new().await?;
        let run =
            async |verb| Cli::new(scene.cluster, &scene.namespace, &[verb, "web"]).run().await.ok();
        scene.helm(major, "install", "--set jobs=true --post-renderer belay").await?.ok()?;
        scene.target().await?;
        for verb in ["doctor", "why"] {
            has(&run(verb).await?, &["Helm hook Job migrate", "belay.dev/before"])?;
        }
        let before = json!({ "metadata": { "annotations": { "belay.dev/before": "migrate" } } });
        scene.deployments()?.patch("web", &PatchParams::default(), &Patch::Merge(before)).await?;
        for verb in ["doctor", "why"] {
            let shown = run(verb).await?;
            ensure!(!shown.contains("Helm hook"), "{shown}");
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
        has(
            &cli(&["hold", "web"]).run().await.stderr,
            &["also stops updates of worker (group shop)"],
        )?;
        operator.stop().await
    }
}
