//! `why`.

use clap::Args;

use super::output::OutputArgs;

#[derive(Debug, Clone, Args)]
pub struct WhyArgs {
    /// Name of the target
    pub name: String,
    #[command(flatten)]
    pub output: OutputArgs,
}
