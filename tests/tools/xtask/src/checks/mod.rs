//! The static checks: reasons for dependencies, layers, paths.
//!
//! Each check is a pure function, so that tests can show how it fails. Only [`run_all`] reads the
//! work tree and runs cargo.

mod dependencies;
mod layers;
mod metadata;
mod outside;
mod paths;
mod repository;
mod suite;

use std::{fmt, path::Path};

use anyhow::Result;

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

/// Runs all checks on the work tree at `root`.
///
/// It checks the files that git tracks or would track, and skips ignored ones.
///
/// # Errors
///
/// Fails if git or cargo fails, or a file cannot be read.
pub fn run_all(root: &Path) -> Result<Vec<Finding>> {
    let repository = Repository::open(root)?;
    let metadata = Metadata::read(root)?;
    let pages = repository.texts("md")?;
    let decisions: String = pages
        .iter()
        .filter(|(path, _)| path.starts_with("docs/decisions/"))
        .map(|(_, text)| text.as_str())
        .collect();

    let mut findings = dependencies::check(&repository.text("Cargo.toml")?, &decisions);
    findings.extend(layers::check(&metadata, repository.files()));
    findings.extend(paths::check(repository.files(), &repository.text(paths::PAGE)?));

    for path in repository.files().iter().filter(|path| path.starts_with(outside::WORKFLOWS)) {
        findings.extend(outside::workflow(path, &repository.text(path)?));
    }

    for path in repository.files().iter().filter(|path| path.starts_with(suite::SOURCES)) {
        findings.extend(suite::check(path, &repository.text(path)?));
    }

    findings.extend(outside::dockerfile(
        &repository.text("operator/Dockerfile")?,
        &repository.text("rust-toolchain.toml")?,
    ));
    Ok(findings)
}

/// The Markdown pages of the work tree at `root`.
pub fn pages(root: &Path) -> Result<Vec<String>> {
    Ok(Repository::open(root)?.texts("md")?.into_keys().collect())
}
