//! The arguments of `history`.

use clap::Args;

use crate::cli::output::OutputArgs;

#[derive(Debug, Clone, Args)]
#[command(after_help = "\
Examples:
  kubectl release history web
  kubectl release history -A --limit 20               show recent changes in all namespaces
  kubectl release history web --diff -1,-2            compare the newest with the one before
  kubectl release history web --diff web-2b7e1f0,web-4f1c0a9")]
pub struct HistoryArgs {
    /// Name of the target; default: one timeline of all targets in the namespace
    pub name: Option<String>,
    /// Show one timeline of the targets in all namespaces
    #[arg(short = 'A', long, conflicts_with = "diff")]
    pub all_namespaces: bool,
    /// Compare the pod templates of two Releases, given by name, by tag, or as -N where -1 is the
    /// newest
    #[arg(long, value_name = "A,B", allow_hyphen_values = true, requires = "name")]
    pub diff: Option<String>,
    /// Maximum number of rows
    #[arg(long, value_name = "N")]
    pub limit: Option<usize>,
    /// Do not print headers
    #[arg(long)]
    pub no_headers: bool,
    /// With --diff, exit with 1 if the two Releases differ. Most errors exit with 1 too
    #[arg(long, requires = "diff")]
    pub exit_code: bool,
    #[command(flatten)]
    pub output: OutputArgs,
}
