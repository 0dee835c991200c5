//! `cargo xtask cross` checks on Linux that the release compiles for macOS and Windows.

use std::{
    fs,
    process::{Command, ExitCode},
};

use anyhow::{Context as _, Result, ensure};
use belay_components::Binary;

use crate::cargo::Cargo;

const TARGETS: [&str; 2] = ["aarch64-apple-darwin", "x86_64-pc-windows-msvc"];

/// What `cargo xtask dist` builds on those systems.
const PACKAGES: [&str; 4] = ["belay-post-renderer", "kubectl-release", "belay-dist", "xtask"];

pub(crate) const NAME: &str = "type check for macOS and Windows";

pub(crate) fn run(cargo: &Cargo) -> Result<ExitCode> {
    let status = command(cargo)?.status().with_context(|| format!("start the {NAME}"))?;
    ensure!(status.success(), "the {NAME} failed ({status})");
    Ok(ExitCode::SUCCESS)
}

pub(crate) fn command(cargo: &Cargo) -> Result<Command> {
    let components = cargo.components();
    let mut check = cargo.command();
    check.args(["check", "--locked"]).args(PACKAGES.map(|name| format!("--package={name}")));
    // This is another compiler, so it can share nothing with the other builds.
    check.env("RUSTC", components.binary(Binary::Rustc)?);
    check.env("CARGO_TARGET_DIR", components.cache().root().join("cross-target"));
    check.env("RUSTFLAGS", "--deny=warnings").env_remove("CARGO_ENCODED_RUSTFLAGS");

    let library = aws_lc_library(cargo)?;
    let xtask = cargo.xtask().display();
    for target in TARGETS {
        // Nothing is linked, so C and assembly need not be compiled.
        check.env(format!("CC_{target}"), "true");
        check.env(format!("AR_{target}"), format!("{xtask} empty-archive"));
        // These replace the output of AWS-LC's build script, which would probe the C compiler.
        let script = format!("--config=target.{target}.{library}");
        check.arg(format!("{script}.rustc-cfg=['{}']", target.replace('-', "_")));
        check.arg(format!("{script}.include='unused'")).arg(format!("--target={target}"));
    }
    Ok(check)
}

/// Stands in for the archiver. For Windows, the crate `cc` expects the file of `-out:` to exist.
pub(crate) fn empty_archive(arguments: &[String]) -> Result<ExitCode> {
    for file in arguments.iter().filter_map(|argument| argument.strip_prefix("-out:")) {
        fs::write(file, "!<arch>\n").with_context(|| format!("write {file}"))?;
    }
    Ok(ExitCode::SUCCESS)
}

/// The `links` name of aws-lc-sys, which contains its version.
fn aws_lc_library(cargo: &Cargo) -> Result<String> {
    let output = cargo.command().args(["pkgid", "aws-lc-sys"]).output().context("start cargo")?;
    let id = String::from_utf8_lossy(&output.stdout);
    let (_, version) = id.trim().rsplit_once('@').context("Cargo.lock has no aws-lc-sys")?;
    Ok(format!("aws_lc_{}", version.replace('.', "_")))
}
