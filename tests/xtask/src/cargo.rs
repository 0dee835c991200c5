//! Runs cargo, always for the whole workspace and with the same features, so that no call rebuilds what
//! another has built.

use std::{
    collections::BTreeMap,
    ffi::OsStr,
    path::{Path, PathBuf},
    process::{Command, ExitCode, Stdio},
};

use anyhow::{Context as _, Result, ensure};
use belay_components::{Components, KUBERNETES_VARIABLE};
use serde::Deserialize;

use crate::shared_target::SharedTarget;

/// The programs that a program expects to find in its own folder.
fn needs(program: &str) -> &'static [&'static str] {
    match program {
        "demo" => &["belay", "belay-operator", "kubectl-release"],
        "kills" => &["belay-operator"],
        "bench" => &["belay", "belay-operator", "kubectl-release", "bare", "meter"],
        _ => &[],
    }
}

/// Cargo in this work tree.
#[derive(Debug)]
pub(crate) struct Cargo {
    root: PathBuf,
    /// This program. Linux no longer tells its path once a build has replaced the file.
    xtask: PathBuf,
    components: Components,
    /// The value of `--kubernetes`, which is passed to every child.
    kubernetes: Option<String>,
    target: Option<SharedTarget>,
}

/// A test executable.
#[derive(Debug, Clone)]
pub(crate) struct TestBinary {
    /// Package and target, such as `belay-suite/testbed`. The names of `lib` and `bin` targets end
    /// in their kind.
    pub(crate) name: String,
    pub(crate) executable: PathBuf,
    /// The package's folder. Like cargo, xtask runs tests there.
    pub(crate) folder: PathBuf,
    pub(crate) required_features: Vec<String>,
}

/// How a program is built.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Profile {
    Debug,
    /// For packages and benchmarks. Linked statically, except on macOS.
    Release,
    /// Optimised, with assertions.
    Fuzz,
}

#[derive(Debug, Deserialize)]
#[serde(tag = "reason", rename_all = "kebab-case")]
enum Message {
    CompilerArtifact(Artifact),
    #[serde(other)]
    Other,
}

#[derive(Debug, Deserialize)]
struct Artifact {
    executable: Option<PathBuf>,
    manifest_path: PathBuf,
    target: Target,
    profile: ArtifactProfile,
}

#[derive(Debug, Deserialize)]
struct Target {
    name: String,
    kind: Vec<String>,
    /// Whether `cargo test` runs it.
    test: bool,
    #[serde(default, rename = "required-features")]
    required_features: Vec<String>,
}

#[derive(Debug, Deserialize)]
struct Metadata {
    packages: Vec<Package>,
}

#[derive(Debug, Deserialize)]
struct Package {
    targets: Vec<Target>,
}

#[derive(Debug, Deserialize)]
struct ArtifactProfile {
    test: bool,
}

impl Cargo {
    pub(crate) fn new(root: &Path, kubernetes: Option<String>) -> Result<Self> {
        let components = Components::for_kubernetes(kubernetes.as_deref())?;
        let xtask = std::env::current_exe().context("find xtask")?;
        Ok(Self { root: root.to_owned(), xtask, components, kubernetes, target: None })
    }

    /// Switches to the target folder that clones share, unless the user has chosen one.
    pub(crate) fn shared(mut self) -> Result<Self> {
        if std::env::var_os("CARGO_TARGET_DIR").is_none() {
            self.target = Some(SharedTarget::take(self.components.cache(), &self.root)?);
        }
        Ok(self)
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
        let mut command = self.child(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
        command
            .stdin(Stdio::null())
            .envs(self.target.as_ref().map(|target| ("CARGO_TARGET_DIR", &target.folder)));
        command
    }

    /// Runs cargo and fails if it does.
    pub(crate) fn ok<S: AsRef<OsStr>>(&self, arguments: &[S]) -> Result<()> {
        let words: Vec<_> = arguments.iter().map(|word| word.as_ref().to_string_lossy()).collect();
        let status = self.command().args(arguments).status().context("start cargo")?;
        ensure!(status.success(), "`cargo {}` failed ({status})", words.join(" "));
        Ok(())
    }

    /// Builds every test executable, and every program.
    pub(crate) fn all_tests(&self) -> Result<BTreeMap<String, TestBinary>> {
        self.test_binaries(&["build", "--bins", "--tests"])
    }

    /// Builds the test executables whose `required-features` are wanted.
    pub(crate) fn tests_where(
        &self,
        is_wanted: impl Fn(&[String]) -> bool,
    ) -> Result<BTreeMap<String, TestBinary>> {
        let mut command = self.command();
        command.args(["metadata", "--format-version=1", "--no-deps"]).stderr(Stdio::inherit());
        let output = command.output().context("start cargo")?;
        let metadata: Metadata = serde_json::from_slice(&output.stdout)
            .context("read the output of `cargo metadata`")?;
        let mut arguments = vec!["test", "--no-run"];
        let targets = metadata.packages.iter().flat_map(|package| &package.targets);
        for target in targets.filter(|one| one.test && is_wanted(&one.required_features)) {
            match target.kind.first().map(String::as_str) {
                Some("test") => arguments.extend(["--test", &target.name]),
                Some("bin") => arguments.extend(["--bin", &target.name]),
                _ if arguments.contains(&"--lib") => {}
                _ => arguments.push("--lib"),
            }
        }
        self.test_binaries(&arguments)
    }

    fn test_binaries(&self, arguments: &[&str]) -> Result<BTreeMap<String, TestBinary>> {
        let mut binaries = BTreeMap::new();
        for artifact in self.build(Profile::Debug, arguments)? {
            let (true, Some(executable)) = (artifact.profile.test, artifact.executable) else {
                continue;
            };
            let folder = artifact.manifest_path.parent().context("a manifest has no folder")?;
            let package = folder.strip_prefix(&self.root).unwrap_or(folder).display().to_string();
            let name = match artifact.target.kind.first().map(String::as_str) {
                Some("test") => format!("{package}:{}", artifact.target.name),
                Some("bin") => format!("{package}:bin:{}", artifact.target.name),
                _ => format!("{package}:lib"),
            };
            let (folder, required_features) =
                (folder.to_owned(), artifact.target.required_features);
            let binary = TestBinary { name: name.clone(), executable, folder, required_features };
            binaries.insert(name, binary);
        }
        Ok(binaries)
    }

    /// Builds a program of the workspace with those that it needs, and returns a command that runs it.
    ///
    /// `cargo run` would build one package with different features, and so rebuild its
    /// dependencies.
    pub(crate) fn program(&self, name: &str, profile: Profile) -> Result<Command> {
        Ok(self.child(self.executable(name, needs(name), profile)?))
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
        let status = self
            .command()
            .args(["test", "--workspace", "--locked", "--all-features", "--test=model"])
            .arg("--config=profile.dev.package.belay-engine.opt-level=2")
            .env("BELAY_MODEL_FIRST", first.to_string())
            .env("BELAY_MODEL_SEQUENCES", sequences.to_string())
            .status()
            .context("start cargo")?;
        ensure!(status.success(), "the model from seed {first} failed ({status})");
        Ok(())
    }

    fn build(&self, profile: Profile, arguments: &[&str]) -> Result<Vec<Artifact>> {
        let (mut command, mut arguments) = (self.command(), arguments.to_vec());
        match profile {
            // The only features are those that make test executables opt-in.
            Profile::Debug => arguments.push("--all-features"),
            Profile::Fuzz => arguments.push("--profile=fuzz"),
            Profile::Release => {
                // With an explicit target, the flags do not apply to procedural macros, which
                // cannot be static.
                arguments.extend(["--release", "--target=host-tuple"]);
                if cfg!(any(target_os = "linux", windows)) {
                    command.env("RUSTFLAGS", "-C target-feature=+crt-static");
                    command.env_remove("CARGO_ENCODED_RUSTFLAGS");
                }
                // All tasks share one release build in the clone's own target folder, apart from
                // other clones' programs.
                if self.target.is_some() {
                    command.env_remove("CARGO_TARGET_DIR");
                }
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

    pub(crate) fn fuzz(&self, name: &str, seconds: u64, seed: Option<u64>) -> Result<ExitCode> {
        let mut command = self.program("fuzz", Profile::Fuzz)?;
        command.args([name, "--seconds", &seconds.to_string()]);
        if let Some(seed) = seed {
            command.args(["--seed", &seed.to_string()]);
        }
        hand_over(command)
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
