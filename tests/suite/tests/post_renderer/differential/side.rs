//! One of the two releases of a history, and the objects in it.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, ensure};
use belay_testkit::{
    tool::{Finished, Tool},
    wait,
};
use k8s_openapi::api::core::v1::Secret;
use kube::{
    Api, Client, ResourceExt as _,
    api::{
        ApiResource, DeleteParams, DynamicObject, GroupVersionKind, ListParams, Patch, PatchParams,
        PostParams,
    },
};
use serde_json::{Value, json};

use crate::release::{Mode, POOLS, Release};

/// One kind for each way in which a field is merged, and for each rule of `belay`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    MapEntry,
    Secret,
    KeyedList,
    AtomicMap,
    CustomList,
    Image,
    /// An [`Kind::Image`] whose annotation is on the pod template.
    PodImage,
    /// An [`Kind::Image`] without the annotation.
    Unfollowed,
    /// The number is the digest of a mutable tag, or 0 for the bare tag.
    MutableTag,
    Count,
    /// The HPA of a [`Kind::Count`].
    Autoscaler,
    /// Has the image of a [`Kind::Image`], and its version in the name.
    Job,
    /// Has the image of a [`Kind::MutableTag`].
    CronJob,
}

impl Kind {
    /// The kinds that a history starts with.
    pub(super) const FIRST: [Self; 8] = [
        Self::MapEntry,
        Self::Secret,
        Self::KeyedList,
        Self::AtomicMap,
        Self::CustomList,
        Self::Image,
        Self::MutableTag,
        Self::Count,
    ];

    /// The kinds between which a chart's annotations move a workload.
    pub(super) const VERSIONED: [Self; 3] = [Self::Image, Self::PodImage, Self::Unfollowed];

    const OTHERS: [Self; 5] =
        [Self::PodImage, Self::Unfollowed, Self::Autoscaler, Self::Job, Self::CronJob];

    /// Whether Belay's operator sets its image.
    pub(super) fn is_followed(self) -> bool {
        matches!(self, Self::Image | Self::PodImage | Self::MutableTag)
    }

    /// Whether it comes and goes with another object, and only Helm writes it.
    pub(super) fn is_companion(self) -> bool {
        matches!(self, Self::Autoscaler | Self::Job | Self::CronJob)
    }

    /// Each history has its own repository, so that a Job matches only its own workload.
    fn image(self, name: &str, number: u16) -> String {
        let repository = name.split_inclusive('x').next().unwrap_or(name);
        match (self, number) {
            (Self::MutableTag | Self::CronJob, 0) => format!("{repository}:edge"),
            (Self::MutableTag | Self::CronJob, _) => {
                format!("{repository}:edge@sha256:{number:064}")
            }
            _ => format!("{repository}:{number}.0.0"),
        }
    }

    /// Builds the object with this number, and returns it with the JSON pointer to the number. The
    /// names of objects end with a letter, so that none is a part of another.
    pub(super) fn object(self, name: &str, number: u16) -> (Value, &'static str) {
        // Four digits are valid as base64 and as a label.
        let value = format!("{number:04}");
        let deployment = |replicas, image: &str, env: Value| {
            let labels = json!({ "app": name });
            let pod = json!({ "containers": [{ "name": "app", "image": image, "env": env }] });
            // A paused Deployment creates no pods.
            json!({
                "paused": true, "replicas": replicas, "selector": { "matchLabels": labels },
                "template": { "metadata": { "labels": labels }, "spec": pod },
            })
        };
        let job = || {
            let labels = json!({ "job": name });
            let image = self.image(name, number);
            let pod = json!({ "restartPolicy": "Never", "containers": [{ "name": "app", "image": image }] });
            json!({ "template": { "metadata": { "labels": labels }, "spec": pod } })
        };
        let env = |value: &str| json!([{ "name": "A", "value": value }]);

        let (api_version, kind, key, mut content, pointer) = match self {
            Self::MapEntry => ("v1", "ConfigMap", "data", json!({ "a.b": value }), "/data/a.b"),
            Self::Secret => ("v1", "Secret", "data", json!({ "a": value }), "/data/a"),
            Self::AtomicMap => {
                let spec = json!({ "clusterIP": "None", "selector": { "a": value } });
                ("v1", "Service", "spec", spec, "/spec/selector/a")
            }
            Self::CustomList => (POOLS, "Pool", "spec", json!({ "sets": [value] }), "/spec/sets/0"),
            Self::KeyedList => {
                let pointer = "/spec/template/spec/containers/0/env/0/value";
                ("apps/v1", "Deployment", "spec", deployment(1, "app:1", env(&value)), pointer)
            }
            Self::Job => {
                // Helm cannot replace a Job whose selector the API server has generated.
                let mut spec = job();
                spec["manualSelector"] = true.into();
                spec["selector"] = json!({ "matchLabels": { "job": name } });
                ("batch/v1", "Job", "spec", spec, "/spec/template/spec/containers/0/image")
            }
            Self::CronJob => {
                let spec = json!({ "schedule": "0 0 1 1 *", "jobTemplate": { "spec": job() } });
                let pointer = "/spec/jobTemplate/spec/template/spec/containers/0/image";
                ("batch/v1", "CronJob", "spec", spec, pointer)
            }
            Self::Image | Self::PodImage | Self::Unfollowed | Self::MutableTag => {
                let spec = deployment(1, &self.image(name, number), env("a"));
                ("apps/v1", "Deployment", "spec", spec, "/spec/template/spec/containers/0/image")
            }
            Self::Count => (
                "apps/v1",
                "Deployment",
                "spec",
                deployment(number, "app:1", env("a")),
                "/spec/replicas",
            ),
            Self::Autoscaler => {
                let target = json!({ "apiVersion": "apps/v1", "kind": "Deployment", "name": name.strip_suffix("-hpa") });
                let spec = json!({ "maxReplicas": 9999, "scaleTargetRef": target });
                ("autoscaling/v2", "HorizontalPodAutoscaler", "spec", spec, "/spec/maxReplicas")
            }
        };

        let mut metadata = json!({ "name": name, "labels": { "kind": format!("{self:?}") } });
        let annotations = json!({
            "belay.dev/repo": format!("acme/{name}"),
            "belay.dev/may-differ": format!("cronjob/{name}-cron"),
            "belay.dev/hooks": "skip",
        });
        if self == Self::PodImage {
            content["template"]["metadata"]["annotations"] = annotations;
        } else if self.is_followed() {
            metadata["annotations"] = annotations;
        }
        (
            json!({ "apiVersion": api_version, "kind": kind, "metadata": metadata, key: content }),
            pointer,
        )
    }
}

/// The kind and the number of each object, by name. The number is `None` if the field is missing.
pub(super) type Objects = BTreeMap<String, (Kind, Option<u16>)>;

/// A release, and the post-renderer flags that its upgrades get.
pub(super) struct Side {
    pub(super) release: Release,
    pub(super) flags: &'static str,
    client: Client,
}

impl Side {
    pub(super) async fn new(mode: Mode, flags: &'static str) -> Result<Self> {
        let release = Release::without_controllers(mode).await?;
        let client = release.cluster.admin()?;
        Ok(Self { release, flags, client })
    }

    fn api(&self, kind: Kind) -> Result<Api<DynamicObject>> {
        let object: DynamicObject = serde_json::from_value(kind.object("a", 0).0)?;
        let kind = GroupVersionKind::try_from(object.types.context("no kind")?)?;
        let resource = ApiResource::from_gvk(&kind);
        Ok(Api::namespaced_with(self.client.clone(), &self.release.namespace, &resource))
    }

    pub(super) async fn live(&self) -> Result<Objects> {
        let mut objects = Objects::new();
        for kind in Kind::FIRST.into_iter().chain(Kind::OTHERS) {
            let params = ListParams::default().labels(&format!("kind={kind:?}"));
            for object in self.api(kind)?.list(&params).await? {
                let value = object.data.pointer(kind.object("a", 0).1).map(Value::to_string);
                // An image ends with a version, a digest or the bare tag.
                let number =
                    value.and_then(|value| match value.trim_matches('"').rsplit(':').next()? {
                        "edge" => Some(0),
                        last => last.split('.').next()?.parse().ok(),
                    });
                objects.insert(object.name_any(), (kind, number));
            }
        }
        Ok(objects)
    }

    /// Writes `number` into a live object as `manager`.
    pub(super) async fn write(
        &self,
        name: &str,
        kind: Kind,
        manager: &str,
        number: u16,
    ) -> Result<()> {
        let params = PatchParams { field_manager: Some(manager.into()), ..PatchParams::default() };
        let api = self.api(kind)?;
        let mut object = kind.object(name, number).0;

        match kind {
            Kind::Count => {
                let scale = Patch::Merge(json!({ "spec": { "replicas": number } }));
                api.patch_scale(name, &params, &scale).await?;
            }
            _ if kind.is_followed() => {
                let containers = json!([{ "name": "app", "image": kind.image(name, number) }]);
                object["spec"] = json!({ "template": { "spec": { "containers": containers } } });
                object["metadata"] =
                    json!({ "name": name, "annotations": { "belay.dev/release": "a" } });
                api.patch(name, &params.force(), &Patch::Apply(object)).await?;
            }
            Kind::KeyedList => drop(api.patch(name, &params, &Patch::Strategic(object)).await?),
            _ => drop(api.patch(name, &params, &Patch::Merge(object)).await?),
        }
        Ok(())
    }

    pub(super) async fn wait_for_mark(&self, name: &str, kind: Kind, number: u16) -> Result<()> {
        wait::until(&format!("the mark of {name}"), wait::SOON, || async {
            let object = self.api(kind)?.get(name).await?;
            let mark = object.annotations().get("belay.dev/helm-upgrade").context("it has none")?;
            ensure!(mark.contains(&kind.image(name, number)), "{mark}");
            Ok(())
        })
        .await?;
        Ok(())
    }

    pub(super) async fn delete(&self, name: &str, kind: Kind) -> Result<()> {
        match self.api(kind)?.delete(name, &DeleteParams::background()).await {
            Err(kube::Error::Api(status)) if status.code == 404 => Ok(()),
            other => Ok(other.map(drop)?),
        }
    }

    /// Deletes the objects that Helm has lost track of, because they would make a later upgrade
    /// fail.
    pub(super) async fn delete_all_but(&self, chart: &Objects) -> Result<()> {
        for (name, (kind, _)) in self.live().await? {
            if !chart.contains_key(&name) {
                self.delete(&name, kind).await?;
            }
        }
        Ok(())
    }

    /// Deletes an object and creates it again, as a backup tool does.
    pub(super) async fn restore(&self, name: &str, kind: Kind) -> Result<()> {
        let mut saved = self.api(kind)?.get(name).await?;
        self.delete(name, kind).await?;
        saved.metadata.resource_version = None;
        saved.metadata.managed_fields = None;
        let params = PostParams { field_manager: Some("restorer".into()), ..PostParams::default() };
        Ok(self.api(kind)?.create(&params, &saved).await.map(drop)?)
    }

    pub(super) fn write_chart(&self, chart: &Objects, extra_object: &str) -> Result<()> {
        let mut text = "{apiVersion: v1, kind: ConfigMap, metadata: {name: anchor}}\n".to_owned();
        for (name, (kind, number)) in chart {
            text += "---\n";
            text += &serde_yaml::to_string(&kind.object(name, number.unwrap_or_default()).0)?;
        }
        self.release.write_chart(&format!("{text}---\n{extra_object}"))
    }

    /// Respells flags of Helm 4 for Helm 3.
    fn spelled(&self, flags: &str) -> String {
        if self.release.mode != Mode::Helm3 {
            return flags.replace("--rollback-on-failure", "--rollback-on-failure --wait=legacy");
        }
        flags.replace("--rollback-on-failure", "--atomic").replace("--force-replace", "--force")
    }

    pub(super) async fn upgrade(&self, flags: &str, server_side: bool) -> Result<Tool> {
        let method =
            (self.release.mode != Mode::Helm3).then(|| format!("--server-side={server_side}"));
        Ok(self
            .release
            .upgrade(&format!("{} {}", self.flags, self.spelled(flags)))
            .await?
            .args(method))
    }

    pub(super) async fn roll_back(&self, revision: &str, flags: &str) -> Result<Finished> {
        let tool = self.release.helm(&["rollback"]).await?.arg(revision);
        Ok(tool.args(self.spelled(flags).split_whitespace()).run().await?)
    }

    pub(super) async fn deployed_revision(&self) -> Result<String> {
        let records: Api<Secret> = Api::namespaced(self.client.clone(), &self.release.namespace);
        let labels = format!("status=deployed,name={}", self.release.name);
        let deployed = records.list_metadata(&ListParams::default().labels(&labels)).await?;
        let version = deployed.iter().find_map(|record| record.labels().get("version"));
        version.cloned().context("no deployed revision")
    }
}
