//! The static checks: format, lints, our own checks, generated files.

use std::process::ExitCode;

use anyhow::{Context as _, Result};
use xtask::checks;

use crate::{cargo::Cargo, generate};

pub(crate) fn run(cargo: &Cargo) -> Result<ExitCode> {
    cargo.ok(&["fmt", "--all", "--check"])?;
    let findings = checks::run_all(cargo.root()).context("run the static checks")?;
    for finding in &findings {
        eprintln!("{finding}");
    }
    anyhow::ensure!(findings.is_empty(), "{} findings", findings.len());
    cargo.ok(&["clippy", "--workspace", "--all-targets", "--locked", "--", "-D", "warnings"])?;
    generate::run(cargo, true)?;
    println!("static checks passed");
    Ok(ExitCode::SUCCESS)
}
