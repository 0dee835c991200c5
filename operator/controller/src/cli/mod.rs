//! The command line of `belay-operator`.
//!
//! Each option's variable and default are defined here, and the reference is generated from them.
//! [`crate::config`] validates the combination of options.

mod annotations;
mod explain;
mod release_pauses;
mod run;
mod values;

use std::{
    env,
    ffi::{OsStr, OsString},
    path::PathBuf,
};

use clap::{
    Arg, Command as Clap, CommandFactory as _, FromArgMatches as _, Parser, Subcommand,
    builder::Resettable,
};
use reqwest::Url;

pub(crate) use self::values::registry_host;
pub use self::{
    annotations::AnnotationFlags,
    explain::{Explain, Output},
    release_pauses::ReleasePauses,
    run::{IdentityKind, LogArguments, LogFormat, Run, ScopeKind},
    values::InvalidValue,
};

/// Updates annotated workloads to the newest GitHub release or registry tag, watches each rollout,
/// and rolls back if it fails.
///
/// An option's environment variable, if it has one, is shown next to it. The exit code is 0 after
/// success, 1 after a failure, and 2 if the command line is wrong.
#[derive(Debug, Parser)]
#[command(name = "belay-operator", version, max_term_width = 100)]
#[command(long_version = belay_connect::build::long_version())]
pub struct Cli {
    #[command(subcommand)]
    pub command: Command,
}

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Follows the annotated workloads of a cluster, or of one namespace, until it gets SIGTERM or
    /// SIGINT
    ///
    /// Uses the kubeconfig if there is one, otherwise the pod's ServiceAccount.
    Run(Box<Run>),
    /// Reads the releases of a repository once, and shows why each would or would not be deployed
    ///
    /// Give the annotations as options. For example, --range '^1' stands for the annotation range.
    /// This command contacts no cluster, and checks no image.
    Explain(Box<Explain>),
    /// Removes all of Belay's pauses from KEDA ScaledObjects, and prints one line for each
    ///
    /// Stop the operator first, or use --stop. Without KEDA, this command does nothing. If it
    /// cannot remove all pauses, it lists the remaining ones and exits with 1.
    ReleasePauses(Box<ReleasePauses>),
    /// Recomputes the plan from the saved output of /debug/targets/NAMESPACE/NAME
    #[command(hide = true)]
    Replay(Replay),
}

#[derive(Debug, clap::Args)]
pub struct Replay {
    /// The saved output
    #[arg(value_name = "FILE")]
    pub file: PathBuf,
}

/// The GitHub options that `run` and `explain` share.
#[derive(Debug, Clone, clap::Args)]
pub struct GithubArguments {
    /// The base URL of GitHub's API. For GitHub Enterprise Server, use https://HOST/api/v3
    #[arg(
        long,
        value_name = "URL",
        default_value = "https://api.github.com",
        value_parser = values::api,
        env = "BELAY_GITHUB_URL"
    )]
    pub github_url: Url,

    /// A file with a GitHub token, read again before each use. Without a token, GitHub allows 60
    /// requests an hour, and only for public repositories
    #[arg(long, value_name = "FILE", env = "BELAY_GITHUB_TOKEN_FILE")]
    pub github_token_file: Option<PathBuf>,

    /// The id of a GitHub App to authenticate as, instead of a token
    #[arg(
        long,
        value_name = "ID",
        requires = "github_app_key_file",
        conflicts_with = "github_token_file",
        env = "BELAY_GITHUB_APP_ID"
    )]
    pub github_app_id: Option<u64>,

    /// A file with the App's private key (PEM), read again before each use
    #[arg(
        long,
        value_name = "FILE",
        requires = "github_app_id",
        env = "BELAY_GITHUB_APP_KEY_FILE"
    )]
    pub github_app_key_file: Option<PathBuf>,

    /// Use only this installation of the App. By default, Belay uses the installation of each
    /// repository's owner
    #[arg(
        long,
        value_name = "ID",
        requires = "github_app_id",
        env = "BELAY_GITHUB_APP_INSTALLATION_ID"
    )]
    pub github_app_installation_id: Option<u64>,

    /// CA certificates (PEM) to trust for GitHub, in addition to the system's
    #[arg(long, value_name = "FILE", env = "BELAY_GITHUB_CA_FILE")]
    pub github_ca_file: Option<PathBuf>,
}

impl Cli {
    /// Parses the command line and the environment. As usual with clap, `--help` and `--version`
    /// are returned as errors.
    pub fn parse_from<I, T>(arguments: I) -> Result<Self, clap::Error>
    where
        I: IntoIterator<Item = T>,
        T: Into<OsString> + Clone,
    {
        let matches = Self::definition().try_get_matches_from(arguments)?;
        Self::from_arg_matches(&matches)
    }

    /// Builds a usage error in clap's format, for a problem that clap cannot detect.
    pub fn usage_error(subcommand: &str, message: impl std::fmt::Display) -> clap::Error {
        let mut command = Self::definition();
        command.build();
        let command = command.find_subcommand_mut(subcommand);
        let kind = clap::error::ErrorKind::ValueValidation;
        match command {
            Some(command) => command.error(kind, message),
            None => clap::Error::raw(kind, message),
        }
    }

    fn definition() -> Clap {
        Self::command().mut_subcommands(|command| command.mut_args(without_empty_variable))
    }
}

/// Treats an empty environment variable as unset, because manifests often contain them.
fn without_empty_variable(argument: Arg) -> Arg {
    let is_empty = |name: &OsStr| env::var_os(name).is_some_and(|value| value.is_empty());
    let is_unset = argument.get_env().is_some_and(is_empty);
    if is_unset { argument.env(Resettable::Reset) } else { argument }
}

#[cfg(test)]
mod tests;
