//! `github publish`: publishes a release on a running mock GitHub, and the endpoint that it calls.

use anyhow::{Context as _, ensure};
use clap::Subcommand;
use http::StatusCode;
use serde_json::json;

use super::{
    NewRelease,
    answer::Answer,
    state::{GitHubState, NameLookup},
};
use crate::wait;

/// The environment variable that names a running server.
pub const URL_VARIABLE: &str = "BELAY_GITHUB_URL";

/// Takes `[REPO, TAG]`. It has no credential: the server listens on loopback and holds only test
/// data.
pub(super) const PATH: &str = "/_belay/publish";

#[derive(Debug, Clone, Subcommand)]
pub enum GithubCommand {
    /// Publish a release; the repository is created where it is missing
    Publish {
        /// OWNER/NAME
        repo: String,
        /// The tag
        tag: String,
        /// The server's address, as `cargo xtask cluster up --with github` prints it
        #[arg(long, env = URL_VARIABLE)]
        url: String,
    },
}

pub fn run(GithubCommand::Publish { repo, tag, url }: GithubCommand) -> anyhow::Result<()> {
    let exchange = async {
        let post = reqwest::Client::new().post(format!("{}{PATH}", url.trim_end_matches('/')));
        let answer = post.json(&[&repo, &tag]).send().await?;
        reqwest::Result::Ok((answer.status(), answer.text().await?))
    };
    let (status, text) = wait::block_on(exchange)?
        .with_context(|| format!("could not reach the mock GitHub at {url}"))?;
    ensure!(status.is_success(), "{url} refused to publish {tag} of {repo} ({status}): {text}");
    println!("published {tag} of {repo}");
    Ok(())
}

pub(super) fn answer(state: &mut GitHubState, body: &[u8]) -> Answer {
    match publish(state, body) {
        Ok(id) => Answer::ok(&json!(id)),
        Err(error) => Answer::json(StatusCode::BAD_REQUEST, &json!(error.to_string())),
    }
}

fn publish(state: &mut GitHubState, body: &[u8]) -> anyhow::Result<u64> {
    let [repo, tag]: [String; 2] = serde_json::from_slice(body)?;
    if !matches!(state.find(&repo), Some(NameLookup::Here(_))) {
        state.create_repository(&repo, false)?;
    }
    Ok(state.publish(&repo, NewRelease::new(tag))?)
}
