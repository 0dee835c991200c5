//! `record`.

use belay_api::TargetName;
use belay_engine::annotations::RepoSlug;
use clap::{Args, builder::NonEmptyStringValueParser};

use super::change::{ChangeArgs, pair};

#[derive(Debug, Clone, Args)]
#[command(after_help = "\
Examples:
  kubectl release record web $GITHUB_SHA --repo acme/web --starting   before the deployment
  kubectl release record web $GITHUB_SHA --repo acme/web              after it")]
pub struct RecordArgs {
    /// Name of the target
    pub name: TargetName,
    /// What was deployed: a commit, a tag or a version. It is recorded as the revision
    /// `application`
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub id: String,
    /// Its GitHub repository; required by the driver github
    #[arg(long, value_name = "OWNER/NAME")]
    pub repo: Option<RepoSlug>,
    /// Its source, if not GitHub: a repository URL or a chart name
    #[arg(long, value_name = "SOURCE", conflicts_with = "repo")]
    pub source: Option<String>,
    /// Another revision that was deployed with it; repeatable
    #[arg(long, value_name = "NAME=ID", value_parser = pair)]
    pub revision: Vec<(String, String)>,
    /// The source of a --revision: a repository URL, OWNER/NAME or a chart name; repeatable
    #[arg(long, value_name = "NAME=SOURCE", value_parser = pair)]
    pub revision_source: Vec<(String, String)>,
    /// A label for the Release, which analysis templates must also have; repeatable
    #[arg(long, value_name = "KEY=VALUE", value_parser = pair)]
    pub label: Vec<(String, String)>,
    /// A label selector for additional analysis templates
    #[arg(long, value_name = "LABELS")]
    pub analysis_selector: Option<String>,
    /// Skip the cluster-wide analysis templates labelled global=true
    #[arg(long)]
    pub no_global_analysis: bool,
    /// Only record that the deployment starts now; the Release does not become active
    #[arg(long)]
    pub starting: bool,
    #[command(flatten)]
    pub change: ChangeArgs,
}
