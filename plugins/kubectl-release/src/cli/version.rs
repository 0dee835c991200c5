//! `version`.

use clap::Args;

use super::output::OutputArgs;

#[derive(Debug, Clone, Args)]
pub struct VersionArgs {
    /// Show only the plugin's version, without contacting the cluster
    #[arg(long)]
    pub client: bool,
    #[command(flatten)]
    pub output: OutputArgs,
}
