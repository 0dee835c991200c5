//! Runs `belay` and both Helms as processes, and inspects their exit codes, output and reports.

use std::{
    ffi::OsStr,
    fs::{self, File},
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
    process::Stdio,
};

use anyhow::{Context as _, Result};
use belay_post_renderer::program::FAILURE_LINE;
use belay_testkit::{
    Cluster,
    objects::Workload,
    tool::{Finished, Tool},
    wait,
};
use kube::{
    Api,
    api::{ApiResource, DynamicObject, GroupVersionKind, Patch, PatchParams},
};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::{
    io::AsyncWriteExt as _,
    process::{Child, Command},
    task::JoinHandle,
};

use belay_suite::helms::{self, Major};

/// A Deployment `web` with one container `app`, as Helm 3 passes it.
pub(crate) const WEB_MANIFEST: &str = "---
# Source: shop/templates/web.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
spec:
  template:
    spec:
      containers:
      - name: app
        image: registry.example/web:1.0.0
";

/// The image in [`WEB_MANIFEST`].
pub(crate) const CHART_IMAGE: &str = "registry.example/web:1.0.0";

/// The image that the operator has set on the workload.
pub(crate) const LIVE: &str = "registry.example/web:1.4.2";

/// `belay` as a direct child of the test, without Helm and in a clean environment.
#[derive(Debug)]
#[must_use = "nothing is run before `run` or `start`"]
pub(crate) struct Belay {
    command: Command,
    input: Option<Vec<u8>>,
    home: TempDir,
}

#[derive(Debug)]
pub(crate) struct Running {
    child: Child,
    feeding: JoinHandle<()>,
    home: TempDir,
}

#[derive(Debug)]
pub(crate) struct Ended {
    /// The exit code; `None` after a signal.
    pub(crate) code: Option<i32>,
    pub(crate) stdout: Vec<u8>,
    pub(crate) stderr: String,
    /// False if the test redirected standard output.
    is_captured: bool,
    home: TempDir,
}

impl Belay {
    /// `belay` without arguments, reading [`WEB_MANIFEST`].
    pub(crate) fn new() -> Result<Self> {
        let home = tempfile::tempdir().context("make a home")?;
        Ok(Self::started_by(Command::new(helms::belay()?), home))
    }

    /// Like `new`, but as the child of what looks like `helm upgrade web`. Arguments go to Helm.
    pub(crate) async fn in_upgrade() -> Result<Self> {
        let home = tempfile::tempdir().context("make a home")?;
        fs::write(home.path().join("upgrade"), "(exec \"$BELAY\")\nexit $?\n")?;

        let mut helm = Command::new(shell_named_helm(home.path()).await?);
        helm.args(["upgrade", helms::WEB, "./chart"]);
        Ok(Self::started_by(helm, home).env("BELAY", helms::belay()?))
    }

    fn started_by(mut command: Command, home: TempDir) -> Self {
        command
            .env_clear()
            .env("BELAY_QUIET", "true")
            .env("HOME", home.path())
            .env("XDG_STATE_HOME", home.path().join("state"))
            .current_dir(home.path())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true);
        Self { command, input: Some(WEB_MANIFEST.into()), home }
    }

    /// Like `new`, with this server and namespace.
    pub(crate) fn at(url: &str, namespace: &str) -> Result<Self> {
        Ok(Self::new()?.args(["--kube-apiserver", url, "--namespace", namespace]))
    }

    /// Like `new`, with this kubeconfig and namespace.
    pub(crate) fn with_kubeconfig(kubeconfig: &Path, namespace: &str) -> Result<Self> {
        Ok(Self::new()?.arg("--kubeconfig").arg(kubeconfig).args(["--namespace", namespace]))
    }

    pub(crate) fn arg(mut self, arg: impl AsRef<OsStr>) -> Self {
        self.command.arg(arg);
        self
    }

    pub(crate) fn args<S: AsRef<OsStr>>(mut self, args: impl IntoIterator<Item = S>) -> Self {
        self.command.args(args);
        self
    }

    pub(crate) fn env(mut self, name: &str, value: impl AsRef<OsStr>) -> Self {
        self.command.env(name, value);
        self
    }

    pub(crate) fn input(mut self, bytes: impl Into<Vec<u8>>) -> Self {
        self.input = Some(bytes.into());
        self
    }

    pub(crate) fn input_file(mut self, file: File) -> Self {
        self.command.stdin(file);
        self
    }

    /// Writes nothing to standard input, and leaves it open for ever.
    pub(crate) fn input_stays_open(mut self) -> Self {
        self.input = None;
        self
    }

    pub(crate) fn stdout(mut self, to: impl Into<Stdio>) -> Self {
        self.command.stdout(to);
        self
    }

    /// Its home, where it also keeps its report.
    pub(crate) fn home(&self) -> &Path {
        self.home.path()
    }

    pub(crate) fn start(mut self) -> Result<Running> {
        let mut child = self.command.spawn().context("start belay")?;
        let pipe = child.stdin.take();
        let feeding = tokio::spawn(async move {
            let Some(mut pipe) = pipe else { return };
            match self.input {
                // If belay exits without reading everything, it reports the reason elsewhere.
                Some(input) => drop(pipe.write_all(&input).await),
                None => std::future::pending().await,
            }
        });
        Ok(Running { child, feeding, home: self.home })
    }

    pub(crate) async fn run(self) -> Result<Ended> {
        self.start()?.end().await
    }
}

impl Running {
    pub(crate) fn id(&self) -> Result<u32> {
        self.child.id().context("belay has ended already")
    }

    /// Waits until belay watches for signals and for its parent's exit.
    pub(crate) async fn watches(&self) -> Result<()> {
        watches(self.id()?).await
    }

    /// Waits for belay to exit, with a timeout.
    pub(crate) async fn end(self) -> Result<Ended> {
        let is_captured = self.child.stdout.is_some();
        let ended = tokio::time::timeout(wait::SOON, self.child.wait_with_output()).await;
        self.feeding.abort();
        let output = ended.context("belay did not end")?.context("wait for belay")?;
        Ok(Ended {
            code: output.status.code(),
            stdout: output.stdout,
            stderr: String::from_utf8(output.stderr).context("read its words")?,
            is_captured,
            home: self.home,
        })
    }
}

/// Waits until a `belay` has installed its SIGTERM handler. By then it also knows its parent.
pub(crate) async fn watches(id: u32) -> Result<()> {
    wait::until("belay to watch for signals", wait::SOON, || async {
        let status = fs::read_to_string(format!("/proc/{id}/status"));
        let status = status.map_err(|error| error.to_string())?;
        let caught = status.lines().find_map(|line| line.strip_prefix("SigCgt:\t"));
        let caught = caught.and_then(|mask| u64::from_str_radix(mask, 16).ok()).unwrap_or_default();
        let sigterm = 1 << (Signal::TERM.as_raw() - 1);
        if caught & sigterm == 0 { Err(status) } else { Ok(()) }
    })
    .await?;
    Ok(())
}

pub(crate) fn send(id: u32, signal: Signal) -> Result<()> {
    let pid = i32::try_from(id).ok().and_then(Pid::from_raw).context("no process id")?;
    kill_process(pid, signal).with_context(|| format!("send {signal:?} to {id}"))
}

impl Ended {
    /// Asserts that it wrote manifests, and returns them.
    #[track_caller]
    pub(crate) fn passed(&self) -> &[u8] {
        assert_eq!(self.code, Some(0), "{}", self.stderr);
        &self.stdout
    }

    /// Asserts a helpful failure: exit code 1, the failure line on standard output, these words at
    /// the end, and the path of a private report with the same text. Returns the error.
    #[track_caller]
    pub(crate) fn refused(&self, words: &[&str]) -> String {
        assert_eq!(self.code, Some(1), "{}", self.stderr);
        if self.is_captured {
            assert_eq!(String::from_utf8_lossy(&self.stdout), FAILURE_LINE, "{}", self.stderr);
        }
        let shown = failure(&self.stderr, "belay: ");
        let (error, path) = shown
            .rsplit_once("\nreport: ")
            .unwrap_or_else(|| panic!("no error with the place of a report: {}", self.stderr));
        for word in words {
            assert!(error.contains(word), "{word:?} is not in: {error}");
        }
        let report = report(Path::new(path));
        assert_eq!(failure(&report, ""), error);
        error.to_owned()
    }

    /// The report in the state folder.
    #[track_caller]
    pub(crate) fn report(&self) -> String {
        report(&helms::report_below(&self.home.path().join("state")))
    }

    pub(crate) fn home(&self) -> &Path {
        self.home.path()
    }
}

/// The lines of a text from its first error on, which all start with this prefix, without it.
fn failure(text: &str, prefix: &str) -> String {
    let lines = text.lines().filter_map(|line| line.strip_prefix(prefix));
    lines.skip_while(|line| !line.starts_with("error: ")).collect::<Vec<_>>().join("\n")
}

/// Reads a report, and asserts that nobody else can.
#[track_caller]
pub(crate) fn report(path: &Path) -> String {
    let known = fs::metadata(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    assert_eq!(known.permissions().mode() & 0o777, 0o600, "{}", path.display());
    let text = fs::read_to_string(path);
    text.unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// A Helm that knows `belay`, and the folder of the reports.
pub(crate) struct Helm {
    cluster: &'static Cluster,
    major: Major,
    state: TempDir,
}

impl Helm {
    /// A Helm for the shared cluster.
    pub(crate) async fn new(major: Major) -> Result<Self> {
        Self::on(Cluster::shared().await?, major)
    }

    pub(crate) fn on(cluster: &'static Cluster, major: Major) -> Result<Self> {
        Ok(Self { cluster, major, state: tempfile::tempdir().context("make a state folder")? })
    }

    pub(crate) async fn tool(&self) -> Result<Tool> {
        helms::helm(self.cluster, self.major, self.state.path()).await
    }

    /// `helm COMMAND web CHART --post-renderer belay` with the chart `matrix`.
    pub(crate) async fn web(&self, command: &[&str], belay: &[&str]) -> Result<Tool> {
        let arguments = belay.iter().map(|argument| format!("--post-renderer-args={argument}"));
        Ok(self
            .tool()
            .await?
            .args(command)
            .arg(helms::WEB)
            .arg(helms::suite("charts/matrix"))
            .args(["--post-renderer", "belay"])
            .args(arguments))
    }

    /// The report that `belay` left.
    #[track_caller]
    pub(crate) fn report(&self) -> String {
        report(&helms::report_below(self.state.path()))
    }

    /// The report, if `belay` has run.
    pub(crate) fn report_if_any(&self) -> Option<String> {
        fs::read_to_string(helms::report_below(self.state.path())).ok()
    }

    /// Asserts that Helm failed because of `belay`, and that a user can find these words. Helm 3
    /// prints them, Helm 4 swallows them, and the report has them under both.
    #[track_caller]
    pub(crate) fn refused(&self, ended: &Finished, words: &[&str]) {
        assert_eq!(ended.status.code(), Some(1), "{}\n{}", ended.stdout, ended.stderr);
        let report = self.report();
        let error = failure(&report, "");
        assert!(!error.is_empty(), "{report}");
        for word in words {
            assert!(error.contains(word), "{word:?} is not in: {error}");
        }
        match self.major {
            Major::Three => {
                let is_shown = error.lines().all(|line| ended.stderr.contains(line));
                assert!(is_shown, "{error:?} is not in: {}", ended.stderr);
                let place = helms::report_below(self.state.path());
                let end = format!("belay: report: {}", place.display());
                assert!(ended.stderr.contains(&end), "{end:?} is not in: {}", ended.stderr);
            }
            Major::Four => {
                let told = "plugin \"belay\" exited with error";
                assert!(ended.stderr.contains(told), "{told:?} is not in: {}", ended.stderr);
            }
        }
    }
}

/// A Deployment `web` that Helm applied, part of the release `web`, whose container `app` an
/// operator has moved to `image` since.
pub(crate) async fn operated(cluster: &Cluster, namespace: &str, image: &str) -> Result<()> {
    let web = Workload::deployment(helms::WEB)
        .replicas(0)
        .image("app", CHART_IMAGE)
        .annotation("meta.helm.sh/release-name", helms::WEB)
        .annotation("meta.helm.sh/release-namespace", namespace);
    operated_as(cluster, namespace, &web, image).await
}

/// Like `operated`, for a different workload.
pub(crate) async fn operated_as(
    cluster: &Cluster,
    namespace: &str,
    workload: &Workload,
    image: &str,
) -> Result<()> {
    let kind = workload.json()["kind"].as_str().context("the workload has no kind")?;
    let gvk = GroupVersionKind::gvk("apps", "v1", kind);
    let resource = ApiResource::from_gvk(&gvk);
    let api: Api<DynamicObject> = Api::namespaced_with(cluster.admin()?, namespace, &resource);
    let name = workload.name();
    let apply = Patch::Apply(workload.json());
    api.patch(name, &PatchParams::apply("helm"), &apply).await.context("apply the workload")?;
    let moved = Patch::Apply(json!({
        "apiVersion": "apps/v1", "kind": kind, "metadata": { "name": name },
        "spec": { "template": { "spec": { "containers": [{ "name": "app", "image": image }] } } },
    }));
    let operator = PatchParams::apply(helms::OPERATOR).force();
    api.patch(name, &operator, &moved).await.context("move the image")?;
    Ok(())
}

/// [`WEB_MANIFEST`] as Helm 4 passes it, annotated with its template.
pub(crate) fn marked_manifest() -> String {
    let mark = "  annotations:\n    postrenderer.helm.sh/postrender-filename: shop/web.yaml\n";
    WEB_MANIFEST.replace("  name: web\n", &format!("  name: web\n{mark}"))
}

/// A kubeconfig whose contexts, each with its namespace, all lead to one server; the first context
/// is the current one.
pub(crate) fn kubeconfig(server: &str, contexts: &[(&str, Option<&str>)]) -> Value {
    let context = |(name, namespace): &(&str, Option<&str>)| {
        let context = json!({ "cluster": "c", "user": "u", "namespace": namespace });
        json!({ "name": name, "context": context })
    };
    json!({
        "apiVersion": "v1", "kind": "Config",
        "current-context": contexts.first().map(|(name, _)| name),
        "clusters": [{ "name": "c", "cluster": { "server": server } }],
        "users": [{ "name": "u", "user": {} }],
        "contexts": contexts.iter().map(context).collect::<Vec<_>>(),
    })
}

/// An executable shell script with these lines.
pub(crate) fn script(folder: &Path, lines: &str) -> Result<PathBuf> {
    let path = folder.join("script");
    fs::write(&path, format!("#!/bin/sh\n{lines}\n")).context("write a script")?;
    fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).context("make it executable")?;
    Ok(path)
}

/// Copies a shell to the file `helm`. It takes Helm's command for the name of a script.
pub(crate) async fn shell_named_helm(folder: &Path) -> Result<PathBuf> {
    let path = folder.join("helm");
    // A file that this process had open for writing could still be busy in a forked child.
    let status = Command::new("cp").arg("/bin/sh").arg(&path).status().await?;
    anyhow::ensure!(status.success(), "cp ended with {status}");
    Ok(path)
}

/// Makes a script Helm 4's post-renderer `script`, and returns the folder for `HELM_PLUGINS`.
pub(crate) fn plugin(script: &Path) -> Result<PathBuf> {
    let plugins = script.with_file_name("plugins");
    fs::create_dir_all(plugins.join("script"))?;
    let manifest = json!({
        "apiVersion": "v1", "type": "postrenderer/v1", "name": "script",
        "version": "0.1.0", "runtime": "subprocess", "config": {},
        "runtimeConfig": { "platformCommand": [{ "command": script }] },
    });
    fs::write(plugins.join("script/plugin.yaml"), manifest.to_string())?;
    Ok(plugins)
}

/// Makes a named pipe. macOS has no `mknodat`.
pub(crate) fn fifo(path: &Path) -> Result<()> {
    let status = std::process::Command::new("mkfifo").arg(path).status()?;
    anyhow::ensure!(status.success(), "mkfifo ended with {status}");
    Ok(())
}
