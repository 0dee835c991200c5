//! `outdated` against a registry that serves only a few requests at once.

use std::time::Duration;

use anyhow::{Result, ensure};
use belay_testkit::{
    objects::Workload,
    registry::{Overload, Registry},
};
use http::StatusCode;
use k8s_openapi::api::apps::v1::Deployment;
use kube::{Api, api::PostParams};
use rstest::rstest;

use crate::scene::Scene;

const REPOSITORIES: usize = 40;

#[rstest]
#[case::too_many_requests(Overload::Status(StatusCode::TOO_MANY_REQUESTS))]
#[case::unavailable(Overload::Status(StatusCode::SERVICE_UNAVAILABLE))]
#[case::hangs_up(Overload::HangUp)]
#[tokio::test]
async fn twenty_requests_at_once_still_give_every_answer(#[case] overload: Overload) -> Result<()> {
    let scene = Scene::new("crowded").await?;
    let registry = Registry::start(scene.cluster).await?;
    for tag in ["1.0.0", "1.1.0", "2.0.0"] {
        let image = registry.push("acme/web", tag).await?;
        registry.push_index("acme/web", tag, (&image, "amd64"), tag).await?;
    }
    let front = registry.front("acme/web", None)?;
    front.slow_down(Duration::from_millis(50));
    front.limit(20, overload);

    let api = Api::<Deployment>::namespaced(scene.client.clone(), &scene.namespace);
    for number in 0..REPOSITORIES {
        let image = format!("{}/acme/web-{number}:1.0.0", front.host());
        let workload = Workload::deployment(&format!("web-{number}")).replicas(0);
        let deployment = serde_json::from_value(workload.image("app", &image).json().clone())?;
        api.create(&PostParams::default(), &deployment).await?;
    }

    let ran = scene.shell()?.run(&format!("outdated --allow-host=http://{}", front.host())).await?;

    ensure!(ran.stderr.ends_with("40 outdated, 0 up to date, 0 unknown.\n"), "{ran:?}");
    // Each repository has a list, and each of two candidates an index, a manifest and a date.
    assert_eq!(usize::try_from(front.load().requests)?, REPOSITORIES * 7, "{ran:?}");
    Ok(())
}
