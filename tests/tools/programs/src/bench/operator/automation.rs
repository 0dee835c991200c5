//! What policies, analysis and the drivers cost.

use anyhow::{Result, ensure};
use belay_api::{
    Release,
    conditions::{ANALYSIS_PASSED, find},
};
use belay_testkit::{argo, wait};
use kube::{Api, api::ListParams};
use serde_json::json;

use super::{
    moves::size,
    pauses::at_rest,
    scene::{Scene, Size, TIMEOUT},
};

const TARGETS: usize = 1_000;

/// The resident memory that policies, analysis and the drivers add to an operator at rest.
pub fn automation_memory() -> Result<Vec<f64>> {
    wait::block_on(async {
        let mut scene = Scene::start(Size { repositories: 100, ..size(TARGETS, &[]) }).await?;
        let (first, _) = scene.operator().await?;
        scene.settled_at("1.0.0").await?;
        drop(first);
        let without = at_rest(&scene).await?;

        switch_on(&mut scene).await?;
        let (second, _) = scene.operator().await?;
        let releases = Api::<Release>::all(scene.client.clone());
        wait::until("a run for each target", TIMEOUT, || async {
            let all = releases.list(&ListParams::default()).await?;
            let done = all
                .iter()
                .filter_map(|release| find(&release.status.as_ref()?.conditions, ANALYSIS_PASSED))
                .count();
            ensure!(done == TARGETS, "{done}");
            Ok(())
        })
        .await?;
        scene.settled_at("1.0.0").await?;
        drop(second);

        Ok(vec![at_rest(&scene).await? - without])
    })?
}

async fn switch_on(scene: &mut Scene) -> Result<()> {
    argo::serve(&scene.cluster, &argo::ANALYSIS_KINDS).await?;
    let metadata = json!({ "name": "errors", "labels": { "global": "true", "rollback": "true" } });
    let template = argo::object(
        "ClusterAnalysisTemplate",
        &metadata,
        &json!({ "metrics": [{ "name": "errors" }] }),
    );
    let policy = |number| {
        json!({
            "apiVersion": "belay.dev/v1alpha1", "kind": "AutomatedRollbackPolicy",
            "metadata": { "name": format!("web-{number}") },
            "spec": { "targetName": format!("web-{number}"), "enabled": true },
        })
    };
    for (first, namespace) in (0..).step_by(100).zip(&scene.namespaces) {
        let objects: Vec<_> = (first..first + 100).map(policy).chain([template.clone()]).collect();
        argo::apply(&scene.cluster, namespace, &objects).await?;
    }

    scene.size.options = vec![
        "--analysis".to_owned(),
        "--allow-deployment=*=*/*".to_owned(),
        format!("--argocd-url={}", scene.github.base_url()),
        format!("--argocd-token-file={}", scene.token.path().display()),
    ];
    Ok(())
}
