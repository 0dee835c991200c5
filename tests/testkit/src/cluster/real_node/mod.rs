//! A real node: kubelet, containerd and runc, with real pods. It needs root.
//!
//! The whole test runs in its own namespaces, with its control plane, registry and GitHub. They
//! listen on loopback as usual, and pods reach them through addresses that exist only in those
//! namespaces.

mod isolation;

use std::{
    env, fs,
    net::{Ipv4Addr, SocketAddr, SocketAddrV4},
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use anyhow::{Context as _, Result};
use belay_components::{Binary, Component, Components};
use k8s_openapi::api::core::v1::Node;
use kube::Api;
use serde_json::json;
use tokio::{
    net::{TcpListener, TcpStream},
    task::JoinSet,
};

use self::isolation::Inside;
use crate::{
    Cluster,
    cluster::{KUBERNETES_SERVICE, Options, chain},
    github::GitHub,
    process::Process,
    registry::{Distribution, Registry},
    tool::Tool,
};

/// The Service `kubernetes`. There is no kube-proxy, so no other Service works.
const API_SERVER: SocketAddrV4 = SocketAddrV4::new(KUBERNETES_SERVICE, 443);
/// The registry's address in image names and from pods. It serves plain HTTP.
pub const REGISTRY: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::new(10, 0, 0, 20), 5000);
/// Where a test may start [`RealNode::distribution`].
pub const OTHER_REGISTRY: SocketAddrV4 = SocketAddrV4::new(*REGISTRY.ip(), 5001);
/// The scripted GitHub's address from pods. It serves plain HTTP.
pub const GITHUB: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::new(10, 0, 0, 22), 8000);
/// Repository and tag of the sandbox image, which the test pushes before its first pod.
pub const PAUSE: (&str, &str) = ("pause", "1");

const NAME: &str = "real";
const BRIDGE: &str = "10.77.0.1";
const START: Duration = Duration::from_mins(3);

/// A cluster whose one node is real.
#[derive(Debug)]
pub struct RealNode {
    _processes: [Process; 2],
    _forwards: JoinSet<()>,
    ctr: PathBuf,
    /// Holds the images that pods pull.
    pub registry: Registry,
    /// For a test to start on [`OTHER_REGISTRY`].
    pub distribution: Distribution,
    pub github: GitHub,
    pub cluster: Cluster,
}

/// Runs `body` with a real node. `test` is the full name of the calling test, which is started
/// again inside the namespaces.
pub async fn isolated(test: &str, body: impl AsyncFnOnce(&RealNode) -> Result<()>) -> Result<()> {
    let cgroups = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    isolation::require(rustix::process::geteuid().is_root(), &cgroups)?;
    let components = Components::from_env()?;

    // There is no network inside.
    components.ensure(&Component::CLUSTER)?;
    let packages = ["containerd", "runc", "containernetworking-plugins"];
    let runtime =
        crate::debian::unpacked(components.cache(), "container-runtime", &packages).await?;
    let distribution = Distribution::unpack(components.cache()).await?;

    let Some(inside) = Inside::check()? else { return isolation::run(&components, test).await };
    body(&RealNode::start(&inside, &runtime, distribution).await?).await?;
    inside.passed()
}

impl RealNode {
    /// Loads an image archive with containerd's own import, as kind and k3s do.
    pub async fn import(&self, archive: &Path) -> Result<()> {
        let ctr =
            Tool::new(Command::new(&self.ctr)).args(["--namespace=k8s.io", "images", "import"]);
        ctr.args(["--all-platforms", "--digests"]).arg(archive).ok().await?;
        Ok(())
    }

    /// Lets pods reach a server of the test on this loopback port, until the returned tasks are
    /// dropped.
    pub async fn expose(&self, port: u16) -> Result<(SocketAddr, JoinSet<()>)> {
        let listener = TcpListener::bind((*GITHUB.ip(), 0)).await?;
        let address = listener.local_addr()?;
        let mut tasks = JoinSet::new();
        tasks.spawn(forward(listener, (Ipv4Addr::LOCALHOST, port).into()));
        Ok((address, tasks))
    }

    async fn start(inside: &Inside, runtime: &Path, distribution: Distribution) -> Result<Self> {
        let options = Options { nodes: 0, publishes_root_ca: true, ..Options::default() };
        let cluster = Cluster::start(options).await?;
        let registry = Registry::start(&cluster).await?;
        let github = GitHub::start().await?;

        let mut forwards = JoinSet::new();
        for (address, server) in [
            (API_SERVER, cluster.admin_access().server.trim_start_matches("https://")),
            (REGISTRY, registry.host()),
            (GITHUB, github.base_url().trim_start_matches("http://")),
        ] {
            forwards.spawn(forward(TcpListener::bind(address).await?, server.parse()?));
        }

        let containerd = cluster.run().spawn("containerd", containerd(&inside.folder, runtime)?)?;
        let kubelet = cluster.run().spawn("kubelet", kubelet(&inside.folder, &cluster)?)?;
        let nodes: Api<Node> = Api::all(cluster.admin()?);
        let takes_pods = || async {
            let node = nodes.get(NAME).await.map_err(|error| chain(&error))?;
            let taints = node.spec.and_then(|spec| spec.taints).unwrap_or_default();
            if taints.is_empty() { Ok(()) } else { Err(format!("{taints:?}")) }
        };
        kubelet.ready(START, takes_pods).await?;
        Ok(Self {
            _processes: [kubelet, containerd],
            _forwards: forwards,
            ctr: runtime.join("usr/bin/ctr"),
            registry,
            distribution,
            github,
            cluster,
        })
    }
}

async fn forward(listener: TcpListener, server: SocketAddr) {
    while let Ok((mut client, _)) = listener.accept().await {
        tokio::spawn(async move {
            // The client sees a broken connection, as it would without this hop.
            if let Ok(mut server) = TcpStream::connect(server).await {
                let _ = tokio::io::copy_bidirectional(&mut client, &mut server).await;
            }
        });
    }
}

fn containerd(folder: &Path, runtime: &Path) -> Result<Command> {
    let net = folder.join("net");
    let config = folder.join("containerd.toml");
    let network = json!({
        "cniVersion": "1.0.0", "name": "pods",
        "plugins": [{
            "type": "bridge", "bridge": "cni0",
            "ipam": {
                "type": "host-local", "subnet": "10.77.0.0/16", "gateway": BRIDGE,
                "routes": [{ "dst": "0.0.0.0/0" }],
            },
        }],
    });
    fs::create_dir(&net)?;
    fs::write(net.join("pods.conflist"), network.to_string())?;

    // A JSON string is a TOML string.
    let plugins = json!(runtime.join("usr/lib/cni"));
    let net = json!(net);
    let (pause, tag) = PAUSE;
    let text = format!(
        r#"version = 2
# `opt` would write to the machine's /opt, and the snapshotters would probe it.
disabled_plugins = [
  "io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs", "io.containerd.snapshotter.v1.btrfs",
  "io.containerd.snapshotter.v1.devmapper", "io.containerd.snapshotter.v1.zfs",
]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{REGISTRY}/{pause}:{tag}"
# A lower OOM score would need CAP_SYS_RESOURCE.
restrict_oom_score_adj = true
disable_apparmor = true
cni = {{ bin_dir = {plugins}, conf_dir = {net} }}
registry.mirrors."{REGISTRY}".endpoint = ["http://{REGISTRY}"]
registry.mirrors."{OTHER_REGISTRY}".endpoint = ["http://{OTHER_REGISTRY}"]
"#
    );
    fs::write(&config, text)?;

    let runtime_folders = [runtime.join("usr/bin"), runtime.join("usr/sbin")];
    let path = env::var_os("PATH").unwrap_or_default();
    let mut command = Command::new(runtime.join("usr/bin/containerd"));
    command.arg("--config").arg(config);
    command
        .env("PATH", env::join_paths(runtime_folders.into_iter().chain(env::split_paths(&path)))?);
    without_proxy(&mut command);
    Ok(command)
}

fn kubelet(folder: &Path, cluster: &Cluster) -> Result<Command> {
    let config = json!({
        "apiVersion": "kubelet.config.k8s.io/v1beta1",
        "kind": "KubeletConfiguration",
        "address": BRIDGE,
        // Nothing outside the namespaces can reach it.
        "authentication": { "anonymous": { "enabled": true }, "webhook": { "enabled": false } },
        "authorization": { "mode": "AlwaysAllow" },
        "containerRuntimeEndpoint": "unix:///run/containerd/containerd.sock",
        "cgroupDriver": "cgroupfs",
        "failSwapOn": false,
        "oomScoreAdj": 0,
        "maxOpenFiles": 10_000,
        "makeIPTablesUtilChains": false,
        "hairpinMode": "none",
        "evictionHard": { "memory.available": "0%" },
        "imageGCHighThresholdPercent": 100,
        "localStorageCapacityIsolation": false,
        "volumePluginDir": folder.join("volumes"),
    });
    let file = folder.join("kubelet.json");
    fs::write(&file, config.to_string())?;

    let program = cluster.components().binary(Binary::KubeApiserver)?.with_file_name("kubelet");
    let program = program.canonicalize().with_context(|| {
        format!("find {}: only the prebuilt Kubernetes has a kubelet", program.display())
    })?;
    let mut command = Command::new(program);
    command.arg("--config").arg(file).arg("--kubeconfig").arg(cluster.admin_kubeconfig());
    command.args(["--node-ip", BRIDGE, "--hostname-override", NAME]);
    without_proxy(&mut command);
    Ok(command)
}

fn without_proxy(command: &mut Command) {
    command.env("NO_PROXY", "*").env("no_proxy", "*");
}
