//! The memory that the operator keeps of the releases that it has deployed.

use anyhow::Result;
use belay_testkit::{github::NewRelease, wait};

use super::{
    counts::anonymous,
    moves::size,
    scene::{Scene, repo},
};

/// By then the target has as many Releases as it keeps, and GitHub's page of 100 releases is full.
/// Until then the buffers for that page grow with it.
const FIRST_COUNTED: u32 = 120;
const LAST: u32 = 300;
/// GitHub's answer about a release with notes and assets has about this size.
const NOTES_BYTES: usize = 15_000;

/// How many bytes the operator grows from the 120th to the 300th release of one target.
pub fn releases_memory() -> Result<Vec<f64>> {
    wait::block_on(async {
        let scene = Scene::start(size(1, &["--poll-interval", "1s"])).await?;
        let (operator, _) = scene.operator().await?;
        scene.healthy("v1.0.0").await?;

        let mut before = 0.0;
        for number in 1..=LAST {
            let tag = format!("v1.{number}.0");
            scene.push(&tag).await?;
            scene.github.publish(&repo(0), NewRelease::new(&tag).notes_of(NOTES_BYTES))?;
            scene.healthy(&tag).await?;
            if number == FIRST_COUNTED {
                before = anonymous(operator.id())?;
            }
        }
        Ok(vec![anonymous(operator.id())? - before])
    })?
}
