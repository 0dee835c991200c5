//! `cargo xtask check` runs the static checks: formatting, layers, dependencies, links, lints and
//! generated files.

use std::process::ExitCode;

use anyhow::{Context as _, Result, ensure};
use belay_components::{Binary, FETCHER_FEATURE};
use xtask::checks;

use crate::{cargo::Cargo, generate};

pub(crate) fn run(cargo: &Cargo) -> Result<ExitCode> {
    cargo.run(&["fmt", "--all", "--check"])?;

    let findings = checks::run(cargo.root()).context("check the layers")?;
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

    lint(cargo, Binary::Shellcheck, "--format=gcc", &checks::scripts(cargo.root())?)?;

    // actionlint does not know `queue` yet, which GitHub has added to `concurrency`.
    let actionlint = r#"-oneline -ignore unexpected.key."queue".for."concurrency""#;
    lint(cargo, Binary::Actionlint, actionlint, &checks::workflows(cargo.root())?)?;

    // `--all-targets` leaves out the test executables that have `test = false`.
    for targets in ["--all-targets", "--test=*"] {
        cargo.run(&[
            "clippy",
            "--workspace",
            targets,
            FETCHER_FEATURE,
            "--locked",
            "--",
            "-D",
            "warnings",
        ])?;
    }

    generate::run(cargo, generate::Mode::Check)?;
    println!("static checks passed");
    Ok(ExitCode::SUCCESS)
}

/// Looks up the dependencies in RustSec's database of advisories, which cargo-deny downloads.
pub(crate) fn advisories(cargo: &Cargo) -> Result<ExitCode> {
    lint(cargo, Binary::CargoDeny, "--workspace --all-features --locked check advisories", &[])?;
    Ok(ExitCode::SUCCESS)
}

fn lint(cargo: &Cargo, tool: Binary, options: &str, files: &[String]) -> Result<()> {
    let name = tool.file_name();
    let mut command = cargo.child(cargo.components().binary(tool)?);
    if tool == Binary::Actionlint {
        // Without this, it would silently leave out the workflows' shell steps.
        command.arg("-shellcheck").arg(cargo.components().binary(Binary::Shellcheck)?);
    }

    let status = command.args(options.split(' ')).args(files).status();
    let status = status.with_context(|| format!("start {name}"))?;
    ensure!(status.success(), "`{name} {options}` failed ({status})");
    Ok(())
}
