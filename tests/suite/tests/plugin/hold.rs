//! `hold`, `resume` and `adopt` with the real operator.

use anyhow::{Result, ensure};
use belay_suite::operator::{Bed, Wiring, support::gated};
use kubectl_release::Exit;

use crate::{run::Cli, shown::has};

fn cli(bed: &Bed, words: &[&str]) -> Cli {
    Cli::new(bed.world.cluster, &bed.namespace, words)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hold_keeps_the_next_release_until_resume() -> Result<()> {
    let bed = Bed::new("hold").await?;
    let operator = bed.following(Wiring::default()).await?;
    let said = cli(&bed, &["hold", "web"]).run().await.ok()?;
    has(&said, &["deployment.apps/web held"])?;
    bed.wait_for_condition("web", "Held", "OnHold").await?;
    let again = cli(&bed, &["hold", "web"]).run().await;
    has(&again.stderr, &["unchanged: web is held"])?;
    bed.release("v1.1.0").await?;
    bed.wait("the candidate to wait for the hold", || async {
        let status = bed.targets().get("web").await?.status.unwrap_or_default();
        let candidate = status.candidates.iter().find(|candidate| candidate.tag == "v1.1.0");
        let gate = candidate.and_then(|candidate| candidate.gate.as_ref());
        let gate = gate.map(|gate| gate.as_str().to_owned());
        ensure!(gate.as_deref() == Some("Hold"), "{gate:?}");
        Ok(())
    })
    .await?;
    let why = cli(&bed, &["why", "web"]).run().await.ok()?;
    has(&why, &["has not moved to v1.1.0", "OnHold", "kubectl release resume web"])?;
    let dry = cli(&bed, &["resume", "web", "--dry-run"]).run().await.ok()?;
    has(&dry, &["the hold ends", "Belay deploys v1.1.0", "resumed (dry run)"])?;
    cli(&bed, &["resume", "web"]).run().await.ok()?;
    bed.wait_for_image("web", &bed.image("1.1.0")).await?;
    operator.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rollback_a_hold_and_a_freeze_say_who_and_why() -> Result<()> {
    let bed = Bed::new("hold-why").await?;
    let operator = bed.following(Wiring::default()).await?;
    let shows = async |words: &[&str], parts: &[&str]| {
        bed.wait(parts[0], || async { has(&cli(&bed, words).run().await.stdout, parts) }).await
    };
    bed.release("v1.1.0").await?;
    bed.wait_for_healthy("web", "v1.1.0").await?;
    let never = cli(&bed, &["rollback", "web", "--to", "1.0.5", "--yes"]).run().await;
    has(&never.stderr, &["kubectl release deploy web", "1.0.5"])?;

    let reason = "it's $(slow)";
    let words = ["rollback", "web", "--hold", "--yes", "--wait=60s", "--reason", reason];
    let created = cli(&bed, &[&words[..], &["--dry-run", "-o", "json"]].concat()).run().await;
    let user = created.json()?["spec"]["initiatedBy"]["principal"].as_str().unwrap().to_owned();
    cli(&bed, &words).run().await.ok()?;
    let signed = format!("by {user}: {reason}");
    let lines = [format!("Rollback:    {signed}"), format!("held at 1.0.0 {signed}")];
    shows(&["status", "web"], &[&lines[0], &lines[1]]).await?;
    shows(&["history", "web"], &[reason, "rolled back to v1.0.0"]).await?;

    cli(&bed, &["hold", "--all", "--reason", "year end"]).run().await.ok()?;
    let rows = r#"-ojsonpath={range .items[*]}{.event} by {.by}: {.note}{"\n"}{end}"#;
    let frozen = format!("frozen by {user}: year end");
    let back = format!("rolled-back by {user}: from v1.1.0; {reason}");
    shows(&["history", rows], &[&frozen, &format!("held {signed}"), &back]).await?;

    let labels = serde_json::json!({ "metadata": { "labels": { "team": "shop" } } });
    bed.patch("web", "kubectl-label", &labels).await?;
    cli(&bed, &["resume", "-l", "team=shop"]).run().await.ok()?;
    shows(&["why", "web"], &[&frozen]).await?;
    shows(&["history"], &[&format!("{reason}; ended after")]).await?;
    cli(&bed, &["hold", "-l", "team=shop", "--reason", "audit"]).run().await.ok()?;
    shows(&["why", "web"], &[&format!("held by {user}: audit")]).await?;
    has(&cli(&bed, &["pause", "web"]).run().await.stderr, &["`hold`"])?;
    operator.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hold_at_another_tag_advises_a_rollback_only_if_one_can_go_there() -> Result<()> {
    let bed = Bed::new("hold-tag").await?;
    let operator = bed.following(Wiring::default()).await?;
    let held = cli(&bed, &["hold", "web", "0.9.0"]).run().await;
    ensure!(held.exit == Exit::Done, "{held:?}");
    has(&held.stderr, &["web runs 1.0.0", "no rollback can go to 0.9.0"])?;
    bed.wait_for_condition("web", "Held", "Mismatch").await?;
    for verb in ["status", "why"] {
        let said = cli(&bed, &[verb, "web"]).run().await.ok()?;
        ensure!(!said.contains("kubectl release rollback"), "{said}");
    }
    cli(&bed, &["resume", "web"]).run().await.ok()?;
    bed.release("v1.1.0").await?;
    bed.wait_for_healthy("web", "v1.1.0").await?;
    let held = cli(&bed, &["hold", "web", "1.0.0"]).run().await;
    let (_, command) = held.stderr.trim_end().split_once("hint: kubectl release ").unwrap();
    bed.wait_for_condition("web", "Held", "Mismatch").await?;
    has(&cli(&bed, &["why", "web"]).run().await.ok()?, &[command])?;
    let words: Vec<_> =
        command.split(' ').take_while(|word| *word != "-n").chain(["--to", "1.0.0"]).collect();
    ensure!(command.ends_with("--to 1.0.0"), "{command}");
    cli(&bed, &words).typing("y\n").run().await.ok()?;
    bed.wait_for_condition("web", "Held", "OnHold").await?;
    operator.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn after_a_person_changed_the_image_resume_takes_it_over() -> Result<()> {
    let bed = Bed::new("hold-person").await?;
    let operator = bed.following(Wiring::default()).await?;
    bed.release("v1.1.0").await?;
    bed.wait_for_healthy("web", "v1.1.0").await?;
    bed.push("v0.9.0").await?;
    bed.set_image("web", &bed.image("0.9.0"), "kubectl-edit").await?;
    bed.wait_for_condition("web", "Stalled", "ChangedByPerson").await?;
    let why = cli(&bed, &["why", "web"]).run().await.ok()?;
    has(
        &why,
        &["apply", "ChangedByPerson", "kubectl-edit", "Next:   kubectl release resume web -n "],
    )?;
    let refused = cli(&bed, &["resume", "web"]).run().await;
    ensure!(refused.exit == Exit::Usage, "{refused:?}");
    has(&refused.stdout, &["takes over", "from kubectl-edit"])?;
    bed.release("v1.2.0").await?;
    // If the version arrived after the plan, the command would ask again.
    gated(&bed, "web", "v1.2.0", None).await?;
    cli(&bed, &["resume", "web"]).typing("yes\n").run().await.ok()?;
    bed.wait_for_image("web", &bed.image("1.2.0")).await?;
    operator.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_blocked_release_is_allowed_once_more_and_again() -> Result<()> {
    let bed = Bed::new("allow").await?;
    let operator = bed.following(Wiring::default()).await?;
    bed.release("v1.1.0").await?;
    bed.wait_for_healthy("web", "v1.1.0").await?;
    for round in ["first", "second"] {
        let words = ["rollback", "web", "--yes", "--to", "v1.0.0", "--wait=60s"];
        cli(&bed, &words).run().await.ok()?;
        ensure!(bed.live("web").await? == bed.image("1.0.0"), "{round}");
        // The Rollback ends before the ReleaseTarget says so.
        bed.wait("why to name the block", || async {
            let why = cli(&bed, &["why", "web"]).run().await.ok()?;
            has(&why, &["Blocked", "kubectl release resume web -n ", " --allow v1.1.0"])
        })
        .await?;
        let said = cli(&bed, &["resume", "web", "--allow", "v1.1.0"]).run().await.ok()?;
        has(&said, &["v1.1.0 once more", "Belay deploys v1.1.0", "resumed"])?;
        bed.wait_for_image("web", &bed.image("1.1.0")).await?;
        bed.wait_for_healthy("web", "v1.1.0").await?;
    }
    operator.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn adopt_asks_and_names_the_manager_and_its_value() -> Result<()> {
    let bed = Bed::new("adopt").await?;
    let operator = bed.following(Wiring::default()).await?;
    bed.set_image("web", &bed.image("0.9.0"), "spinnaker").await?;
    bed.wait_for_condition("web", "Stalled", "ChangedByPerson").await?;
    let refused = cli(&bed, &["adopt", "web"]).run().await;
    ensure!(refused.exit == Exit::Usage, "{refused:?}");
    has(&refused.stdout, &["held by", "spinnaker", "\n  next "])?;
    cli(&bed, &["adopt", "web", "--yes"]).run().await.ok()?;
    let live = bed.deployments().get("web").await?;
    let annotation = live.metadata.annotations.and_then(|all| all.get("belay.dev/adopt").cloned());
    ensure!(annotation == Some(format!("spinnaker={}", bed.image("0.9.0"))), "{annotation:?}");
    bed.release("v1.1.0").await?;
    bed.wait_for_image("web", &bed.image("1.1.0")).await?;
    let unchanged = cli(&bed, &["adopt", "web", "--yes"]).run().await;
    has(&unchanged.stderr, &["belay-operator owns the image of web alone"])?;
    operator.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn releases_roll_after_adopt_from_several_owners_and_after_cleared_owners() -> Result<()> {
    use kube::api::{Patch, PatchParams};

    let bed = Bed::new("adopt-all").await?;
    let operator = bed.following(Wiring::default()).await?;
    let pod = serde_json::json!({ "containers": [{ "name": "app", "image": bed.image("1.0.0") }] });
    let body = serde_json::json!({ "apiVersion": "apps/v1", "kind": "Deployment", "spec": { "template": { "spec": pod } } });
    for manager in ["pulumi", "terraform"] {
        bed.deployments().patch("web", &PatchParams::apply(manager), &Patch::Apply(&body)).await?;
    }
    bed.release("v1.1.0").await?;
    bed.wait_for_condition("web", "Stalled", "FieldConflict").await?;
    has(
        &cli(&bed, &["adopt", "web", "--yes"]).run().await.ok()?,
        &["pulumi", "terraform", "adopted"],
    )?;
    bed.wait_for_healthy("web", "v1.1.0").await?;
    bed.patch(
        "web",
        "kubectl-patch",
        &serde_json::json!({ "metadata": { "managedFields": [{}] } }),
    )
    .await?;
    bed.release("v1.2.0").await?;
    bed.wait_for_image("web", &bed.image("1.2.0")).await?;
    operator.stop().await
}
