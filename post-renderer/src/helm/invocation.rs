//! A parsed Helm command line.

use std::path::{Path, PathBuf};

use crate::helm::{KubeFlags, ask::ask};

/// Helm's subcommand.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Command {
    Install,
    Upgrade,
    Template,
    /// Another built-in command, as typed. None of these runs a post-renderer.
    Other(String),
    /// A plugin's command, or no command. The word is not stored: it might be the secret value of
    /// an unknown flag.
    #[default]
    PluginOrNone,
}

/// The value of `--server-side`, for Helm and for belay. With `auto`, Helm applies the same way as
/// for the previous revision.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum ServerSide {
    /// Detect it.
    Auto,
    /// Server-side apply.
    True,
    /// Client-side apply.
    False,
}

/// The effective value of `--dry-run`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DryRun {
    /// Helm writes nothing and may not contact the cluster.
    Client,
    /// Helm writes nothing but contacts the cluster.
    Server,
    /// Explicitly not a dry run.
    None,
}

/// Why an [`Invocation`] may be incomplete. Displays as part of a sentence about Helm's command
/// line.
///
/// It holds positions, counts and known flag names, but never an argument, which might be a token.
/// Positions start at 1, after `helm` itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ParseProblem {
    /// A flag that is not known for Helm 3 or Helm 4.
    #[error("argument {argument} is a flag that is not known here")]
    UnknownFlag { argument: usize },
    #[error("--{flag} lacks its value")]
    MissingValue { flag: &'static str },
    /// A malformed flag, such as `--=x`.
    #[error("argument {argument} is not a flag")]
    Syntax { argument: usize },
    #[error("--{flag} has a value that Helm would refuse")]
    Value { flag: &'static str },
    /// The wrong number of positional arguments for the command.
    #[error("{count} of the arguments are neither flags nor values of flags")]
    Names { count: usize },
    /// Both a release name and a flag that generates one.
    #[error("the release has a name, but a flag asks to generate one")]
    NamedTwice,
    #[error("an argument is not UTF-8 text")]
    Encoding,
    #[error("its command runs no post-renderer")]
    Command,
}

impl ParseProblem {
    /// Formats the problem as a whole sentence, with advice if there is any.
    pub fn explain(self) -> String {
        let advice = match self {
            Self::UnknownFlag { .. } => " (write it as --FLAG=VALUE, or a switch as --FLAG=true)",
            _ => "",
        };
        format!("Helm's command line could not be understood in full: {self}{advice}")
    }

    /// Whether the positional arguments can no longer be identified.
    pub(super) fn hides_names(self) -> bool {
        !matches!(self, Self::Value { .. } | Self::Encoding)
    }
}

/// A parsed Helm command line.
///
/// `None` and `false` mean that the flag is unset, so Helm falls back to its environment and
/// defaults. An empty value is also unset, but overrides the variable: `-n ""` selects the
/// kubeconfig's namespace even if `HELM_NAMESPACE` is set. See [`Invocation::given_flags`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Invocation {
    pub command: Command,
    /// Set if an argument was not understood. The other fields are still correct, but may be
    /// incomplete.
    pub problem: Option<ParseProblem>,
    /// The release name. `None` with `--generate-name` or `--name-template`, for
    /// `helm template CHART`, and if a [`ParseProblem`] makes the positional arguments ambiguous.
    pub release: Option<String>,
    /// The connection flags, without duplicate groups. Paths are absolute after
    /// [`Invocation::resolve`].
    pub kube: KubeFlags,
    /// The long names of the connection flags that appeared, in order. Each overrides its
    /// environment variable, even with an empty or `false` value.
    pub given_flags: Vec<&'static str>,
    /// The given flags that Helm found by accident in another argument. Helm's first pass does not
    /// know the command's flags, so `--post-renderer-args -n` and `-fnope.yaml` set the namespace.
    /// The forms `--post-renderer-args=-n` and `--values=nope.yaml` do not.
    pub accidental_flags: Vec<&'static str>,
    /// `--server-side`. Also `None` for a value that Helm rejects.
    pub server_side: Option<ServerSide>,
    /// `--dry-run`. `helm template` is always a dry run, so there `--validate` and Helm 3's
    /// `--dry-run=none` give [`DryRun::Server`].
    pub dry_run: Option<DryRun>,
    /// `--force-replace`, or `--force` in Helm 3.
    pub force_replace: bool,
    pub force_conflicts: bool,
    pub take_ownership: bool,
    /// `helm template --is-upgrade`, with which helm-diff previews an upgrade.
    pub is_upgrade: bool,
    /// `helm template --output-dir`.
    pub has_output_dir: bool,
    /// `--rollback-on-failure`, or `--atomic` in Helm 3.
    pub rollback_on_failure: bool,
    /// `--wait`, unless Helm is to wait only for hooks.
    pub waits: bool,
    pub no_hooks: bool,
    /// `--timeout`, if it is in whole seconds.
    pub timeout: Option<belay_api::Duration>,
    /// The program that `--post-renderer` names, or the plugin in Helm 4.
    pub post_renderer: Option<String>,
    /// Whether Helm started this process indirectly, for example through a shell script.
    pub is_behind_script: bool,
    /// The ID of Helm's process.
    pub process_id: Option<u32>,
    /// Helm's executable, if the operating system shows it.
    pub executable: Option<PathBuf>,
}

impl Invocation {
    /// Makes paths absolute, given Helm's working directory.
    #[must_use]
    pub fn resolve(mut self, folder: &Path) -> Self {
        for path in [&mut self.kube.kubeconfig, &mut self.kube.kube_ca_file].into_iter().flatten() {
            // `join` keeps a path that is already absolute.
            *path = folder.join(&*path);
        }
        self
    }

    /// Whether this is a dry run of an install or an upgrade, in which Helm prints the manifests
    /// only to show what it would apply. `helm template` does not count.
    pub fn is_dry_run(&self) -> bool {
        self.command != Command::Template
            && matches!(self.dry_run, Some(DryRun::Client | DryRun::Server))
    }

    /// Runs this Helm again, and returns its version, such as `v4.2.0+g1a2b3c4`.
    pub(crate) fn ask_version(&self) -> Option<String> {
        ask(self.executable.as_deref()?, &["version", "--short"])
    }

    /// Records a problem. Only the first one is reported.
    pub(super) fn with_problem(mut self, problem: ParseProblem) -> Self {
        if problem.hides_names() {
            self.release = None;
        }
        self.problem.get_or_insert(problem);
        self
    }
}
