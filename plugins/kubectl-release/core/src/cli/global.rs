//! The flags that all verbs share.

use belay_api::AnnotationPrefix;

use super::{cluster::ClusterArgs, output::StyleArgs};
use crate::error::Verbosity;

/// Flags shared by all verbs.
#[derive(Debug, Clone, clap::Args)]
pub struct GlobalArgs {
    #[command(flatten)]
    pub cluster: ClusterArgs,
    #[command(flatten)]
    pub style: StyleArgs,
    /// Prefix of Belay's annotations; default: from the ReleaseTarget, otherwise belay.dev
    #[arg(long, global = true, value_name = "PREFIX", help_heading = "Global")]
    pub annotation_prefix: Option<AnnotationPrefix>,
    /// Show details of errors; accepts kubectl's levels
    #[arg(
        short = 'v',
        long = "v",
        global = true,
        num_args = 0..=1,
        require_equals = true,
        default_value = "0",
        default_missing_value = "1",
        hide_default_value = true,
        value_name = "LEVEL",
        help_heading = "Global"
    )]
    pub verbosity: u8,
}

impl GlobalArgs {
    pub fn verbosity(&self) -> Verbosity {
        if self.verbosity > 0 { Verbosity::Verbose } else { Verbosity::Normal }
    }
}
