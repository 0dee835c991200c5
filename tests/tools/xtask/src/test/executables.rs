//! Finds the test executables of some groups, and builds only those.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
};

use anyhow::{Context as _, Result, ensure};
use belay_components::FETCHER_FEATURE;
use serde::Deserialize;

use super::Group;
use crate::cargo::{Cargo, Profile, Target};

/// A test executable that has been built.
#[derive(Debug)]
pub(super) struct TestBinary {
    /// Folder and target, such as `tests/suite:testbed`.
    pub(super) name: String,
    pub(super) executable: PathBuf,
    /// The package's folder. Like cargo, xtask runs tests there.
    pub(super) folder: PathBuf,
    /// The executable's own group, followed by those that single tests ask for. It is never empty.
    pub(super) groups: Vec<Group>,
}

#[derive(Deserialize)]
struct Workspace {
    packages: Vec<Package>,
}

#[derive(Deserialize)]
struct Package {
    manifest_path: PathBuf,
    targets: Vec<Target>,
    metadata: Option<Metadata>,
}

#[derive(Deserialize)]
struct Metadata {
    #[serde(default)]
    groups: BTreeMap<String, Vec<Group>>,
}

impl Package {
    /// The groups that a target has tests of. A program without tests has none.
    fn groups(&self, target: &Target) -> Result<&[Group]> {
        if target.kind != ["test"] {
            return Ok(if target.test { &[Group::Units] } else { &[] });
        }

        let listed = self.metadata.as_ref().and_then(|metadata| metadata.groups.get(&target.name));
        let groups = match listed {
            Some(groups) if !groups.is_empty() => groups.as_slice(),
            _ => &[Group::Units],
        };
        ensure!(
            target.test == (groups[0] == Group::Units),
            "cannot tell the group of the test {} in {}: outside `units`, give it both \
             `test = false` and a line in [package.metadata.groups]",
            target.name,
            self.manifest_path.display()
        );
        Ok(groups)
    }
}

/// Builds the executables that have tests of these groups, and the programs that they start.
pub(super) fn build(cargo: &Cargo, wanted: &[Group]) -> Result<Vec<TestBinary>> {
    let workspace: Workspace = cargo.metadata()?;
    let mut chosen = BTreeMap::new();
    for package in &workspace.packages {
        for target in &package.targets {
            let groups = package.groups(target)?;
            if groups.iter().any(|group| wanted.contains(group)) {
                chosen.insert(&target.src_path, (package, target, groups));
            }
        }
    }

    let mut artifacts = Vec::new();
    // This needs a call of its own, because cargo ignores `--test NAME` beside `--tests`.
    if wanted.contains(&Group::Units) {
        artifacts.extend(cargo.build(Profile::Debug, &["build", "--tests"])?);
    }

    let programs: BTreeSet<_> = wanted.iter().flat_map(|group| group.programs()).collect();
    let mut arguments = vec!["build"];
    arguments.extend(programs.into_iter().flat_map(|program| ["--bin", program]));
    arguments.extend(wanted.contains(&Group::Fetch).then_some(FETCHER_FEATURE));
    for (_, target, _) in chosen.values() {
        if target.kind == ["test"] {
            arguments.extend(["--test", &target.name]);
        }
    }
    if arguments != ["build"] {
        artifacts.extend(cargo.build(Profile::Debug, &arguments)?);
    }
    artifacts.retain(|artifact| artifact.profile.test);

    let mut binaries = Vec::new();
    for (source, (package, target, groups)) in chosen {
        let folder = package.manifest_path.parent().context("a manifest has no folder")?;
        let place = folder.strip_prefix(cargo.root()).unwrap_or(folder).display();
        let name = match target.kind.first().map(String::as_str) {
            Some("test") => format!("{place}:{}", target.name),
            Some("bin") => format!("{place}:bin:{}", target.name),
            _ => format!("{place}:lib"),
        };
        let artifact = artifacts.iter().find(|artifact| artifact.target.src_path == *source);
        let executable = artifact
            .and_then(|artifact| artifact.executable.clone())
            .with_context(|| format!("cargo built no executable for {name}"))?;
        binaries.push(TestBinary {
            name,
            executable,
            folder: folder.into(),
            groups: groups.into(),
        });
    }
    Ok(binaries)
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::{Value, json};

    use super::*;

    fn groups(kind: &str, test: bool, listed: &Value) -> Result<Vec<Group>> {
        let package: Package = serde_json::from_value(json!({
            "manifest_path": "Cargo.toml",
            "targets": [{ "name": "a", "kind": [kind], "src_path": "a.rs", "test": test }],
            "metadata": { "groups": listed },
        }))?;
        Ok(package.groups(&package.targets[0])?.to_vec())
    }

    #[rstest]
    #[case::library("lib", true, json!({}), &[Group::Units])]
    #[case::program_named_like_a_test("bin", false, json!({ "a": ["demo"] }), &[])]
    #[case::plain("test", true, json!({}), &[Group::Units])]
    #[case::opt_in("test", false, json!({ "a": ["post-renderer", "pod"] }), &[Group::PostRenderer, Group::Pod])]
    fn a_manifest_gives_the_groups(
        #[case] kind: &str,
        #[case] test: bool,
        #[case] listed: Value,
        #[case] expected: &[Group],
    ) {
        assert_eq!(groups(kind, test, &listed).unwrap(), expected);
    }

    #[rstest]
    #[case::unlisted(false, json!({}))]
    #[case::empty(false, json!({ "a": [] }))]
    #[case::misspelt(false, json!({ "a": ["opertor"] }))]
    #[case::needs_servers_in_cargo_test(true, json!({ "a": ["operator"] }))]
    fn an_unclear_group_is_an_error(#[case] test: bool, #[case] listed: Value) {
        groups("test", test, &listed).unwrap_err();
    }
}
