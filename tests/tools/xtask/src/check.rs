//! `cargo xtask check` runs the static checks: formatting, the project's own rules, dependencies,
//! links, lints and generated files.

use std::process::ExitCode;

use anyhow::{Context as _, Result, ensure};
use belay_components::{Binary, fetcher};
use xtask::checks;

use crate::{
    cargo::{self, Cargo},
    generate,
};

pub(crate) fn run(cargo: &Cargo) -> Result<ExitCode> {
    cargo.run(&["fmt", "--all", "--check"])?;
    cargo.run(&["fmt", "--manifest-path=tests/fetch/Cargo.toml", "--check"])?;

    let findings = checks::run_all(cargo.root()).context("run the static checks")?;
    for finding in &findings {
        eprintln!("{finding}");
    }
    ensure!(findings.is_empty(), "{} findings", findings.len());

    // cargo-deny's fourth check, of advisories, is a task of its own because it needs the network.
    let deny =
        "--workspace --locked check -D unmatched-skip -D unnecessary-skip bans licenses sources";
    lint(cargo, Binary::CargoDeny, deny, &[])?;

    // Links to other hosts are left out, because a check that needs the network would be flaky.
    let lychee = "--offline --include-fragments --no-progress";
    lint(cargo, Binary::Lychee, lychee, &checks::pages(cargo.root())?)?;

    // `--all-targets` leaves out the test executables that have `test = false`.
    for targets in ["--all-targets", "--test=*"] {
        cargo.run(&["clippy", "--workspace", targets, "--locked", "--", "-D", "warnings"])?;
    }

    let mut clippy = fetcher(&cargo::path(), "clippy");
    let status =
        clippy.args(["--all-targets", "--", "-D", "warnings"]).status().context("start cargo")?;
    ensure!(status.success(), "`cargo clippy` failed for tests/fetch ({status})");

    generate::run(cargo, generate::Mode::Check)?;
    println!("static checks passed");
    Ok(ExitCode::SUCCESS)
}

/// Looks up the dependencies in RustSec's database of advisories, which cargo-deny downloads.
pub(crate) fn advisories(cargo: &Cargo) -> Result<ExitCode> {
    for manifest in ["Cargo.toml", "tests/fetch/Cargo.toml"] {
        let options = format!("--manifest-path={manifest} --workspace --locked check advisories");
        lint(cargo, Binary::CargoDeny, &options, &[])?;
    }
    Ok(ExitCode::SUCCESS)
}

fn lint(cargo: &Cargo, tool: Binary, options: &str, files: &[String]) -> Result<()> {
    let name = tool.file_name();
    let mut command = cargo.child(cargo.components().binary(tool)?);
    let status = command.args(options.split(' ')).args(files).status();
    let status = status.with_context(|| format!("start {name}"))?;
    ensure!(status.success(), "`{name} {options}` failed ({status})");
    Ok(())
}
