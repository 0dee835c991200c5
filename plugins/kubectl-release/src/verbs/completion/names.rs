//! Works out which kind of name is being completed, and lists the existing ones.

use std::collections::{BTreeMap, BTreeSet};

use clap::{Arg, CommandFactory as _};
use k8s_openapi::api::core::v1::Namespace;
use kube::{ResourceExt, api::ListParams};

use super::Candidate;
use crate::{
    Cluster,
    cli::{Cli, cluster},
    connect::KubeconfigEntry,
    facts::history,
    read::{Parts, api::kind_of, fleet::Depth},
};

/// A kind of name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum NameKind {
    /// An entry of the kubeconfig.
    Config(KubeconfigEntry),
    Namespace,
    Target,
    /// A Release of this target.
    Release(String),
    /// A tag of this target.
    Tag(String),
    /// A field manager of this target's workload.
    Manager(String),
}

/// The name being completed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Wanted {
    pub(super) kind: NameKind,
    /// The part typed so far.
    pub(super) typed: String,
    /// What precedes the name in the same word, such as `--context=`.
    pub(super) flag_prefix: String,
}

/// All flags, by their long and short spellings.
struct Flags(BTreeMap<String, Arg>);

impl Flags {
    fn read() -> Self {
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
        let takes_next_word =
            |arg: &Arg| arg.get_action().takes_values() && !arg.is_require_equals_set();
        self.0.get(flag).is_some_and(takes_next_word)
    }

    /// Whether the flag selects the cluster, the user or the namespace.
    fn is_of_cluster(&self, flag: &str) -> bool {
        self.0.get(flag).is_some_and(|arg| arg.get_help_heading() == Some(cluster::HEADING))
    }
}

/// Returns the kind of name that follows `before`, if it comes from the cluster or the kubeconfig.
pub(super) fn wanted(before: &[String], current: &str) -> Option<Wanted> {
    let flags = Flags::read();
    let positional = positional(before, &flags);
    let target = positional.get(1).cloned();
    let verb = positional.first().map(String::as_str);
    let wanted = |kind: Option<NameKind>, typed: &str, flag_prefix: &str| {
        kind.map(|kind| Wanted {
            kind,
            typed: typed.to_owned(),
            flag_prefix: flag_prefix.to_owned(),
        })
    };

    if let Some(flag) = before.last().filter(|flag| flags.takes_value(flag)) {
        return wanted(kind_after_flag(flag, target), current, "");
    }
    if current.starts_with('-') {
        let (flag, typed) = current.split_once('=')?;
        return wanted(kind_after_flag(flag, target), typed, &format!("{flag}="));
    }

    let kind = match (verb?, positional.len()) {
        ("rollback" | "undo", _)
        | (
            "status" | "get" | "ls" | "history" | "hist" | "hold" | "resume" | "adopt" | "leave"
            | "approve" | "reject" | "owners" | "who" | "why" | "doctor",
            1,
        ) => Some(NameKind::Target),
        ("hold", 2) => target.map(NameKind::Tag),
        _ => None,
    };
    wanted(kind, current, "")
}

fn kind_after_flag(flag: &str, target: Option<String>) -> Option<NameKind> {
    match flag {
        "--context" => Some(NameKind::Config(KubeconfigEntry::Context)),
        "--cluster" => Some(NameKind::Config(KubeconfigEntry::Cluster)),
        "--user" => Some(NameKind::Config(KubeconfigEntry::User)),
        "-n" | "--namespace" => Some(NameKind::Namespace),
        "--to" | "--diff" => target.map(NameKind::Release),
        "--allow" => target.map(NameKind::Tag),
        "--expect" => target.map(NameKind::Manager),
        _ => None,
    }
}

/// Returns the words that are neither flags nor their values.
fn positional(words: &[String], flags: &Flags) -> Vec<String> {
    let mut positional = Vec::new();
    let mut is_value = false;
    for word in words {
        if std::mem::take(&mut is_value) {
            continue;
        }
        if word.starts_with('-') && word.len() > 1 {
            is_value = flags.takes_value(word);
        } else {
            positional.push(word.clone());
        }
    }
    positional
}

/// Returns the connection flags with their values.
pub(super) fn cluster_flags(words: &[String]) -> Vec<String> {
    let flags = Flags::read();
    let mut selected = Vec::new();
    let mut words = words.iter();
    while let Some(word) = words.next() {
        let flag = word.split_once('=').map_or(word.as_str(), |(flag, _)| flag);
        if !flags.is_of_cluster(flag) {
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
pub(super) async fn find(wanted: &Wanted, cluster: Cluster) -> Vec<Candidate> {
    match &wanted.kind {
        NameKind::Config(_) => Vec::new(),
        NameKind::Namespace => namespaces(&cluster).await,
        NameKind::Target => targets(&cluster).await,
        NameKind::Release(target) => releases(&cluster, target, |entry| entry.name).await,
        NameKind::Tag(target) => releases(&cluster, target, |entry| entry.tag).await,
        NameKind::Manager(target) => managers(&cluster, target).await,
    }
}

async fn namespaces(cluster: &Cluster) -> Vec<Candidate> {
    let listed = cluster.list(&kind_of::<Namespace>(), None, &ListParams::default()).await;
    listed.unwrap_or_default().iter().map(ResourceExt::name_any).map(Candidate::bare).collect()
}

async fn targets(cluster: &Cluster) -> Vec<Candidate> {
    let listed = cluster.fleet(Some(&cluster.namespace), None, Depth::Target, None).await;

    let mut candidates = Vec::new();
    for member in listed.map(|fleet| fleet.members).unwrap_or_default() {
        let target = &member.target.value;
        let image =
            target.status.as_ref().and_then(|status| status.current.as_ref()?.image.clone());
        candidates.push(Candidate { value: target.name_any(), description: image });
    }
    candidates
}

/// Lists a target's Releases. `value` chooses the word that stands for each.
async fn releases(
    cluster: &Cluster,
    target: &str,
    value: fn(history::Entry) -> String,
) -> Vec<Candidate> {
    let parts = Parts { releases: true, ..Parts::default() };
    let snapshot = cluster.snapshot(&cluster.namespace, target, parts).await;
    let releases: Vec<_> = snapshot.releases.values().collect();

    let mut candidates = Vec::new();
    for entry in history::entries(&releases, &[]) {
        let description = Some(format!("{}, {}", entry.image, entry.word));
        candidates.push(Candidate { value: value(entry), description });
    }
    candidates
}

async fn managers(cluster: &Cluster, target: &str) -> Vec<Candidate> {
    let snapshot = cluster.snapshot(&cluster.namespace, target, Parts::default()).await;
    let entries = snapshot.workload().map(ResourceExt::managed_fields).unwrap_or_default();
    let names: BTreeSet<_> = entries.iter().filter_map(|entry| entry.manager.clone()).collect();
    names.into_iter().map(Candidate::bare).collect()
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
    #[case("-n shop status", "", Some((NameKind::Target, "", "")))]
    #[case("status web", "", None)]
    #[case("rollback web", "", Some((NameKind::Target, "", "")))]
    #[case("rollback web --to", "web-", Some((NameKind::Release("web".to_owned()), "web-", "")))]
    #[case("rollback web", "--to=w", Some((NameKind::Release("web".to_owned()), "w", "--to=")))]
    #[case("hold web", "1", Some((NameKind::Tag("web".to_owned()), "1", "")))]
    #[case("status -n", "sh", Some((NameKind::Namespace, "sh", "")))]
    #[case("status", "--context=p", Some((NameKind::Config(KubeconfigEntry::Context), "p", "--context=")))]
    #[case("status --cluster", "b", Some((NameKind::Config(KubeconfigEntry::Cluster), "b", "")))]
    #[case("status --user", "", Some((NameKind::Config(KubeconfigEntry::User), "", "")))]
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
        let expected = expected.map(|(kind, typed, flag_prefix)| Wanted {
            kind,
            typed: typed.to_owned(),
            flag_prefix: flag_prefix.to_owned(),
        });
        assert_eq!(wanted(&words(before), current), expected);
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
