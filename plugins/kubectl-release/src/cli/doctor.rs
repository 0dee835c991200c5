//! `doctor`.

use clap::Args;

use super::output::OutputArgs;

#[derive(Debug, Clone, Args)]
#[command(after_help = crate::facts::doctor::HELP)]
pub struct DoctorArgs {
    /// Name of a target; all of the namespace without one
    pub name: Option<String>,
    /// In all namespaces
    #[arg(short = 'A', long)]
    pub all_namespaces: bool,
    /// Labels that the ReleaseTarget must have
    #[arg(short = 'l', long, value_name = "LABELS")]
    pub selector: Option<String>,
    /// Only forecast the next upgrade of this Helm release; needs nothing of Belay in the cluster
    #[arg(long, value_name = "NAME", conflicts_with_all = ["name", "all_namespaces", "selector"])]
    pub release: Option<String>,
    #[command(flatten)]
    pub output: OutputArgs,
}
