//! Names the commit that a program is built from.
//!
//! This is a macro for each `main.rs`, because a build script would make cargo compile the
//! package's library again after every commit.

use std::{
    env,
    fmt::Write as _,
    path::{Path, PathBuf},
    process::Command,
};

use proc_macro::TokenStream;

/// The length of the abbreviated hash. It is fixed, because git's own differs between clones.
const HASH_DIGITS: usize = 12;

/// Expands to the abbreviated hash as an `Option<&str>`. It is `None` outside a clone, or if git is
/// not installed.
#[proc_macro]
pub fn commit(_: TokenStream) -> TokenStream {
    let package = env::var_os("CARGO_MANIFEST_DIR").map(PathBuf::from).unwrap_or_default();
    let root = package.ancestors().find(|folder| folder.join("Cargo.lock").exists());
    let commit = root.and_then(read_head_commit);

    // Cargo compiles the caller again when an included file changes.
    let mut includes = String::new();
    if let Some(root) = root
        && commit.is_some()
    {
        for file in find_files_tracking_head(root) {
            let path = file.to_string_lossy();
            // Writing to a String cannot fail.
            let _ = write!(includes, "const _: &[u8] = include_bytes!({path:?});");
        }
    }

    // This gives a block like `{ const _: &[u8] = include_bytes!("…"); Some("0b3e8d1c55aa") }`.
    format!("{{ {includes} {commit:?} }}").parse().unwrap_or_default()
}

fn read_head_commit(root: &Path) -> Option<String> {
    // Sources that were unpacked inside another repository must not get its commit.
    if !root.join(".git").exists() {
        return None;
    }

    let hash = run_git(root, &["rev-parse", "HEAD"])?;
    hash.get(..HASH_DIGITS).map(str::to_owned)
}

/// Returns files of git, at least one of which changes whenever `HEAD` names another commit.
fn find_files_tracking_head(root: &Path) -> Vec<PathBuf> {
    let branch = run_git(root, &["symbolic-ref", "HEAD"]);
    let names = ["HEAD", "logs/HEAD", "reftable/tables.list"].into_iter().chain(branch.as_deref());

    names
        .filter_map(|name| run_git(root, &["rev-parse", "--git-path", name]))
        .map(|path| root.join(path))
        .filter(|path| path.is_file())
        .collect()
}

/// Runs git, and returns its trimmed output if it succeeds.
fn run_git(root: &Path, arguments: &[&str]) -> Option<String> {
    let mut git = Command::new("git");
    // A git hook that builds has these set for its own repository.
    git.env_remove("GIT_DIR").env_remove("GIT_WORK_TREE").env_remove("GIT_INDEX_FILE");

    let output = git.current_dir(root).args(arguments).output().ok()?;
    if !output.status.success() {
        return None;
    }
    Some(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn only_a_clone_has_a_commit_and_the_next_one_changes_a_tracked_file() {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path();
        let commit = || {
            let words = "-c user.name=a -c user.email=a@example.com -c commit.gpgSign=false \
                         commit --allow-empty --message=a";
            run_git(root, &words.split(' ').collect::<Vec<_>>()).unwrap();
            read_head_commit(root).unwrap()
        };

        assert_eq!(read_head_commit(root), None);
        run_git(root, &["init"]).unwrap();
        assert_eq!(read_head_commit(root), None);

        let first = commit();
        // Now the branch has no file of its own.
        run_git(root, &["pack-refs", "--all"]).unwrap();
        let files = find_files_tracking_head(root);
        let contents = || files.iter().map(|file| fs::read(file).ok()).collect::<Vec<_>>();
        let before = contents();
        assert_ne!(commit(), first);
        assert_ne!(contents(), before);

        fs::create_dir(root.join("unpacked")).unwrap();
        assert_eq!(read_head_commit(&root.join("unpacked")), None);
    }
}
