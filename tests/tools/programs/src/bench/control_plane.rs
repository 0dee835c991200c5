//! Measures the startup time of a control plane.

use std::time::{Duration, Instant};

use anyhow::Result;
use belay_testkit::{Cluster, cluster::Options, wait};

/// Enough for a median; each start takes seconds.
const STARTS: usize = 10;

/// Time until the nodes of a new control plane accept pods. Build time is excluded.
pub fn control_plane_ready_samples() -> Result<Vec<Duration>> {
    let mut samples = Vec::new();
    for start in 0..=STARTS {
        let took = wait::block_on(async {
            let begin = Instant::now();
            let cluster = Cluster::start(Options::default()).await?;
            let took = begin.elapsed();
            drop(cluster);
            Ok::<_, anyhow::Error>(took)
        })??;
        // Discard the first start, which may build the binaries and reads them from disk.
        if start > 0 {
            samples.push(took);
        }
    }
    Ok(samples)
}
