//! The arguments of `deploy`.

use std::time::Duration;

use belay_connect::duration;
use clap::Args;

use crate::cli::change::{ChangeArgs, parse_reason};

#[derive(Debug, Clone, Args)]
#[command(after_help = "\
Examples:
  kubectl release deploy web 1.4.2                  run this version, although 1.5.0 exists
  kubectl release deploy web 1.4.2-hotfix --force   run a hotfix during a hold or a freeze
  kubectl release deploy web 4f1c9a2 --yes --wait   in a CI job: fail unless it becomes healthy")]
pub struct DeployArgs {
    /// Name of the target
    pub name: String,
    /// A tag of the target's image, the tag of a GitHub release, or a digest for a mutable tag. It
    /// must not be lower than the running version
    pub tag: String,
    /// Also put the target on hold, so that it stays at that version until you resume it
    #[arg(long)]
    pub hold: bool,
    /// Deploy in spite of a hold, a freeze, a block, or a failure on another target. A hold or a
    /// freeze stays
    #[arg(long)]
    pub force: bool,
    /// Why you choose this version. The target's history shows this text
    #[arg(long, value_name = "TEXT", value_parser = parse_reason)]
    pub reason: Option<String>,
    /// Wait until the version is healthy, by default for up to 30m
    #[arg(
        long,
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "30m",
        value_parser = duration::parse,
        value_name = "DURATION"
    )]
    pub wait: Option<Duration>,
    /// Deploy nothing, because Helm deploys the version with its chart. Before Helm, add --dry-run
    /// to check that it may. After Helm, add --wait to learn whether the version is healthy
    #[arg(long, conflicts_with_all = ["hold", "force", "reason"])]
    pub by_helm: bool,
    /// In the check before Helm, also stop if this Helm release is locked. With -o json, print the
    /// revision that an undo must return to
    #[arg(long, value_name = "NAME", requires_all = ["by_helm", "dry_run"])]
    pub helm_release: Option<String>,
    /// Let the check pass if the Helm release has been locked for this long. The job must then roll
    /// back to that revision first
    #[arg(long, value_name = "DURATION", value_parser = duration::parse, requires = "helm_release")]
    pub unlock_after: Option<Duration>,
    /// After Helm or the wait has failed, say why, what runs now, and what to do next
    #[arg(long, requires = "by_helm", conflicts_with_all = ["wait", "dry_run"])]
    pub explain: bool,
    /// How long the job has run. The explanation ignores what has failed before that
    #[arg(
        long,
        value_name = "DURATION",
        value_parser = duration::parse,
        default_value = "1h",
        requires = "explain"
    )]
    pub since: Duration,
    /// Begin the explanation with the end of the failed container's log, if the operator has kept
    /// it
    #[arg(long, requires = "explain")]
    pub logs: bool,
    /// Skip the confirmation
    #[arg(short, long)]
    pub yes: bool,
    #[command(flatten)]
    pub change: ChangeArgs,
}
