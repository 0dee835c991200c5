//! Checks the layers of a small workspace that breaks them.

use std::{fs, path::Path, process::Command};

use anyhow::{Result, ensure};
use xtask::checks::run;

const TOP: &str = r#"[workspace]
resolver = "3"
members = ["operator/engine", "tests/testkit"]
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
fn a_forbidden_dependency_is_found() {
    let folder = tempfile::tempdir().unwrap();
    workspace(folder.path()).unwrap();

    let findings = run(folder.path()).unwrap();

    let what = "belay-engine may not depend on belay-testkit";
    assert!(findings.iter().any(|finding| finding.what.contains(what)), "{findings:#?}");
}

#[test]
fn a_folder_that_is_no_workspace_is_an_error() {
    let folder = tempfile::tempdir().unwrap();
    workspace(folder.path()).unwrap();
    fs::remove_file(folder.path().join("tests/testkit/Cargo.toml")).unwrap();
    let error = format!("{:#}", run(folder.path()).unwrap_err());
    assert!(error.contains("cargo metadata"), "{error}");
}
