//! What kept logs cost at rest: each target has one of the greatest size.

use anyhow::{Context as _, Result, ensure};
use belay_api::ReleaseTarget;
use belay_engine::{
    Timestamp,
    stored::failure_log::{FailureLog, LogQuery, LogSource, LogSubject, MAX_BYTES},
};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use kube::{
    Api, ResourceExt as _,
    api::{ListParams, Patch, PatchParams},
};
use serde_json::json;

use super::{
    counts::log_reads,
    pauses::{Memory, memory_after_start},
    scene::{CONCURRENCY, Scene},
};

const ANNOTATION: &str = "belay.dev/failure-log";

/// Returns the resident memory of a restarted operator, and how many logs it has read.
pub(super) async fn measure(scene: &mut Scene) -> Result<(Memory, f64)> {
    scene.size.options.push("--failure-logs".to_owned());
    let scene = &*scene;
    let targets: Api<ReleaseTarget> = Api::all(scene.client.clone());
    stream::iter(targets.list(&ListParams::default()).await?)
        .map(|target| store_log(scene, target))
        .buffer_unordered(CONCURRENCY)
        .try_collect::<()>()
        .await?;

    let memory = memory_after_start(scene).await?;
    let all = targets.list(&ListParams::default()).await?;
    let are_kept = all.iter().all(|target| target.annotations().contains_key(ANNOTATION));
    ensure!(are_kept, "the operator has deleted a log");
    Ok((memory, log_reads(&scene.client).await?))
}

async fn store_log(scene: &Scene, target: ReleaseTarget) -> Result<()> {
    let name = target.name_any();
    let pod = format!("{name}-5d9c7b6f48-x2x7k");
    let query = LogQuery {
        target_uid: String::new(),
        subject: LogSubject {
            version: "v1.0.0".to_owned(),
            ordinal: Some(1),
            ..LogSubject::default()
        },
        source: Ok(LogSource { pod, container: "app".to_owned(), previous: true }),
        has_earlier_lines: false,
    };
    let log =
        FailureLog::new(&query, Ok(&[b'x'; MAX_BYTES]), Timestamp::now()).context("no log")?;

    let patch = json!({ "metadata": { "annotations": { ANNOTATION: log.to_annotation() } } });
    let namespace = target.namespace().unwrap_or_default();
    let api: Api<ReleaseTarget> = Api::namespaced(scene.client.clone(), &namespace);
    api.patch(&name, &PatchParams::default(), &Patch::Merge(patch)).await?;
    Ok(())
}
