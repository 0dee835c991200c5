//! What a KEDA pause costs.

use std::time::{Duration, Instant};

use anyhow::Result;
use belay_testkit::{keda::Keda, wait};

use super::{
    counts::{peak_resident, resident},
    moves::size,
    scene::{Scene, WEB},
};

/// Rollouts with a pause, and as many without.
const ROLLS: usize = 11;
const MANY: usize = 1_000;
const REST: Duration = Duration::from_secs(30);
const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);

/// The time that a pause of the real KEDA adds to a rollout, from its Release until it is healthy.
/// Rollouts with and without a pause alternate, and their medians are compared.
pub fn pause_adds() -> Result<Vec<Duration>> {
    wait::block_on(async {
        let scene = Scene::start(size(1, &["--poll-interval", "1s"])).await?;
        let keda = Keda::start(&scene.cluster).await?;
        scene.scaled_objects(1).await?;
        scene.scaled().await?;
        let (operator, _) = scene.operator().await?;
        scene.healthy("v1.0.0").await?;

        let mut plain = Vec::new();
        let mut paused = Vec::new();
        for number in 1..=2 * ROLLS {
            let is_paused = number % 2 == 0;
            scene.annotate("scaledobject", is_paused.then_some(WEB)).await?;
            let tag = format!("v1.{number}.0");
            scene.push(&tag).await?;
            scene.publish(&tag)?;
            let begun = scene.begins(&tag).await?;
            let took = scene.healthy(&tag).await?.duration_since(begun);
            if is_paused {
                paused.push(took);
            } else {
                plain.push(took);
            }
        }

        drop(operator);
        drop(keda);
        Ok(vec![median(paused).saturating_sub(median(plain))])
    })?
}

/// The memory that a thousand ScaledObjects add to an operator at rest, in bytes.
pub fn scaled_objects_memory() -> Result<Vec<f64>> {
    wait::block_on(async {
        let scene = Scene::start(size(1, &[])).await?;
        Keda::apply_crds(&scene.cluster).await?;
        let (first, _) = scene.operator().await?;
        scene.healthy("v1.0.0").await?;
        drop(first);

        let none = memory_after_start(&scene).await?.at_rest;
        scene.scaled_objects(MANY).await?;
        let many = memory_after_start(&scene).await?.at_rest;
        Ok(vec![(many - none).max(0.0)])
    })?
}

/// The resident memory of an operator that has just started, in bytes.
#[derive(Clone, Copy)]
pub(super) struct Memory {
    /// The highest sample once it is ready.
    pub(super) at_rest: f64,
    pub(super) peak: f64,
}

pub(super) async fn memory_after_start(scene: &Scene) -> Result<Memory> {
    let (operator, _) = scene.operator().await?;
    let mut samples = tokio::time::interval(SAMPLE_INTERVAL);
    let mut at_rest = 0.0_f64;
    let begun = Instant::now();
    while begun.elapsed() < REST {
        samples.tick().await;
        at_rest = at_rest.max(resident(operator.id())?);
    }
    Ok(Memory { at_rest, peak: peak_resident(operator.id())? })
}

fn median(mut all: Vec<Duration>) -> Duration {
    all.sort_unstable();
    all.get(all.len() / 2).copied().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use belay_testkit::objects::ScaledObject;

    use super::*;

    #[test]
    fn the_median_is_the_middle_sample() {
        let seconds = |all: &[u64]| all.iter().map(|count| Duration::from_secs(*count)).collect();
        assert_eq!(median(seconds(&[9, 1, 2])), Duration::from_secs(2));
        assert_eq!(median(Vec::new()), Duration::ZERO);
    }

    #[test]
    fn a_scaled_object_of_the_bench_scales_its_first_target() {
        assert_eq!(ScaledObject::of(WEB).json()["spec"]["scaleTargetRef"]["name"], WEB);
    }
}
