//! Runs all static checks on a small workspace that has one violation of each kind.

use std::{fs, path::Path, process::Command};

use anyhow::{Result, ensure};
use xtask::checks::{Finding, run_all};

const TOP: &str = r#"[workspace]
resolver = "3"
members = ["operator/engine", "tests/testkit"]

[workspace.dependencies]
unexplained = "1"
"#;

const ENGINE: &str = r#"[package]
name = "belay-engine"
version = "0.1.0"
edition = "2024"

[dependencies]
belay-testkit = { path = "../../tests/testkit" }
"#;

const TESTKIT: &str = r#"[package]
name = "belay-testkit"
version = "0.1.0"
edition = "2024"
"#;

fn workspace(folder: &Path) -> Result<()> {
    for (path, text) in [
        ("Cargo.toml", TOP),
        ("operator/engine/Cargo.toml", ENGINE),
        ("operator/engine/src/lib.rs", "pub struct Plan;\n"),
        ("tests/testkit/Cargo.toml", TESTKIT),
        ("tests/testkit/src/lib.rs", ""),
        ("docs/architecture.md", "`docs/gone`\n"),
        ("operator/Dockerfile", "FROM scratch\n"),
        ("rust-toolchain.toml", "[toolchain]\nchannel = \"1.95.0\"\n"),
        (".github/workflows/ci.yaml", "    - run: cargo test\n"),
    ] {
        let path = folder.join(path);
        fs::create_dir_all(path.parent().unwrap_or(folder))?;
        fs::write(path, text)?;
    }
    let status = Command::new("git").args(["init", "--quiet"]).current_dir(folder).status()?;
    ensure!(status.success(), "git init failed ({status})");
    Ok(())
}

#[test]
fn every_check_takes_part() {
    let folder = tempfile::tempdir().unwrap();
    workspace(folder.path()).unwrap();
    let findings = run_all(folder.path()).unwrap();
    for (check, what) in [
        ("dependencies", "no reason is given for the dependency unexplained"),
        ("layers", "belay-engine may not depend on belay-testkit"),
        ("paths", "docs/gone does not exist"),
        ("outside", ".github/workflows/ci.yaml:1 runs `cargo test`"),
        ("outside", "operator/Dockerfile has Rust None"),
    ] {
        let found = |finding: &Finding| finding.check == check && finding.what.contains(what);
        assert!(findings.iter().any(found), "{check}: {what} is not among {findings:#?}");
    }
}

#[test]
fn a_folder_that_is_no_workspace_is_an_error() {
    let folder = tempfile::tempdir().unwrap();
    workspace(folder.path()).unwrap();
    fs::remove_file(folder.path().join("tests/testkit/Cargo.toml")).unwrap();
    let error = format!("{:#}", run_all(folder.path()).unwrap_err());
    assert!(error.contains("cargo metadata"), "{error}");
}
