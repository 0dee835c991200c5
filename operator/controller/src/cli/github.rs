//! The options that say how to reach GitHub.

use std::path::PathBuf;

use reqwest::Url;

use super::values;

/// The GitHub options that `run` and `explain` share.
#[derive(Debug, Clone, clap::Args)]
pub struct GithubArguments {
    /// The base URL of GitHub's API. For GitHub Enterprise Server, use https://HOST/api/v3
    #[arg(
        long,
        value_name = "URL",
        default_value = "https://api.github.com",
        value_parser = values::api_url,
        env = "BELAY_GITHUB_URL"
    )]
    pub github_url: Url,

    /// A file with a GitHub token. Belay reads it again before each use. Without a token, GitHub
    /// allows 60 requests an hour, and only for public repositories
    #[arg(long, value_name = "FILE", env = "BELAY_GITHUB_TOKEN_FILE")]
    pub github_token_file: Option<PathBuf>,

    /// The id of a GitHub App to authenticate as, instead of a token
    #[arg(
        long,
        value_name = "ID",
        requires = "github_app_key_file",
        conflicts_with = "github_token_file",
        env = "BELAY_GITHUB_APP_ID"
    )]
    pub github_app_id: Option<u64>,

    /// A file with the App's private key (PEM). Belay reads it again before each use
    #[arg(
        long,
        value_name = "FILE",
        requires = "github_app_id",
        env = "BELAY_GITHUB_APP_KEY_FILE"
    )]
    pub github_app_key_file: Option<PathBuf>,

    /// Use only this installation of the App. By default, Belay uses the installation of each
    /// repository's owner
    #[arg(
        long,
        value_name = "ID",
        requires = "github_app_id",
        env = "BELAY_GITHUB_APP_INSTALLATION_ID"
    )]
    pub github_app_installation_id: Option<u64>,

    /// CA certificates (PEM) to trust for GitHub. Belay also trusts the system's
    #[arg(long, value_name = "FILE", env = "BELAY_GITHUB_CA_FILE")]
    pub github_ca_file: Option<PathBuf>,
}
