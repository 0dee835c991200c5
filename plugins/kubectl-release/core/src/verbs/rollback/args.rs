//! The arguments of `rollback`.

use std::time::Duration;

use belay_api::rollback::Driver;
use belay_connect::duration;
use clap::Args;
use serde_json::Value;

use crate::cli::change::{ChangeArgs, InvalidPair, KeyValue, parse_pair, parse_reason};

#[derive(Debug, Clone, Args)]
#[command(after_help = "\
Examples:
  kubectl release rollback web                 return to the last healthy version
  kubectl release rollback web --to 1.9.1      return to the version with this tag
  kubectl release rollback web --to -2         go back by two versions
  kubectl release rollback web --hold --yes --wait=5m")]
pub struct RollbackArgs {
    /// Names of the targets. With more than one name, you must also pass --yes
    #[arg(value_name = "NAME")]
    pub names: Vec<String>,
    /// Roll back all targets in the namespace. This needs --yes
    #[arg(long, requires = "yes")]
    pub all: bool,
    /// Roll back all targets whose workloads have these labels. This needs --yes
    #[arg(short = 'l', long, value_name = "LABELS", requires = "yes")]
    pub selector: Option<String>,
    /// The version to roll back to: the name of a Release, a tag, a digest, the label that
    /// `history` shows beside a digest, or -N to go back by N Releases
    #[arg(long, value_name = "RELEASE|TAG|-N", allow_hyphen_values = true)]
    pub to: Option<String>,
    /// Also put the target on hold, so that it stays at that version until you resume it
    #[arg(long)]
    pub hold: bool,
    /// Roll back even if that version is unhealthy or blocked
    #[arg(long)]
    pub force: bool,
    /// How to roll back a target that a pipeline deploys: github or argocd. The default is the
    /// driver that the target's rollback policy names
    #[arg(long, value_name = "DRIVER")]
    pub driver: Option<Driver>,
    /// An option for the driver, in which true and false count as booleans. You can repeat it
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_option)]
    pub option: Vec<(String, Value)>,
    /// Why you roll back. The target's history shows this text
    #[arg(long, value_name = "TEXT", value_parser = parse_reason)]
    pub reason: Option<String>,
    /// Wait until the Rollback finishes, by default for up to 30m
    #[arg(
        long,
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "30m",
        value_parser = duration::parse,
        value_name = "DURATION"
    )]
    pub wait: Option<Duration>,
    /// Skip the confirmation
    #[arg(short, long)]
    pub yes: bool,
    #[command(flatten)]
    pub change: ChangeArgs,
}

/// Parses the value of `--option` into an entry of the Rollback's `deploymentOptions`. `true` and
/// `false` become booleans.
fn parse_option(text: &str) -> Result<(String, Value), InvalidPair> {
    let KeyValue { key, value } = parse_pair(text)?;
    let value = match value.parse() {
        Ok(boolean) => Value::Bool(boolean),
        Err(_) => Value::String(value),
    };
    Ok((key, value))
}
