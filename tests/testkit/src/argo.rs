//! Argo Rollouts' analysis controller and Argo CD, unmodified, as host processes.

use std::{env, os::unix::fs::symlink, process::Command};

use belay_components::{Binary, Component};
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use serde_json::{Value, json};

use crate::{
    Cluster, TestbedError,
    cluster::chain,
    keda::crds,
    objects::typed,
    process::{Process, free_port},
    wait,
};

/// The kinds that analysis needs.
pub const ANALYSIS_KINDS: [&str; 3] =
    ["AnalysisRun", "AnalysisTemplate", "ClusterAnalysisTemplate"];

pub fn object(kind: &str, metadata: &Value, spec: &Value) -> Value {
    json!({
        "apiVersion": "argoproj.io/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec,
    })
}

pub async fn apply(
    cluster: &Cluster,
    namespace: &str,
    objects: &[Value],
) -> Result<(), TestbedError> {
    let list = json!({ "apiVersion": "v1", "kind": "List", "items": objects });
    let kubectl = cluster.tool(Binary::Kubectl)?.args([
        "apply",
        "--server-side",
        "--validate=false",
        "-n",
        namespace,
        "-f",
        "-",
    ]);
    kubectl.input(list.to_string()).ok().await.map(drop)
}

/// Installs CRDs without a schema for kinds of Argo's API group. Like Argo's own, they have no
/// status subresource.
pub async fn serve(cluster: &Cluster, kinds: &[&str]) -> Result<(), TestbedError> {
    let crds: Result<Vec<_>, _> = kinds.iter().map(|kind| typed(&schemaless_crd(kind))).collect();
    let crds = crds.map_err(kube::Error::SerdeError).map_err(TestbedError::api("make CRDs"))?;
    cluster.apply_crds(&crds).await
}

fn schemaless_crd(kind: &str) -> Value {
    let plural = format!("{}s", kind.to_lowercase());
    let schema = json!({ "type": "object", "x-kubernetes-preserve-unknown-fields": true });
    json!({
        "metadata": { "name": format!("{plural}.argoproj.io") },
        "spec": {
            "group": "argoproj.io",
            "scope": if kind.starts_with("Cluster") { "Cluster" } else { "Namespaced" },
            "names": { "kind": kind, "plural": plural },
            "versions": [{
                "name": "v1alpha1", "served": true, "storage": true,
                "schema": { "openAPIV3Schema": schema },
            }],
        },
    })
}

/// The controller of Argo Rollouts. Dropping it stops it.
pub struct ArgoRollouts {
    _process: Process,
}

impl ArgoRollouts {
    /// Starts it for analysis only, with its own CRDs.
    pub async fn start(cluster: &Cluster) -> Result<Self, TestbedError> {
        let mut crds = crds(cluster, Component::ArgoRollouts)?;
        crds.retain(|crd| ANALYSIS_KINDS.contains(&&*crd.spec.names.kind));
        cluster.apply_crds(&crds).await?;

        let mut command = Command::new(cluster.components().binary(Binary::RolloutsController)?);
        command.arg("--kubeconfig").arg(cluster.admin_kubeconfig());
        command.args(["--controllers=analysis", "--leader-elect=false"]);
        command.args([
            format!("--healthzPort={}", free_port()?),
            format!("--metricsPort={}", free_port()?),
        ]);
        Ok(Self { _process: cluster.run().spawn("rollouts-controller", command)? })
    }
}

/// Argo CD's API server, repository server and application controller. Dropping it stops them.
pub struct ArgoCd {
    pub url: String,
    /// The administrator's token.
    pub token: String,
    repo_port: u16,
    _processes: Vec<Process>,
}

impl ArgoCd {
    /// Starts Argo CD in a namespace. Its package has no CRDs, so its kinds are served without a
    /// schema.
    pub async fn start(cluster: &Cluster, namespace: &str) -> Result<Self, TestbedError> {
        serve(cluster, &["Application", "ApplicationSet", "AppProject"]).await?;

        let labels = json!({ "app.kubernetes.io/part-of": "argocd" });
        let settings = [("ConfigMap", "argocd-cm"), ("Secret", "argocd-secret")];
        let settings = settings.map(|(kind, name)| {
            let metadata = json!({ "name": name, "labels": labels });
            json!({ "apiVersion": "v1", "kind": kind, "metadata": metadata })
        });
        apply(cluster, namespace, &settings).await?;

        let redis = free_port()?;
        let repo = free_port()?;
        let port = free_port()?;
        let folder = cluster.run().folder();
        let mut cache = Command::new(cluster.components().binary(Binary::Redis)?);
        cache
            .args(["--bind", "127.0.0.1", "--save", "", "--port", &redis.to_string()])
            .current_dir(folder);

        // The repository server renders charts with the `helm` that it finds.
        let helm = cluster.components().binary(Binary::Helm3)?;
        symlink(helm, folder.join("helm")).map_err(|source| TestbedError::Start {
            name: "argocd-repo-server".to_owned(),
            program: "helm".into(),
            source,
        })?;

        let spawn = |name: &str, args: String| {
            spawn(
                cluster,
                name,
                &format!("{args} --redis=127.0.0.1:{redis} --metrics-port={}", free_port()?),
            )
        };
        let common = format!("--namespace={namespace} --repo-server=127.0.0.1:{repo}");
        let loopback = "--address=127.0.0.1 --metrics-address=127.0.0.1";

        let mut processes = vec![
            cluster.run().spawn("redis", cache)?,
            spawn("argocd-repo-server", format!("{loopback} --port={repo}"))?,
        ];
        processes
            .push(spawn("argocd-server", format!("{common} {loopback} --port={port} --insecure"))?);

        let url = format!("http://127.0.0.1:{port}");
        let secrets = Api::namespaced(cluster.admin()?, namespace);
        let token = wait::until("a login at Argo CD", wait::SOON, || async {
            log_in(&url, &secrets).await.map_err(|error| chain(&*error))
        })
        .await?;

        // Start the controller last, because it needs the settings that the server writes.
        processes.push(spawn("argocd-application-controller", common)?);
        Ok(Self { url, token, repo_port: repo, _processes: processes })
    }

    /// Starts the ApplicationSet controller too. Dropping it stops it.
    pub fn application_sets(
        &self,
        cluster: &Cluster,
        namespace: &str,
    ) -> Result<Process, TestbedError> {
        let mut args =
            format!("--namespace={namespace} --argocd-repo-server=127.0.0.1:{}", self.repo_port);
        for listener in ["metrics", "probe", "webhook"] {
            args = format!("{args} --{listener}-addr=127.0.0.1:{}", free_port()?);
        }
        spawn(cluster, "argocd-applicationset-controller", &args)
    }
}

fn spawn(cluster: &Cluster, name: &str, args: &str) -> Result<Process, TestbedError> {
    let folder = cluster.run().folder();
    let mut command = Command::new(cluster.components().binary(Binary::ArgoCd)?);
    command
        .args(args.split(' '))
        .envs([
            ("ARGOCD_BINARY_NAME", name),
            ("ARGOCD_FAKE_IN_CLUSTER", "true"),
            ("ARGOCD_GPG_ENABLED", "false"),
        ])
        .envs([("TMPDIR", folder), ("ARGOCD_PLUGINSOCKFILEPATH", folder), ("HOME", folder)])
        .env("PATH", format!("{}:{}", folder.display(), env::var("PATH").unwrap_or_default()))
        .env("ARGOCD_ASK_PASS_SOCK", folder.join("ask"))
        .env("KUBECONFIG", cluster.admin_kubeconfig());
    cluster.run().spawn(name, command)
}

async fn log_in(
    url: &str,
    secrets: &Api<Secret>,
) -> Result<String, Box<dyn std::error::Error + Send + Sync>> {
    let mut data = secrets.get("argocd-initial-admin-secret").await?.data.unwrap_or_default();
    let password = String::from_utf8(data.remove("password").unwrap_or_default().0)?;

    let request = reqwest::Client::new()
        .post(format!("{url}/api/v1/session"))
        .header("content-type", "application/json");
    let answer = request
        .body(json!({ "username": "admin", "password": password }).to_string())
        .send()
        .await?;
    let answer: Value = serde_json::from_slice(&answer.bytes().await?)?;
    Ok(answer["token"].as_str().ok_or_else(|| answer.to_string())?.to_owned())
}
