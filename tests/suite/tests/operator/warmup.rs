//! What the operator does while the first list of Releases is still running.

use std::sync::Arc;

use anyhow::{Result, ensure};
use belay_operator::admin::Inspect as _;
use belay_suite::operator::{Bed, Running, Wiring};
use belay_testkit::fault::FaultPlan;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use kube::{api::PostParams, client::Body};
use serde_json::json;
use tokio::sync::Semaphore;

use crate::support::{ask_for, ended, following_to, rollback, traced};

/// More than one page, with names that sort before those of the workloads.
async fn fill_first_page(bed: &Bed) -> Result<()> {
    let create = async |number: usize| {
        let release = serde_json::from_value(json!({
            "metadata": { "name": format!("a{number}-0000000") },
            "config": {
                "targetName": format!("a{number}"),
                "revisions": [{ "name": "application", "id": "v1" }],
            },
        }))?;
        bed.releases().create(&PostParams::default(), &release).await?;
        anyhow::Ok(())
    };
    stream::iter(0..250).map(create).buffer_unordered(8).try_collect().await
}

/// An operator whose list of Releases ends only when the semaphore gets a permit.
fn listing(bed: &Bed) -> Result<(Running, Arc<Semaphore>)> {
    let inner = traced(bed, &FaultPlan::new())?;
    let gate = Arc::new(Semaphore::new(0));
    let closed = gate.clone();
    let holds_later_pages = tower::service_fn(move |request: http::Request<Body>| {
        let inner = inner.clone();
        let gate = closed.clone();
        async move {
            if request.uri().query().is_some_and(|query| query.contains("continue=")) {
                drop(gate.acquire().await);
            }
            inner.send(request).await
        }
    });
    let client = Some(kube::Client::new(holds_later_pages, &bed.namespace));
    let wiring = Wiring { client, ..Wiring::default() };
    Ok((Running::start(bed, wiring)?, gate))
}

#[tokio::test]
async fn neither_a_new_release_nor_a_rollback_waits_for_the_list() -> Result<()> {
    let bed = Bed::new("warmup").await?;
    following_to(&bed, Wiring::default(), &[]).await?.stop().await?;
    fill_first_page(&bed).await?;
    bed.release("v1.1.0").await?;
    let (operator, _gate) = listing(&bed)?;
    bed.wait_for_healthy("web", "v1.1.0").await?;
    ensure!(operator.handle.check_ready().is_err(), "the list has ended");
    operator.stop().await?;

    ask_for(&bed, rollback("back", ""), |_| {}).await?;
    let (operator, gate) = listing(&bed)?;
    ended(&bed, "back", "DeploymentSucceeded").await?;
    bed.wait_for_image("web", &bed.image("1.0.0")).await?;
    ensure!(operator.handle.check_ready().is_err(), "the list has ended");
    gate.add_permits(1);
    operator.ready().await?;
    operator.stop().await
}
