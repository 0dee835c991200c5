//! `hold` and `resume`.

use clap::Args;

use super::change::ChangeArgs;

#[derive(Debug, Clone, Args)]
pub struct HoldArgs {
    /// Name of the target
    pub name: String,
    /// The tag to stay at; default: the running version
    pub tag: Option<String>,
    #[command(flatten)]
    pub change: ChangeArgs,
}

#[derive(Debug, Clone, Args)]
pub struct ResumeArgs {
    /// Name of the target
    pub name: String,
    /// Retry this blocked tag once
    #[arg(long, value_name = "TAG")]
    pub allow: Option<String>,
    /// Skip the confirmation
    #[arg(short, long)]
    pub yes: bool,
    #[command(flatten)]
    pub change: ChangeArgs,
}
