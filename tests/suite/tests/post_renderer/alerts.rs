//! What `belay` writes to Helm's standard error, and how it copes with a Helm that it does not
//! know.

use std::{
    fs::{self, File},
    io::{self, Read as _, Write as _},
    os::{fd::OwnedFd, unix::net::UnixStream},
    process::{Output, Stdio},
};

use anyhow::{Context as _, Result};
use belay_suite::helms::{self, Major, WEB};
use belay_testkit::{Cluster, wait};
use rstest::rstest;
use rustix::fs::{OFlags, fcntl_setfl};
use tempfile::TempDir;
use tokio::process::Command;

use crate::{
    fake_server::{Answer, FakeServer, live},
    release::alerts,
    runs::{self, Helm, LIVE, WEB_MANIFEST},
};

const WARNING: &str = "belay: warning: --keep-owner has no effect without --fields all\n";

/// A shell with Helm's name. It takes the command `template` for a script, which runs `belay` with
/// an option that has no effect.
struct StandIn {
    folder: TempDir,
    server: FakeServer,
}

impl StandIn {
    /// The script runs `help` if it is asked for that, and `first` before `belay`.
    async fn new(help: &str, first: &str) -> Result<Self> {
        let mut web = live("shop", WEB, LIVE);
        web["metadata"]["annotations"]["belay.dev/repo"] = "acme/web".into();
        web["metadata"]["annotations"]["belay.dev/release"] = "web-1".into();
        let server = FakeServer::answering(Answer::json("200 OK", &web)).await?;
        let folder = tempfile::tempdir()?;
        runs::shell_named_helm(folder.path()).await?;
        let script = format!(
            "if [ \"$1\" = --help ]; then {help}; exit; fi\n{first}\n\
             (exec \"$BELAY\" --keep-owner=scaler < in.yaml 2> own.log)\nexit $?\n"
        );
        fs::write(folder.path().join("template"), script)?;
        fs::write(folder.path().join("in.yaml"), WEB_MANIFEST)?;
        Ok(Self { folder, server })
    }

    async fn run(&self, flags: &str, stderr: impl Into<Stdio>) -> Result<Output> {
        let config = self.folder.path().join("kubeconfig");
        fs::write(&config, runs::kubeconfig(&self.server.url(), &[("c", None)]).to_string())?;
        // Without a terminal, as in a pipeline.
        let mut helm = Command::new("setsid");
        helm.args(["--wait", "./helm", "template", WEB, "./chart", "-n", "shop"])
            .args(flags.split_whitespace());
        helm.env("BELAY", helms::belay()?).env("KUBECONFIG", config).env("BELAY_LOG_FILE", "log");
        helm.current_dir(&self.folder).stdout(Stdio::piped()).stderr(stderr).kill_on_drop(true);
        let ended = tokio::time::timeout(wait::SOON, helm.spawn()?.wait_with_output()).await;
        Ok(ended.context("belay hangs")??)
    }
}

#[track_caller]
fn assert_whole(ended: &Output) {
    assert!(ended.status.success(), "{ended:?}");
    let checked = "metadata:\n  annotations: {\"belay.dev/checked\":\"not-seen\"}\n";
    let expected = WEB_MANIFEST.replace("1.0.0", "1.4.2").replace("metadata:\n", checked);
    assert_eq!(String::from_utf8_lossy(&ended.stdout), expected);
}

#[rstest]
#[case::a_pipe("", WARNING)]
#[case::quiet("export BELAY_QUIET=true", "")]
#[case::closed("exec 2>&-", "")]
#[case::only_for_reading("exec 2< in.yaml", "")]
#[case::a_full_disk("exec 2> /dev/full", "")]
#[tokio::test]
async fn a_warning_goes_to_helms_standard_error_if_it_has_one(
    #[case] first: &str,
    #[case] expected: &str,
) -> Result<()> {
    let helm = StandIn::new(":", first).await?;
    let ended = helm.run("", Stdio::piped()).await?;
    assert_whole(&ended);
    assert_eq!(String::from_utf8(ended.stderr)?, expected);
    assert!(!fs::read_to_string(helm.folder.path().join("in.yaml"))?.contains("belay:"));
    Ok(())
}

#[rstest]
#[tokio::test]
async fn a_warning_is_appended_to_a_file_without_truncating_it(
    #[values(true, false)] appends: bool,
) -> Result<()> {
    let helm = StandIn::new(":", "echo before >&2").await?;
    let path = helm.folder.path().join("pipeline.log");
    let file = File::options().create(true).write(true).append(appends).open(&path)?;
    assert_whole(&helm.run("", file).await?);
    assert_eq!(fs::read_to_string(path)?, format!("before\n{WARNING}"));
    Ok(())
}

#[tokio::test]
async fn a_socket_gets_the_whole_warning_or_nothing() -> Result<()> {
    let (mut ours, theirs) = UnixStream::pair()?;
    assert_whole(&StandIn::new(":", "").await?.run("", OwnedFd::from(theirs)).await?);
    let mut text = String::new();
    ours.read_to_string(&mut text)?;
    // It depends on whether this machine lets a process trace its parent.
    assert!([WARNING, ""].contains(&text.as_str()), "{text}");
    Ok(())
}

#[rstest]
#[tokio::test]
async fn a_pipe_that_nobody_reads_stops_nothing(
    #[values(true, false)] is_open: bool,
) -> Result<()> {
    let (reader, mut writer) = io::pipe()?;
    fcntl_setfl(&writer, OFlags::NONBLOCK)?;
    while writer.write(&[b'x'; 4096]).is_ok() {}
    fcntl_setfl(&writer, OFlags::empty())?;
    let _reader = is_open.then_some(reader);
    assert_whole(&StandIn::new(":", "").await?.run("", writer).await?);
    Ok(())
}

#[rstest]
#[case::the_newest_flag("--pass-credentials-all --atomic", "exit 1", true)]
#[case::one_reading("--brand-new", "exit 1", true)]
#[case::settled("--brand-new --atomic", r"printf 'Flags:\n      --brand-new   a switch\n'", true)]
#[case::not_in_the_help("--brand-new --atomic", "echo Flags:", false)]
#[case::a_help_without_end("--brand-new --atomic", "exec yes", false)]
#[case::a_help_that_hangs("--brand-new --atomic", "exec tail -f /dev/null", false)]
#[tokio::test]
async fn an_unknown_flag_fails_only_if_helms_help_does_not_settle_it(
    #[case] flags: &str,
    #[case] help: &str,
    #[case] is_settled: bool,
) -> Result<()> {
    let ended = StandIn::new(help, "").await?.run(flags, Stdio::piped()).await?;
    let said = String::from_utf8_lossy(&ended.stderr);
    assert_eq!(ended.status.success(), is_settled, "{said}");
    assert!(said.contains(if is_settled { WARNING } else { "--FLAG=true" }), "{said}");
    Ok(())
}

#[rstest]
#[tokio::test]
async fn the_real_helms_show_a_failure_once(
    #[values(Major::Three, Major::Four)] major: Major,
    #[values(("--expect-server=https://other", "use the API server"), ("--mode=both", "invalid value"))]
    (option, words): (&str, &str),
) -> Result<()> {
    let namespace = Cluster::shared().await?.namespace("alert").await?;
    let helm = Helm::new(major).await?;
    let tool = helm.web(&["template", "-n", &namespace], &[option]).await?;
    let ended = tool.env("BELAY_QUIET", "false").run().await?;
    assert!(
        matches!(alerts(&ended)[..], [line, _report] if line.contains(words)),
        "{}",
        ended.stderr
    );
    assert_eq!(ended.stderr.matches(words).count(), 1, "{}", ended.stderr);
    Ok(())
}
