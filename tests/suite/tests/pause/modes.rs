//! The other ways of pausing, and workloads that are not paused at all.

use anyhow::{Result, ensure};
use belay_suite::{
    keda::{Change, FULL, MANAGER},
    operator::{
        Wiring,
        support::{release, roll, wait_until_unstalled},
    },
};
use jiff::{SignedDuration, Timestamp};
use kube::api::{Patch, PatchParams};
use serde_json::json;

use crate::scene::{EXPIRES, HPA, OWNER, SCALED, Scene, WEB, WORKLOAD, claim, image};

#[tokio::test]
async fn a_full_pause_takes_the_hpa_away_before_the_rollout() -> Result<()> {
    let (scene, operator) = Scene::following_as(
        "full",
        Wiring::default(),
        |workload| workload.annotation("belay.dev/pause", "full"),
        |object| object,
    )
    .await?;
    roll(&scene, "v1.1.0").await?;
    let log = &scene.scaling.log;
    let new = scene.image("1.1.0");
    let claimed = log.first(0, SCALED, "claimed", |change| claim(change).is_some()).await?;
    assert_eq!(claimed.object["metadata"]["annotations"][FULL], "true");
    let gone = log.first(claimed.version, HPA, "gone", |change| change.gone).await?;
    let moved = log.first(0, WORKLOAD, "moved", |change| image(change) == new).await?;
    let dropped = |change: &Change| claim(change).is_none();
    let dropped = log.first(claimed.version, SCALED, "dropped", dropped).await?;
    let order = [claimed.version, gone.version, moved.version, dropped.version];
    assert!(order.is_sorted(), "{order:?}");
    scene.scaling.until_resumed(WEB).await?;
    scene.scaling.metric(WEB, 5);
    scene.scaling.until_replicas(WEB, 1).await?;
    operator.stop().await
}

mod exhaustive {
    use super::*;

    /// As if half of its time had gone by.
    #[tokio::test]
    async fn a_claim_whose_time_runs_out_is_renewed_while_it_rolls() -> Result<()> {
        let (scene, operator) = Scene::following("renewed", Wiring::default()).await?;
        scene.rolling("1.1.0").await?;
        let before = scene.until_claimed(WEB).await?;
        let object = scene.scaling.objects().get(WEB).await?;
        let mut body = json!({
            "apiVersion": "keda.sh/v1alpha1", "kind": "ScaledObject",
            "metadata": { "name": WEB, "annotations": object.metadata.annotations },
        });
        let soon = Timestamp::now() + SignedDuration::from_secs(120);
        body["metadata"]["annotations"][EXPIRES] = json!(soon.to_string());
        if let Some(annotations) = body["metadata"]["annotations"].as_object_mut() {
            annotations.retain(|key, _| key.contains("pause"));
        }
        let params = PatchParams::apply(MANAGER);
        scene.scaling.objects().patch(WEB, &params, &Patch::Apply(body)).await?;
        // Two deadlines of five minutes, and five minutes.
        let late = Timestamp::now() + SignedDuration::from_mins(14);
        scene
            .wait("the claim to be renewed", || async {
                let expires = scene.scaling.annotation(WEB, EXPIRES).await?.unwrap_or_default();
                ensure!(expires.parse::<Timestamp>()? > late, "{expires}");
                Ok(())
            })
            .await?;
        assert_eq!(scene.until_claimed(WEB).await?, before);
        ensure!(scene.scaling.annotation(WEB, OWNER).await?.is_some());
        operator.stop().await
    }

    #[tokio::test]
    async fn each_rollout_has_a_claim_of_its_own() -> Result<()> {
        let (scene, operator) = Scene::following("twice", Wiring::default()).await?;
        for tag in ["v1.1.0", "v1.2.0"] {
            roll(&scene, tag).await?;
            scene.until_dropped().await?;
        }
        wait_until_unstalled(&scene, WEB).await?;
        let mut wanted = Vec::new();
        for tag in ["v1.1.0", "v1.2.0"] {
            wanted.push(release(&scene, WEB, tag).await?.metadata.name.unwrap_or_default());
        }
        let claims = scene.claims()?;
        let of: Vec<_> = claims.iter().flatten().map(|claim| claim["release"].clone()).collect();
        assert_eq!(of, wanted);
        operator.stop().await
    }
}
