//! `leave`.

use clap::Args;

use super::change::ChangeArgs;

#[derive(Debug, Clone, Args)]
pub struct LeaveArgs {
    /// Name of the target
    #[arg(required_unless_present = "all", conflicts_with = "all")]
    pub name: Option<String>,
    /// All targets in the namespace
    #[arg(long)]
    pub all: bool,
    /// With --all: in all namespaces
    #[arg(short = 'A', long, requires = "all")]
    pub all_namespaces: bool,
    /// Skip the confirmation
    #[arg(short, long)]
    pub yes: bool,
    #[command(flatten)]
    pub change: ChangeArgs,
}
