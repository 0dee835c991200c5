//! What a kubelet and a container runtime do for a pod, done with `unshare`.
//!
//! The program is process 1 in the image's read-only root, as the pod's user, without capabilities.
//! Unlike a pod it shares the host's network, so it listens on free ports of loopback, and it has
//! no seccomp profile and no resource limits.

use std::{
    fs,
    io::Read as _,
    path::PathBuf,
    process::{Command, ExitStatus},
    time::Duration,
};

use anyhow::{Context as _, Result, ensure};
use belay_dist::sha256;
use belay_testkit::{
    Cluster,
    process::{Process, free_port},
    wait,
};
use flate2::read::GzDecoder;
use oci_client::{manifest::IMAGE_LAYER_GZIP_MEDIA_TYPE, secrets::RegistryAuth};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tempfile::TempDir;

use crate::packed::registry_client;

/// Arguments: the root, the user, the group, then the command. `PATH` is the image's.
const ENTER: &str = r#"root=$1 user=$2 group=$3; shift 3
    PATH=/usr/bin:/bin mount --bind -o ro "$root" "$root"
    exec /usr/bin/unshare --map-user="$user" --map-group="$group" --root="$root" \
        --pid --kill-child --mount-proc "$@""#;

/// The one container of a pod.
pub(crate) struct Container {
    pod: Value,
    /// The image's configuration.
    config: Value,
    root: TempDir,
}

impl Container {
    /// Pulls and unpacks the pod's image.
    pub(crate) async fn pull(pod: Value) -> Result<Self> {
        let name = text(&pod["spec"]["containers"][0]["image"])?.parse()?;
        let layers = vec![IMAGE_LAYER_GZIP_MEDIA_TYPE];
        let image = registry_client().pull(&name, &RegistryAuth::Anonymous, layers).await?;
        let config: Value = serde_json::from_slice(&image.config.data)?;
        let root = tempfile::tempdir()?;
        for (at, layer) in image.layers.iter().enumerate() {
            let mut tar = Vec::new();
            GzDecoder::new(&*layer.data).read_to_end(&mut tar)?;
            assert_eq!(config["rootfs"]["diff_ids"][at], format!("sha256:{}", sha256(&tar)));
            for entry in tar::Archive::new(&*tar).entries()? {
                let mut entry = entry?;
                // Here the user owns the files. On a node it has only the rights of others.
                ensure!(matches!(entry.header().mode()?, 0o644 | 0o755), "{:?}", entry.header());
                entry.unpack_in(&root)?;
            }
        }
        fs::create_dir(root.path().join("proc"))?;
        Ok(Self { pod, config: config["config"].clone(), root })
    }

    /// A path of the container, on the host.
    pub(crate) fn path(&self, path: &str) -> PathBuf {
        self.root.path().join(path.trim_start_matches('/'))
    }

    /// Replaces a file in one step, as a kubelet does.
    pub(crate) fn write(&self, path: &str, content: &str) -> Result<()> {
        let new = self.path("new");
        let file = self.path(path);
        fs::create_dir_all(file.parent().context("no folder")?)?;
        fs::write(&new, content)?;
        Ok(fs::rename(new, file)?)
    }

    /// Where the volume whose name starts with `volume` is mounted.
    pub(crate) fn mount(&self, volume: &str) -> Result<&str> {
        let mut mounts = items(&self.pod["spec"]["containers"][0]["volumeMounts"]);
        let mount =
            mounts.find(|mount| text(&mount["name"]).is_ok_and(|name| name.starts_with(volume)));
        text(&mount.with_context(|| format!("the pod does not mount {volume}"))?["mountPath"])
    }

    /// Starts the pod's command, and waits for its readiness probe.
    pub(crate) async fn start(&self, cluster: &Cluster) -> Result<Process> {
        let container = &self.pod["spec"]["containers"][0];
        // The pod names no user, so the image's applies.
        let ids = text(&self.config["User"])?.split(':');
        let mut command = Command::new("/usr/bin/unshare");
        command.args(["--map-root-user", "--mount", "/bin/sh", "-euc", ENTER, "sh"]);
        command.arg(self.root.path()).args(ids).env_clear().envs(self.variables(cluster)?);
        let health = free_port()?;
        for word in items(&container["command"]).chain(items(&container["args"])) {
            command.arg(match text(word)?.split_once("-bind=") {
                Some(("--health", _)) => format!("--health-bind=127.0.0.1:{health}"),
                Some((flag, _)) => format!("{flag}-bind=127.0.0.1:{}", free_port()?),
                None => text(word)?.to_owned(),
            });
        }
        let process = cluster.run().spawn("container", command)?;
        let path = text(&container["readinessProbe"]["httpGet"]["path"])?;
        let http = reqwest::Client::new();
        let url = format!("http://127.0.0.1:{health}{path}");
        let probe = || async {
            let answer = http.get(&url).send().await.and_then(reqwest::Response::error_for_status);
            answer.map(drop).map_err(|error| error.to_string())
        };
        process.ready(wait::SOON, probe).await?;
        Ok(process)
    }

    fn variables<'a>(&'a self, cluster: &'a Cluster) -> Result<Vec<(&'a str, &'a str)>> {
        let server = cluster.admin_access().server.trim_start_matches("https://");
        let (host, port) = server.rsplit_once(':').context("the API server has no port")?;
        let mut variables = vec![
            ("KUBERNETES_SERVICE_HOST", host),
            ("KUBERNETES_SERVICE_PORT", port),
            ("HOSTNAME", text(&self.pod["metadata"]["name"])?),
        ];
        variables.extend(
            items(&self.config["Env"]).filter_map(|variable| variable.as_str()?.split_once('=')),
        );
        for variable in items(&self.pod["spec"]["containers"][0]["env"]) {
            let value = match variable["valueFrom"]["fieldRef"]["fieldPath"].as_str() {
                Some(path) => path.split('.').fold(&self.pod, |object, key| &object[key]),
                None => &variable["value"],
            };
            variables.push((text(&variable["name"])?, text(value).context(variable.to_string())?));
        }
        Ok(variables)
    }

    /// Sends SIGTERM, and waits for the pod's grace period.
    pub(crate) async fn stop(&self, process: &Process) -> Result<ExitStatus> {
        kill_process(program_of(process)?, Signal::TERM)?;
        let grace = self.pod["spec"]["terminationGracePeriodSeconds"].as_u64();
        let grace = Duration::from_secs(grace.context("the pod has no grace period")?);
        let ended = || std::future::ready(process.ended().ok_or("it still ran"));
        Ok(wait::until("the end after SIGTERM", grace, ended).await?)
    }
}

/// The child of `unshare`.
pub(crate) fn program_of(process: &Process) -> Result<Pid> {
    let parent = format!("\nPPid:\t{}\n", process.id());
    let child = fs::read_dir("/proc")?.flatten().find(|entry| {
        fs::read_to_string(entry.path().join("status")).is_ok_and(|status| status.contains(&parent))
    });
    let id = child.and_then(|entry| entry.file_name().to_str()?.parse().ok());
    id.and_then(Pid::from_raw).context("the container's program has ended")
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn text(value: &Value) -> Result<&str> {
    value.as_str().with_context(|| format!("{value} is not a string"))
}
