//! Runs cargo, always for the whole workspace and with the same features, so that no call rebuilds
//! what another has built.

use std::{
    ffi::OsStr,
    path::{Path, PathBuf},
    process::{Command, ExitCode, Stdio},
};

use anyhow::{Context as _, Result, ensure};
use belay_components::{Components, KUBERNETES_VARIABLE};
use serde::{Deserialize, de::DeserializeOwned};

/// The programs that a program expects to find in its own folder.
fn required_programs(program: &str) -> &'static [&'static str] {
    match program {
        "demo" => &["belay", "belay-operator", "kubectl-release"],
        "kills" => &["belay-operator"],
        "bench" => &["belay", "belay-operator", "kubectl-release", "meter"],
        _ => &[],
    }
}

/// The cargo that started xtask.
fn path() -> PathBuf {
    std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()).into()
}

/// Cargo in this work tree.
#[derive(Debug)]
pub(crate) struct Cargo {
    root: PathBuf,
    /// This program's path. Linux no longer reports it once a build has replaced the file.
    xtask: PathBuf,
    components: Components,
    /// The value of `--kubernetes`, which is passed to every child.
    kubernetes: Option<String>,
}

/// How a program is built.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Profile {
    Debug,
    /// For published packages and benchmarks. Linked statically, except on macOS.
    Release,
    /// Linked like `Release`, but optimised less, for somebody who waits for an installation.
    Quick,
}

#[derive(Debug, Deserialize)]
#[serde(tag = "reason", rename_all = "kebab-case")]
enum Message {
    CompilerArtifact(Artifact),
    #[serde(other)]
    Other,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Artifact {
    pub(crate) executable: Option<PathBuf>,
    pub(crate) target: Target,
    pub(crate) profile: ArtifactProfile,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Target {
    pub(crate) name: String,
    pub(crate) kind: Vec<String>,
    pub(crate) src_path: PathBuf,
    /// Whether plain `cargo test` runs it.
    pub(crate) test: bool,
}

#[derive(Debug, Deserialize)]
pub(crate) struct ArtifactProfile {
    pub(crate) test: bool,
}

impl Cargo {
    pub(crate) fn new(root: &Path, kubernetes: Option<String>) -> Result<Self> {
        let components = Components::for_kubernetes(kubernetes.as_deref())?;
        let xtask = std::env::current_exe().context("find xtask")?;
        Ok(Self { root: root.to_owned(), xtask, components, kubernetes })
    }

    pub(crate) fn root(&self) -> &Path {
        &self.root
    }

    pub(crate) fn xtask(&self) -> &Path {
        &self.xtask
    }

    pub(crate) fn components(&self) -> &Components {
        &self.components
    }

    /// Prepares a command that runs at the top of the work tree, with the chosen Kubernetes.
    pub(crate) fn child(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new(program);
        command
            .current_dir(&self.root)
            .envs(self.kubernetes.as_ref().map(|version| (KUBERNETES_VARIABLE, version)));
        command
    }

    pub(crate) fn command(&self) -> Command {
        let mut command = self.child(path());
        command.stdin(Stdio::null());

        // Incremental data slows a first build down.
        if std::env::var_os("CARGO_INCREMENTAL").is_none() {
            command.env("CARGO_INCREMENTAL", "0");
        }
        command
    }

    /// Runs cargo and fails if it does.
    pub(crate) fn run<S: AsRef<OsStr>>(&self, arguments: &[S]) -> Result<()> {
        let words: Vec<_> = arguments.iter().map(|word| word.as_ref().to_string_lossy()).collect();
        let status = self.command().args(arguments).status().context("start cargo")?;
        ensure!(status.success(), "`cargo {}` failed ({status})", words.join(" "));
        Ok(())
    }

    /// Cargo's description of the workspace's own packages.
    pub(crate) fn metadata<T: DeserializeOwned>(&self) -> Result<T> {
        let mut command = self.command();
        command.args(["metadata", "--format-version=1", "--no-deps"]).stderr(Stdio::inherit());
        let output = command.output().context("start cargo")?;
        serde_json::from_slice(&output.stdout).context("read the output of `cargo metadata`")
    }

    /// Builds a program of the workspace with those that it needs, and returns a command that runs
    /// it.
    ///
    /// `cargo run` would build one package with different features, and so rebuild its
    /// dependencies.
    pub(crate) fn program(&self, name: &str, profile: Profile) -> Result<Command> {
        Ok(self.child(self.executable(name, required_programs(name), profile)?))
    }

    /// Builds a program together with `others`, and returns its path.
    pub(crate) fn executable(
        &self,
        name: &str,
        others: &[&str],
        profile: Profile,
    ) -> Result<PathBuf> {
        let mut arguments = vec!["build"];
        arguments.extend([name].iter().chain(others).flat_map(|name| ["--bin", *name]));
        self.build(profile, &arguments)?
            .into_iter()
            .filter(|artifact| artifact.target.name == name && !artifact.profile.test)
            .find_map(|artifact| artifact.executable)
            .with_context(|| format!("the workspace has no program {name}"))
    }

    /// Runs sequences of the operator's model from this seed on, with the engine optimised.
    pub(crate) fn model(&self, first: u64, sequences: u64) -> Result<()> {
        println!("model: {sequences} sequences from seed {first}");
        let optimised =
            ["belay-engine", "belay-workload", "belay-api", "jiff", "jiff-core", "serde_json"];

        let mut command = self.command();
        command.args(["test", "--workspace", "--locked", "--test=model"]);
        for setting in ["opt-level=2", "debug-assertions=false"] {
            for package in optimised {
                command.arg(format!("--config=profile.dev.package.{package}.{setting}"));
            }
        }

        let status = command
            .env("BELAY_MODEL_FIRST", first.to_string())
            .env("BELAY_MODEL_SEQUENCES", sequences.to_string())
            .status()
            .context("start cargo")?;
        ensure!(status.success(), "the model from seed {first} failed ({status})");
        Ok(())
    }

    pub(crate) fn build(&self, profile: Profile, arguments: &[&str]) -> Result<Vec<Artifact>> {
        let mut command = self.command();
        let mut arguments = arguments.to_vec();
        arguments.push(match profile {
            Profile::Debug => "--profile=dev",
            Profile::Release => "--profile=release",
            Profile::Quick => "--profile=quick",
        });

        if matches!(profile, Profile::Release | Profile::Quick) {
            // With an explicit target, the flags do not apply to procedural macros, which cannot
            // be static.
            arguments.push("--target=host-tuple");
            if cfg!(any(target_os = "linux", windows)) {
                command.env("RUSTFLAGS", "-C target-feature=+crt-static");
                command.env_remove("CARGO_ENCODED_RUSTFLAGS");
            }
        }

        let output = command
            .args(&arguments)
            .args(["--workspace", "--locked", "--message-format=json-render-diagnostics"])
            .stderr(Stdio::inherit())
            .output()
            .context("start cargo")?;
        let words = arguments.join(" ");
        ensure!(output.status.success(), "`cargo {words}` failed ({})", output.status);

        let lines = output.stdout.split(|byte| *byte == b'\n').filter(|line| !line.is_empty());
        let mut artifacts = Vec::new();
        for line in lines {
            match serde_json::from_slice(line).context("read cargo's messages")? {
                Message::CompilerArtifact(artifact) => artifacts.push(artifact),
                Message::Other => {}
            }
        }
        Ok(artifacts)
    }

    /// Runs the `testbed` program.
    pub(crate) fn testbed(&self, area: &str, arguments: &[String]) -> Result<ExitCode> {
        let mut command = self.program("testbed", Profile::Debug)?;
        command.arg(area).args(arguments);
        hand_over(command)
    }

    pub(crate) fn bench(&self, only: Option<&str>, json: bool) -> Result<ExitCode> {
        let mut command = self.program("bench", Profile::Release)?;
        if let Some(only) = only {
            command.args(["--only", only]);
        }
        if json {
            command.arg("--json");
        }
        hand_over(command)
    }

    /// Computes the plan of a debug file.
    pub(crate) fn replay(&self, file: &Path) -> Result<ExitCode> {
        // Make the path absolute, because programs run at the top of the work tree.
        let file = std::path::absolute(file)
            .with_context(|| format!("find the place of {}", file.display()))?;
        let mut command = self.program("belay-operator", Profile::Debug)?;
        command.arg("replay").arg(file);
        hand_over(command)
    }

    pub(crate) fn record_rollouts(
        &self,
        only: Option<&str>,
        out: Option<&Path>,
    ) -> Result<ExitCode> {
        let mut command = self.program("record_rollouts", Profile::Debug)?;
        if let Some(only) = only {
            command.args(["--only", only]);
        }
        if let Some(out) = out {
            let out = std::path::absolute(out)
                .with_context(|| format!("find the place of {}", out.display()))?;
            command.arg("--out").arg(out);
        }
        hand_over(command)
    }

    /// Kills the operator program while releases roll.
    pub(crate) fn kills(&self) -> Result<ExitCode> {
        hand_over(self.program("kills", Profile::Debug)?)
    }
}

/// Replaces this process with the command, which then gets the signals and sets the exit code. With
/// a child process, Ctrl-C would end xtask while the child was still cleaning up.
#[cfg(unix)]
pub(crate) fn hand_over(mut command: Command) -> Result<ExitCode> {
    use std::os::unix::process::CommandExt as _;
    let error = command.stdin(Stdio::inherit()).exec();
    Err(error).with_context(|| format!("start {}", command.get_program().display()))
}

/// Runs the command as a child, because this platform has no exec.
#[cfg(not(unix))]
pub(crate) fn hand_over(mut command: Command) -> Result<ExitCode> {
    let status = command.stdin(Stdio::inherit()).status();
    let status = status.with_context(|| format!("start {}", command.get_program().display()))?;
    Ok(if status.success() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
