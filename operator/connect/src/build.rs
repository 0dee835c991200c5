//! Which build of Belay this process is.

use std::sync::OnceLock;

const VERSION: &str = env!("CARGO_PKG_VERSION");

static COMMIT: OnceLock<Option<&str>> = OnceLock::new();

/// Each `main` calls this first. No library knows the commit, so none is compiled again for it.
pub fn set_commit(commit: Option<&'static str>) {
    COMMIT.get_or_init(|| commit);
}

pub fn commit() -> Option<&'static str> {
    COMMIT.get().copied().flatten()
}

/// The version, with the commit as SemVer's build metadata: `1.2.3+0b3e8d1c55aa`.
pub fn name() -> String {
    commit().map_or_else(|| VERSION.to_owned(), |commit| format!("{VERSION}+{commit}"))
}

/// The text of `--version`. The commit has its own line, because scripts read the first.
pub fn long_version() -> &'static str {
    static TEXT: OnceLock<String> = OnceLock::new();
    TEXT.get_or_init(|| format!("{VERSION}\ncommit {}", commit().unwrap_or("unknown")))
}
