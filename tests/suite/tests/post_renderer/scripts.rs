//! `belay` in a script between Helm and itself, where exit codes and messages get lost.

use std::{
    fs,
    io::{BufRead as _, BufReader},
    process::Stdio,
};

use anyhow::Result;
use belay_components::Binary;
use belay_suite::{
    helms::{self, Major, WEB},
    terminal::Pair,
};
use belay_testkit::{Cluster, tool::Finished};
use rstest::rstest;
use tokio::process::Command;

use crate::{
    fake_server::{Answer, FakeServer, live},
    runs::{self, Belay, Helm, LIVE, WEB_MANIFEST},
};

/// An installed release whose image an operator has moved.
struct Release {
    helm: Helm,
    major: Major,
    namespace: String,
}

impl Release {
    async fn install(major: Major) -> Result<Self> {
        let namespace = Cluster::shared().await?.namespace("script").await?;
        let release = Self { helm: Helm::new(major).await?, major, namespace };
        release.helm.web(&["install", "-n", &release.namespace], &[]).await?.ok().await?;
        let moved = format!("set image deployment/web app={LIVE} --field-manager=belay-operator");
        release.kubectl(&moved).await?;
        Ok(release)
    }

    async fn kubectl(&self, words: &str) -> Result<String> {
        let tool = Cluster::shared().await?.tool(Binary::Kubectl)?;
        Ok(tool.args(["-n", &self.namespace]).args(words.split(' ')).ok().await?)
    }

    /// Helm's revisions, and the objects with their images.
    async fn state(&self) -> Result<String> {
        self.kubectl(
            "get secrets,configmaps,deployments -o jsonpath={..uid}{..containers[*].image}",
        )
        .await
    }

    async fn upgrade(&self, lines: &str) -> Result<Finished> {
        let folder = tempfile::tempdir()?;
        let script = runs::script(folder.path(), lines)?;
        let tool = self.helm.tool().await?.args(["upgrade", WEB, "-n", &self.namespace]);
        let tool = tool.arg(helms::suite("charts/matrix")).arg("--post-renderer");
        let tool = match self.major {
            Major::Three => tool.arg(script),
            Major::Four => tool.arg("script").env("HELM_PLUGINS", runs::plugin(&script)?),
        };
        Ok(tool.run().await?)
    }
}

#[rstest]
#[tokio::test]
async fn a_failure_stops_helm_although_the_script_loses_the_exit_code(
    #[values(Major::Three, Major::Four)] major: Major,
) -> Result<()> {
    const ADDED: &str =
        r"printf -- '---\n{apiVersion: v1, kind: ConfigMap, metadata: {name: x}}\n'";
    let release = Release::install(major).await?;
    let before = release.state().await?;
    for (options, error) in [
        ("--no-such-option", "unexpected argument '--no-such-option'"),
        ("--namespace elsewhere", "--namespace says \"elsewhere\", but helm's command line says"),
        ("--kube-context elsewhere", "does not exist"),
        ("--offline", "--offline is refused"),
        ("--explain --expect-server https://other", "error: "),
    ] {
        let ended = release.upgrade(&format!("cat | belay {options} | cat; {ADDED}")).await?;
        assert!(!ended.status.success(), "{options}: {}", ended.stdout);
        assert!(release.helm.report().contains(error), "{}", release.helm.report());
        assert_eq!(release.state().await?, before, "{options}");
    }
    Ok(())
}

#[rstest]
#[tokio::test]
async fn belay_finds_helm_behind_shells_and_pipes(
    #[values(Major::Three, Major::Four)] major: Major,
) -> Result<()> {
    let release = Release::install(major).await?;
    for lines in ["cat | belay | cat", "cd /; sh -c 'belay; exit $?' | cat", "belay 3>&1"] {
        release.upgrade(lines).await?.ok()?;
        let found = format!("namespace: {} (from: helm's command line)", release.namespace);
        assert!(release.helm.report().contains(&found), "{}", release.helm.report());
        assert!(release.state().await?.contains(LIVE));
    }
    Ok(())
}

#[rstest]
#[case(Major::Three, "the input is empty")]
#[case(Major::Four, "produced empty output")]
#[tokio::test]
async fn empty_input_deletes_nothing(#[case] major: Major, #[case] error: &str) -> Result<()> {
    let release = Release::install(major).await?;
    let before = release.state().await?;
    let redirected = "false > \"$0.yaml\"; exec belay < \"$0.yaml\"";
    for lines in ["false | belay", redirected, "cksum >&2; exec belay"] {
        let ended = release.upgrade(lines).await?;
        assert!(ended.stderr.contains(error), "{lines}: {}", ended.stderr);
        assert_eq!(release.state().await?, before, "{lines}");
    }
    Ok(())
}

#[rstest]
#[tokio::test]
async fn a_chart_that_renders_nothing_upgrades_as_with_plain_helm(
    #[values(Major::Three, Major::Four)] major: Major,
) -> Result<()> {
    let release = Release::install(major).await?;

    let helm = release.helm.tool().await?.args(["upgrade", WEB, "-n", &release.namespace]);
    helm.arg(helms::suite("charts/empty")).args(["--post-renderer", "belay"]).ok().await?;

    assert_eq!(release.kubectl("get deployments -o name").await?, "");
    Ok(())
}

#[tokio::test]
async fn without_helm_a_missing_workload_may_be_in_another_namespace() -> Result<()> {
    let server = FakeServer::answering(Answer::not_found(WEB)).await?;
    let ended = Belay::at(&server.url(), "shpo")?.run().await?;
    assert_eq!(ended.passed(), WEB_MANIFEST.as_bytes());
    let report = ended.report();
    assert!(report.contains("warning: Deployment shpo/web: it was not found"), "{report}");
    assert!(report.contains("may be the wrong namespace"), "{report}");
    assert_eq!(
        ended.stderr,
        "belay: warning: Deployment shpo/web: it was not found, so this may be the wrong namespace \
         or cluster\nbelay: hint: unless this is its first apply, correct belay's --namespace or \
         --kube-context\n"
    );
    Ok(())
}

#[rstest]
#[case::a_failure("--expect-server=https://other", "1.0.0", "belay: error: use the API server")]
#[case::a_refused_option("--mode=both", "1.0.0", "belay: error: invalid value 'both'")]
#[case::an_ignored_tag(
    "--mode=auto",
    "2.0.0",
    "belay: error: Deployment shop/web: 1.4.2 would go on running in place of"
)]
#[case::a_warning("--keep-owner=scaler", "1.0.0", "belay: warning: --keep-owner has no effect")]
#[case::quiet("--quiet", "2.0.0", "end")]
#[case::nothing_to_say("--mode=auto", "1.0.0", "end")]
#[tokio::test]
async fn the_terminal_shows_what_helm_would_hide(
    #[case] option: &str,
    #[case] tag: &str,
    #[case] first_line: &str,
) -> Result<()> {
    let mut web = live("shop", WEB, LIVE);
    web["metadata"]["annotations"]["belay.dev/repo"] = "acme/web".into();
    web["metadata"]["annotations"]["belay.dev/release"] = "web-1".into();
    let server = FakeServer::answering(Answer::json("200 OK", &web)).await?;
    let folder = tempfile::tempdir()?;
    let terminal = Pair::open(24, 200)?;
    fs::write(folder.path().join("in.yaml"), WEB_MANIFEST.replace("1.0.0", tag))?;
    Command::new("setsid")
        .args(["--ctty", "--wait", "sh", "-c", "\"$@\" < in.yaml; echo end > /dev/tty", "sh"])
        .arg(helms::belay()?)
        .args(["--kube-apiserver", &server.url(), "--namespace=shop", "--log-file=log", option])
        .current_dir(&folder)
        .stdin(terminal.stream()?)
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .status()
        .await?;
    let mut line = String::new();
    BufReader::new(terminal.person).read_line(&mut line)?;
    assert!(line.starts_with(first_line), "{line}");
    Ok(())
}
