//! Gives targets full histories. Each Release is a copy of a model: a Release that the operator
//! itself has rolled out and replaced.

use std::{iter::repeat_n, sync::OnceLock};

use anyhow::{Context as _, Result, ensure};
use belay_api::{AnnotationPrefix, Release, crd};
use belay_testkit::{Cluster, wait};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::{
    Api, ResourceExt as _,
    api::{ListParams, ObjectMeta, Patch, PatchParams, PostParams},
};
use serde_json::json;

use super::{
    moves::size,
    scene::{CONCURRENCY, Scene, TIMEOUT, WEB},
};

/// The image tag of the newest earlier Release.
pub(super) const PREVIOUS: &str = "0.28.0";
/// Together with the active Release, these reach the default limit of a history.
const EARLIER: usize = 29;
const DRY_RUN: PostParams = PostParams { dry_run: true, field_manager: None };

/// Stands for the registry in the model, because each scene has its own.
pub(crate) const REGISTRY: &str = "registry.invalid";

/// The Release v1.1.0 of the first target, as JSON.
pub(crate) fn model() -> Result<&'static str> {
    static MODEL: OnceLock<Result<String, String>> = OnceLock::new();
    super::once(&MODEL, record_model()).map(String::as_str)
}

async fn record_model() -> Result<String> {
    let scene = Scene::start(size(1, &["--poll-interval", "1s"])).await?;
    let _operator = scene.operator().await?;
    scene.healthy("v1.0.0").await?;
    for tag in ["v1.1.0", "v1.2.0"] {
        scene.release(tag).await?;
        scene.healthy(tag).await?;
    }

    let all = Api::<Release>::all(scene.client.clone()).list(&ListParams::default()).await?;
    let model = all
        .into_iter()
        .find(|release| release.config().revisions[0].id == "v1.1.0")
        .context("no v1.1.0")?;
    let model = serde_json::to_string(&Release { metadata: ObjectMeta::default(), ..model })?;
    Ok(model.replace(scene.registry.host(), REGISTRY))
}

/// Gives each target of a scene with one repository its earlier Releases.
pub(super) async fn fill(scene: &Scene, model: &str) -> Result<()> {
    let model = &model.replace(REGISTRY, scene.registry.host());
    let repository = scene.github.repository_id("acme/web-0")?.try_into()?;
    let namespaces = scene.namespaces.iter().flat_map(|name| repeat_n(name.as_str(), 100));
    let namespaces: Vec<_> = namespaces.take(scene.size.targets).collect();
    fill_cluster(&scene.cluster, &namespaces, model, repository).await
}

/// Gives the targets `web-0`, `web-1` and so on their earlier Releases. `namespaces` has an entry
/// for each target.
pub(crate) async fn fill_cluster(
    cluster: &Cluster,
    namespaces: &[&str],
    model: &str,
    repository: i64,
) -> Result<()> {
    let client = cluster.admin()?;
    let create = async |number: usize, dry_run| {
        let target = number / EARLIER;
        let age = number % EARLIER;
        let api = Api::namespaced(client.clone(), namespaces[target]);
        let params = PostParams { dry_run, ..PostParams::default() };
        let release = copy(model, target, age, repository)?;
        anyhow::Ok(api.create(&params, &release).await?)
    };

    // Without the status subresource one request makes a Release, which halves the time.
    let usual = crd::all(&AnnotationPrefix::default());
    let mut without_subresource = usual.clone();
    for version in without_subresource.iter_mut().flat_map(|crd| &mut crd.spec.versions) {
        version.subresources = None;
    }
    cluster.apply_crds(&without_subresource).await?;
    wait::until("a status to be kept", wait::SOON, || async {
        create(0, true).await?.status.context("dropped")
    })
    .await?;

    stream::iter(0..namespaces.len() * EARLIER)
        .map(|number| create(number, false))
        .buffer_unordered(CONCURRENCY)
        .map_ok(drop)
        .try_collect::<()>()
        .await?;

    // `apply_crds` would list all Releases in one request, which times out.
    let crds = Api::<CustomResourceDefinition>::all(client.clone());
    for crd in usual {
        crds.patch(&crd.name_any(), &PatchParams::default(), &Patch::Merge(&crd)).await?;
    }
    let releases = Api::<Release>::namespaced(client.clone(), "default");
    let cached = ListParams::default().match_any();
    Ok(wait::until("Releases to be served again", TIMEOUT, || async {
        ensure!(
            releases.create(&DRY_RUN, &copy(model, 0, 0, repository)?).await?.status.is_none(),
            "the status is still kept"
        );
        Ok(releases.list(&cached).await.map(drop)?)
    })
    .await?)
}

/// Copies the model for one target. The fields that differ between real Releases differ here too,
/// so that the copies do not compress better.
fn copy(model: &str, target: usize, age: usize, repository: i64) -> Result<Release> {
    let text = model
        .replace(&format!("\"{WEB}"), &format!("\"web-{target}"))
        .replace("1.1.0", &format!("0.{age}.0"));
    let mut release: Release = serde_json::from_str(&text)?;

    let signature = release.config().signature().to_string();
    let digest = data_encoding::HEXLOWER.encode(&<sha2::Sha256 as sha2::Digest>::digest(&text));
    let name = format!("web-{target}-{}", &signature[..7]);
    let status = release.status.as_mut().context("no status")?;
    status.signature = Some(signature[..10].to_owned());
    status.repository_id = Some(repository);
    status.images[0].digest = Some(format!("sha256:{digest}"));

    let activation = &mut status.activations[0];
    let conditions =
        status.conditions.iter_mut().map(|condition| &mut condition.last_transition_time);
    for time in conditions.chain([&mut activation.start_time]).chain(&mut activation.end_time) {
        time.0 -= std::time::Duration::from_secs(((EARLIER - age) * 100_003 + target).try_into()?);
    }

    let saved = json!({ "name": name, "status": status }).to_string();
    release.metadata.annotations = Some([("belay.dev/saved-status".to_owned(), saved)].into());
    release.metadata.name = Some(name);
    Ok(release)
}
