//! `version`.

use clap::Args;

use super::output::OutputArgs;

#[derive(Debug, Clone, Args)]
pub struct VersionArgs {
    /// Only the plugin's version; contacts no server
    #[arg(long)]
    pub client: bool,
    #[command(flatten)]
    pub output: OutputArgs,
}
