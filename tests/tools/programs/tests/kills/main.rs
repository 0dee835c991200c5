//! A short version of the kill soak in `cargo xtask soak`.

use std::io::Write as _;

use anyhow::{Result, ensure};
use belay_tools::kills::Soak;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_operator_that_is_killed_all_the_time_loses_and_leaves_nothing() -> Result<()> {
    let soak = Soak { targets: 20, releases: 5, life: 1_500..6_000, seed: 7 };
    let outcome = soak.run().await?;
    // The number of kills is part of the result.
    writeln!(std::io::stdout(), "{outcome}")?;
    ensure!(outcome.kills >= 5 && outcome.bad >= 5, "{outcome}");
    Ok(())
}
