//! Runs the demo on an existing cluster: preflight checks, confirmation and cleanup.
//!
//! The demo only starts if it can tell its own objects from others, so its namespaces must not
//! exist. No workload may follow releases either, because the demo's operator would update it from
//! the scripted GitHub.

use std::{
    collections::BTreeSet,
    fmt::Debug,
    io::{BufRead as _, IsTerminal as _, Write as _},
    path::Path,
    sync::{Mutex, MutexGuard, PoisonError},
};

use anyhow::{Context as _, Result, ensure};
use belay_components::Binary;
use belay_testkit::{Cluster, cluster::attach::Place, keda, operator::LABEL, wait};
use k8s_openapi::{
    api::{apps::v1::Deployment, core::v1::Namespace},
    apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition,
};
use kube::{
    Api, ResourceExt as _,
    api::{DeleteParams, ListParams, Preconditions},
};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::{
    Options,
    stage::{HOME, SHOP, make_namespace},
    tell,
};

/// The annotation that makes a workload follow a repository.
const FOLLOWS: &str = "belay.dev/repo";

/// The API groups of Belay's and KEDA's CRDs.
const BELAY: &str = ".belay.dev";
const KEDA: &str = ".keda.sh";

/// The cluster-scoped resources that charts/belay creates, apart from CRDs.
const CLUSTER_WIDE: &str = "clusterroles,clusterrolebindings,validatingadmissionpolicies,\
                            validatingadmissionpolicybindings";

/// The user's answer to the confirmation prompt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Answer {
    Yes,
    No,
    /// There is no user to prompt.
    Nobody,
}

/// A cluster that the demo did not start.
pub(super) struct Existing {
    pub(super) cluster: &'static Cluster,
    namespaces: Api<Namespace>,
    crds: Api<CustomResourceDefinition>,
    title: String,
    wants_keda: bool,
    /// The CRDs that existed before the demo.
    known: BTreeSet<String>,
    /// The namespaces that the demo created, with their UIDs. It owns no others.
    made: Mutex<Vec<(&'static str, String)>>,
}

impl Existing {
    /// Checks that the demo can run on the cluster. Changes nothing.
    pub(super) async fn inspect(file: &Path, options: &Options) -> Result<Self> {
        let place = Place::read(file)?;
        let title =
            format!("context {} of {}, {}", place.context, file.display(), place.access.server);
        // Leaked on purpose: the processes started for it stop when the program exits.
        let cluster: &'static Cluster =
            Box::leak(Box::new(Cluster::attach(&place, options.components()?)?));
        let client = cluster.admin()?;
        let crds = Api::all(client.clone());
        let known = names(&crds, "CRDs").await.with_context(|| format!("look at {title}"))?;
        let namespaces = Api::all(client.clone());
        let made = Mutex::default();
        let existing =
            Self { cluster, namespaces, crds, title, wants_keda: options.keda, known, made };

        let namespaces = names(&existing.namespaces, "namespaces").await?;
        let taken = existing.own_namespaces().into_iter().find(|name| namespaces.contains(*name));
        if let Some(name) = taken {
            anyhow::bail!(
                "namespace {name} exists already, and the demo overwrites nothing: delete it if it is left \
                 of a demo that was killed, or take another cluster"
            );
        }

        let deployments: Api<Deployment> = Api::all(client);
        let all = deployments.list(&ListParams::default()).await.context("list Deployments")?;
        for deployment in &all {
            let follows = deployment.annotations().contains_key(FOLLOWS);
            let is_belay = deployment.labels().get(LABEL.0).is_some_and(|value| value == LABEL.1);
            ensure!(
                !follows && !is_belay,
                "Deployment {}/{} {}: take a cluster without Belay",
                deployment.namespace().unwrap_or_default(),
                deployment.name_any(),
                if is_belay {
                    "is Belay itself, and would follow what the demo publishes"
                } else {
                    "follows releases, and would follow those of the demo's scripted GitHub"
                }
            );
        }
        Ok(existing)
    }

    /// Whether the demo starts KEDA. If KEDA's CRDs exist, it assumes that KEDA is already running.
    pub(super) fn brings_keda(&self) -> bool {
        self.wants_keda && !self.has_crds_of(KEDA)
    }

    fn has_crds_of(&self, group: &str) -> bool {
        self.known.iter().any(|name| name.ends_with(group))
    }

    /// The namespaces that the demo creates.
    fn own_namespaces(&self) -> Vec<&'static str> {
        let mut namespaces = vec![SHOP, HOME];
        if self.brings_keda() {
            namespaces.push(keda::NAMESPACE);
        }
        namespaces
    }

    /// Adjusts the chart's values for an existing cluster.
    pub(super) fn adjust(&self, values: &mut Value) {
        values["crds"] = json!({ "install": !self.has_crds_of(BELAY) });
        // The operator runs on this machine, so no node should pull its image.
        values["nodeSelector"] = json!({ "belay.dev/demo": "runs-beside-the-cluster" });
    }

    /// Describes what the demo will create, and asks for confirmation.
    pub(super) fn ask(&self, yes: bool) -> Result<Answer> {
        tell::title("An existing cluster");
        tell::say(&format!("The demo plays on {}.", self.title));

        let mut crds = Vec::new();
        if !self.has_crds_of(BELAY) {
            crds.push("Belay");
        }
        if self.brings_keda() {
            crds.push("KEDA");
        }
        let crds = if crds.is_empty() {
            "no CRDs".to_owned()
        } else {
            format!("the CRDs of {}", crds.join(" and of "))
        };
        tell::say(&format!(
            "It makes the namespaces {}, the cluster roles and admission policies of charts/belay, and {crds}; at \
             the end it removes all of these. {} registry, the operator and the scripted GitHub run on this machine.",
            self.own_namespaces().join(", "),
            if self.brings_keda() { "KEDA, a" } else { "A" },
        ));

        if yes {
            return Ok(Answer::Yes);
        }
        if !std::io::stdin().is_terminal() {
            return Ok(Answer::Nobody);
        }

        print!("go on? [y/N] ");
        std::io::stdout().flush().context("ask on standard output")?;
        let mut answer = String::new();
        std::io::stdin().lock().read_line(&mut answer).context("read the answer")?;
        let is_yes = matches!(answer.trim().to_lowercase().as_str(), "y" | "yes");
        Ok(if is_yes { Answer::Yes } else { Answer::No })
    }

    /// Creates the demo's namespaces. If someone else, such as another demo, has created one since
    /// [`Existing::inspect`], this fails and leaves that namespace alone.
    pub(super) async fn create_namespaces(&self) -> Result<()> {
        let client = self.cluster.admin()?;
        for name in self.own_namespaces() {
            let uid = make_namespace(&client, name).await?;
            self.made().push((name, uid));
        }
        Ok(())
    }

    fn made(&self) -> MutexGuard<'_, Vec<(&'static str, String)>> {
        self.made.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Deletes what the demo created. The operators must still be running, because KEDA has to
    /// remove its finalizers from the ScaledObjects.
    pub(super) async fn clean(&self) -> Result<()> {
        tell::title("Taking it down");
        let made = self.made().clone();
        let (shop, others): (Vec<_>, Vec<_>) =
            made.iter().cloned().partition(|(name, _)| *name == SHOP);
        remove(&self.namespaces, &shop).await?;

        // The demo creates nothing else until it has all of its namespaces.
        if made.len() == self.own_namespaces().len() {
            // The hooks would run the operator in a pod, and no claims are left for them to drop.
            let uninstall = ["uninstall", "belay", "--no-hooks", "--ignore-not-found"];
            let helm = self.cluster.tool(Binary::Helm4)?.args(uninstall);
            let _ =
                helm.args(["--namespace", HOME]).ok().await.context("uninstall charts/belay")?;
        }
        remove(&self.namespaces, &others).await?;

        if made.len() == self.own_namespaces().len() {
            let crds =
                self.crds.list_metadata(&ListParams::default()).await.context("list CRDs")?;
            let is_new = |name: &str| {
                !self.known.contains(name) && (name.ends_with(BELAY) || name.ends_with(KEDA))
            };
            let crds = crds.items.into_iter().filter(|crd| is_new(&crd.name_any()));
            let crds: Vec<_> =
                crds.map(|crd| (crd.name_any(), crd.uid().unwrap_or_default())).collect();
            remove(&self.crds, &crds).await?;

            let left = ["get", CLUSTER_WIDE, "--selector=app.kubernetes.io/part-of=belay"];
            let left = self.cluster.tool(Binary::Kubectl)?.args(left).arg("--output=name");
            let left = left.ok().await.context("look for what is left")?;
            ensure!(left.is_empty(), "these are left: {left}");
        }
        tell::fact("nothing of the demo is left in the cluster");
        Ok(())
    }
}

/// Deletes objects, each given by name and UID, and waits until they are gone.
async fn remove<K, N>(api: &Api<K>, objects: &[(N, String)]) -> Result<()>
where
    K: Clone + Debug + DeserializeOwned,
    N: AsRef<str>,
{
    for (name, uid) in objects {
        let name = name.as_ref();
        let same_uid = Preconditions { uid: Some(uid.clone()), ..Preconditions::default() };
        match api.delete(name, &DeleteParams::default().preconditions(same_uid)).await {
            // The object is gone, or another object has its name.
            Err(kube::Error::Api(status)) if matches!(status.code, 404 | 409) => {}
            result => drop(result.with_context(|| format!("delete {name}"))?),
        }
    }

    for (name, uid) in objects {
        let name = name.as_ref();
        wait::until(&format!("{name} to be gone"), 2 * wait::SOON, || async {
            match api.get_metadata_opt(name).await {
                Ok(Some(object)) if object.metadata.uid.as_ref() == Some(uid) => {
                    Err("it is still there".to_owned())
                }
                Ok(_) => Ok(()),
                Err(error) => Err(error.to_string()),
            }
        })
        .await?;
    }
    Ok(())
}

async fn names<K>(api: &Api<K>, kind: &str) -> Result<BTreeSet<String>>
where
    K: Clone + Debug + DeserializeOwned,
{
    let all = api.list_metadata(&ListParams::default()).await;
    let all = all.with_context(|| format!("list {kind}"))?;
    Ok(all.items.into_iter().filter_map(|object| object.metadata.name).collect())
}
