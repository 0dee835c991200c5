//! The operator as its chart installs it, with the real program as a process of the host.
//!
//! Helm installs `charts/belay`. The program is then started with the command, arguments,
//! environment and ServiceAccount of the resulting Deployment, and so has exactly the chart's
//! permissions. A scripted kubelet reports the operator's pod Ready only while the process passes
//! its readiness probe, so `helm install --wait` works. The nodes' kubelet ignores that pod.
//!
//! These are the only differences from a real node:
//!
//! * **Addresses.** The values of `--health-bind` and `--admin-bind` become free ports of
//!   127.0.0.1.
//! * **Mounts.** Volumes from Secrets and ConfigMaps (also projected) and `emptyDir` become folders
//!   of the run, recreated at each start, and the paths that begin with their mount points are
//!   changed to those folders, in arguments and variables. Another kind of volume is an error.
//! * **Identity.** `KUBECONFIG` is added, with a token of the ServiceAccount made by TokenRequest,
//!   in place of the token that a kubelet mounts. It is valid for a day.
//! * **Environment.** Only the container's variables are set: those with a `value`, and those whose
//!   `valueFrom` is the field `metadata.namespace` or `spec.serviceAccountName`. Another source is
//!   an error. The test bed adds `HOSTNAME`, which is the same at each start, and a variable by
//!   which it recognises its processes. Image, resources and security context are ignored.
//! * **Restarts.** Neither the end of the process nor a change of the Deployment restarts it. The
//!   test does that with [`HostedOperator::restart`].
//!
//! If something else installs the chart, as the guide's commands do, a [`ChartNode`] runs its pods
//! in the same way, and follows upgrades and uninstalls.

mod container;
mod mounts;
mod node;
mod readiness;

use std::{
    fs,
    path::{Path, PathBuf},
    process::{Command, ExitStatus},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use belay_components::Binary;
use k8s_openapi::api::{apps::v1::Deployment, core::v1::PodSpec};
use kube::{Api, api::ListParams};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

pub use self::node::ChartNode;
use self::{
    container::{Addresses, HostCommand},
    mounts::Mounts,
    readiness::Readiness,
};
use crate::{
    TestbedError,
    cluster::{
        Cluster, chain,
        identity::{Access, Credential},
    },
    process::{Process, free_port, write_private},
    programs::beside_test,
    tool::Tool,
    wait,
};

/// The label of every pod of the chart: the nodes' kubelet leaves these alone.
pub const LABEL: (&str, &str) = ("app.kubernetes.io/name", "belay");

/// The error for a pod that runs to completion.
const NO_ADDRESSES: &str = "its pod runs to its end, so it listens nowhere";

/// How long Helm may wait for the operator; a busy machine takes a few seconds.
const INSTALL: Duration = Duration::from_mins(3);

/// How to install the chart.
#[derive(Debug, Clone)]
pub struct Installation {
    values: Value,
    helm: Binary,
    release: String,
    chart: PathBuf,
    program: Option<PathBuf>,
    kubeconfig: Option<PathBuf>,
    wait: bool,
}

impl Installation {
    /// The defaults: Helm 4, the release name `belay`, the operator binary built with the test, and
    /// waiting for readiness.
    ///
    /// `values` are passed to Helm unchanged. With `crds.install: false`, call
    /// [`Cluster::apply_crds`] first. Otherwise only one release per cluster can own the CRDs.
    pub fn new(values: Value) -> Self {
        Self {
            values,
            helm: Binary::Helm4,
            release: "belay".to_owned(),
            chart: chart(),
            program: None,
            kubeconfig: None,
            wait: true,
        }
    }

    #[must_use]
    pub fn helm(self, helm: Binary) -> Self {
        Self { helm, ..self }
    }

    #[must_use]
    pub fn release(self, name: &str) -> Self {
        Self { release: name.to_owned(), ..self }
    }

    /// Overrides the chart of this work tree.
    #[must_use]
    pub fn chart(self, chart: &Path) -> Self {
        Self { chart: chart.to_owned(), ..self }
    }

    /// Overrides the operator binary that was built with the test.
    #[must_use]
    pub fn program(self, program: &Path) -> Self {
        Self { program: Some(program.to_owned()), ..self }
    }

    /// Installs with this kubeconfig instead of the administrator's.
    #[must_use]
    pub fn installed_by(self, kubeconfig: &Path) -> Self {
        Self { kubeconfig: Some(kubeconfig.to_owned()), ..self }
    }

    /// For an operator that does not become ready: neither Helm nor [`HostedOperator::install`]
    /// waits for that.
    #[must_use]
    pub fn without_wait(self) -> Self {
        Self { wait: false, ..self }
    }
}

/// An installed operator. Dropping it kills the process and leaves Helm's release as it is.
#[derive(Debug)]
pub struct HostedOperator<'c> {
    // Dropped in this order, so that a pod is never reported ready after its process is killed.
    readiness: Readiness,
    running: Mutex<Option<Arc<RunningPod>>>,
    cluster: &'c Cluster,
    namespace: String,
    installation: Installation,
    /// Unique among the files and logs of the run.
    name: String,
}

#[derive(Debug)]
struct RunningPod {
    process: Process,
    /// `None` for a pod that runs to completion.
    addresses: Option<Addresses>,
    access: Access,
    grace: Duration,
}

impl RunningPod {
    /// Starts the program of `pod` as `name`, with a new ServiceAccount token. `program` overrides
    /// the one built beside the test.
    async fn launch(
        cluster: &Cluster,
        name: &str,
        namespace: &str,
        pod: &PodSpec,
        program: Option<&Path>,
    ) -> Result<Self, TestbedError> {
        let failed = |why: String| TestbedError::Host { deployment: name.to_owned(), why };
        let account = pod.service_account_name.as_deref().unwrap_or("default");
        let access = cluster.token_of(namespace, account).await?;
        let kubeconfig = cluster.write_kubeconfig(name, &access)?;

        let folder = cluster.run().folder().join(name);
        let mounts = Mounts::make(&cluster.admin()?, namespace, pod, &folder).await;
        let mounts = mounts.map_err(failed)?;
        let host = HostCommand::of(pod, namespace, &mounts, &mut || {
            free_port().map_err(|error| error.to_string())
        });
        let host = host.map_err(failed)?;

        let program = match program {
            Some(program) => program.to_owned(),
            None => beside_test(&host.program).map_err(|error| failed(format!("{error:#}")))?,
        };
        let mut command = Command::new(program);
        command.args(&host.args).env_clear().env("HOSTNAME", name).envs(&host.env);
        command.env("KUBECONFIG", kubeconfig);
        let process = cluster.run().spawn(name, command)?;

        let grace =
            pod.termination_grace_period_seconds.and_then(|seconds| u64::try_from(seconds).ok());
        let grace = Duration::from_secs(grace.unwrap_or(30));
        Ok(Self { process, addresses: host.addresses, access, grace })
    }

    /// Sends SIGTERM and waits for the grace period. After an error, the process is still running.
    async fn terminate(&self) -> Result<ExitStatus, TestbedError> {
        if let Some(pid) = i32::try_from(self.process.id()).ok().and_then(Pid::from_raw) {
            // An error means that it has ended already.
            let _ = kill_process(pid, Signal::TERM);
        }
        wait::until("the operator to end after SIGTERM", self.grace, || {
            std::future::ready(self.process.ended().ok_or("it still ran"))
        })
        .await
    }
}

impl<'c> HostedOperator<'c> {
    /// Installs the chart, starts the operator process, and waits for both. If the process exits,
    /// the error includes the end of its log.
    pub async fn install(
        cluster: &'c Cluster,
        namespace: &str,
        installation: Installation,
    ) -> Result<Self, TestbedError> {
        let release = &installation.release;
        let operator = Self {
            readiness: Readiness::start(cluster.admin_access(), namespace, &selector(release))?,
            running: Mutex::new(None),
            cluster,
            namespace: namespace.to_owned(),
            name: format!("operator-{namespace}-{release}"),
            installation,
        };

        let helm = operator.helm()?.ok();
        let host = async {
            operator.start().await?;
            if operator.installation.wait { operator.ready().await } else { Ok(()) }
        };
        // Stop at the first failure. Otherwise Helm would wait for a dead program, or the test bed
        // for a Deployment that Helm never creates.
        tokio::try_join!(helm, host)?;
        Ok(operator)
    }

    fn helm(&self) -> Result<Tool, TestbedError> {
        let values = self.cluster.run().folder().join(format!("{}.values.json", self.name));
        write_private(&values, &self.installation.values.to_string())?;
        let helm = self.installation.helm;
        let tool = match &self.installation.kubeconfig {
            Some(kubeconfig) => self.cluster.tool_as(helm, kubeconfig)?,
            None => self.cluster.tool(helm)?,
        };

        let tool = tool.args(["install", &self.installation.release]).arg(&self.installation.chart);
        let tool = tool.args(["--namespace", &self.namespace, "--values"]).arg(values);
        if !self.installation.wait {
            return Ok(tool);
        }
        Ok(tool.args(["--wait", "--timeout", &format!("{}s", INSTALL.as_secs())]))
    }

    /// Starts the operator from the current Deployment, with a new token. Fails if it is already
    /// running. Use [`HostedOperator::ready`] to wait for readiness.
    pub async fn start(&self) -> Result<(), TestbedError> {
        let deployment = self.deployment().await?;
        let failed = |why: String| self.failed(why);
        if self.lock().is_some() {
            return Err(failed("it runs already: stop it first".to_owned()));
        }

        let pod = deployment.spec.unwrap_or_default().template.spec.unwrap_or_default();
        let program = self.installation.program.as_deref();
        let running = RunningPod::launch(self.cluster, &self.name, &self.namespace, &pod, program);
        let running = running.await?;
        let addresses =
            running.addresses.as_ref().ok_or_else(|| failed(NO_ADDRESSES.to_owned()))?;
        self.readiness.look_at(Some(addresses.ready_url.clone()));
        *self.lock() = Some(Arc::new(running));
        Ok(())
    }

    /// Waits until the program answers its readiness probe.
    pub async fn ready(&self) -> Result<(), TestbedError> {
        let running = self.running()?;
        let http = reqwest::Client::new();
        let url = self.addresses(&running)?.ready_url;
        running.process.ready(wait::SOON, || readiness::probe(&http, &url)).await
    }

    /// Stops the process as a kubelet does: SIGTERM, then SIGKILL after the grace period. Returns
    /// [`TestbedError::Timeout`] if it had to be killed.
    pub async fn stop(&self) -> Result<ExitStatus, TestbedError> {
        let ended = self.running()?.terminate().await;
        self.kill();
        ended
    }

    /// Kills it (SIGKILL), as a lost node would. It may have ended already.
    pub fn kill(&self) {
        self.readiness.look_at(None);
        if let Some(running) = self.lock().take() {
            running.process.kill();
        }
    }

    /// Stops the process if it is running, starts it from the current Deployment, and waits until
    /// it is ready.
    pub async fn restart(&self) -> Result<(), TestbedError> {
        if self.lock().is_some() {
            self.stop().await?;
        }
        self.start().await?;
        self.ready().await
    }

    /// The exit status if the process exited by itself, or `None` while it runs. Fails if it was
    /// stopped, killed or never started.
    pub fn ended(&self) -> Result<Option<ExitStatus>, TestbedError> {
        Ok(self.running()?.process.ended())
    }

    /// The operator's output since the install, across restarts.
    pub fn logs(&self) -> Result<String, TestbedError> {
        let log = self.cluster.logs().join(format!("{}.log", self.name));
        let bytes = fs::read(&log).map_err(TestbedError::file("read", &log))?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }

    pub fn process_id(&self) -> Result<u32, TestbedError> {
        Ok(self.running()?.process.id())
    }

    /// The URL of the readiness probe.
    pub fn ready_url(&self) -> Result<String, TestbedError> {
        let running = self.running()?;
        Ok(self.addresses(&running)?.ready_url)
    }

    /// `http://HOST:PORT` of its admin port.
    pub fn admin_url(&self) -> Result<String, TestbedError> {
        let running = self.running()?;
        Ok(self.addresses(&running)?.admin_url)
    }

    /// The operator's credentials, for clients that act as it.
    pub fn access(&self) -> Result<Access, TestbedError> {
        Ok(self.running()?.access.clone())
    }

    pub fn token(&self) -> Result<String, TestbedError> {
        match self.access()?.credential {
            Credential::Token(token) => Ok(token),
            Credential::Certificate(_) | Credential::Entry(_) => {
                Err(self.failed("it has no token".to_owned()))
            }
        }
    }

    async fn deployment(&self) -> Result<Deployment, TestbedError> {
        let deployments: Api<Deployment> = Api::namespaced(self.cluster.admin()?, &self.namespace);
        let selector = selector(&self.installation.release);
        let selected = ListParams::default().labels(&selector);
        wait::until("the Deployment of the chart", INSTALL, || async {
            let list = deployments.list(&selected).await.map_err(|error| chain(&error))?;
            list.items.into_iter().next().ok_or_else(|| format!("none with labels {selector}"))
        })
        .await
    }

    fn running(&self) -> Result<Arc<RunningPod>, TestbedError> {
        self.lock().clone().ok_or_else(|| self.failed("its program does not run".to_owned()))
    }

    fn addresses(&self, running: &RunningPod) -> Result<Addresses, TestbedError> {
        running.addresses.clone().ok_or_else(|| self.failed(NO_ADDRESSES.to_owned()))
    }

    fn failed(&self, why: String) -> TestbedError {
        TestbedError::Host { deployment: self.name.clone(), why }
    }

    fn lock(&self) -> MutexGuard<'_, Option<Arc<RunningPod>>> {
        self.running.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub fn chart() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../charts/belay")
}

/// Selects one release's operator, but not its chart's Jobs.
fn selector(release: &str) -> String {
    let (key, value) = LABEL;
    let component = "app.kubernetes.io/component=operator";
    format!("{key}={value},app.kubernetes.io/instance={release},{component}")
}
