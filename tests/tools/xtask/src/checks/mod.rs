//! Checks that the crates keep to the layers of docs/architecture.md.
//!
//! The check is a pure function, so that tests can show how it fails. Only [`run`] reads the work
//! tree and runs cargo.

mod layers;
mod metadata;
mod repository;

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
    Ok(layers::check(&metadata, repository.files()))
}

/// The Markdown pages of the work tree at `root`.
pub fn pages(root: &Path) -> Result<Vec<String>> {
    let repository = Repository::open(root)?;
    let is_page = |path: &&String| Path::new(path).extension().is_some_and(|end| end == "md");
    Ok(repository.files().iter().filter(is_page).cloned().collect())
}
