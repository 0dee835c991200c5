//! The flags of the Helm 3 and Helm 4 commands that run a post-renderer.
//!
//! One table covers both versions. Accepting the other version's flags is harmless: Helm rejects
//! them before it starts the post-renderer.

use std::{collections::BTreeMap, sync::LazyLock};

/// The command that declares a flag.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// A global flag, valid before and after any command.
    Root,
    Install,
    Upgrade,
    Template,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Arity {
    /// A boolean: `--flag` or `--flag=false`.
    Switch,
    /// `--flag=value` or `--flag value`.
    Value,
    /// `--flag` or `--flag=value`. The next argument is never its value.
    OptionalValue,
}

/// What a flag means to belay.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Meaning {
    /// Irrelevant, except that the flag and its value are not positional arguments.
    Nothing,
    /// Irrelevant, except that a value that is not an integer is an error. Helm first looks through
    /// its arguments for global flags alone, and ignores those that come after such an error.
    Integer,
    PostRenderer,
    Namespace,
    KubeContext,
    Kubeconfig,
    KubeApiserver,
    KubeToken,
    KubeCaFile,
    KubeAsUser,
    KubeAsGroup,
    KubeTlsServerName,
    KubeInsecureSkipTlsVerify,
    ServerSide,
    DryRun,
    /// `helm template` contacts the cluster.
    Validate,
    /// Helm sends a PUT instead of a patch.
    ForceReplace,
    /// Helm adopts objects of other releases.
    TakeOwnership,
    /// Helm rolls back a failed upgrade.
    RollbackOnFailure,
    /// Helm waits until the objects are ready.
    Wait,
    NoHooks,
    Timeout,
    ForceConflicts,
    IsUpgrade,
    OutputDir,
    GenerateName,
    NameTemplate,
}

/// One row of [`FLAGS`].
#[derive(Debug, Clone, Copy)]
pub struct Flag {
    /// The long name, without dashes.
    pub name: &'static str,
    pub short: Option<char>,
    pub arity: Arity,
    /// The commands that declare the flag.
    pub scopes: &'static [Scope],
    /// The major versions of Helm that declare the flag this way.
    pub majors: &'static [u8],
    /// If `--help` hides the flag, the reason.
    pub hidden_reason: Option<&'static str>,
    pub meaning: Meaning,
}

impl Flag {
    const fn new(name: &'static str, arity: Arity, scopes: &'static [Scope]) -> Self {
        let meaning = Meaning::Nothing;
        Self { name, short: None, arity, scopes, majors: &[3, 4], hidden_reason: None, meaning }
    }

    const fn short(self, short: char) -> Self {
        Self { short: Some(short), ..self }
    }

    const fn only_in(self, majors: &'static [u8]) -> Self {
        Self { majors, ..self }
    }

    const fn hidden(self, reason: &'static str) -> Self {
        Self { hidden_reason: Some(reason), ..self }
    }

    const fn means(self, meaning: Meaning) -> Self {
        Self { meaning, ..self }
    }

    /// Whether the flag is valid in this scope.
    pub(super) fn is_known_to(&self, scope: Scope) -> bool {
        self.scopes.contains(&Scope::Root) || self.scopes.contains(&scope)
    }
}

const fn switch(name: &'static str, scopes: &'static [Scope]) -> Flag {
    Flag::new(name, Arity::Switch, scopes)
}

const fn value(name: &'static str, scopes: &'static [Scope]) -> Flag {
    Flag::new(name, Arity::Value, scopes)
}

const fn optional(name: &'static str, scopes: &'static [Scope]) -> Flag {
    Flag::new(name, Arity::OptionalValue, scopes)
}

const ROOT: &[Scope] = &[Scope::Root];
const ALL: &[Scope] = &[Scope::Install, Scope::Upgrade, Scope::Template];
/// The commands that write to a cluster.
const APPLYING: &[Scope] = &[Scope::Install, Scope::Upgrade];
/// The commands that can generate the name of a release.
const NAMING: &[Scope] = &[Scope::Install, Scope::Template];
const UPGRADE: &[Scope] = &[Scope::Upgrade];
const TEMPLATE: &[Scope] = &[Scope::Template];

const HELM_3: &[u8] = &[3];
const HELM_4: &[u8] = &[4];

// The reasons why `--help` hides a flag.
const KLOG: &str = "a flag of the logging library, hidden so as not to pollute the help";
const RENAMED: &str = "deprecated: the name it had in Helm 3";
const NO_EFFECT: &str = "deprecated: without effect in `helm template`";

/// All flags. If two rows share a name and a scope, lookups return the first. Such rows must agree
/// on whether the next argument is the flag's value.
pub const FLAGS: &[Flag] = &[
    // Global flags.
    value("burst-limit", ROOT).means(Meaning::Integer),
    value("color", ROOT).only_in(HELM_4),
    value("colour", ROOT).only_in(HELM_4),
    value("content-cache", ROOT).only_in(HELM_4),
    switch("debug", ROOT),
    value("kube-apiserver", ROOT).means(Meaning::KubeApiserver),
    value("kube-as-group", ROOT).means(Meaning::KubeAsGroup),
    value("kube-as-user", ROOT).means(Meaning::KubeAsUser),
    value("kube-ca-file", ROOT).means(Meaning::KubeCaFile),
    value("kube-context", ROOT).means(Meaning::KubeContext),
    switch("kube-insecure-skip-tls-verify", ROOT).means(Meaning::KubeInsecureSkipTlsVerify),
    value("kube-tls-server-name", ROOT).means(Meaning::KubeTlsServerName),
    value("kube-token", ROOT).means(Meaning::KubeToken),
    value("kubeconfig", ROOT).means(Meaning::Kubeconfig),
    value("namespace", ROOT).short('n').means(Meaning::Namespace),
    value("qps", ROOT),
    value("registry-config", ROOT),
    value("repository-cache", ROOT),
    value("repository-config", ROOT),
    // Hidden global flags.
    switch("add-dir-header", ROOT).hidden(KLOG),
    switch("alsologtostderr", ROOT).hidden(KLOG),
    value("alsologtostderrthreshold", ROOT).hidden(KLOG),
    switch("legacy-stderr-threshold-behavior", ROOT).hidden(KLOG),
    value("log-backtrace-at", ROOT).hidden(KLOG),
    value("log-dir", ROOT).hidden(KLOG),
    value("log-file", ROOT).hidden(KLOG),
    value("log-file-max-size", ROOT).hidden(KLOG),
    switch("logtostderr", ROOT).hidden(KLOG),
    switch("one-output", ROOT).hidden(KLOG),
    switch("skip-headers", ROOT).hidden(KLOG),
    switch("skip-log-headers", ROOT).hidden(KLOG),
    value("stderrthreshold", ROOT).hidden(KLOG),
    value("v", ROOT).short('v').hidden(KLOG).means(Meaning::Integer),
    value("vmodule", ROOT).hidden(KLOG),
    // Flags of all three commands.
    value("ca-file", ALL),
    value("cert-file", ALL),
    switch("create-namespace", ALL),
    switch("dependency-update", ALL),
    value("description", ALL),
    switch("devel", ALL),
    switch("disable-openapi-validation", ALL),
    optional("dry-run", ALL).means(Meaning::DryRun),
    switch("enable-dns", ALL),
    switch("force", ALL).only_in(HELM_3).means(Meaning::ForceReplace),
    switch("force", ALL).only_in(HELM_4).hidden(RENAMED).means(Meaning::ForceReplace),
    switch("force-conflicts", ALL).only_in(HELM_4).means(Meaning::ForceConflicts),
    switch("force-replace", ALL).only_in(HELM_4).means(Meaning::ForceReplace),
    switch("help", ALL).short('h'),
    switch("insecure-skip-tls-verify", ALL),
    value("key-file", ALL),
    value("keyring", ALL),
    value("labels", ALL).short('l'),
    switch("no-hooks", ALL).means(Meaning::NoHooks),
    switch("pass-credentials", ALL),
    switch("pass-credentials-all", ALL),
    value("password", ALL),
    switch("plain-http", ALL),
    value("post-renderer", ALL).means(Meaning::PostRenderer),
    value("post-renderer-args", ALL),
    value("repo", ALL),
    switch("atomic", ALL).only_in(HELM_3).means(Meaning::RollbackOnFailure),
    switch("atomic", ALL).only_in(HELM_4).hidden(RENAMED).means(Meaning::RollbackOnFailure),
    switch("rollback-on-failure", ALL).only_in(HELM_4).means(Meaning::RollbackOnFailure),
    value("set", ALL),
    value("set-file", ALL),
    value("set-json", ALL),
    value("set-literal", ALL),
    value("set-string", ALL),
    switch("skip-crds", ALL),
    switch("skip-schema-validation", ALL),
    switch("take-ownership", ALL).means(Meaning::TakeOwnership),
    value("timeout", ALL).means(Meaning::Timeout),
    value("username", ALL),
    value("values", ALL).short('f'),
    switch("verify", ALL),
    value("version", ALL),
    optional("wait", ALL).only_in(HELM_4).means(Meaning::Wait),
    switch("wait", ALL).only_in(HELM_3).means(Meaning::Wait),
    switch("wait-for-jobs", ALL),
    // Flags of only some commands.
    switch("hide-notes", APPLYING),
    switch("hide-notes", TEMPLATE).only_in(HELM_3),
    switch("hide-notes", TEMPLATE).only_in(HELM_4).hidden(NO_EFFECT),
    switch("render-subchart-notes", APPLYING),
    switch("render-subchart-notes", TEMPLATE).only_in(HELM_3),
    switch("render-subchart-notes", TEMPLATE).only_in(HELM_4).hidden(NO_EFFECT),
    switch("hide-secret", APPLYING),
    value("output", APPLYING).short('o'),
    switch("generate-name", NAMING).short('g').means(Meaning::GenerateName),
    value("name-template", NAMING).means(Meaning::NameTemplate),
    switch("replace", NAMING),
    switch("server-side", NAMING).only_in(HELM_4).means(Meaning::ServerSide),
    value("server-side", UPGRADE).only_in(HELM_4).means(Meaning::ServerSide),
    switch("cleanup-on-fail", UPGRADE),
    value("history-max", UPGRADE),
    switch("install", UPGRADE).short('i'),
    switch("recreate-pods", UPGRADE)
        .only_in(HELM_3)
        .hidden("deprecated: no longer worked on, gone in Helm 4"),
    switch("reset-then-reuse-values", UPGRADE),
    switch("reset-values", UPGRADE),
    switch("reuse-values", UPGRADE),
    value("api-versions", TEMPLATE).short('a'),
    switch("include-crds", TEMPLATE),
    switch("is-upgrade", TEMPLATE).means(Meaning::IsUpgrade),
    value("kube-version", TEMPLATE),
    value("output-dir", TEMPLATE).means(Meaning::OutputDir),
    switch("release-name", TEMPLATE),
    value("show-only", TEMPLATE).short('s'),
    switch("skip-tests", TEMPLATE),
    switch("validate", TEMPLATE).only_in(HELM_3).means(Meaning::Validate),
    switch("validate", TEMPLATE)
        .only_in(HELM_4)
        .hidden("deprecated: --dry-run=server says it in Helm 4")
        .means(Meaning::Validate),
];

/// The four things that a flag can be if [`FLAGS`] lacks it: a switch or a flag with a value, and
/// either of a command or global. Their name is only a placeholder, because [`LearnedFlags`] has
/// the real one.
pub(super) static UNKNOWN_FLAG_KINDS: [Flag; 4] =
    [switch("new", ALL), value("new", ALL), switch("new", ROOT), value("new", ROOT)];

/// Flags that [`FLAGS`] lacks, and what they are assumed to be. The names include their dashes.
pub(super) type LearnedFlags = BTreeMap<String, &'static Flag>;

/// Looks up a flag by its long name.
pub fn find_long(name: &str, scope: Scope) -> Option<&'static Flag> {
    FLAGS.iter().find(|flag| flag.name == name && flag.is_known_to(scope))
}

/// Looks up a flag by its short name.
pub fn find_short(name: u8, scope: Scope) -> Option<&'static Flag> {
    // Indexed by the letter, because this may run for every letter of the command line.
    static BY_LETTER: LazyLock<Vec<Vec<&Flag>>> = LazyLock::new(|| {
        let mut by_letter = vec![Vec::new(); 256];
        for flag in FLAGS {
            if let Some(letter) = flag.short {
                by_letter[letter as usize].push(flag);
            }
        }
        by_letter
    });
    BY_LETTER[usize::from(name)].iter().find(|flag| flag.is_known_to(scope)).copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    const SCOPES: [Scope; 4] = [Scope::Root, Scope::Install, Scope::Upgrade, Scope::Template];

    #[test]
    fn rows_of_one_name_agree_on_whether_the_next_word_is_their_value() {
        for (index, flag) in FLAGS.iter().enumerate() {
            for other in &FLAGS[index + 1..] {
                let share_a_scope = SCOPES
                    .iter()
                    .any(|scope| flag.is_known_to(*scope) && other.is_known_to(*scope));
                if !share_a_scope || flag.name != other.name {
                    let same_short = flag.short.is_some() && flag.short == other.short;
                    assert!(!share_a_scope || !same_short, "{flag:?} {other:?}");
                    continue;
                }
                let taking = [flag, other].map(|flag| flag.arity == Arity::Value);
                assert_eq!(taking[0], taking[1], "{}", flag.name);
                assert_eq!(flag.meaning, other.meaning, "{}", flag.name);
                let both = flag.majors.iter().any(|major| other.majors.contains(major));
                assert!(!both, "{} twice in one Helm", flag.name);
            }
        }
    }

    #[test]
    fn every_row_can_be_found_by_its_names() {
        for flag in FLAGS {
            for scope in flag.scopes {
                assert_eq!(find_long(flag.name, *scope).unwrap().name, flag.name);
                if let Some(name) = flag.short {
                    assert_eq!(find_short(name as u8, *scope).unwrap().name, flag.name);
                }
            }
        }
        assert!(find_long("install", Scope::Install).is_none(), "a flag of upgrade alone");
        assert!(find_long("values", Scope::Root).is_none(), "not one of Helm itself");
        assert!(find_long("namespace", Scope::Template).is_some(), "one of Helm itself");
    }
}
