//! Before Kubernetes 1.37, HPAs have neither a generation nor an observed generation.
//!
//! On CI's Kubernetes, the other tests of the pause check the same. This test also does so on newer
//! versions.

use anyhow::{Context as _, Result, ensure};
use belay_suite::{
    keda::{Kind, condition},
    operator::{
        Bed, Running, Wiring,
        support::{events, roll, wait_for_event},
    },
};
use belay_testkit::{cluster::Options, keda::Keda, objects::ScaledObject};
use k8s_openapi::api::autoscaling::v2::HorizontalPodAutoscaler;
use kube::{
    Api,
    api::{DynamicObject, Patch, PatchParams},
};

use crate::scene::{HPA, WEB, until_let_go};

#[tokio::test]
async fn exhaustive_without_generations_a_pause_is_proven_by_what_the_hpa_is_to_do() -> Result<()> {
    let options = Options { without_features: &["HPAGeneration"], ..Options::default() };
    let bed = Bed::apart_with("old", options).await?;
    let world = bed.world;
    let _keda = Keda::start(world.cluster).await?;
    bed.release("v1.0.0").await?;
    bed.create(&bed.web("1.0.0").annotation("belay.dev/scaledobject", WEB), "helm").await?;
    let objects: Api<DynamicObject> =
        Api::namespaced_with(bed.client.clone(), &bed.namespace, &Kind::ScaledObject.resource());
    let body = ScaledObject::of(WEB);
    let author = PatchParams::apply("author");
    objects.patch(WEB, &author, &Patch::Apply(body.json())).await?;
    let hpas: Api<HorizontalPodAutoscaler> = Api::namespaced(bed.client.clone(), &bed.namespace);
    bed.wait("KEDA's HPA", || async {
        let object = serde_json::to_value(objects.get(WEB).await?)?;
        ensure!(condition(&object, "Ready") == "True", "{}", object["status"]);
        hpas.get_opt(HPA.1).await?.context("there is none")
    })
    .await?;
    let operator = Running::start(&bed, Wiring::default())?;
    bed.wait_for_healthy(WEB, "v1.0.0").await?;
    roll(&bed, "v1.1.0").await?;
    until_let_go(&bed, &objects).await?;
    let hpa = hpas.get(HPA.1).await?;
    let observed = hpa.status.and_then(|status| status.observed_generation);
    assert_eq!((hpa.metadata.generation, observed), (None, None));
    wait_for_event(&bed, "Pausing", &[WEB]).await?;
    for note in ["RolledUnpaused", "ResumeUnproven"] {
        ensure!(events(&bed, note).await?.is_empty(), "{note}");
    }
    operator.stop().await
}
