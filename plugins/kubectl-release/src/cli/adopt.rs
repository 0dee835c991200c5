//! `adopt`.

use clap::Args;

use super::change::ChangeArgs;

#[derive(Debug, Clone, Args)]
pub struct AdoptArgs {
    /// Name of the target
    pub name: String,
    /// Skip the confirmation
    #[arg(short, long)]
    pub yes: bool,
    #[command(flatten)]
    pub change: ChangeArgs,
}
