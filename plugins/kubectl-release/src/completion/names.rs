//! Works out which kind of name is being completed, and lists the existing ones.

use std::collections::{BTreeMap, BTreeSet};

use belay_api::target::Gate;
use belay_engine::history::last_activation;
use belay_plugin_core::{
    Cluster,
    cli::cluster,
    connect::KubeconfigEntry,
    facts::history,
    read::{SnapshotParts, api::api_resource, fleet::Depth},
};
use clap::{Arg, CommandFactory as _, ValueHint};
use k8s_openapi::api::core::v1::Namespace;
use kube::{ResourceExt, api::ListParams};

use super::Completion;
use crate::cli::Cli;

/// A kind of name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum NameKind {
    /// An entry of the kubeconfig.
    Kubeconfig(KubeconfigEntry),
    Namespace,
    Target,
    /// A Release of this target, by its tag or its name.
    Release(String),
    /// A Release that this target could roll back to, by its tag or its name.
    Destination(String),
    /// A tag of this target.
    Tag(String),
    /// A newer version of this target that the operator has seen.
    Candidate(String),
    /// A field manager of this target's workload.
    Manager(String),
}

/// The name being completed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct PartialName {
    pub(super) kind: NameKind,
    /// The part typed so far.
    pub(super) typed: String,
    /// What precedes the name in the same word, such as `--context=`.
    pub(super) flag_prefix: String,
}

/// All flags, by their long and short spellings.
struct Flags(BTreeMap<String, Arg>);

impl Flags {
    fn collect() -> Self {
        let root = Cli::command();
        let commands = std::iter::once(&root).chain(root.get_subcommands());
        let mut flags = BTreeMap::new();
        for arg in commands.flat_map(clap::Command::get_arguments) {
            let long = arg.get_long().map(|long| format!("--{long}"));
            let short = arg.get_short().map(|short| format!("-{short}"));
            flags.extend(long.into_iter().chain(short).map(|flag| (flag, arg.clone())));
        }
        Self(flags)
    }

    /// Whether the flag consumes the next word, which would otherwise look like a positional
    /// argument.
    fn takes_value(&self, flag: &str) -> bool {
        let Some(arg) = self.0.get(flag) else { return false };
        arg.get_action().takes_values() && !arg.is_require_equals_set()
    }

    /// Whether the flag selects the cluster, the user or the namespace.
    fn selects_cluster(&self, flag: &str) -> bool {
        self.0.get(flag).is_some_and(|arg| arg.get_help_heading() == Some(cluster::HEADING))
    }
}

impl PartialName {
    /// Works out what `current` names, given the words `before` it. Returns `None` unless that is
    /// a name from the cluster or the kubeconfig.
    pub(super) fn parse(before: &[String], current: &str) -> Option<Self> {
        let flags = Flags::collect();
        let positional = positional_words(before, &flags);
        // The first positional word is the verb, and the second is the target.
        let target = positional.get(1).cloned();

        let kind = match before.last() {
            // The word is the value of the flag before it, as in `--context pro`.
            Some(flag) if flags.takes_value(flag) => kind_after_flag(flag, target)?,
            // The word holds both the flag and its value, as in `--context=pro`.
            _ if current.starts_with('-') => {
                let (flag, typed) = current.split_once('=')?;
                let kind = kind_after_flag(flag, target)?;
                return Some(Self {
                    kind,
                    typed: typed.to_owned(),
                    flag_prefix: format!("{flag}="),
                });
            }
            _ => kind_after_positional(&positional)?,
        };
        Some(Self { kind, typed: current.to_owned(), flag_prefix: String::new() })
    }
}

/// Returns the kind of name that follows these positional words, of which the first is the verb.
fn kind_after_positional(words: &[String]) -> Option<NameKind> {
    let (verb, arguments) = words.split_first()?;
    // The user may have typed an alias, such as `undo` for `rollback`.
    let command = Cli::command();
    match (command.find_subcommand(verb)?.get_name(), arguments) {
        // Each word after these two is a target. For other verbs, only the first word is one.
        ("rollback" | "leave", _)
        | (
            "status" | "history" | "hold" | "resume" | "adopt" | "approve" | "reject" | "deploy"
            | "owners" | "why" | "doctor",
            [],
        ) => Some(NameKind::Target),
        ("hold", [target]) => Some(NameKind::Tag(target.clone())),
        ("deploy" | "approve" | "reject", [target]) => Some(NameKind::Candidate(target.clone())),
        _ => None,
    }
}

fn kind_after_flag(flag: &str, target: Option<String>) -> Option<NameKind> {
    match flag {
        "--context" => Some(NameKind::Kubeconfig(KubeconfigEntry::Context)),
        "--cluster" => Some(NameKind::Kubeconfig(KubeconfigEntry::Cluster)),
        "--user" => Some(NameKind::Kubeconfig(KubeconfigEntry::User)),
        "-n" | "--namespace" => Some(NameKind::Namespace),
        "--to" => target.map(NameKind::Destination),
        "--diff" => target.map(NameKind::Release),
        "--allow" => target.map(NameKind::Tag),
        "--expect" => target.map(NameKind::Manager),
        _ => None,
    }
}

/// Whether the word that follows this one is a path.
pub(super) fn takes_path(flag: &str) -> bool {
    Flags::collect().0.get(flag).is_some_and(|arg| arg.get_value_hint() == ValueHint::AnyPath)
}

/// Returns the words that are neither flags nor their values.
fn positional_words(words: &[String], flags: &Flags) -> Vec<String> {
    let mut positional = Vec::new();
    let mut words = words.iter();
    while let Some(word) = words.next() {
        let is_flag = word.starts_with('-') && word.len() > 1;
        if !is_flag {
            positional.push(word.clone());
        } else if flags.takes_value(word) {
            words.next();
        }
    }
    positional
}

/// Returns the connection flags with their values.
pub(super) fn cluster_flags(words: &[String]) -> Vec<String> {
    let flags = Flags::collect();
    let mut selected = Vec::new();
    let mut words = words.iter();
    while let Some(word) = words.next() {
        let flag = word.split_once('=').map_or(word.as_str(), |(flag, _)| flag);
        if !flags.selects_cluster(flag) {
            continue;
        }
        if flag == word && flags.takes_value(flag) {
            // The last flag may have no value yet.
            let Some(value) = words.next() else { continue };
            selected.extend([word.clone(), value.clone()]);
        } else {
            selected.push(word.clone());
        }
    }
    selected
}

/// Lists the existing names, or none if they cannot be read.
pub(super) async fn list(kind: &NameKind, cluster: &Cluster) -> Vec<Completion> {
    match kind {
        // The caller reads these from the kubeconfig, before it connects to a cluster.
        NameKind::Kubeconfig(_) => Vec::new(),
        NameKind::Namespace => list_namespaces(cluster).await,
        NameKind::Target => list_targets(cluster).await,
        NameKind::Release(target) | NameKind::Destination(target) | NameKind::Tag(target) => {
            list_releases(cluster, target, kind).await
        }
        NameKind::Candidate(target) => list_candidates(cluster, target).await,
        NameKind::Manager(target) => list_managers(cluster, target).await,
    }
}

async fn list_namespaces(cluster: &Cluster) -> Vec<Completion> {
    let listed = cluster.list(&api_resource::<Namespace>(), None, &ListParams::default()).await;
    listed
        .unwrap_or_default()
        .iter()
        .map(ResourceExt::name_any)
        .map(Completion::without_description)
        .collect()
}

async fn list_targets(cluster: &Cluster) -> Vec<Completion> {
    let selector = None;
    let prefix_flag = None;
    let fleet =
        cluster.read_fleet(Some(&cluster.namespace), selector, Depth::Target, prefix_flag).await;

    let mut candidates = Vec::new();
    for listed in fleet.map(|fleet| fleet.targets).unwrap_or_default() {
        let target = &listed.target.value;
        let image =
            target.status.as_ref().and_then(|status| status.current.as_ref()?.image.clone());
        candidates.push(Completion { value: target.name_any(), description: image });
    }
    candidates
}

async fn list_releases(cluster: &Cluster, target: &str, kind: &NameKind) -> Vec<Completion> {
    let parts = SnapshotParts { releases: true, ..SnapshotParts::default() };
    let snapshot = cluster.read_snapshot(&cluster.namespace, target, parts).await;
    let mut releases: Vec<_> = snapshot.releases.values().collect();

    // A workload that Belay follows cannot roll back to a Release that has never been active. A
    // target that a pipeline deploys can.
    let is_followed = snapshot.target().is_some();
    if matches!(kind, NameKind::Destination(_)) && is_followed {
        releases.retain(|release| last_activation(release).is_some());
    }

    let mut candidates = Vec::new();
    for entry in history::entries(&releases, &[]) {
        let description = Some(format!("{}, {}", entry.image, entry.status));
        candidates.push(Completion { value: entry.tag, description: description.clone() });
        if !matches!(kind, NameKind::Tag(_)) {
            candidates.push(Completion { value: entry.name, description });
        }
    }
    candidates
}

async fn list_candidates(cluster: &Cluster, target: &str) -> Vec<Completion> {
    let snapshot =
        cluster.read_snapshot(&cluster.namespace, target, SnapshotParts::default()).await;
    let candidates = snapshot.status().into_iter().flat_map(|status| &status.candidates);
    candidates
        .filter(|candidate| candidate.known_gate() != Some(Gate::Lower))
        .map(|candidate| Completion {
            value: candidate.tag.clone(),
            description: candidate.message.clone(),
        })
        .collect()
}

async fn list_managers(cluster: &Cluster, target: &str) -> Vec<Completion> {
    let snapshot =
        cluster.read_snapshot(&cluster.namespace, target, SnapshotParts::default()).await;
    let entries = snapshot.workload().map(ResourceExt::managed_fields).unwrap_or_default();
    let names: BTreeSet<_> = entries.iter().filter_map(|entry| entry.manager.clone()).collect();
    names.into_iter().map(Completion::without_description).collect()
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    fn words(text: &str) -> Vec<String> {
        text.split(' ').filter(|word| !word.is_empty()).map(str::to_owned).collect()
    }

    #[rstest]
    #[case("status", "we", Some((NameKind::Target, "we", "")))]
    #[case("ls", "", Some((NameKind::Target, "", "")))]
    #[case("undo web", "", Some((NameKind::Target, "", "")))]
    #[case("suspend", "w", Some((NameKind::Target, "w", "")))]
    #[case("freeze web", "1", Some((NameKind::Tag("web".to_owned()), "1", "")))]
    #[case("-n shop status", "", Some((NameKind::Target, "", "")))]
    #[case("status web", "", None)]
    #[case("rollback web", "", Some((NameKind::Target, "", "")))]
    #[case("rollback web --to", "web-", Some((NameKind::Destination("web".into()), "web-", "")))]
    #[case("rollback web", "--to=w", Some((NameKind::Destination("web".into()), "w", "--to=")))]
    #[case("history web", "--diff=w", Some((NameKind::Release("web".to_owned()), "w", "--diff=")))]
    #[case("hold web", "1", Some((NameKind::Tag("web".to_owned()), "1", "")))]
    #[case("deploy web", "1", Some((NameKind::Candidate("web".to_owned()), "1", "")))]
    #[case("status -n", "sh", Some((NameKind::Namespace, "sh", "")))]
    #[case(
        "status",
        "--context=p",
        Some((NameKind::Kubeconfig(KubeconfigEntry::Context), "p", "--context="))
    )]
    #[case("status --cluster", "b", Some((NameKind::Kubeconfig(KubeconfigEntry::Cluster), "b", "")))]
    #[case("status --user", "", Some((NameKind::Kubeconfig(KubeconfigEntry::User), "", "")))]
    #[case("--proxy-url http://p status", "w", Some((NameKind::Target, "w", "")))]
    #[case("-v=3 --dry-run=server rollback", "w", Some((NameKind::Target, "w", "")))]
    #[case("status -o", "", None)]
    #[case("", "st", None)]
    #[case("version", "", None)]
    fn preceding_words_decide_the_kind_of_name(
        #[case] before: &str,
        #[case] current: &str,
        #[case] expected: Option<(NameKind, &str, &str)>,
    ) {
        let expected = expected.map(|(kind, typed, flag_prefix)| PartialName {
            kind,
            typed: typed.to_owned(),
            flag_prefix: flag_prefix.to_owned(),
        });
        assert_eq!(PartialName::parse(&words(before), current), expected);
    }

    #[test]
    fn flags_about_the_cluster_are_kept() {
        let before =
            words("status web -n shop --color never --context=x --insecure-skip-tls-verify");
        assert_eq!(
            cluster_flags(&before),
            ["-n", "shop", "--context=x", "--insecure-skip-tls-verify"]
        );
    }
}
