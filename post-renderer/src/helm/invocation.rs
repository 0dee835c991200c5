//! The meaning of a Helm command line.

use std::path::Path;

use crate::helm::KubeFlags;

/// One of Helm's own commands.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Command {
    /// `helm install`.
    Install,
    /// `helm upgrade`.
    Upgrade,
    /// `helm template`.
    Template,
    /// Another one of Helm's own, as it was typed; none of these runs a post-renderer.
    Other(String),
    /// A word that is none of Helm's own commands, so that of a plugin, or no word at all. It is
    /// not kept: after a flag that is not known here it might be that flag's value.
    #[default]
    Foreign,
}

/// `--server-side`, of Helm and of belay. Helm's `auto` applies as the previous revision was applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum ServerSide {
    /// Find out.
    Auto,
    /// On the server side.
    True,
    /// On the client side.
    False,
}

/// What `--dry-run` came to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DryRun {
    /// Nothing is written, and Helm itself need not reach the cluster.
    Client,
    /// Nothing is written, but Helm asks the cluster.
    Server,
    /// Said to be no dry run.
    None,
}

/// Why an [`Invocation`] is not certain; prints as part of a sentence about Helm's command line.
///
/// It holds places, counts and flags that are known, never an argument: that might be a token.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Doubt {
    /// A flag that neither Helm 3 nor Helm 4 is known to have, at this place (from 1, `helm`
    /// itself not counted).
    #[error("argument {argument} is a flag that is not known here")]
    UnknownFlag {
        /// Its place.
        argument: usize,
    },
    /// A flag without the value it needs.
    #[error("--{flag} lacks its value")]
    MissingValue {
        /// Its long name.
        flag: &'static str,
    },
    /// An argument such as `--=x`, which is no flag for Helm.
    #[error("argument {argument} is no flag")]
    Syntax {
        /// Its place.
        argument: usize,
    },
    /// A value that Helm would have refused for its flag.
    #[error("--{flag} has a value that Helm would refuse")]
    Value {
        /// Its long name.
        flag: &'static str,
    },
    /// More or fewer names than the command takes.
    #[error("{count} of the arguments are neither flags nor values of flags")]
    Names {
        /// How many there are.
        count: usize,
    },
    /// A name, and a flag that makes one up.
    #[error("the release is both named and to be named")]
    NamedTwice,
    /// Bytes that are no UTF-8 text.
    #[error("an argument is no UTF-8 text")]
    Encoding,
    /// A command that runs no post-renderer.
    #[error("its command runs no post-renderer")]
    Command,
}

impl Doubt {
    /// Whether it leaves open which arguments are names.
    pub(super) fn hides_names(self) -> bool {
        !matches!(self, Self::Value { .. } | Self::Encoding)
    }
}

/// What a Helm command line says.
///
/// `None` and `false` mean "not said here": Helm then takes its environment and its own defaults. A
/// text that is said to be empty is not said either, as Helm sees it, but does hide the variable:
/// `-n ""` means the kubeconfig's namespace even where `HELM_NAMESPACE` is set, see
/// [`Invocation::given`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Invocation {
    /// The command.
    pub command: Command,
    /// Why not every argument was understood. What is read here was still written there, but there
    /// may be more.
    pub doubt: Option<Doubt>,
    /// The release, where it is named: not with `--generate-name` or `--name-template`, not in
    /// `helm template CHART`, and not where a [`Doubt`] leaves open what the names are.
    pub release: Option<String>,
    /// The flags for the cluster: each group once, and paths absolute after [`Invocation::resolve`].
    pub kube: KubeFlags,
    /// Those among them that were said at all, by their long names, in order; they
    /// hide the variables of the same settings even where their value is empty or `false`.
    pub given: Vec<&'static str>,
    /// Those of [`Invocation::given`] that Helm took out of another argument, which its user
    /// cannot have meant: Helm reads its command line twice, the first time without knowing the
    /// flags of its commands, so that `--post-renderer-args -n` and `-fnope.yaml` set the
    /// namespace. Written with `=` (`--post-renderer-args=-n`, `--values=nope.yaml`) they do not.
    pub strays: Vec<&'static str>,
    /// `--server-side`; `None` also for a value that Helm refuses.
    pub server_side: Option<ServerSide>,
    /// `--dry-run`; in `helm template`, which is always one, [`DryRun::Server`] is also what
    /// `--validate` and Helm 3's `--dry-run=none` come to.
    pub dry_run: Option<DryRun>,
    /// `--force-replace`, or `--force`, its name in Helm 3.
    pub force_replace: bool,
    /// `--take-ownership`.
    pub take_ownership: bool,
    /// `--rollback-on-failure`, or `--atomic`, its name in Helm 3.
    pub rollback_on_failure: bool,
    /// Whether `--post-renderer` names a program.
    pub post_renderer: bool,
    /// Whether other processes stand between Helm and this one.
    pub behind_script: bool,
}

impl Invocation {
    /// Makes the paths absolute, from the folder that Helm runs in.
    #[must_use]
    pub fn resolve(mut self, folder: &Path) -> Self {
        for path in [&mut self.kube.kubeconfig, &mut self.kube.kube_ca_file].into_iter().flatten() {
            // An absolute path replaces the folder.
            *path = folder.join(&*path);
        }
        self
    }

    /// The same with one more doubt; the first one stays the one that is named.
    pub(super) fn doubted(mut self, doubt: Doubt) -> Self {
        if doubt.hides_names() {
            self.release = None;
        }
        self.doubt.get_or_insert(doubt);
        self
    }
}
