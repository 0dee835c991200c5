//! Generated annotation sets on the real API server. The operator reports every bad set as invalid
//! and names the wrong keys, never reports a good one, and keeps rolling ten neighbours meanwhile.

use std::{sync::Arc, time::Duration};

use anyhow::{Context as _, Result, ensure};
use belay_operator::{admin::Inspect as _, metrics::Metrics};
use belay_suite::operator::{Bed, Running, Wiring, World};
use belay_testkit::github::NewRelease;
use tokio::sync::watch;

use crate::{
    batch::{Batch, SIZE},
    generator::Terms,
    neighbours::Neighbours,
    panics,
    pods::Repositories,
    targets::Targets,
};

/// Batches in each namespace.
const BATCHES: usize = 3;
/// Concurrent reconciles, as in the binary.
const CONCURRENCY: usize = 16;
/// A set needs about four reconciles: its own, and those triggered by writes of its ReleaseTarget
/// and by the Deployment controller. An operator that reconciles in a loop needs more.
const RECONCILES_PER_SET: usize = 12;
const NEIGHBOURS: usize = 10;
/// The GitHub poll interval.
const INTERVAL: Duration = Duration::from_secs(1);

/// A namespace, and what watches it.
struct Field {
    bed: Bed,
    targets: Targets,
    terms: Terms,
    /// Whether all batches are done.
    is_over: watch::Sender<bool>,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_bad_set_of_annotations_is_named_and_no_good_one() -> Result<()> {
    panics::watch();
    // So many workloads keep the controllers busy for longer than the deadlines of other tests.
    let world = World::apart().await?;
    for permits_skip in [false, true] {
        play(world, permits_skip).await?;
    }
    panics::none()
}

/// Runs the batches of one namespace.
async fn play(world: &'static World, permits_skip: bool) -> Result<()> {
    let (field, neighbours) = Field::new(world, permits_skip).await?;
    let field = Arc::new(field);
    let mut wiring = Wiring { concurrency: CONCURRENCY, interval: INTERVAL, ..Wiring::default() };
    wiring.settings.image_check_skip = permits_skip;
    let metrics = wiring.metrics.clone();
    let operator = Running::start(&field.bed, wiring)?;
    operator.ready().await?;
    neighbours.ready(&field.targets).await?;
    let rolling = tokio::spawn(keep_rolling(neighbours, field.clone()));
    let mut shown = Vec::new();
    for batch in 0..BATCHES {
        shown.push(
            Batch::show(
                &field.bed,
                &field.targets,
                &field.terms,
                usize::from(permits_skip) * BATCHES + batch,
            )
            .await?,
        );
    }
    field.is_over.send_replace(true);
    ensure!(rolling.await?? > 0, "no neighbour was rolled");
    // The reports have not changed, and the operator forgets deleted workloads.
    shown.iter().try_for_each(|batch| batch.check(&field.targets))?;
    if permits_skip {
        let last = shown.last().context("no batch")?;
        last.delete(&field.bed, &field.targets).await?;
        for set in &last.sets {
            let known = operator.handle.debug(&field.bed.namespace, &set.name);
            ensure!(known.is_none(), "{} is remembered: {known:?}", set.name);
        }
    }
    let (passes, sets) = (passes(&metrics)?, BATCHES * SIZE);
    ensure!(passes >= sets / 2, "{passes} passes over {sets} sets are not all that there were");
    ensure!(passes <= sets * RECONCILES_PER_SET, "{passes} passes over {sets} sets");
    operator.handle.ready().map_err(anyhow::Error::msg)?;
    operator.stop().await
}

/// Publishes a release for each neighbour, and the next once all are healthy, until the batches are
/// done. Returns the number of rounds.
async fn keep_rolling(mut neighbours: Neighbours, field: Arc<Field>) -> Result<usize> {
    let is_over = field.is_over.subscribe();
    let mut rolls = 0;
    while !*is_over.borrow() {
        neighbours.roll(&field.bed, &field.targets).await?;
        rolls += NEIGHBOURS;
    }
    Ok(rolls)
}

impl Field {
    async fn new(world: &'static World, permits_skip: bool) -> Result<(Self, Neighbours)> {
        let bed = Bed::in_world(world, "sets").await?;
        bed.github.create_repository("acme/sets")?;
        bed.github.create_repository("acme/empty")?;
        bed.github.publish("acme/sets", NewRelease::new("v1.0.0"))?;
        let repository = format!("{}/sets", bed.namespace);
        for tag in ["0.9.0", "1.0.0"] {
            bed.world.registry.push(&repository, tag).await?;
        }
        let host = bed.world.registry.host();
        let repositories = Repositories {
            own: format!("{host}/{repository}"),
            foreign: format!("{host}/{}/proxy", bed.namespace),
        };
        let targets = Targets::watch(&bed);
        let neighbours = Neighbours::new(&bed, NEIGHBOURS).await?;
        let terms = Terms { repositories, permits_skip };
        let is_over = watch::Sender::new(false);
        Ok((Self { bed, targets, terms, is_over }, neighbours))
    }
}

/// The number of finished reconciles.
fn passes(metrics: &Metrics) -> Result<usize> {
    let text = metrics.text();
    let counts = text.lines().filter(|line| line.starts_with("belay_reconcile_total{"));
    let counts = counts.filter_map(|line| line.rsplit(' ').next());
    counts.map(|count| count.parse::<usize>().context("a count")).sum()
}
