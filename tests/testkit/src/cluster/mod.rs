//! A real control plane on free loopback ports, with real certificates and RBAC.

pub mod attach;
mod control_plane;
pub mod identity;
mod nodes;
pub mod pki;
mod rbac;
pub mod real_node;
pub mod restore;

use std::{
    fs::File,
    net::Ipv4Addr,
    path::{Path, PathBuf},
    process::Command,
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

use belay_components::{Binary, Components, Load};
use k8s_openapi::{
    api::{
        authentication::v1::{TokenRequest, TokenRequestSpec},
        core::v1::{Namespace, ServiceAccount},
    },
    apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition,
};
use kube::{
    Api, Client, ResourceExt,
    api::{ObjectMeta, Patch, PatchParams, PostParams},
};
use serde_json::json;

use crate::{
    TestbedError,
    kubelet::Kubelet,
    process::{Process, Run, write_private},
    tool::{QUICK_START, Tool},
    wait,
};
pub(crate) use control_plane::chain;
use identity::{Access, Credential, Impersonation};
use pki::Authority;

/// The field manager of the test bed's own writes.
pub const FIELD_MANAGER: &str = "belay-testbed";

/// The address of the Service `kubernetes`: the first of the API server's range.
const KUBERNETES_SERVICE: Ipv4Addr = Ipv4Addr::new(10, 0, 0, 1);

/// The components to start in addition to etcd and kube-apiserver.
#[derive(Debug, Clone)]
#[expect(clippy::struct_excessive_bools, reason = "each switches one component on")]
pub struct Options {
    /// Runs kube-controller-manager. Without it, no pods or ServiceAccounts are created.
    pub controllers: bool,
    /// kube-scheduler, for workloads that name no node.
    pub scheduler: bool,
    /// The number of scripted nodes, named from `node-0`.
    pub nodes: u32,
    /// Whether namespaces get the ConfigMap `kube-root-ca.crt`, which every real pod mounts.
    pub publishes_root_ca: bool,
    /// Whether admission policies get the results of a type check into their status. That takes
    /// seconds of CPU time for each policy, and changes nothing in how the API server applies it.
    pub checks_policy_types: bool,
    pub ports: Ports,
    /// Feature gates to disable, to imitate an older version. Gates that this version lacks are
    /// ignored.
    pub without_features: &'static [&'static str],
    /// Serves MutatingAdmissionPolicy where it is still in beta. Needs Kubernetes 1.34.
    pub mutating_policies: bool,
    /// Where binaries come from; `None` reads the environment.
    pub components: Option<Components>,
}

/// Fixed ports; `None` takes a free one.
#[derive(Debug, Clone, Copy, Default)]
pub struct Ports {
    pub etcd: Option<u16>,
    pub kube_apiserver: Option<u16>,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            controllers: true,
            scheduler: true,
            nodes: 1,
            publishes_root_ca: false,
            checks_policy_types: false,
            ports: Ports::default(),
            without_features: &[],
            mutating_policies: false,
            components: None,
        }
    }
}

impl Options {
    /// The API server and its controllers, without nodes.
    pub fn without_nodes() -> Self {
        Self { scheduler: false, nodes: 0, ..Self::default() }
    }

    /// The API server alone.
    pub fn server_alone() -> Self {
        Self { controllers: false, ..Self::without_nodes() }
    }

    fn binaries(&self) -> Vec<Binary> {
        let mut wanted = vec![Binary::Etcd, Binary::KubeApiserver];
        if self.controllers {
            wanted.push(Binary::KubeControllerManager);
        }
        if self.scheduler {
            wanted.push(Binary::KubeScheduler);
        }
        wanted
    }
}

/// A running control plane. Dropping it stops it and removes its data.
#[derive(Debug)]
pub struct Cluster {
    // Dropped in this order: the kubelet, the processes, the run's folder.
    kubelet: Option<Kubelet>,
    processes: Vec<Process>,
    /// `None` if another process has started the control plane.
    etcd_url: Option<String>,
    access: Access,
    authority: Authority,
    components: Components,
    controllers: bool,
    run: Arc<Run>,
}

/// A control plane for one test. Dropping this stops it.
#[derive(Debug)]
pub struct PrivateCluster {
    pub cluster: &'static Cluster,
    _place: File,
}

impl PrivateCluster {
    /// Waits until the machine has room for it. A test that starts a second one may wait for ever.
    pub async fn start(options: Options) -> Result<Self, TestbedError> {
        let place = Self::wait_for_place().await?;
        let cluster = Box::leak(Box::new(Cluster::start(options).await?));
        Ok(Self { cluster, _place: place })
    }

    /// The places are locks in the cache, because several test executables run at once.
    async fn wait_for_place() -> Result<File, TestbedError> {
        static QUEUE: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());
        let _turn = QUEUE.lock().await;

        let components = Components::from_env()?;
        let mut polls = tokio::time::interval(Duration::from_millis(100));
        loop {
            polls.tick().await;
            for number in 0..Load::of_this_machine().private_clusters {
                if let Some(place) = components.cache().try_lock_of(&format!("cluster-{number}"))? {
                    return Ok(place);
                }
            }
        }
    }
}

impl Drop for PrivateCluster {
    fn drop(&mut self) {
        self.cluster.stop();
    }
}

impl Cluster {
    /// The control plane that all tests of this process share, started on first use with
    /// [`Options::default`]. It ends with the process, however that ends.
    pub async fn shared() -> Result<&'static Self, TestbedError> {
        static SHARED: tokio::sync::Mutex<Option<&'static Cluster>> =
            tokio::sync::Mutex::const_new(None);
        let mut shared = SHARED.lock().await;
        if let Some(cluster) = *shared {
            return Ok(cluster);
        }
        let cluster: &'static Self = Box::leak(Box::new(Self::start(Options::default()).await?));
        *shared = Some(cluster);
        Ok(cluster)
    }

    /// Starts a control plane at once. A single test uses [`PrivateCluster`] instead.
    pub async fn start(options: Options) -> Result<Self, TestbedError> {
        install_tls_provider();
        let components = match &options.components {
            Some(components) => components.clone(),
            None => Components::from_env()?,
        };

        // Building may take minutes, and must not block concurrent tests.
        let building = components.clone();
        let wanted = options.binaries();
        tokio::task::spawn_blocking(move || {
            wanted.into_iter().try_for_each(|binary| building.binary(binary).map(drop))
        })
        .await
        .map_err(|panic| TestbedError::Start {
            name: "the build of components".to_owned(),
            program: PathBuf::from("go"),
            source: panic.into(),
        })??;

        let run = Arc::new(Run::start(components.cache(), &program_name())?);
        let plane = control_plane::start(&components, &run, &options).await?;
        let mut cluster = Self {
            kubelet: None,
            processes: plane.processes,
            etcd_url: Some(plane.etcd_url),
            access: plane.access,
            authority: plane.authority,
            components,
            controllers: options.controllers,
            run,
        };
        cluster.write_kubeconfig("admin", &cluster.access)?;
        if options.nodes > 0 {
            cluster.kubelet = Some(nodes::start(&cluster, options.nodes).await?);
        }
        Ok(cluster)
    }

    /// Stops a control plane that is borrowed for ever, and so cannot be dropped.
    pub fn stop(&self) {
        if let Some(kubelet) = &self.kubelet {
            kubelet.stop();
        }
        for process in &self.processes {
            process.kill();
        }
    }

    /// A new admin client for the current runtime.
    pub fn admin(&self) -> Result<Client, TestbedError> {
        client(&self.access, "the administrator")
    }

    pub fn admin_access(&self) -> &Access {
        &self.access
    }

    /// The administrator's kubeconfig file.
    pub fn admin_kubeconfig(&self) -> PathBuf {
        self.kubeconfig_path("admin")
    }

    /// Authenticates as a ServiceAccount through a TokenRequest, so RBAC applies. Creates the
    /// ServiceAccount if it is missing.
    pub async fn service_account(
        &self,
        namespace: &str,
        name: &str,
    ) -> Result<Access, TestbedError> {
        let accounts: Api<ServiceAccount> = Api::namespaced(self.admin()?, namespace);
        let account = json!({
            "apiVersion": "v1", "kind": "ServiceAccount", "metadata": { "name": name },
        });
        accounts
            .patch(name, &PatchParams::apply(FIELD_MANAGER), &Patch::Apply(account))
            .await
            .map_err(TestbedError::api(format!("apply ServiceAccount {namespace}/{name}")))?;
        self.token_of(namespace, name).await
    }

    /// Like `service_account`, but fails if the ServiceAccount does not exist.
    pub async fn token_of(&self, namespace: &str, name: &str) -> Result<Access, TestbedError> {
        let accounts: Api<ServiceAccount> = Api::namespaced(self.admin()?, namespace);
        let request = TokenRequest {
            metadata: ObjectMeta::default(),
            // Nothing renews this token, so it must last as long as `cargo xtask cluster up` may
            // run.
            spec: TokenRequestSpec {
                expiration_seconds: Some(24 * 60 * 60),
                ..TokenRequestSpec::default()
            },
            status: None,
        };
        let answer =
            accounts.create_token_request(name, &PostParams::default(), &request).await.map_err(
                TestbedError::api(format!("request a token of ServiceAccount {namespace}/{name}")),
            )?;

        let token = answer.status.map(|status| status.token).unwrap_or_default();
        Ok(Access {
            credential: Credential::Token(token),
            namespace: namespace.to_owned(),
            ..self.access.clone()
        })
    }

    /// Returns the administrator's access, impersonating another user.
    pub fn impersonating(&self, who: Impersonation) -> Access {
        Access { act_as: Some(who), ..self.access.clone() }
    }

    /// A user with its own client certificate and only its groups' permissions.
    pub fn user(&self, name: &str, groups: &[&str]) -> Result<Access, TestbedError> {
        let identity = self.authority.client(name, groups)?;
        Ok(Access { credential: Credential::Certificate(identity), ..self.access.clone() })
    }

    /// A client with these credentials, for the current runtime.
    pub fn client(&self, access: &Access) -> Result<Client, TestbedError> {
        client(access, "the given identity")
    }

    /// Writes a kubeconfig below the run's folder and returns its path.
    pub fn write_kubeconfig(&self, name: &str, access: &Access) -> Result<PathBuf, TestbedError> {
        let path = self.kubeconfig_path(name);
        write_private(&path, &access.kubeconfig().to_string())?;
        Ok(path)
    }

    /// Creates a namespace with a unique name and waits for its default ServiceAccount, without
    /// which no pod can be created in it.
    pub async fn namespace(&self, prefix: &str) -> Result<String, TestbedError> {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let name = format!("{prefix}-{}", NEXT.fetch_add(1, Ordering::Relaxed));
        let client = self.admin()?;
        let namespace: Namespace = Namespace {
            metadata: ObjectMeta { name: Some(name.clone()), ..ObjectMeta::default() },
            ..Namespace::default()
        };
        Api::<Namespace>::all(client.clone())
            .create(&PostParams::default(), &namespace)
            .await
            .map_err(TestbedError::api(format!("create namespace {name}")))?;
        if !self.controllers {
            return Ok(name);
        }

        let accounts: Api<ServiceAccount> = Api::namespaced(client, &name);
        wait::until(&format!("the default ServiceAccount of {name}"), wait::SOON, || async {
            accounts.get("default").await.map(drop).map_err(|error| chain(&error))
        })
        .await?;
        Ok(name)
    }

    /// Applies CRDs and waits until each is served, and listed in the discovery that kubectl and
    /// Helm read.
    pub async fn apply_crds(&self, crds: &[CustomResourceDefinition]) -> Result<(), TestbedError> {
        let client = self.admin()?;
        let api: Api<CustomResourceDefinition> = Api::all(client.clone());
        for crd in crds {
            let name = crd.name_any();
            api.patch(&name, &PatchParams::apply(FIELD_MANAGER).force(), &Patch::Apply(crd))
                .await
                .map_err(TestbedError::api(format!("apply CRD {name}")))?;
        }

        for crd in crds {
            let name = crd.name_any();
            let group = &crd.spec.group;
            for version in crd.spec.versions.iter().filter(|version| version.served) {
                let path = format!("/apis/{group}/{}/{}", version.name, crd.spec.names.plural);
                let what = format!("CRD {name} to be served");
                wait::until(&what, wait::SOON, || {
                    let mut request = http::Request::new(Vec::new());
                    *request.uri_mut() = path.parse().unwrap_or_default();
                    let client = client.clone();
                    async move {
                        client.request_text(request).await.map_err(|error| chain(&error))?;
                        is_discovered(&client, crd).await
                    }
                })
                .await?;
            }
        }
        Ok(())
    }

    /// Prepares a command of one of the tools, with the administrator's kubeconfig.
    pub fn tool(&self, binary: Binary) -> Result<Tool, TestbedError> {
        self.tool_as(binary, &self.admin_kubeconfig())
    }

    /// Like `tool`, with another kubeconfig.
    pub fn tool_as(&self, binary: Binary, kubeconfig: &Path) -> Result<Tool, TestbedError> {
        let mut command = Command::new(self.components.binary(binary)?);
        // Each tool gets its own home, because Helm 3 complains about Helm 4 plugins.
        let home = self.run.folder().join("home").join(binary.file_name());
        command
            .env("KUBECONFIG", kubeconfig)
            .env("HOME", &home)
            .env("HELM_CACHE_HOME", home.join("helm/cache"))
            .env("HELM_CONFIG_HOME", home.join("helm/config"))
            .env("HELM_DATA_HOME", home.join("helm/data"))
            .envs(QUICK_START);
        Ok(Tool::new(command))
    }

    pub fn components(&self) -> &Components {
        &self.components
    }

    /// The folder with the logs of all components.
    pub fn logs(&self) -> &Path {
        self.run.logs()
    }

    /// The run that further components of this test bed join.
    pub fn run(&self) -> &Arc<Run> {
        &self.run
    }

    /// The authority that signed the API server's certificate.
    pub fn authority(&self) -> &Authority {
        &self.authority
    }

    /// Process IDs by component name, for tests of the test bed itself.
    pub fn process_ids(&self) -> Vec<(String, u32)> {
        self.processes.iter().map(|process| (process.name().to_owned(), process.id())).collect()
    }

    fn kubeconfig_path(&self, name: &str) -> PathBuf {
        self.run.folder().join(format!("{name}.kubeconfig"))
    }
}

const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);

/// A client for the current runtime.
pub(crate) fn client(access: &Access, identity: &str) -> Result<Client, TestbedError> {
    let failed = |source: Box<dyn std::error::Error + Send + Sync>| TestbedError::Client {
        identity: identity.to_owned(),
        source,
    };
    let mut config = config(access).map_err(|error| failed(Box::new(error)))?;
    config.connect_timeout = Some(CONNECT_TIMEOUT);
    Client::try_from(config).map_err(|error| failed(Box::new(error)))
}

/// Converts the credentials to a kube `Config`.
pub fn config(access: &Access) -> Result<kube::Config, TestbedError> {
    install_tls_provider();
    let failed = |source: Box<dyn std::error::Error + Send + Sync>| TestbedError::Client {
        identity: "the given access".to_owned(),
        source,
    };
    let kubeconfig: kube::config::Kubeconfig =
        serde_json::from_value(access.kubeconfig()).map_err(|error| failed(Box::new(error)))?;
    let options = kube::config::KubeConfigOptions::default();
    // Loading is async only for configurations that run a credential plugin.
    wait::block_on(kube::Config::from_custom_kubeconfig(kubeconfig, &options))
        .map_err(|error| failed(Box::new(error)))?
        .map_err(|error| failed(Box::new(error)))
}

fn install_tls_provider() {
    // An error means that it is installed already.
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
}

/// The name of the test binary without cargo's hash, for the names of run and log folders.
fn program_name() -> String {
    let path = std::env::current_exe().unwrap_or_default();
    let stem = path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
    match stem.rsplit_once('-') {
        Some((name, hash)) if hash.len() == 16 => name.to_owned(),
        _ => stem,
    }
}

/// A CRD appears in discovery some time after the API server starts serving it.
async fn is_discovered(client: &Client, crd: &CustomResourceDefinition) -> Result<(), String> {
    let groups = client.list_api_groups_aggregated().await.map_err(|error| chain(&error))?.items;
    let is_listed = groups
        .iter()
        .filter(|group| {
            group.metadata.iter().any(|meta| meta.name.as_ref() == Some(&crd.spec.group))
        })
        .flat_map(|group| &group.versions)
        .flat_map(|version| &version.resources)
        .any(|listed| listed.resource.as_ref() == Some(&crd.spec.names.plural));
    if is_listed { Ok(()) } else { Err("discovery does not list it".to_owned()) }
}
