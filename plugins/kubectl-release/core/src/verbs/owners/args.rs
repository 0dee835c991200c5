//! The arguments of `owners`.

use std::path::PathBuf;

use clap::Args;

use crate::cli::output::OutputArgs;

#[derive(Debug, Clone, Args)]
pub struct OwnersArgs {
    /// The object: a target's name, KIND/NAME, or KIND and NAME
    #[arg(value_name = "OBJECT", num_args = 0..=2)]
    pub object: Vec<String>,
    /// Read objects from a file, or - for standard input; repeatable
    #[arg(short = 'f', long, value_name = "FILE", conflicts_with = "object")]
    pub filename: Vec<PathBuf>,
    /// Show only this field: image, replicas, or a path such as
    /// .spec.template.spec.containers[name="app"].image
    #[arg(long, value_name = "PATH")]
    pub path: Option<String>,
    /// Print the pod template as YAML, with the owner of each line
    #[arg(long, conflicts_with = "path")]
    pub blame: bool,
    /// With --blame, print the whole object instead of the pod template
    #[arg(long, requires = "blame")]
    pub all: bool,
    /// Exit with 3 unless this manager is the field's only owner: MANAGER or MANAGER/Apply
    #[arg(long, value_name = "MANAGER", requires = "path")]
    pub expect: Option<String>,
    /// Do not print headers
    #[arg(long)]
    pub no_headers: bool,
    #[command(flatten)]
    pub output: OutputArgs,
}
