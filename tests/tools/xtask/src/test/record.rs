//! Remembers which groups have passed on the present files, so that a long run can be stopped and
//! continued.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, Write as _},
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use anyhow::{Context as _, Result, ensure};
use clap::ValueEnum as _;

use super::Group;

/// The results for one state of the work tree and one version of Kubernetes. Its file has a line
/// such as `smoke 71` for each run of a group that has passed, with its seconds, and one such as
/// `smoke failed` for each that has not.
#[derive(Debug)]
pub(super) struct Record {
    root: PathBuf,
    folder: PathBuf,
    tree: String,
    kubernetes: String,
}

impl Record {
    pub(super) fn open(root: &Path, folder: &Path, kubernetes: &str) -> Result<Self> {
        fs::create_dir_all(folder).with_context(|| format!("create {}", folder.display()))?;
        Ok(Self {
            root: root.to_owned(),
            folder: folder.to_owned(),
            tree: tree_hash(root, folder)?,
            kubernetes: kubernetes.to_owned(),
        })
    }

    pub(super) fn file(&self) -> PathBuf {
        self.folder.join(format!("{}-{}.txt", self.tree, self.kubernetes))
    }

    /// The groups whose last run has passed, with their times.
    pub(super) fn passed(&self) -> Result<BTreeMap<Group, Duration>> {
        let file = self.file();
        let text = match fs::read_to_string(&file) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
            read => read.with_context(|| format!("read {}", file.display()))?,
        };

        let mut passed = BTreeMap::new();
        for (name, result) in text.lines().filter_map(|line| line.split_once(' ')) {
            let Ok(group) = Group::from_str(name, false) else { continue };
            match result.parse() {
                Ok(seconds) => passed.insert(group, Duration::from_secs(seconds)),
                Err(_) => passed.remove(&group),
            };
        }
        Ok(passed)
    }

    /// Adds a run of a whole group. `time` is `None` if it has failed.
    pub(super) fn add(&self, group: Group, time: Option<Duration>) -> Result<()> {
        // Tests read pages and charts while they run, so they may have seen either state.
        if tree_hash(&self.root, &self.folder)? != self.tree {
            println!("files have changed during the run, so `{}` is not recorded", group.name());
            return Ok(());
        }

        let result = time.map_or_else(|| "failed".to_owned(), |time| time.as_secs().to_string());
        let line = format!("{} {result}\n", group.name());
        let file = self.file();
        let opened = File::options().create(true).append(true).open(&file);
        opened
            .and_then(|mut opened| opened.write_all(line.as_bytes()))
            .with_context(|| format!("write {}", file.display()))
    }
}

/// The hash that Git's tree would have if all files were committed now. It is the same before and
/// after that commit, and in every clone.
fn tree_hash(root: &Path, folder: &Path) -> Result<String> {
    // With an index of our own, what the user has staged stays as it is.
    let index = std::path::absolute(folder)?.join(format!("index-{}", std::process::id()));
    let git = |arguments: &[&str]| -> Result<String> {
        let mut command = Command::new("git");
        command.args(arguments).current_dir(root).env("GIT_INDEX_FILE", &index);
        let output = command.output().context("start git")?;
        let error = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "`git {}` failed: {}", arguments[0], error.trim());
        Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
    };

    git(&["add", "--all"])?;
    let hash = git(&["write-tree"]);
    fs::remove_file(&index).with_context(|| format!("remove {}", index.display()))?;
    hash
}

#[cfg(test)]
mod tests {
    use tempfile::TempDir;

    use super::*;

    const MINUTE: Option<Duration> = Some(Duration::from_mins(1));

    struct WorkTree {
        root: TempDir,
        records: TempDir,
    }

    impl WorkTree {
        fn new() -> Self {
            let tree = Self { root: TempDir::new().unwrap(), records: TempDir::new().unwrap() };
            let mut git = Command::new("git");
            assert!(
                git.args(["init", "--quiet"]).arg(tree.root.path()).status().unwrap().success()
            );
            tree.write(".gitignore", "/target");
            tree.write("page.md", "old");
            tree
        }

        fn write(&self, name: &str, text: &str) {
            fs::write(self.root.path().join(name), text).unwrap();
        }

        fn record(&self, kubernetes: &str) -> Record {
            Record::open(self.root.path(), self.records.path(), kubernetes).unwrap()
        }

        fn passed(&self, kubernetes: &str) -> Vec<Group> {
            self.record(kubernetes).passed().unwrap().into_keys().collect()
        }
    }

    #[test]
    fn a_pass_counts_only_for_the_same_files_and_kubernetes() {
        let tree = WorkTree::new();
        tree.record("1.34").add(Group::Smoke, MINUTE).unwrap();

        tree.write("target", "ignored");
        assert_eq!(tree.passed("1.34"), [Group::Smoke]);
        assert_eq!(tree.passed("1.31"), []);

        tree.write("page.md", "new");
        assert_eq!(tree.passed("1.34"), []);
        tree.write("page.md", "old");
        assert_eq!(tree.passed("1.34"), [Group::Smoke]);
        tree.write("untracked.rs", "");
        assert_eq!(tree.passed("1.34"), []);
    }

    #[test]
    fn the_last_run_of_a_group_counts() {
        let tree = WorkTree::new();
        let record = tree.record("1.34");
        record.add(Group::Smoke, MINUTE).unwrap();
        record.add(Group::Smoke, None).unwrap();
        record.add(Group::Keda, None).unwrap();
        record.add(Group::Keda, MINUTE).unwrap();

        assert_eq!(tree.passed("1.34"), [Group::Keda]);
    }

    #[test]
    fn a_run_during_an_edit_counts_for_neither_state() {
        let tree = WorkTree::new();
        let record = tree.record("1.34");
        tree.write("page.md", "new");
        record.add(Group::Smoke, MINUTE).unwrap();

        assert_eq!(tree.passed("1.34"), []);
        assert!(record.passed().unwrap().is_empty());
    }
}
