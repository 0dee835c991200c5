//! `status` and `doctor` report problems that the operator calls Ready or does not see.

use anyhow::{Result, ensure};
use belay_components::Binary;
use belay_suite::{
    helms::Major,
    operator::{Bed, Wiring, support::following_to},
};
use belay_testkit::objects::Workload;
use kubectl_release::Exit;

use crate::{helms::Scene, run::Cli, shown::has};

#[tokio::test(flavor = "multi_thread")]
async fn an_image_that_helm_put_back_is_in_the_first_line() -> Result<()> {
    let bed = Bed::new("put-back").await?;
    let run = async |verb| Cli::new(bed.world.cluster, &bed.namespace, &[verb, "web"]).run().await;
    let operator = following_to(&bed, Wiring::default(), &["v1.3.0"]).await?;
    bed.set_image("web", &bed.image("1.0.0"), "helm").await?;
    bed.wait("the warning", async || {
        let status = run("status").await.ok()?;
        let first = status.lines().next().unwrap_or_default();
        has(first, &["Needs attention", "Helm put 1.0.0 back; v1.3.0 is blocked"])?;
        ensure!(!first.contains('✔'), "{status}");
        Ok(())
    })
    .await?;
    bed.release("v1.4.0").await?;
    bed.wait_for_healthy("web", "v1.4.0").await?;
    bed.wait("the warning to go", async || {
        let status = run("status").await.ok()?;
        ensure!(!status.contains("Helm put"), "{status}");
        Ok(())
    })
    .await?;
    operator.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn the_line_about_helm_is_about_this_release() -> Result<()> {
    let scene = Scene::new().await?;
    let line = async || {
        let status =
            Cli::new(scene.cluster, &scene.namespace, &["status", "web"]).run().await.ok()?;
        anyhow::Ok(status.lines().find(|line| line.starts_with("Helm:")).unwrap_or("").to_owned())
    };
    scene.helm(Major::Three, "install", "").await?.ok()?;
    scene.target().await?;
    scene.roll("1.1.0").await?;
    has(&line().await?, &["helm upgrade resets it to 1.0.0", "(use --post-renderer belay)"])?;
    scene.helm(Major::Three, "upgrade", "--post-renderer belay").await?.ok()?;
    scene.roll("1.2.0").await?;
    let plain = line().await?;
    ensure!(plain.ends_with("   Helm 3 keeps the image with --post-renderer belay"), "{plain}");
    let conflict = scene.helm(Major::Four, "upgrade", "--server-side=true").await?;
    ensure!(!conflict.status.success(), "{conflict:?}");
    has(&line().await?, &["revision 3 failed", "helm history web"])
}

#[tokio::test(flavor = "multi_thread")]
async fn an_annotated_workload_of_another_kind_is_said_not_to_be_followed() -> Result<()> {
    let scene = Scene::new().await?;
    let repo = |workload: Workload| workload.annotation("belay.dev/repo", "acme/db");
    let set = |name| Workload::stateful_set(name).image("app", "db:1");
    let workloads = [
        (repo(set("db")), "only if `kinds` lists StatefulSet in Belay's values"),
        (repo(Workload::daemon_set("agent").image("app", "db:1")), "does not follow DaemonSets"),
        (repo(Workload::job("report").image("app", "db:1").scheduled()), "`kinds` lists CronJob"),
    ];
    let other = set("cache").annotation("other.example/repo", "acme/db");
    for workload in workloads.iter().map(|(workload, _)| workload).chain([&other]) {
        let kubectl = scene.cluster.tool(Binary::Kubectl)?.args(["create", "-f", "-"]);
        kubectl.args(["-n", &scene.namespace]).input(workload.json().to_string()).ok().await?;
    }
    for (workload, why) in &workloads {
        let kind = workload.json()["kind"].as_str().unwrap_or_default();
        let name = workload.name();
        let finding = format!("the {kind} {name} has belay.dev/repo, but is not followed");
        for (words, exit) in [
            (&["status"][..], Exit::Done),
            (&["status", name], Exit::Error),
            (&["why", name], Exit::Error),
            (&["doctor"], Exit::Bad),
            (&["doctor", name], Exit::Bad),
        ] {
            let ran = Cli::new(scene.cluster, &scene.namespace, words).run().await;
            let all = format!("{}{}", ran.stdout, ran.stderr);
            has(&all, &[&finding, why])?;
            ensure!(ran.exit == exit && !all.contains("cache"), "{ran:?}");
        }
    }
    Ok(())
}
