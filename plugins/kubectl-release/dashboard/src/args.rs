//! The arguments of `dashboard`.

use clap::Args;

#[derive(Debug, Clone, Args)]
#[command(after_help = "\
Examples:
  kubectl release dashboard -A                    show the targets of all namespaces
  kubectl release dashboard -n shop --read-only   show one namespace, without the buttons")]
pub struct DashboardArgs {
    /// Show the targets of all namespaces
    #[arg(short = 'A', long)]
    pub all_namespaces: bool,
    /// Port to listen on, at 127.0.0.1; default: any free port
    #[arg(long, value_name = "PORT")]
    pub port: Option<u16>,
    /// Only show the targets, and refuse every action
    #[arg(long)]
    pub read_only: bool,
}
