//! A namespace of the shared control plane, the operator's client and writer, and a Deployment.

use std::sync::atomic::{AtomicU32, Ordering};

use anyhow::{Context as _, Result, bail, ensure};
use belay_adapters::cluster::{
    self, ErrorClass, RequestError, ServerClock, WriteResult, WriteScope, Writer, WriterSettings,
};
use belay_api::{AnnotationPrefix, crd};
use belay_clock::Clock;
use belay_engine::workload::{WorkloadKind, WorkloadObject};
use belay_engine::{
    annotations::ContainerName,
    observed::WorkloadFacts,
    plan::{IntendedImage, Intent, Precondition, Step},
};
use belay_testkit::{Cluster, TestbedError, cluster::identity::Access, objects::Workload, wait};
use k8s_openapi::{NamespaceResourceScope, api::apps::v1::Deployment};
use kube::{
    Api, Client, Resource, ResourceExt as _,
    api::{ObjectMeta, Patch, PatchParams, PostParams},
};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::sync::OnceCell;

/// The key of the annotation that names the Release.
pub(crate) const RELEASE: &str = "belay.dev/release";
/// The operator's field manager.
pub(crate) const OPERATOR: &str = "belay-operator";
/// The name of the Deployment, and of its target.
pub(crate) const WEB: &str = "web";

/// One test's namespace.
pub(crate) struct Bed {
    pub(crate) cluster: &'static Cluster,
    pub(crate) namespace: String,
    /// The operator's client, with administrator credentials.
    pub(crate) client: Client,
    pub(crate) writer: Writer,
}

impl Bed {
    /// Creates a namespace, and makes sure that the CRDs are installed.
    pub(crate) async fn new() -> Result<Self> {
        static CRDS: OnceCell<()> = OnceCell::const_new();
        let cluster = Cluster::shared().await?;
        let crds = crd::all(&AnnotationPrefix::default());
        CRDS.get_or_try_init(|| cluster.apply_crds(&crds)).await?;
        let namespace = cluster.namespace("write").await?;
        let client = client(cluster.admin_access())?;
        let writer = writer(&client);
        Ok(Self { cluster, namespace, client, writer })
    }

    pub(crate) fn api<K>(&self) -> Api<K>
    where
        K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>,
    {
        Api::namespaced(self.client.clone(), &self.namespace)
    }

    /// Creates an object with a POST, as `manager`.
    pub(crate) async fn create<K>(&self, manager: &str, object: &Value) -> Result<K>
    where
        K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>
            + serde::Serialize
            + DeserializeOwned
            + Clone
            + std::fmt::Debug,
    {
        let params = PostParams { field_manager: Some(manager.to_owned()), dry_run: false };
        let object = serde_json::from_value(object.clone()).context("read the object")?;
        self.api::<K>().create(&params, &object).await.context("create the object")
    }

    /// Creates a Deployment as `helm`, and waits until its controller is idle.
    pub(crate) async fn deploy(&self, workload: &Workload) -> Result<Deployment> {
        self.create::<Deployment>("helm", workload.json()).await?;
        self.at_rest(workload.name()).await
    }

    /// Waits until the controller has observed the current generation and, if there are no pods to
    /// wait for, has finished writing the status.
    pub(crate) async fn at_rest(&self, name: &str) -> Result<Deployment> {
        let api = self.api::<Deployment>();
        let probe = || async {
            let deployment = api.get(name).await.map_err(|error| error.to_string())?;
            let seen = deployment.status.as_ref().and_then(|status| status.observed_generation);
            let has_pods = deployment.spec.as_ref().is_some_and(|spec| spec.replicas != Some(0));
            let conditions = deployment.status.iter().flat_map(|status| &status.conditions);
            let is_complete = conditions
                .flatten()
                .any(|condition| condition.reason.as_deref() == Some("NewReplicaSetAvailable"));
            let rests = seen == deployment.metadata.generation && (has_pods || is_complete);
            if rests { Ok(deployment) } else { Err(format!("{:?}", deployment.status)) }
        };
        Ok(wait::until("the controller to have seen the Deployment", wait::SOON, probe).await?)
    }

    /// The facts of the Deployment `web`.
    pub(crate) async fn facts(&self) -> Result<WorkloadFacts> {
        Ok(facts(&self.at_rest(WEB).await?))
    }

    pub(crate) fn place<'a>(&'a self, workload: &'a WorkloadFacts) -> WriteScope<'a> {
        WriteScope { namespace: &self.namespace, target: WEB, workload: Some(workload) }
    }

    pub(crate) fn no_workload(&self) -> WriteScope<'_> {
        WriteScope { namespace: &self.namespace, target: WEB, workload: None }
    }

    /// Executes a step that needs no workload.
    pub(crate) async fn act(&self, step: &Step) -> Result<WriteResult, RequestError> {
        self.writer.act(self.no_workload(), step).await
    }

    /// Applies images as the operator does. Retries if the Deployment controller wrote the status
    /// in between.
    pub(crate) async fn apply(&self, images: &[&str], force: bool) -> Result<WriteResult> {
        let done = wait::until("the apply to be answered", wait::SOON, || async {
            let facts = self.facts().await.map_err(|error| format!("{error:#}"))?;
            let step = Step::Apply(intent(&facts, images, force));
            match self.writer.act(self.place(&facts), &step).await {
                Err(error) if error.class() == ErrorClass::Conflict => Err(format!("{error:?}")),
                answer => Ok(answer),
            }
        });
        Ok(done.await??)
    }

    /// Creates credentials with exactly these permissions in the namespace, given as pairs of
    /// `verbs` and `group/resource`.
    pub(crate) async fn with_rights(&self, rights: &[(&str, &str)]) -> Result<Access> {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let name = format!("robot-{}", NEXT.fetch_add(1, Ordering::Relaxed));
        let rules: Vec<_> = rights
            .iter()
            .map(|(verbs, resource)| {
                let (group, resource) = resource.split_once('/').unwrap_or(("", resource));
                let verbs: Vec<_> = verbs.split(',').collect();
                json!({ "apiGroups": [group], "resources": [resource], "verbs": verbs })
            })
            .collect();
        self.cluster.account(&self.namespace, &name, &json!(rules)).await
    }

    /// Sends a merge patch as `manager`.
    pub(crate) async fn merge<K>(&self, manager: &str, name: &str, patch: &Value) -> Result<K>
    where
        K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>
            + DeserializeOwned
            + Clone
            + std::fmt::Debug,
    {
        let params =
            PatchParams { field_manager: Some(manager.to_owned()), ..PatchParams::default() };
        self.api::<K>().patch(name, &params, &Patch::Merge(patch)).await.context("merge")
    }
}

/// Builds the operator's client with these credentials.
pub(crate) fn client(access: &Access) -> Result<Client> {
    let config = belay_testkit::cluster::config(access)?;
    Ok(cluster::build_client(&config, &ServerClock::new())?)
}

pub(crate) fn writer(client: &Client) -> Writer {
    Writer::new(client.clone(), Clock::system(), WriterSettings::default())
}

pub(crate) fn parsed(deployment: &Deployment) -> WorkloadObject {
    WorkloadObject::from_parts(
        WorkloadKind::Deployment,
        deployment.metadata.clone(),
        &json!(deployment),
    )
}

/// Returns the whole Deployment after an apply, with the response's metadata, and any unexpected
/// result that the apply reported.
pub(crate) async fn applied(bed: &Bed, done: WriteResult) -> Result<(Deployment, Option<String>)> {
    let WriteResult::Applied { workload, unexpected_ownership } = done else {
        bail!("not applied: {done:?}")
    };
    let live = bed.api::<Deployment>().get(WEB).await?;
    assert_eq!(workload.containers(), parsed(&live).containers());
    Ok((Deployment { metadata: workload.metadata, ..live }, unexpected_ownership))
}

pub(crate) fn facts(deployment: &Deployment) -> WorkloadFacts {
    WorkloadFacts::from_object(&parsed(deployment), RELEASE)
}

/// A Deployment without pods: an init container and two containers, and fields that nobody but its
/// owner may change.
pub(crate) fn web() -> Workload {
    Workload::deployment(WEB)
        .image("app", "r.example/web:1")
        .image("log", "r.example/log:5")
        .init_image("migrate", "r.example/web:1")
        .replicas(0)
        .annotation("team", "shop")
}

/// Builds an apply from `app=IMAGE` or `init:migrate=IMAGE`.
pub(crate) fn intent(workload: &WorkloadFacts, images: &[&str], force: bool) -> Intent {
    let image = |text: &&str| {
        let (name, image) = text.split_once('=').unwrap_or((text, ""));
        let is_init = name.starts_with("init:");
        let name = name.trim_start_matches("init:").to_owned();
        IntendedImage { container: ContainerName { is_init, name }, image: image.to_owned() }
    };
    Intent {
        precondition: Precondition {
            uid: workload.uid.clone(),
            resource_version: workload.resource_version.clone(),
        },
        generation: workload.rollout.generation,
        images: images.iter().map(image).collect(),
        release: "web-1234567".to_owned(),
        followed: images.iter().map(|text| image(text).container).collect(),
        is_active: false,
        force,
        reason: belay_engine::plan::ApplyReason::Update,
        attempt: None,
        rollback_uid: None,
    }
}

pub(crate) fn precondition(metadata: &ObjectMeta) -> Precondition {
    Precondition {
        uid: metadata.uid.clone().unwrap_or_default(),
        resource_version: metadata.resource_version.clone().unwrap_or_default(),
    }
}

/// Fails unless the write was refused with this class.
pub(crate) fn refused<T: std::fmt::Debug>(
    answer: Result<T, RequestError>,
    class: ErrorClass,
) -> Result<RequestError> {
    match answer {
        Ok(done) => bail!("it was carried out: {done:?}"),
        Err(error) => {
            ensure!(error.class() == class, "{:?}: {:?}", error.class(), anyhow::Error::new(error));
            Ok(error)
        }
    }
}

pub(crate) async fn gone<K>(api: &Api<K>, name: &str) -> Result<(), TestbedError>
where
    K: Resource + DeserializeOwned + Clone + std::fmt::Debug,
{
    wait::until(&format!("{name} to be gone"), wait::SOON, || async {
        match api.get_opt(name).await {
            Ok(None) => Ok(()),
            Ok(Some(object)) => Err(format!("{:?}", object.meta().deletion_timestamp)),
            Err(error) => Err(error.to_string()),
        }
    })
    .await
}

/// The images of a Deployment: `app=IMAGE`, init containers first.
pub(crate) fn images(deployment: &Deployment) -> Vec<String> {
    let of = facts(deployment);
    of.containers
        .iter()
        .map(|container| format!("{}={}", container.live.name, container.live.image))
        .collect()
}

pub(crate) fn release_of(deployment: &Deployment) -> Option<&str> {
    deployment.annotations().get(RELEASE).map(String::as_str)
}
