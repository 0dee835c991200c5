//! Checks that the crates and the plugin's modules keep to the layers of
//! docs/development/architecture.md.
//!
//! Each check is a pure function, so that tests can show how it fails. Only [`run`] reads the work
//! tree and runs cargo.

mod facts;
mod layers;
mod metadata;
mod repository;

use std::{fmt, fs, path::Path};

use anyhow::{Context as _, Result};

use self::{metadata::Metadata, repository::Repository};

/// A violation that a static check found.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Finding {
    /// The check that found it.
    pub check: &'static str,
    /// What is wrong, and where.
    pub what: String,
    /// What to do about it.
    pub fix: String,
}

impl Finding {
    fn new(check: &'static str, what: impl Into<String>, fix: impl Into<String>) -> Self {
        Self { check, what: what.into(), fix: fix.into() }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}\n    to mend it: {}", self.check, self.what, self.fix)
    }
}

/// Checks the work tree at `root`.
///
/// It checks the files that git tracks or would track, and skips ignored ones.
///
/// # Errors
///
/// Fails if git or cargo fails.
pub fn run(root: &Path) -> Result<Vec<Finding>> {
    let repository = Repository::open(root)?;
    let metadata = Metadata::read(root)?;
    let mut findings = layers::check(&metadata, repository.files());

    for path in repository.files().iter().filter(|path| facts::covers(path)) {
        let text = fs::read_to_string(root.join(path)).with_context(|| format!("read {path}"))?;
        findings.extend(facts::check(path, &text));
    }
    Ok(findings)
}

/// The Markdown pages of the work tree at `root`.
pub fn pages(root: &Path) -> Result<Vec<String>> {
    select(root, |path| Path::new(path).extension().is_some_and(|end| end == "md"))
}

/// The shell scripts of the work tree at `root`.
pub fn scripts(root: &Path) -> Result<Vec<String>> {
    select(root, |path| {
        let text = fs::read_to_string(root.join(path)).unwrap_or_default();
        text.lines().next().is_some_and(|first| first.starts_with("#!") && first.ends_with("sh"))
    })
}

/// The workflows for GitHub Actions in the work tree at `root`, including the example jobs.
pub fn workflows(root: &Path) -> Result<Vec<String>> {
    let starts = [".github/workflows/", "docs/examples/ci/github"];
    select(root, |path| starts.iter().any(|start| path.starts_with(start)))
}

fn select(root: &Path, is_wanted: impl Fn(&str) -> bool) -> Result<Vec<String>> {
    let repository = Repository::open(root)?;
    Ok(repository.files().iter().filter(|path| is_wanted(path)).cloned().collect())
}
