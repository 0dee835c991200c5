//! The command line of `belay-operator`.
//!
//! Each option's variable and default are defined here, and the reference is generated from them.
//! [`crate::config`] validates the combination of options.

mod annotations;
mod explain;
mod github;
mod release_pauses;
mod rules;
mod run;
mod values;

use std::{env, ffi::OsString, path::PathBuf};

use clap::{
    Arg, Command as ClapCommand, CommandFactory as _, FromArgMatches as _, Parser, Subcommand,
    builder::Resettable,
};

pub use self::{
    annotations::AnnotationFlags,
    explain::{Explain, Output},
    github::GithubArguments,
    release_pauses::ReleasePauses,
    rules::{CredentialRule, RegistryRule, RepoRule},
    run::{IdentityKind, LogArguments, LogFormat, Run, ScopeKind},
    values::{InvalidValue, OperatorDeployment, RegistryMirror},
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

        let kind = clap::error::ErrorKind::ValueValidation;
        match command.find_subcommand_mut(subcommand) {
            Some(command) => command.error(kind, message),
            None => clap::Error::raw(kind, message),
        }
    }

    fn definition() -> ClapCommand {
        Self::command().mut_subcommands(|command| command.mut_args(without_empty_variable))
    }
}

/// Treats an empty environment variable as unset, because manifests often contain them.
fn without_empty_variable(argument: Arg) -> Arg {
    let Some(variable) = argument.get_env() else { return argument };
    let is_empty = env::var_os(variable).is_some_and(|value| value.is_empty());
    if is_empty { argument.env(Resettable::Reset) } else { argument }
}

#[cfg(test)]
mod tests;
