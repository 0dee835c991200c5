//! The shell steps of the example jobs for GitHub Actions and GitLab.

use std::{fs, os::unix::fs::symlink, path::Path, process::Output};

use anyhow::{Context as _, Result, ensure};
use belay_components::Binary;
use belay_dist::{Platform, archive::Archive, sha256};
use belay_suite::programs::beside_test;
use belay_testkit::Cluster;
use flate2::Compression;
use rstest::rstest;
use serde_json::Value;
use tokio::process::Command;

use super::session::top;

/// What GitHub's runner does after each step.
const NEXT_STEP: &str = r#"
while read -r line; do export "$line"; done < "$GITHUB_ENV"
while read -r line; do PATH="$line:$PATH"; done < "$GITHUB_PATH"
"#;

struct Job {
    variables: Value,
    script: String,
}

impl Job {
    fn read(service: &str) -> Result<Self> {
        let text = fs::read_to_string(top(&format!("docs/examples/ci/{service}.yaml")))?;
        let file: Value = serde_yaml::from_str(&text)?;
        let items = |list: &Value| list.as_array().cloned().unwrap_or_default();
        if service == "github" {
            let job = &file["jobs"]["deploy"];
            let steps = items(&job["steps"]);
            let steps = steps.iter().filter_map(|step| step["run"].as_str());
            let script = steps.flat_map(|step| ["(\n", step, "\n)", NEXT_STEP]).collect();
            return Ok(Self { variables: job["env"].clone(), script });
        }
        let job = &file["deploy"];
        let steps = [items(&job["before_script"]), items(&job["script"])].concat();
        let script = steps.iter().filter_map(Value::as_str).collect::<Vec<_>>().join("\n");
        Ok(Self { variables: job["variables"].clone(), script })
    }

    /// `runner` is its home folder, and also serves the archive.
    async fn run(&self, runner: &Path, checksum: &str) -> Result<Output> {
        let mut shell = Command::new("bash");
        shell.env_clear().current_dir(runner).args(["-ec", &self.script]);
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
        shell.env("BELAY_DOWNLOADS", format!("file://{}", runner.display()));
        Ok(shell.env("BELAY_ARCHIVE_SHA256", checksum).output().await?)
    }
}

#[rstest]
#[tokio::test]
async fn a_job_refuses_a_wrong_archive_and_deploys_twice_on_one_runner(
    #[values("github", "gitlab")] service: &str,
    #[values(Binary::Helm3, Binary::Helm4)] helm: Binary,
) -> Result<()> {
    let cluster = Cluster::shared().await?;
    let folder = tempfile::tempdir()?;
    let runner = folder.path();
    symlink(cluster.components().binary(helm)?, runner.join("helm"))?;
    symlink(top("tests/suite/charts/guide"), runner.join("chart"))?;
    let mut archive = Archive::default();
    archive.program("belay", fs::read(beside_test("belay")?)?);
    let archive = archive.pack(Compression::none())?;
    let name = Platform { os: "linux", arch: "amd64" }.archive("belay");
    fs::write(runner.join(name), &archive)?;
    let mut job = Job::read(service)?;
    job.script = job.script.replace("shop", &cluster.namespace("ci").await?);

    let refused = job.run(runner, &sha256(b"another archive")).await?;
    let said = String::from_utf8_lossy(&refused.stdout);
    ensure!(!refused.status.success() && said.trim_end().ends_with("FAILED"), "{refused:?}");
    let checksum = sha256(&archive);
    for revision in ["REVISION: 1", "REVISION: 2"] {
        let ran = job.run(runner, &checksum).await?;
        let said = String::from_utf8_lossy(&ran.stdout);
        ensure!(ran.status.success() && said.contains(revision), "{ran:?}");
    }
    Ok(())
}
