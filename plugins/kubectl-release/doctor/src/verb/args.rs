//! The arguments of `doctor`.

use belay_plugin_core::cli::output::OutputArgs;
use clap::Args;

use crate::facts::Check;

#[derive(Debug, Clone, Args)]
#[command(after_help = crate::facts::HELP)]
pub struct DoctorArgs {
    /// Name of the target; default: all in the namespace
    pub name: Option<String>,
    /// Check all namespaces
    #[arg(short = 'A', long)]
    pub all_namespaces: bool,
    /// Check only the targets whose workloads have these labels
    #[arg(short = 'l', long, value_name = "LABELS")]
    pub selector: Option<String>,
    /// Only predict what the next upgrade of this Helm release will do. This works even if Belay is
    /// not installed
    #[arg(long, value_name = "NAME", conflicts_with_all = ["name", "all_namespaces", "selector"])]
    pub release: Option<String>,
    /// Leave out these checks, such as RL115, so that they do not affect the exit code
    #[arg(long, value_name = "ID", value_delimiter = ',')]
    pub skip: Vec<Check>,
    #[command(flatten)]
    pub output: OutputArgs,
}
