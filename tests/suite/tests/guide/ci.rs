//! The example jobs for GitHub Actions and GitLab, and Belay's actions that they call.

use std::{
    fs,
    os::unix::fs::{PermissionsExt as _, symlink},
    path::{Path, PathBuf},
    process::Output,
};

use anyhow::{Context as _, Result, ensure};
use belay_components::{Binary, Load};
use belay_dist::{Platform, TAG, archive::Archive, sha256};
use belay_suite::{
    guide::workflow::{self, read_example},
    helms::Major,
    programs::beside_test,
};
use belay_testkit::{
    Cluster,
    cluster::{Options, PrivateCluster},
    exhaustive,
    keda::Keda,
};
use flate2::Compression;
use futures::{StreamExt as _, TryStreamExt as _, future::try_join_all, stream};
use rstest::rstest;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::process::Command;

use super::{bed::Bed, session::top, stories};

struct Job {
    variables: Value,
    script: String,
}

impl Job {
    fn read(service: &str) -> Result<Self> {
        let file = read_example(service)?;
        if let Some(jobs) = file["jobs"].as_object() {
            let name = jobs.keys().next().context("no job")?;
            return Ok(Self { variables: json!({}), script: workflow::script(&file, name)? });
        }

        let job = &file["deploy"];
        let items = |list: &Value| list.as_array().cloned().unwrap_or_default();
        let steps = [items(&job["before_script"]), items(&job["script"])].concat();
        let script = steps.iter().filter_map(Value::as_str).collect::<Vec<_>>().join("\n");
        Ok(Self { variables: job["variables"].clone(), script })
    }

    /// `runner` is its home folder, and also serves the release. The job pins the `checksum` for
    /// the archive of `belay`.
    async fn run(&self, runner: &Path, checksum: &str) -> Result<Output> {
        let mut shell = Command::new("bash");
        shell.env_clear().current_dir(runner).args(["-eo", "pipefail", "-c", &self.script]);
        for (name, value) in self.variables.as_object().context("no variables")? {
            shell.env(name, value.as_str().context("no text")?);
        }
        for name in ["GITHUB_ENV", "GITHUB_PATH"] {
            fs::write(runner.join(name), "")?;
            shell.env(name, runner.join(name));
        }
        shell.envs(["HOME", "RUNNER_TEMP", "TMPDIR"].map(|name| (name, runner)));
        shell.env("PATH", format!("{}:/usr/bin:/bin", runner.display()));
        shell.env("KUBECONFIG", Cluster::shared().await?.admin_kubeconfig());

        let sums = fs::read_to_string(downloads(runner).join("SHA256SUMS"))?;
        let (_, others) = sums.split_once(' ').context("no checksums")?;
        shell.env("GITHUB_SERVER_URL", format!("file://{}", runner.display()));
        shell.env("WITH_SHA256SUMS", format!("{checksum} {others}"));
        shell.envs(gitlab_variables(runner)?);
        Ok(shell.env("BELAY_ARCHIVE_SHA256", checksum).output().await?)
    }
}

/// Where a server with this top folder has the files of the release that the examples name.
fn downloads(server: &Path) -> PathBuf {
    server.join("OWNER/belay/releases/download").join(TAG)
}

/// What a team writes into the variables of GitLab's job, for the release on this server.
fn gitlab_variables(server: &Path) -> Result<Vec<(&'static str, String)>> {
    let downloads = downloads(server);
    let sums = fs::read_to_string(downloads.join("SHA256SUMS"))?;
    let sums = sums.lines().filter_map(|line| Some(line.split_once(' ')?.0.to_owned()));

    let names = ["BELAY_ARCHIVE_SHA256", "KUBECTL_RELEASE_ARCHIVE_SHA256"];
    let mut variables: Vec<_> = names.into_iter().zip(sums).collect();
    variables.push(("BELAY_DOWNLOADS", format!("file://{}", downloads.display())));
    variables.push(("BELAY_VERSION", TAG.trim_start_matches('v').to_owned()));
    Ok(variables)
}

/// Puts a release where the jobs download it, and returns the checksum for the archive of `belay`.
///
/// Each archive has a script that starts the program. A story runs dozens of jobs, which would
/// otherwise spend most of their time on unpacking debug builds.
fn serve_release(server: &Path) -> Result<String> {
    let folder = downloads(server);
    fs::create_dir_all(&folder)?;

    let mut lines = Vec::new();
    for program in ["belay", "kubectl-release"] {
        let script = format!("#!/bin/sh\nexec '{}' \"$@\"\n", beside_test(program)?.display());
        let mut archive = Archive::default();
        archive.program(program, script.into_bytes());
        let archive = archive.pack(Compression::none())?;

        // GitLab's job always takes the archive for amd64.
        fs::write(folder.join(Platform { os: "linux", arch: "amd64" }.archive(program)), &archive)?;
        let name = Platform::here()?.archive(program);
        fs::write(folder.join(&name), &archive)?;
        lines.push(format!("{}  {name}\n", sha256(&archive)));
    }

    let sums = lines.concat();
    fs::write(folder.join("SHA256SUMS"), &sums)?;
    Ok(sums.split(' ').next().unwrap_or_default().to_owned())
}

/// Uses a plugin that the runner has, and one that the job installs. Helm 4 unpacks an archive into
/// its data folder, whatever `HELM_PLUGINS` says.
const OTHER_PLUGINS: &str = "
tar -czf later-1.0.0.tgz later
helm plugin install ./later-1.0.0.tgz --verify=false || helm plugin install ./later
helm earlier
helm later
";

/// Writes a Helm plugin that is named after its folder.
fn write_plugin(folder: &Path) -> Result<()> {
    let name = folder.file_name().context("no name")?.display();
    fs::create_dir_all(folder)?;
    let manifest = format!("name: {name}\nversion: 1.0.0\ncommand: echo {name} works\n");
    Ok(fs::write(folder.join("plugin.yaml"), manifest)?)
}

#[rstest]
#[case::github("github", Binary::Helm4)]
#[case::gitlab_with_helm_3("gitlab", Binary::Helm3)]
#[case::exhaustive_github_with_helm_3("github", Binary::Helm3)]
#[case::exhaustive_gitlab("gitlab", Binary::Helm4)]
#[tokio::test]
async fn a_job_refuses_a_wrong_archive_and_deploys_twice_on_one_runner(
    #[case] service: &str,
    #[case] helm: Binary,
) -> Result<()> {
    let cluster = Cluster::shared().await?;
    let folder = tempfile::tempdir()?;
    let runner = folder.path();
    symlink(cluster.components().binary(helm)?, runner.join("helm"))?;
    symlink(top("tests/suite/charts/guide"), runner.join("chart"))?;
    let checksum = serve_release(runner)?;
    let mut job = Job::read(service)?;
    // GitLab's own last steps need the operator, so a story plays them.
    if let Some((installation, _)) = job.script.split_once("kubectl-release deploy") {
        let helm = "helm upgrade --install web ./chart --namespace shop --post-renderer belay";
        job.script = format!("{installation}{helm}");
    }
    job.script = job.script.replace("shop", &cluster.namespace("ci").await?);
    job.script.push_str(OTHER_PLUGINS);
    write_plugin(&runner.join(".local/share/helm/plugins/earlier"))?;
    write_plugin(&runner.join("later"))?;

    let refused = job.run(runner, &sha256(b"another archive")).await?;
    let said = String::from_utf8_lossy(&refused.stdout);
    let refusal = if service == "gitlab" { "FAILED" } else { "so it was not unpacked" };
    ensure!(!refused.status.success() && said.contains(refusal), "{refused:?}");
    for revision in ["REVISION: 1", "REVISION: 2"] {
        let ran = job.run(runner, &checksum).await?;
        let said = String::from_utf8_lossy(&ran.stdout);
        ensure!(ran.status.success() && said.contains(revision), "{ran:?}");
        ensure!(said.contains("earlier works") && said.contains("later works"), "{ran:?}");
    }
    Ok(())
}

pub(super) const CONNECT_THE_CHAT: &str = r#"```console
$ helm upgrade belay "$CHART" -n belay-system --reset-then-reuse-values --wait \
>   --set-json 'notifications.webhooks=[{"url": "https://hooks.slack.com/T0", "format": "text"}]'
```
"#;

/// Fills a folder with a release and the scripts of the jobs for commits. Returns the command that
/// tells a story where those files are.
pub(super) fn serve_jobs(served: &Path) -> Result<String> {
    for name in ["github-commits", "github-image", "github-release"] {
        fs::write(served.join(name), Job::read(name)?.script)?;
    }
    for job in ["deploy", "remove"] {
        let script = workflow::script(&read_example("github-preview")?, job)?;
        fs::write(served.join(format!("preview-{job}")), script)?;
    }
    serve_release(served)?;

    let variables = gitlab_variables(served)?;
    let variables: Vec<_> =
        variables.iter().map(|(name, value)| format!("{name}={value}")).collect();
    let login = r#"export KUBECONFIG=$RUNNER_TEMP/login; echo "$KUBECONFIG_TEXT" > $KUBECONFIG"#;
    let script = [variables.join(" "), login.to_owned(), Job::read("gitlab")?.script].join("\n");
    fs::write(served.join("gitlab"), script)?;
    Ok(format!("```console\n$ served={}\n```\n", served.display()))
}

/// A cluster with Belay, and a folder that serves the programs and the scripts of the jobs.
struct Pipelines {
    bed: Bed,
    helm: Major,
    /// The commands that tell a story where those files are.
    preamble: String,
    _served: TempDir,
    _private: PrivateCluster,
}

impl Pipelines {
    async fn start(helm: Major, values: &[&str]) -> Result<Self> {
        let mutating_policies = values.iter().any(|value| value.starts_with("helmGuard="));
        let options = Options { mutating_policies, ..Options::default() };
        let private = PrivateCluster::start(options).await?;
        let bed = Bed::installed_in(private.cluster, values).await?;

        let served = tempfile::tempdir()?;
        let preamble = serve_jobs(served.path())?;
        Ok(Self { bed, helm, preamble, _served: served, _private: private })
    }

    async fn play(&self, name: &str) -> Result<()> {
        let story = stories::read(&["ci/runner", &format!("ci/{name}")])?;
        let text = format!("{}{story}", self.preamble);
        let played = self.bed.play_with(name, &text, self.helm, "").await;
        played.map(drop).with_context(|| format!("the story ci/{name}\n{}", self.bed.trouble()))
    }
}

const ALL_KINDS_AND_LOGS: [&str; 2] =
    ["kinds={Deployment,StatefulSet,CronJob}", "failureLogs.enabled=true"];

#[rstest]
#[tokio::test]
async fn a_commits_chart_and_image_arrive_and_leave_together(
    #[values(Major::Three, exhaustive(Major::Four))] helm: Major,
) -> Result<()> {
    let pipelines = Pipelines::start(helm, &ALL_KINDS_AND_LOGS).await?;
    pipelines.bed.play_with("chat", CONNECT_THE_CHAT, Major::Four, "").await?;

    // This story runs alone, because a long message in the chat only counts its last lines.
    pipelines.play("commits").await?;
    let chat = pipelines.bed.chat_lines();
    let count = |text: &str| chat.iter().filter(|line| line.contains(text)).count();
    let expected = [("72c1fa8", 2), ("stalled", 0), ("instead of Helm", 0), ("Belay tries", 0)];
    assert_eq!(expected.map(|(text, _)| (text, count(text))), expected, "{chat:#?}");
    Ok(())
}

#[rstest]
#[tokio::test]
async fn the_jobs_cope_with_people_and_with_the_rest_of_the_chart(
    #[values(exhaustive(Major::Three), Major::Four)] helm: Major,
) -> Result<()> {
    let pipelines = Pipelines::start(helm, &ALL_KINDS_AND_LOGS).await?;
    let stories = ["people", "group", "autoscaler", "whole-chart", "image", "inputs"];
    let played = stream::iter(stories).map(|name| pipelines.play(name));
    played.buffer_unordered(Load::of_this_machine().tests).try_collect::<()>().await?;

    pipelines.play("no-operator").await
}

#[rstest]
#[tokio::test]
async fn a_failed_or_killed_job_ends_with_what_to_do(
    #[values(exhaustive(Major::Three), Major::Four)] helm: Major,
) -> Result<()> {
    let pipelines = Pipelines::start(helm, &ALL_KINDS_AND_LOGS).await?;
    try_join_all(["failures", "killed", "early"].map(|name| pipelines.play(name))).await.map(drop)
}

#[tokio::test]
async fn the_manuals_application_works_on_both_paths() -> Result<()> {
    let pipelines = Pipelines::start(Major::Four, &["migrations.enabled=true"]).await?;
    let stories = ["previews", "releases", "first-day"];
    try_join_all(stories.map(|name| pipelines.play(name))).await.map(drop)
}

#[rstest]
#[case::nothing(" \n", Some(&[][..]))]
#[case::lines("-f a \\\n  -f b\n-f c\\\nd", Some(&["-f", "a", "-f", "b", "-f", "cd"][..]))]
#[case::quotes(r#"'a b'"c d" '' "it's" e\ f"#, Some(&["a bc d", "", "it's", "e f"][..]))]
#[case::escapes(r#""a={\"b\":1}" "c\.d\\" 'e\'"#, Some(&[r#"a={"b":1}"#, r"c\.d\", r"e\"][..]))]
#[case::comments("a#b # it's\nc", Some(&["a#b", "c"][..]))]
#[case::no_expansion("$(date) \"$HOME\" * ~", Some(&["$(date)", "$HOME", "*", "~"][..]))]
#[case::open_single_quote("'a", None)]
#[case::open_double_quote("\"a", None)]
#[tokio::test]
async fn helm_args_are_split_as_a_shell_splits_them(
    #[case] text: &str,
    #[case] expected: Option<&[&str]>,
) -> Result<()> {
    let script =
        r#"source "$0" && split_words "$1" && for word in "${words[@]}"; do echo "$word"; done"#;
    let mut bash = Command::new("bash");
    let ran = bash.args(["-c", script]).arg(top("plugins/actions/deploy/words.sh")).arg(text);
    let ran = ran.output().await?;

    let printed = String::from_utf8(ran.stdout)?;
    let words: Vec<_> = printed.lines().collect();
    assert_eq!(ran.status.success().then_some(&words[..]), expected);
    Ok(())
}

#[tokio::test]
async fn needs_keda_the_jobs_account_can_deploy_a_scaledobject() -> Result<()> {
    let pipelines = Pipelines::start(Major::Four, &[]).await?;
    Keda::apply_crds(pipelines.bed.cluster).await?;
    pipelines.play("scaledobject").await
}

#[rstest]
#[tokio::test]
async fn exhaustive_the_mutating_guard_lets_both_jobs_pass(
    #[values(Major::Three, Major::Four)] helm: Major,
    #[values("helmGuard=deny", "helmGuard=keep")] guard: &str,
) -> Result<()> {
    let pipelines = Pipelines::start(helm, &[guard]).await?;
    let stories = ["people", "autoscaler", "image"];
    try_join_all(stories.map(|name| pipelines.play(name))).await.map(drop)
}

#[rstest]
#[tokio::test]
async fn exhaustive_the_job_for_commits_works_behind_a_webhook_that_appends_digests(
    #[values(Major::Three, Major::Four)] helm: Major,
) -> Result<()> {
    let pipelines = Pipelines::start(helm, &[]).await?;
    let _webhook = pipelines.bed.append_digests("people").await?;
    pipelines.play("people").await
}

/// Installs the release `web` at 1.0.0, and waits until that version is healthy.
const INSTALL: &str = "```console
$ kubectl create namespace shop
$ kubectl config set-context --current --namespace shop
$ helm install web ./chart --set image.tag=1.0.0
$ kubectl wait --for=create releasetarget/web --timeout=2m
$ kubectl release status web --until ready --timeout 2m
```
";

/// A `gh` that knows one pull request, and logs what happens to it.
const GH: &str = r#"#!/bin/bash
case "$1 $2" in
  'pr list') if [ -e "$HOME/open-${4##*/}" ]; then echo 7; fi ;;
  'pr create') touch "$HOME/open-${4##*/}"; echo "$1 $2 $3 $4" >> "$HOME/gh.log" ;;
  'pr close') rm "$HOME"/open-*; echo "$1 $2 $3" >> "$HOME/gh.log" ;;
  *) exit 1 ;;
esac
"#;

/// Commits `$TAG` to the main branch if it is new there, and then does what `actions/checkout`
/// does.
const CHECKOUT: &str = r#"
git init --quiet --bare origin
git init --quiet author
printf 'image:\n  tag: %s # by hand\n' "$TAG" > author/values.yaml
echo 'image: {tag: 1.0.0}' > author/production.yaml
git -C author add .
git -C author diff --cached --quiet ||
  git -C author -c user.name=a -c user.email=a@example.com commit --quiet --message "$TAG"
git -C author push --quiet ../origin HEAD:refs/heads/main
rm -rf checkout
git clone --quiet --depth 1 --branch main "file://$HOME/origin" checkout
cd checkout
KUBECONFIG_TEXT=$(cat "$KUBECONFIG")
unset KUBECONFIG
"#;

#[tokio::test]
async fn the_scheduled_job_keeps_one_pull_request_open_while_git_is_behind() -> Result<()> {
    Bed::installed().await?.set_up("job", &[INSTALL], Major::Four, "").await?;
    let folder = tempfile::tempdir()?;
    let runner = folder.path();
    let checksum = serve_release(runner)?;
    fs::write(runner.join("gh"), GH)?;
    fs::set_permissions(runner.join("gh"), fs::Permissions::from_mode(0o755))?;

    let mut job = Job::read("github-values")?;
    job.script.insert_str(0, CHECKOUT);
    job.variables["NAMESPACE"] = "shop-job".into();
    let mut run = async |release: &str, file: &str, tag_in_git: &str| {
        job.variables["VALUES"] = file.into();
        job.variables["RELEASE"] = release.into();
        job.variables["TAG"] = tag_in_git.into();
        job.run(runner, &checksum).await
    };
    let in_origin = async |words: [&str; 2]| {
        let git = Command::new("git").current_dir(runner.join("origin")).args(words).output();
        anyhow::Ok(String::from_utf8(git.await?.stdout)?)
    };

    let mut commits = Vec::new();
    for tag_in_git in ["0.9.0", "0.9.0", "1.0.0"] {
        // The other environment is up to date, and must not close this one's pull request.
        for file in ["values.yaml", "production.yaml"] {
            let ran = run("web", file, tag_in_git).await?;
            ensure!(ran.status.success(), "{ran:?}");
        }
        commits.push(in_origin(["rev-parse", "belay/shop-job/web-8377b3e3"]).await?);
    }
    let proposed = in_origin(["show", "belay/shop-job/web-8377b3e3:values.yaml"]).await?;
    assert_eq!(proposed, "image:\n  tag: 1.0.0 # by hand\n");
    assert_eq!(commits[0], commits[1], "the same change is not pushed again");

    let failed = run("missing", "values.yaml", "0.8.0").await?;
    let said = String::from_utf8_lossy(&failed.stderr);
    ensure!(!failed.status.success() && said.contains("no Helm release"), "{failed:?}");
    let calls = fs::read_to_string(runner.join("gh.log"))?;
    assert_eq!(calls, "pr create --head belay/shop-job/web-8377b3e3\npr close 7\n");
    Ok(())
}
