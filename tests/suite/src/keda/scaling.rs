//! Runs KEDA for one namespace, and reads and changes its ScaledObjects.

use anyhow::{Context as _, Result, ensure};
use belay_testkit::{Cluster, keda::Keda, metrics::ExternalMetrics, objects::ScaledObject, wait};
use k8s_openapi::api::{apps::v1::Deployment, autoscaling::v2::HorizontalPodAutoscaler};
use kube::{
    Api, Client, ResourceExt,
    api::{DynamicObject, ListParams, Patch, PatchParams},
};
use serde_json::{Value, json};
use tokio::sync::OnceCell;

use super::{Kind, Log};
use crate::rollouts::objects::version;

/// The annotation that pauses all scaling.
pub const FULL: &str = "autoscaling.keda.sh/paused";
/// The field manager of the operator's pauses.
pub const MANAGER: &str = "belay-operator-pause";
/// The field manager of a ScaledObject's author.
const AUTHOR: &str = "author";
/// The metric's target value per pod.
const METRIC_PER_POD: u32 = 10;

pub struct Scaling {
    /// The KEDA operator, which watches only this namespace.
    pub keda: Keda,
    pub metrics: &'static ExternalMetrics,
    pub log: Log,
    client: Client,
    namespace: String,
}

impl Scaling {
    /// Starts KEDA for a namespace. All tests of a process must use the same cluster, because they
    /// share the metrics.
    pub async fn start(cluster: &'static Cluster, namespace: &str) -> Result<Self> {
        static METRICS: OnceCell<ExternalMetrics> = OnceCell::const_new();
        let prepare = async || {
            Keda::apply_crds(cluster).await?;
            ExternalMetrics::start(cluster).await
        };
        let metrics = METRICS.get_or_try_init(prepare).await?;

        let keda = Keda::of_namespace(cluster, namespace).await?;
        let client = cluster.admin()?;
        let log = Log::open(&client, namespace).await?;
        Ok(Self { keda, metrics, log, client, namespace: namespace.to_owned() })
    }

    /// A ScaledObject named after its Deployment, with 1 to 6 replicas: one for every 10 of the
    /// metric.
    pub fn of(&self, deployment: &str) -> ScaledObject {
        let trigger = self.metrics.trigger(&self.namespace, deployment, METRIC_PER_POD);
        ScaledObject::of(deployment).replicas(1, 6).trigger(trigger)
    }

    /// Applies a ScaledObject as its author.
    pub async fn apply(&self, object: &ScaledObject) -> Result<DynamicObject> {
        let params = PatchParams::apply(AUTHOR).force();
        Ok(self.objects().patch(object.name(), &params, &Patch::Apply(object.json())).await?)
    }

    /// Applies a ScaledObject, and waits until the HPA controller has observed its HPA.
    pub async fn settle(&self, object: &ScaledObject) -> Result<()> {
        self.apply(object).await?;
        self.until_resumed(object.name()).await
    }

    pub fn metric(&self, scaled_object: &str, value: u32) {
        self.metrics.set(&self.namespace, scaled_object, value);
    }

    /// Waits until the HPA controller has read the current metric and acted on it.
    pub async fn passes(&self, scaled_object: &str) -> Result<()> {
        // The first sync may have started earlier. The third starts only after the second has
        // acted.
        Ok(self.metrics.passes(&self.namespace, scaled_object, 3).await?)
    }

    /// Applies one annotation as `manager`. `None` drops what that manager applied before. Returns
    /// the resourceVersion.
    pub async fn claim(&self, name: &str, manager: &str, key: Option<(&str, &str)>) -> Result<u64> {
        let mut body = json!({
            "apiVersion": "keda.sh/v1alpha1", "kind": "ScaledObject", "metadata": { "name": name },
        });
        // An empty map of annotations would be a field that the manager still owns.
        if let Some((key, value)) = key {
            body["metadata"]["annotations"] = json!({ key: value });
        }
        let applied =
            self.objects().patch(name, &PatchParams::apply(manager), &Patch::Apply(body)).await?;
        version(applied.metadata.resource_version.as_deref())
    }

    /// Annotates as `kubectl annotate` does; null removes the annotation. Returns the
    /// resourceVersion.
    pub async fn annotate(&self, name: &str, key: &str, value: Value) -> Result<u64> {
        let params = PatchParams {
            field_manager: Some("kubectl-annotate".to_owned()),
            ..PatchParams::default()
        };
        let patch = json!({ "metadata": { "annotations": { key: value } } });
        let patched = self.objects().patch(name, &params, &Patch::Merge(patch)).await?;
        version(patched.metadata.resource_version.as_deref())
    }

    pub async fn annotation(&self, name: &str, key: &str) -> Result<Option<String>> {
        Ok(self.objects().get(name).await?.annotations().get(key).cloned())
    }

    /// The ScaledObjects on which `manager` owns a field, that is, holds a pause.
    pub async fn owned_by(&self, manager: &str) -> Result<Vec<String>> {
        let all = self.objects().list(&ListParams::default()).await?;
        let is_owned = |object: &&DynamicObject| {
            let mut entries = object.managed_fields().iter();
            entries.any(|entry| entry.manager.as_deref() == Some(manager))
        };
        Ok(all.items.iter().filter(is_owned).map(ResourceExt::name_any).collect())
    }

    pub fn objects(&self) -> Api<DynamicObject> {
        Api::namespaced_with(self.client.clone(), &self.namespace, &Kind::ScaledObject.resource())
    }

    /// The HPA that KEDA created for a ScaledObject.
    pub async fn hpa(&self, name: &str) -> Result<Option<HorizontalPodAutoscaler>> {
        let api: Api<HorizontalPodAutoscaler> =
            Api::namespaced(self.client.clone(), &self.namespace);
        Ok(api.get_opt(&hpa_name(name)).await?)
    }

    /// The desired replicas of a Deployment.
    pub async fn replicas(&self, deployment: &str) -> Result<i32> {
        let api: Api<Deployment> = Api::namespaced(self.client.clone(), &self.namespace);
        let object = api.get(deployment).await?;
        Ok(object.spec.and_then(|spec| spec.replicas).unwrap_or(1))
    }

    /// Waits until a Deployment's desired replicas are `wanted`.
    pub async fn until_replicas(&self, deployment: &str, wanted: i32) -> Result<()> {
        self.until(&format!("{deployment} to have {wanted} replicas"), || async {
            let replicas = self.replicas(deployment).await?;
            ensure!(replicas == wanted, "{replicas}");
            Ok(())
        })
        .await
    }

    /// Waits until the HPA disables scale-in, and the HPA controller has observed that.
    pub async fn until_frozen(&self, name: &str) -> Result<()> {
        self.until(&format!("scale-in of {name} to be held still"), || async {
            let hpa = self.hpa(name).await?.context("no HPA")?;
            ensure!(is_frozen(&hpa), "{:?} {:?}", scale_down(&hpa), hpa.metadata.generation);
            Ok(())
        })
        .await
    }

    /// Waits until the HPA exists and allows scale-in, and the HPA controller has observed that.
    pub async fn until_resumed(&self, name: &str) -> Result<()> {
        self.until(&format!("{name} to scale again"), || async {
            let hpa = self.hpa(name).await?.context("no HPA")?;
            let is_free = scale_down(&hpa) != Some("Disabled") && is_observed(&hpa);
            ensure!(is_free, "{:?} {:?}", scale_down(&hpa), hpa.metadata.generation);
            Ok(())
        })
        .await
    }

    /// Waits until KEDA reports a full pause and has deleted the HPA.
    pub async fn until_stopped(&self, name: &str) -> Result<()> {
        self.until(&format!("{name} to be held still"), || async {
            let object = serde_json::to_value(self.objects().get(name).await?)?;
            ensure!(condition(&object, "Paused") == "True", "{}", object["status"]);
            ensure!(self.hpa(name).await?.is_none(), "the HPA is there");
            Ok(())
        })
        .await
    }

    /// Waits until the pause with this annotation has taken effect.
    pub async fn until_held(&self, name: &str, key: &str) -> Result<()> {
        if key == FULL { self.until_stopped(name).await } else { self.until_frozen(name).await }
    }

    async fn until<F>(&self, what: &str, mut check: impl FnMut() -> F) -> Result<()>
    where
        F: Future<Output = Result<()>>,
    {
        let waiting = wait::until(what, wait::SOON, || {
            let check = check();
            async move { check.await.map_err(|error| format!("{error:#}")) }
        });
        Ok(waiting.await?)
    }
}

/// Like [`Scaling::settle`], for a KEDA that watches all namespaces.
pub async fn settle(client: &Client, namespace: &str, object: &ScaledObject) -> Result<()> {
    let objects: Api<DynamicObject> =
        Api::namespaced_with(client.clone(), namespace, &Kind::ScaledObject.resource());
    let params = PatchParams::apply(AUTHOR).force();
    objects.patch(object.name(), &params, &Patch::Apply(object.json())).await?;

    let hpas: Api<HorizontalPodAutoscaler> = Api::namespaced(client.clone(), namespace);
    let name = hpa_name(object.name());
    wait::until(&format!("the HPA {name} to be seen"), wait::SOON, || async {
        match hpas.get_opt(&name).await {
            Ok(Some(hpa)) if is_observed(&hpa) => Ok(()),
            other => Err(format!("{other:?}")),
        }
    })
    .await?;
    Ok(())
}

/// KEDA's name for the HPA of a ScaledObject.
pub(super) fn hpa_name(scaled_object: &str) -> String {
    format!("keda-hpa-{scaled_object}")
}

/// The status of a condition in an object's JSON; empty if it is not there.
pub fn condition<'o>(object: &'o Value, kind: &str) -> &'o str {
    let conditions = object["status"]["conditions"].as_array().into_iter().flatten();
    let mut of_kind = conditions.filter(|condition| condition["type"] == kind);
    of_kind.next().and_then(|condition| condition["status"].as_str()).unwrap_or_default()
}

/// Which policy an HPA has for scale-in.
pub fn scale_down(hpa: &HorizontalPodAutoscaler) -> Option<&str> {
    let behavior = hpa.spec.as_ref()?.behavior.as_ref()?;
    behavior.scale_down.as_ref()?.select_policy.as_deref()
}

/// Whether the HPA controller has observed the current spec. Before Kubernetes 1.37 an HPA has no
/// generation, so this only shows that the controller has seen the HPA at all.
pub fn is_observed(hpa: &HorizontalPodAutoscaler) -> bool {
    hpa.status.as_ref().is_some_and(|status| {
        status.conditions.is_some() && status.observed_generation >= hpa.metadata.generation
    })
}

/// Whether an HPA disables scale-in.
pub fn is_frozen(hpa: &HorizontalPodAutoscaler) -> bool {
    scale_down(hpa) == Some("Disabled") && is_observed(hpa)
}
