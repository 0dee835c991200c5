//! `cargo xtask fuzz` runs cargo-fuzz on the targets in `tests/fuzz`.

use std::fs;

use anyhow::{Context as _, Result, ensure};

use crate::cargo::Cargo;

const TARGETS: [&str; 2] = ["ownership", "post-renderer"];

/// Fuzzes the target with this name, or `all` of them.
pub(crate) fn run(cargo: &Cargo, name: &str, seconds: u64, seed: Option<u64>) -> Result<()> {
    let is_known = name == "all" || TARGETS.contains(&name);
    ensure!(is_known, "there is no target {name}: choose {}, or all", TARGETS.join(", "));
    require_cargo_fuzz(cargo)?;

    for target in TARGETS.into_iter().filter(|target| name == "all" || name == *target) {
        // libFuzzer adds what it finds to the first folder, which Git ignores.
        let corpus = format!("tests/fuzz/corpus/{target}");
        fs::create_dir_all(cargo.root().join(&corpus))
            .with_context(|| format!("create {corpus}"))?;

        cargo.run(&[
            "fuzz",
            "run",
            "--fuzz-dir=tests/fuzz",
            "--features=libfuzzer",
            // A sanitizer needs a nightly compiler, and these crates have no unsafe code.
            "--sanitizer=none",
            target,
            &corpus,
            &format!("tests/fuzz/{target}/seeds"),
            "--",
            &format!("-dict=tests/fuzz/{target}/dictionary"),
            &format!("-max_total_time={seconds}"),
            // With 0, libFuzzer draws a seed and prints it.
            &format!("-seed={}", seed.unwrap_or(0)),
            "-timeout=30",
        ])?;
    }
    Ok(())
}

pub(crate) fn require_cargo_fuzz(cargo: &Cargo) -> Result<()> {
    cargo.run(&["fuzz", "--version"]).context("fuzzing needs `cargo install --locked cargo-fuzz`")
}
