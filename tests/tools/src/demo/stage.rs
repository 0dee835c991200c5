//! What the demo plays on: the servers, the operator, the two Helms, and ways to look.

use std::path::PathBuf;

use anyhow::{Context as _, Result, bail, ensure};
use belay_components::{Binary, Components};
use belay_suite::{
    helms::{self, Major, WEB, suite},
    programs::beside_test,
};
use belay_testkit::{
    Cluster, argo,
    cluster::Options as ClusterOptions,
    github::{GitHub, LimitSettings, Rights, command::URL_VARIABLE},
    keda::Keda,
    operator::{HostedOperator, Installation},
    process::Process,
    registry::Registry,
    standing, wait,
};
use k8s_openapi::api::core::v1::{Namespace, Secret};
use kube::{
    Api, Client,
    api::{ObjectMeta, PostParams},
};
use serde_json::{Value, json};

use super::{
    Options,
    existing::Existing,
    service::{Service, is_ready},
    tell,
};

/// The service that is born in Helm 4; the one of Helm 3 is [`WEB`].
const API: &str = "api";
/// The namespace of the operator.
pub(super) const HOME: &str = "belay-system";
/// The namespace of the web service.
pub(super) const SHOP: &str = "shop";

/// Everything that runs.
pub(super) struct Stage {
    // Dropped in this order: the operator before what it speaks to.
    operator: HostedOperator<'static>,
    _keda: Option<Keda>,
    _rollouts: Option<Process>,
    pub(super) registry: Registry,
    pub(super) github: GitHub,
    pub(super) cluster: &'static Cluster,
    is_existing: bool,
    /// Whether KEDA scales the services.
    pub(super) with_keda: bool,
    pub(super) client: Client,
}

impl Stage {
    /// Starts all of it: in a cluster of its own, or beside one that is there.
    pub(super) async fn set(options: &Options, existing: Option<&Existing>) -> Result<Self> {
        tell::title("The stage");
        let cluster = match existing {
            Some(existing) => existing.cluster,
            None => own(options.components()?).await?,
        };
        let client = cluster.admin()?;
        let version =
            client.apiserver_version().await.context("ask the API server for its version")?;
        tell::fact(&format!("the API server says it is Kubernetes {}", version.git_version));
        match existing {
            Some(existing) => existing.take().await?,
            None => {
                for name in [HOME, SHOP] {
                    let _ = make_namespace(&client, name).await?;
                }
            }
        }
        let brings_keda = existing.map_or(options.keda, Existing::brings_keda);
        let keda = if brings_keda { Some(Keda::start(cluster).await?) } else { None };
        let registry = Registry::start(cluster).await?;
        let github = GitHub::start().await?;
        github.set_limits(LimitSettings::off())?;
        let repositories = [WEB, API].map(|name| format!("acme/{name}"));
        for repository in &repositories {
            github.create_repository(repository)?;
        }
        let token = github.create_token("demo", &Rights::read(&repositories))?;
        let secret = Secret {
            metadata: ObjectMeta { name: Some("github".to_owned()), ..ObjectMeta::default() },
            string_data: Some([("token".to_owned(), token)].into()),
            ..Secret::default()
        };
        let secrets: Api<Secret> = Api::namespaced(client.clone(), HOME);
        secrets.create(&PostParams::default(), &secret).await?;
        tell::say(
            "Helm installs charts/belay. The program of that Deployment runs as a process of this \
             machine, with the command, the environment and the ServiceAccount of the chart. Only the \
             values below differ from the defaults.",
        );
        let poll = if options.fast { "1s" } else { "2s" };
        let mut values = json!({
            "github": { "url": github.base_url(), "tokenSecret": { "name": "github" } },
            // Within an hour of success Helm's return would be taken for a rollback by hand.
            "revertWindow": "0s",
            "pollInterval": poll,
            "allowHosts": [format!("http://{}", registry.host())],
        });
        let rollouts = if options.rollouts {
            values["analysis"] = json!({ "enabled": true });
            Some(argo::rollouts(cluster).await?)
        } else {
            None
        };
        if let Some(existing) = existing {
            existing.adjust(&mut values);
        }
        let mut words = vec![format!("helm install belay charts/belay --namespace {HOME} --wait")];
        words.extend(settings("", &values));
        tell::command(&words.join(" \\\n      --set "));
        let operator = HostedOperator::install(cluster, HOME, Installation::new(values)).await?;
        tell::fact("belay-operator is ready");
        let is_existing = existing.is_some();
        Ok(Self {
            operator,
            _keda: keda,
            _rollouts: rollouts,
            registry,
            github,
            cluster,
            is_existing,
            with_keda: options.keda,
            client,
        })
    }

    /// The service that was born in Helm 3.
    pub(super) fn web(&self) -> Service<'_> {
        Service::new(self, WEB, Major::Three)
    }

    /// The service that was born in Helm 4.
    pub(super) fn api(&self) -> Service<'_> {
        Service::new(self, API, Major::Four)
    }

    /// Says how to reach it, and waits for Ctrl-C.
    pub(super) async fn keep(&self) -> Result<()> {
        tell::title("It stays up until Ctrl-C");
        let path =
            format!("{}:{}:$PATH", programs()?.display(), standing::tools(self.cluster)?.display());
        for (name, value) in [
            ("KUBECONFIG", self.cluster.admin_kubeconfig().display().to_string()),
            ("PATH", path),
            (URL_VARIABLE, self.github.base_url().to_owned()),
        ] {
            println!("  export {name}=\"{value}\"");
        }
        println!("\n  kubectl release status --namespace {SHOP}");
        println!(
            "  HELM_PLUGINS=\"{}\" helm4 upgrade {API} {} --namespace {SHOP} --reuse-values --post-renderer belay\n",
            helms::plugins(self.cluster).await?.display(),
            suite("charts/demo").display(),
        );
        tokio::signal::ctrl_c().await.context("wait for Ctrl-C")
    }

    /// Runs `kubectl WORDS` in the namespace, and shows command and output. What it finds may be bad:
    /// then the plugin ends with 3.
    ///
    /// # Errors
    /// It did not run to its end.
    pub(super) async fn kubectl(&self, words: &str) -> Result<()> {
        tell::command(&format!("kubectl {words}"));
        let mut path = vec![programs()?];
        path.extend(std::env::split_paths(&std::env::var_os("PATH").unwrap_or_default()));
        let tool = self.cluster.tool(Binary::Kubectl)?.args(words.split_whitespace());
        let tool = tool.args(["--namespace", SHOP]).env("PATH", std::env::join_paths(path)?);
        let ran = tool.run().await?;
        tell::output(&format!("{}{}", ran.stdout, ran.stderr));
        let is_done = matches!(ran.status.code(), Some(0 | 3));
        ensure!(is_done, "`kubectl {words}` ended with {}", ran.status);
        Ok(())
    }

    /// Waits until `look` finds what it wants; the error ends with the operator's log.
    pub(super) async fn wait<T, F>(&self, what: &str, mut look: impl FnMut() -> F) -> Result<T>
    where
        F: Future<Output = Result<T>>,
    {
        let found = wait::until(what, 2 * wait::SOON, || {
            let look = look();
            async move { look.await.map_err(|error| format!("{error:#}")) }
        })
        .await;
        let Err(error) = found else { return Ok(found?) };
        let log = self.operator.logs().unwrap_or_default();
        let last: Vec<&str> = log.lines().rev().take(20).collect();
        let last: Vec<&str> = last.into_iter().rev().collect();
        let nodes = self.nodes().await;
        bail!("{error}{nodes}\nthe operator's last words:\n{}", last.join("\n"))
    }

    /// What is wrong with the nodes of an existing cluster, if that is why nothing moves.
    async fn nodes(&self) -> &'static str {
        match self.web().pods().await {
            Ok(pods) if self.is_existing && !pods.iter().any(is_ready) => {
                "\nno pod of the web service is ready: the demo needs a cluster whose nodes are scripted, as \
                 `cargo xtask cluster up` starts it, for its images hold no program"
            }
            _ => "",
        }
    }
}

/// A value of the chart as Helm's `--set` takes it, one for each leaf.
fn settings(path: &str, value: &Value) -> Vec<String> {
    match value {
        Value::Object(map) => map
            .iter()
            .flat_map(|(key, value)| {
                settings(&format!("{path}.{}", key.replace('.', r"\\.")), value)
            })
            .collect(),
        Value::Array(items) => (0..)
            .zip(items)
            .flat_map(|(at, item)| settings(&format!("{path}[{at}]"), item))
            .collect(),
        leaf => {
            vec![format!("{}={}", path.trim_start_matches('.'), leaf.to_string().trim_matches('"'))]
        }
    }
}

/// Makes a namespace that must not be there yet; returns its UID.
pub(super) async fn make_namespace(client: &Client, name: &str) -> Result<String> {
    let metadata = ObjectMeta { name: Some(name.to_owned()), ..ObjectMeta::default() };
    let namespace = Namespace { metadata, ..Namespace::default() };
    let made = Api::all(client.clone()).create(&PostParams::default(), &namespace).await;
    let made = made.with_context(|| format!("create namespace {name}"))?;
    made.metadata.uid.with_context(|| format!("namespace {name} has no UID"))
}

/// A cluster of the demo's own, which lives as long as the program, whose end ends it.
async fn own(components: Components) -> Result<&'static Cluster> {
    tell::say(
        "Starting etcd, kube-apiserver, its controllers, one node and a registry. Nothing here runs containers: \
         the node and GitHub are scripted. All else is real.",
    );
    let options = ClusterOptions { components: Some(components), ..ClusterOptions::default() };
    Ok(Box::leak(Box::new(Cluster::start(options).await?)))
}

/// The folder of the plugin, for `PATH`.
fn programs() -> Result<PathBuf> {
    let plugin = beside_test("kubectl-release")?;
    Ok(plugin.parent().context("the plugin lies in no folder")?.to_owned())
}
