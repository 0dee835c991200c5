//! `cargo xtask github publish`.

use std::process::Command;

use belay_testkit::github::GitHub;

use super::support::{client, send};

#[tokio::test]
async fn the_command_publishes_a_release_once() {
    let github = GitHub::start().await.unwrap();
    let mut publish = Command::new(env!("CARGO_BIN_EXE_testbed"));
    publish.args(["github", "publish", "acme/web", "v1.2.3"]);
    publish.env("BELAY_GITHUB_URL", github.base_url());
    assert!(publish.output().unwrap().status.success());
    let latest = client().get(format!("{}/repos/acme/web/releases/latest", github.base_url()));
    assert_eq!(send(latest).await.json()["tag_name"], "v1.2.3");
    assert_eq!(github.log().len(), 1, "the log holds only what GitHub was asked");
    let again = publish.output().unwrap();
    assert!(!again.status.success() && String::from_utf8_lossy(&again.stderr).contains("already"));
}
