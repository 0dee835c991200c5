//! The guard on Helm's records: which ones it refuses, and that it refuses no upgrade with the
//! flag.

use std::{fs, os::unix::fs::PermissionsExt as _};

use anyhow::{Result, ensure};
use belay_api::ReleaseTarget;
use belay_suite::{
    guard::{AFTER_AN_UPDATE, NEEDS_THE_FLAG},
    helms,
};
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::{Api, api::PostParams};
use rstest::rstest;
use serde_json::{Value, from_value, json};

use crate::{
    guard::guarded,
    story::{Story, Way},
};

const UPGRADE: &str = "pending-upgrade";
const ROLLBACK: &str = "pending-rollback";

/// `armed`, `announced`, and a record's status, revision and time. The last field says whether the
/// record passes.
type Row = (Value, Value, &'static str, u64, u64, bool);

fn rows() -> Vec<Row> {
    let armed = || json!({});
    let after = |announced: u64| json!({ "update": { "announced": announced } });
    let first = |undo_until: Value| json!({ "update": { "undoUntil": undo_until } });
    let none = || Value::Null;
    let upgrade = || json!({ "time": 100, "revision": 5, "upgradeUntil": 400 });
    let atomic =
        || json!({ "time": 100, "revision": 5, "upgradeUntil": 400, "rollbackUntil": 900 });
    let any = || json!({ "time": 100, "upgradeUntil": 400, "rollbackUntil": 900 });
    let rollback = || json!({ "time": 100, "revision": 5, "rollbackUntil": 400 });

    vec![
        (none(), none(), UPGRADE, 2, 100, true),
        (json!({ "release": "other" }), none(), UPGRADE, 2, 100, true),
        (armed(), none(), "pending-install", 1, 100, true),
        (armed(), none(), UPGRADE, 2, 100, false),
        (armed(), upgrade(), UPGRADE, 5, 400, true),
        (armed(), upgrade(), UPGRADE, 5, 401, false),
        (armed(), upgrade(), UPGRADE, 6, 100, false),
        (armed(), atomic(), UPGRADE, 6, 100, false),
        (armed(), any(), UPGRADE, 9, 400, true),
        (armed(), any(), UPGRADE, 9, 401, false),
        (armed(), rollback(), UPGRADE, 5, 100, false),
        // Belay has changed no image.
        (armed(), none(), ROLLBACK, 3, 100, true),
        (armed(), upgrade(), ROLLBACK, 6, 9_000, true),
        // The update came after the announcement.
        (after(100), upgrade(), ROLLBACK, 6, 100, false),
        (after(100), atomic(), ROLLBACK, 6, 900, true),
        (after(100), atomic(), ROLLBACK, 6, 901, false),
        (after(100), atomic(), ROLLBACK, 7, 100, false),
        (after(100), any(), ROLLBACK, 7, 900, true),
        // It came before, and Helm has stored the announced revision or has not.
        (after(50), upgrade(), ROLLBACK, 6, 9_000, true),
        (after(50), upgrade(), ROLLBACK, 5, 100, false),
        (after(50), atomic(), ROLLBACK, 5, 100, false),
        (after(50), rollback(), ROLLBACK, 5, 400, true),
        (after(50), rollback(), ROLLBACK, 5, 401, false),
        // No upgrade was ever announced on the ReleaseTarget.
        (first(none()), none(), ROLLBACK, 3, 100, false),
        (first(json!(900)), none(), ROLLBACK, 3, 900, true),
        (first(json!(900)), none(), ROLLBACK, 3, 901, false),
        (first(json!(900)), none(), ROLLBACK, 2, 100, false),
        // An announcement that makes the policy fail locks nobody out.
        (armed(), json!({ "upgradeUntil": u64::MAX }), UPGRADE, 2, 100, true),
        (armed(), json!("damaged"), UPGRADE, 2, 100, false),
    ]
}

#[tokio::test]
async fn only_an_announced_upgrade_or_a_rollback_before_any_update_passes() -> Result<()> {
    let bed = guarded("deny").await?;
    let targets: Api<ReleaseTarget> = Api::namespaced(bed.client.clone(), &bed.namespace);
    let secrets: Api<Secret> = Api::namespaced(bed.client.clone(), &bed.namespace);
    let maps: Api<ConfigMap> = Api::namespaced(bed.client.clone(), &bed.namespace);
    let dry_run = PostParams { dry_run: true, field_manager: None };

    for (number, (mut armed, announced, ..)) in rows().into_iter().enumerate() {
        let name = format!("r{number}");
        if armed.is_object() && armed["release"].is_null() {
            armed["release"] = name.as_str().into();
        }
        let annotations = json!({
            "belay.dev/armed": armed.to_string(),
            "belay.dev/announced": announced.to_string(),
        });
        let target = json!({ "metadata": { "name": name, "annotations": annotations } });
        targets.create(&PostParams::default(), &from_value(target)?).await?;
    }

    // The last row is refused, so the policy has seen all rows once it has seen that one.
    for (number, (.., status, revision, time, passes)) in rows().into_iter().enumerate().rev() {
        let record = json!({ "metadata": { "name": "record", "labels": {
            "owner": "helm", "name": format!("r{number}"), "status": status,
            "version": revision.to_string(), "createdAt": time.to_string(),
        }}});
        let words = if status == UPGRADE { NEEDS_THE_FLAG } else { AFTER_AN_UPDATE };
        let judged = || async {
            let secret = secrets.create(&dry_run, &from_value(record.clone())?).await.err();
            let map = maps.create(&dry_run, &from_value(record.clone())?).await.err();
            for error in [secret, map] {
                let is_refusal = error.as_ref().map(|error| error.to_string().contains(words));
                ensure!(is_refusal == (!passes).then_some(true), "{error:?}");
            }
            Ok(())
        };
        bed.wait(&format!("the verdict of row {number}"), judged).await?;
    }
    Ok(())
}

impl Story {
    async fn is_armed(&self, target: &str) -> Result<bool> {
        let path = r"{.metadata.annotations.belay\.dev/armed}";
        Ok(!self
            .kubectl(&format!("get releasetarget/{target} -o=jsonpath={path}"))
            .await?
            .is_empty())
    }

    /// `post_renderer` announces nothing, and so must not have the guard armed.
    pub(crate) async fn upgrades_unannounced(&self, post_renderer: &str) -> Result<()> {
        self.says(&format!("install web CHART {post_renderer}")).await?;
        self.rests_on("1.0.0").await?;
        for tag in ["1.0.1", "1.0.2"] {
            self.update(tag).await?;
            ensure!(!self.is_armed("web").await?);
            self.says(&format!("upgrade web CHART {post_renderer} --set=motd=v{tag}")).await?;
            self.rests_on(tag).await?;
        }
        self.has_motd("v1.0.2").await
    }
}

/// The first upgrade races the operator, which creates and arms the ReleaseTargets. Meanwhile other
/// writes keep the API server and its cache of ReleaseTargets busy.
#[rstest]
#[case::helm_3(Way::Helm3, 5)]
#[case::exhaustive_helm_3(Way::Helm3, 100)]
#[case::exhaustive_helm_4(Way::Unforced, 100)]
#[tokio::test(flavor = "multi_thread")]
async fn no_upgrade_with_the_flag_is_refused(#[case] way: Way, #[case] count: u32) -> Result<()> {
    let mut story = Story::prepare("accidents", way, "deny").await?;
    story.values = ",searchTag=3.0.0";
    story.bed.push("3.0.0").await?;

    let upgrades = async {
        story.says("install web CHART BELAY").await?;
        for _ in 0..count {
            story.says("upgrade web CHART BELAY").await?;
        }
        anyhow::Ok(())
    };
    tokio::select! {
        ended = upgrades => ended?,
        ended = futures::future::try_join_all((0..8).map(|number| churn(&story, number))) => drop(ended?),
    }

    story
        .bed
        .wait("the guard to be armed", || async {
            ensure!(story.is_armed("web").await? && story.is_armed("search").await?);
            Ok(())
        })
        .await?;
    let forgotten = story.helm("upgrade web CHART").await?.stderr;
    assert_eq!(forgotten.matches(NEEDS_THE_FLAG).count(), 1, "{forgotten}");
    Ok(())
}

/// Writes ReleaseTargets until it is dropped.
async fn churn(story: &Story, number: u32) -> Result<()> {
    let namespace = story.bed.world.cluster.namespace("busy").await?;
    let targets: Api<ReleaseTarget> = Api::namespaced(story.bed.client.clone(), &namespace);
    let target = from_value(json!({ "metadata": { "name": format!("busy-{number}") } }))?;
    let mut target = targets.create(&PostParams::default(), &target).await?;
    for round in 0_u64.. {
        target.metadata.labels = Some([("round".to_owned(), round.to_string())].into());
        target =
            targets.replace(&format!("busy-{number}"), &PostParams::default(), &target).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_release_is_not_armed_if_belay_does_not_see_helm() -> Result<()> {
    let story = Story::prepare("accidents", Way::Helm3, "deny").await?;
    let belay = helms::belay()?.display().to_string();
    let kubeconfig = story.bed.world.cluster.admin_kubeconfig().display().to_string();
    let run = format!("{belay} --kubeconfig {kubeconfig} -n {}", story.bed.namespace);

    // Like a container's runtime, the script starts `belay` outside Helm's tree of processes.
    let folder = tempfile::tempdir()?;
    let script = folder.path().join("hidden");
    let is_child = r#"[ "$(cut -d " " -f 4 /proc/$$/stat)" = "$0" ]"#;
    let orphan = format!("while {is_child}; do :; done; {run} < \"$1\"; true");
    fs::write(
        &script,
        format!("#!/bin/sh\ncat > \"$0.yaml\"\nsh -c '{orphan}' $$ \"$0.yaml\" &\n"),
    )?;
    fs::set_permissions(&script, fs::Permissions::from_mode(0o755))?;

    story.upgrades_unannounced(&format!("--post-renderer {}", script.display())).await
}

#[tokio::test(flavor = "multi_thread")]
async fn one_annotation_disarms_the_guard_while_the_operator_is_down() -> Result<()> {
    let mut story = Story::start("accidents", Way::Helm3, "deny").await?;
    story.values = ",ownAnnotations=true";
    story.says("upgrade web CHART BELAY").await?;
    story
        .bed
        .wait("the guard to be armed", || async {
            ensure!(story.is_armed("web").await?);
            Ok(())
        })
        .await?;
    story.stop_operator().await?;
    let refused = story.helm("upgrade web CHART").await?;
    ensure!(refused.stderr.contains(NEEDS_THE_FLAG), "{refused:?}");

    story.kubectl("annotate releasetargets --all belay.dev/helm-guard=off").await?;
    story.bed.wait("Helm to begin", || story.says("upgrade web CHART --set=motd=new")).await?;
    story.has_motd("new").await?;
    let doctor = story.plugin("doctor web").await?;
    ensure!(doctor.contains("belay.dev/helm-guard-"), "{doctor}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn leave_disarms_the_guard_while_the_operator_is_down() -> Result<()> {
    let mut story = Story::start("accidents", Way::Helm3, "deny").await?;
    story.update("1.0.1").await?;
    story.stop_operator().await?;
    ensure!(story.is_armed("web").await?);

    story.plugin("leave web --yes").await?;
    story
        .bed
        .wait("Helm to begin", || story.says("upgrade web CHART --set=range=,tag=1.0.1"))
        .await?;
    Ok(())
}

/// The upgrade creates `search`, so nobody could announce it on that ReleaseTarget.
#[tokio::test(flavor = "multi_thread")]
async fn the_undo_passes_although_belay_has_updated_a_workload_of_that_upgrade() -> Result<()> {
    let story = Story::start("accidents", Way::Helm3, "deny").await?;
    story.bed.push("3.0.0").await?;
    story.bed.push("3.0.1").await?;

    let hook = async {
        story.kubectl("wait --for=create pod/hook --timeout=2m").await?;
        story.bed.wait_for_healthy("search", "3.0.1").await?;
        story.kubectl(r#"patch pod/hook --subresource=status --type=merge -p {"status":{"phase":"Failed"}}"#).await
    };
    let upgrade = story.fails_atomically("--set=searchTag=3.0.0,waits=afterwards", "1.0.0");
    tokio::try_join!(upgrade, hook).map(drop)
}
