//! The arguments of `rollback`.

use std::time::Duration;

use belay_api::rollback::Driver;
use clap::Args;
use serde_json::Value;

use crate::cli::change::{ChangeArgs, InvalidPair, pair, reason};

#[derive(Debug, Clone, Args)]
#[command(after_help = "\
Examples:
  kubectl release rollback web                 to the last healthy Release
  kubectl release rollback web --to 1.9.1      to a tag
  kubectl release rollback web --to -2         two Releases back
  kubectl release rollback web --hold --yes --wait=5m")]
pub struct RollbackArgs {
    /// Names of the targets; more than one needs --yes
    #[arg(value_name = "NAME")]
    pub names: Vec<String>,
    /// All targets in the namespace; needs --yes
    #[arg(long, requires = "yes")]
    pub all: bool,
    /// All targets whose workloads have these labels; needs --yes
    #[arg(short = 'l', long, value_name = "LABELS", requires = "yes")]
    pub selector: Option<String>,
    /// Roll back to a Release, a tag, a digest or its label, or -N for N Releases back
    #[arg(long, value_name = "RELEASE|TAG|-N", allow_hyphen_values = true)]
    pub to: Option<String>,
    /// Also hold the target at that tag
    #[arg(long)]
    pub hold: bool,
    /// Roll back even if that Release is unhealthy or blocked
    #[arg(long)]
    pub force: bool,
    /// For a target that a pipeline deploys: github or argocd; default: the driver of its policy
    #[arg(long, value_name = "DRIVER")]
    pub driver: Option<Driver>,
    /// An option for the driver; true and false are booleans; repeatable
    #[arg(long, value_name = "KEY=VALUE", value_parser = option)]
    pub option: Vec<(String, Value)>,
    /// The reason to record
    #[arg(long, value_name = "TEXT", value_parser = reason)]
    pub reason: Option<String>,
    /// Wait until the Rollback finishes, by default for up to 30m
    #[arg(
        long,
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "30m",
        value_parser = crate::cli::duration,
        value_name = "DURATION"
    )]
    pub wait: Option<Duration>,
    /// Skip the confirmation
    #[arg(short, long)]
    pub yes: bool,
    #[command(flatten)]
    pub change: ChangeArgs,
}

/// Parses the value of `--option`. `true` and `false` become booleans.
fn option(text: &str) -> Result<(String, Value), InvalidPair> {
    let (key, value) = pair(text)?;
    let value = match value.parse() {
        Ok(boolean) => Value::Bool(boolean),
        Err(_) => Value::String(value),
    };
    Ok((key, value))
}
