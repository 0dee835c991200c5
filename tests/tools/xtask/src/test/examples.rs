//! Runs the examples in doc comments.
//!
//! rustdoc takes about a second to find that a library has none, and cargo may have to compile it
//! first. So such libraries are left out.

use std::{fs, io, path::Path, process::Command};

use anyhow::{Context as _, Result};

use super::executables::Workspace;
use crate::cargo::Cargo;

/// These packages turn on features, without which cargo would compile the others again.
const FEATURE_SOURCES: [&str; 2] = ["belay-fetch", "belay-suite"];

pub(super) fn command(cargo: &Cargo) -> Result<Command> {
    let workspace: Workspace = cargo.metadata()?;
    let mut command = cargo.command();
    command.args(["test", "--workspace", "--locked", "--doc"]);

    for package in &workspace.packages {
        if FEATURE_SOURCES.contains(&package.name.as_str()) {
            continue;
        }

        let sources = package.manifest_path.with_file_name("src");
        let attempt = || format!("look for examples in {}", sources.display());
        if !may_have_examples(&sources).with_context(attempt)? {
            command.args(["--exclude", &package.name]);
        }
    }
    Ok(command)
}

fn may_have_examples(path: &Path) -> io::Result<bool> {
    if path.is_dir() {
        for entry in fs::read_dir(path)? {
            if may_have_examples(&entry?.path())? {
                return Ok(true);
            }
        }
    }
    if !path.is_file() || path.extension().is_none_or(|extension| extension != "rs") {
        return Ok(false);
    }

    let source = fs::read_to_string(path)?;
    Ok(source.lines().any(may_start_example))
}

/// Whether the line has a fence or indented text in a doc comment. Block comments and attributes
/// are not searched, so they always count.
fn may_start_example(line: &str) -> bool {
    let line = line.trim_start();
    match line.strip_prefix("///").or_else(|| line.strip_prefix("//!")) {
        Some(text) => text.contains("```") || text.contains("~~~") || text.starts_with("     "),
        None if line.starts_with('#') => {
            line.split('"').next().is_some_and(|code| code.contains("doc ="))
        }
        None => ["/**", "/*!", "doc ="].iter().any(|mark| line.starts_with(mark)),
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case::prose("/// Calls `run`.", false)]
    #[case::fence_in_a_string("let page = \"```yaml\";", false)]
    #[case::block("    /**\n ```\n run();\n ```\n */", true)]
    #[case::fenced("/// ```\n/// run();\n/// ```", true)]
    #[case::indented("//!\n//!     run();", true)]
    #[case::included("#![doc = include_str!(\"../README.md\")]", true)]
    #[case::conditional("#![cfg_attr(doctest, doc = include_str!(\"a.md\"))]", true)]
    fn an_example_is_found_in_any_module(#[case] source: &str, #[case] expected: bool) {
        let sources = tempfile::tempdir().unwrap();
        fs::create_dir(sources.path().join("inner")).unwrap();
        fs::write(sources.path().join("inner/mod.rs"), source).unwrap();

        assert_eq!(may_have_examples(sources.path()).unwrap(), expected);
    }
}
