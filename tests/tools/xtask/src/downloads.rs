//! Downloads the servers while cargo compiles, so that a slow network costs no extra time.

use std::thread;

use anyhow::{Context as _, Result, anyhow};
use belay_components::{Component, FETCHER_FEATURE};

use crate::cargo::{Cargo, Profile};

/// Runs `compile`, and meanwhile downloads those of `needed` that come prebuilt.
pub(crate) fn during<T>(
    cargo: &Cargo,
    needed: &[Component],
    compile: impl FnOnce() -> Result<T>,
) -> Result<T> {
    let mut components = cargo.components().clone();
    let missing = components.to_download(needed)?;
    if !missing.is_empty() && components.uses_fetcher() {
        let built =
            cargo.build(Profile::Debug, &["build", "--bin=belay-fetch", FETCHER_FEATURE])?;
        let fetcher = built.into_iter().find_map(|artifact| artifact.executable);
        components.set_fetcher(fetcher.context("cargo built no executable for tests/fetch")?);
    }

    thread::scope(|scope| {
        let download = scope.spawn(|| components.ensure(&missing));
        let compiled = compile()?;
        download.join().map_err(|_| anyhow!("the download panicked"))??;
        Ok(compiled)
    })
}
