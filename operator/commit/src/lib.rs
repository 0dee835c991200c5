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

/// Fixed, because git's own abbreviation differs between clones.
const DIGITS: usize = 12;

/// The start of the commit's hash as an `Option<&str>`: `None` outside a clone, or without git.
#[proc_macro]
pub fn commit(_: TokenStream) -> TokenStream {
    let package = env::var_os("CARGO_MANIFEST_DIR").map(PathBuf::from).unwrap_or_default();
    let root = package.ancestors().find(|folder| folder.join("Cargo.lock").exists());
    let mut code = String::new();
    let commit = root.and_then(head);
    for file in root.filter(|_| commit.is_some()).map(witnesses).unwrap_or_default() {
        // Cargo compiles the caller again when an included file changes.
        let _ = write!(code, "const _: &[u8] = include_bytes!({:?});", file.to_string_lossy());
    }
    format!("{{ {code} {commit:?} }}").parse().unwrap_or_default()
}

fn head(root: &Path) -> Option<String> {
    // Sources that were unpacked inside another repository must not get its commit.
    if !root.join(".git").exists() {
        return None;
    }
    git(root, &["rev-parse", "HEAD"])?.get(..DIGITS).map(str::to_owned)
}

/// Files of which one changes whenever `HEAD` names another commit.
fn witnesses(root: &Path) -> Vec<PathBuf> {
    let branch = git(root, &["symbolic-ref", "HEAD"]);
    let names = ["HEAD", "logs/HEAD", "reftable/tables.list"].into_iter().chain(branch.as_deref());
    let paths = names.filter_map(|name| git(root, &["rev-parse", "--git-path", name]));
    paths.map(|path| root.join(path)).filter(|path| path.is_file()).collect()
}

fn git(root: &Path, arguments: &[&str]) -> Option<String> {
    let mut git = Command::new("git");
    // A git hook that builds has these set for its own repository.
    git.env_remove("GIT_DIR").env_remove("GIT_WORK_TREE").env_remove("GIT_INDEX_FILE");
    let output = git.current_dir(root).args(arguments).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn only_a_clone_has_a_commit_and_the_next_one_changes_a_witness() {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path();
        let commit = || {
            let words = "-c user.name=a -c user.email=a@example.com -c commit.gpgSign=false \
                         commit --allow-empty --message=a";
            git(root, &words.split(' ').collect::<Vec<_>>()).unwrap();
            head(root).unwrap()
        };
        assert_eq!(head(root), None);
        git(root, &["init"]).unwrap();
        assert_eq!(head(root), None);
        let first = commit();
        // Now the branch has no file of its own.
        git(root, &["pack-refs", "--all"]).unwrap();
        let files = witnesses(root);
        let contents = || files.iter().map(|file| fs::read(file).ok()).collect::<Vec<_>>();
        let before = contents();
        assert_ne!(commit(), first);
        assert_ne!(contents(), before);
        fs::create_dir(root.join("unpacked")).unwrap();
        assert_eq!(head(&root.join("unpacked")), None);
    }
}
