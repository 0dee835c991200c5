//! Tells which build of Belay this process is: its version and its commit.

use std::sync::OnceLock;

const VERSION: &str = env!("CARGO_PKG_VERSION");

static COMMIT: OnceLock<Option<&str>> = OnceLock::new();

/// Records the commit. Each `main` calls this first. If a library had the commit compiled in, it
/// would have to be compiled again after every commit.
pub fn set_commit(commit: Option<&'static str>) {
    COMMIT.get_or_init(|| commit);
}

pub fn commit() -> Option<&'static str> {
    COMMIT.get().copied().flatten()
}

/// The version, with the commit as SemVer's build metadata: `1.2.3+0b3e8d1c55aa`.
pub fn version_with_commit() -> String {
    match commit() {
        Some(commit) => format!("{VERSION}+{commit}"),
        None => VERSION.to_owned(),
    }
}

/// The text of `--version`. The commit has its own line, because scripts read the first.
pub fn long_version() -> &'static str {
    static TEXT: OnceLock<String> = OnceLock::new();
    TEXT.get_or_init(|| format!("{VERSION}\ncommit {}", commit().unwrap_or("unknown")))
}
