//! The state after a step: live images and their owners, rollouts, and what Helm stored.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, Result, ensure};
use belay_ownership::{FieldPath, Ownership};
use belay_testkit::wait;
use belay_workload::loan::owners_after_return;
use k8s_openapi::api::{apps::v1::ReplicaSet, core::v1::Secret};
use kube::{
    Api, Client, ResourceExt,
    api::{ApiResource, DynamicObject, GroupVersionKind, ListParams},
};
use serde::Deserialize as _;
use serde_json::{Value, json};

use belay_suite::helms::WEB;

/// A container of some object.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Place {
    /// `app` of the Deployment `web`.
    Web,
    /// `sidecar` of the same.
    Sidecar,
    /// Its init container.
    Init,
    /// `app` of the Deployment `web` in the second namespace.
    Other,
    /// `app` of the Deployment `web-hook`, a hook.
    Hook,
    /// `app` of `web`, a Deployment of another group.
    Custom,
}

/// Where the workloads of one story are.
pub(crate) struct Scene {
    pub(crate) client: Client,
    pub(crate) namespace: String,
    /// The second namespace.
    pub(crate) other: String,
    /// The group of the story's own CRD.
    pub(crate) group: String,
}

/// A snapshot of everything that is checked after a run of Helm.
#[derive(Debug, Clone, Default)]
pub(crate) struct Snapshot {
    /// `1.1.0 by helm/U`, or `absent`.
    pub(crate) live: BTreeMap<Place, String>,
    /// The image in the stored manifest, `none` where the container has none, `absent` where there
    /// is no such object.
    pub(crate) stored: BTreeMap<Place, String>,
    /// The rollouts of each Deployment of `apps/v1`.
    pub(crate) rollouts: BTreeMap<Place, Rollouts>,
    /// Versions and states of the release's records.
    pub(crate) records: BTreeMap<u32, String>,
}

/// Shows whether a Deployment rolled, or its spec changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Rollouts {
    pub(crate) uid: String,
    /// The spec and the annotations, without those in which `belay` says what it has seen.
    pub(crate) content: Value,
    /// Counted by the Deployment controller, also when it goes back to an older ReplicaSet.
    pub(crate) revision: i64,
    pub(crate) replica_sets: BTreeSet<String>,
}

impl Snapshot {
    /// The state of a container as stories write it.
    pub(crate) fn state(&self, place: Place) -> String {
        let live = self.live.get(&place).map_or("absent", String::as_str);
        let stored = self.stored.get(&place).map_or("absent", String::as_str);
        format!("{live}, stored {stored}")
    }

    /// The newest record: `2 deployed`.
    pub(crate) fn record(&self) -> String {
        self.records
            .last_key_value()
            .map_or_else(|| "none".to_owned(), |(version, status)| format!("{version} {status}"))
    }
}

/// The live image of a state.
pub(crate) fn image_of(state: &str) -> &str {
    state.split([' ', ',']).next().unwrap_or_default()
}

impl Place {
    pub(crate) fn container(self) -> &'static str {
        match self {
            Self::Web | Self::Other | Self::Hook | Self::Custom => "app",
            Self::Sidecar => "sidecar",
            Self::Init => "init",
        }
    }

    /// The list that the container is in.
    fn list(self) -> &'static str {
        if self == Self::Init { "initContainers" } else { "containers" }
    }

    pub(crate) fn object(self) -> &'static str {
        if self == Self::Hook { "web-hook" } else { WEB }
    }

    /// The containers of one object.
    fn of_object(self) -> &'static [Self] {
        match self {
            Self::Web | Self::Sidecar | Self::Init => &[Self::Web, Self::Sidecar, Self::Init],
            Self::Other => &[Self::Other],
            Self::Hook => &[Self::Hook],
            Self::Custom => &[Self::Custom],
        }
    }
}

impl Scene {
    pub(crate) fn namespace_of(&self, place: Place) -> &str {
        if place == Place::Other { &self.other } else { &self.namespace }
    }

    pub(crate) fn group_of(&self, place: Place) -> &str {
        if place == Place::Custom { &self.group } else { "apps" }
    }

    pub(crate) fn api(&self, place: Place) -> Api<DynamicObject> {
        let kind = GroupVersionKind::gvk(self.group_of(place), "v1", "Deployment");
        let resource = ApiResource::from_gvk(&kind);
        Api::namespaced_with(self.client.clone(), self.namespace_of(place), &resource)
    }

    /// Reads everything but the stored manifest.
    pub(crate) async fn look(&self, watch: &BTreeSet<Place>) -> Result<Snapshot> {
        let mut snapshot = Snapshot::default();
        for place in watch.iter().chain([&Place::Web]) {
            self.look_at(*place, &mut snapshot).await?;
        }

        let secrets: Api<Secret> = Api::namespaced(self.client.clone(), &self.namespace);
        let records = ListParams::default().labels(&format!("owner=helm,name={WEB}"));
        for record in secrets.list_metadata(&records).await.context("list records")?.items {
            let label = |name: &str| record.labels().get(name).cloned().unwrap_or_default();
            snapshot.records.insert(label("version").parse()?, label("status"));
        }
        Ok(snapshot)
    }

    async fn look_at(&self, place: Place, snapshot: &mut Snapshot) -> Result<()> {
        let api = self.api(place);
        let mut object = match api.get(place.object()).await {
            // Before its CRD exists, the 404 is plain text, which `get_opt` does not recognise.
            Err(kube::Error::Api(status)) if status.code == 404 => return Ok(()),
            result => result?,
        };

        if place != Place::Custom {
            let what = format!("the controller to have seen {}/{}", self.namespace, place.object());
            object = wait::until(&what, wait::SOON, || async {
                let object = api.get(place.object()).await.map_err(|error| error.to_string())?;
                let observed_generation = &object.data["status"]["observedGeneration"];
                let has_revision = object.annotations().contains_key(REVISION);
                if has_revision && *observed_generation == json!(object.metadata.generation) {
                    Ok(object)
                } else {
                    Err(format!("{observed_generation} of {:?}", object.metadata.generation))
                }
            })
            .await?;
            snapshot.rollouts.insert(place, self.rollouts(place, &object).await?);
        }

        let entries = object.metadata.managed_fields.clone().unwrap_or_default();
        let ownership = Ownership::decode(&entries);
        for place in place.of_object() {
            let live = live(&ownership, *place, &object.data)?;
            snapshot.live.insert(*place, live);
        }
        Ok(())
    }

    async fn rollouts(&self, place: Place, object: &DynamicObject) -> Result<Rollouts> {
        let sets: Api<ReplicaSet> = Api::namespaced(self.client.clone(), self.namespace_of(place));
        let uid = object.uid().context("an object without uid")?;
        let is_owned =
            |set: &ReplicaSet| set.owner_references().iter().any(|owner| owner.uid == uid);
        let sets = sets.list(&ListParams::default()).await.context("list ReplicaSets")?;

        let mut annotations = object.annotations().clone();
        annotations.remove("belay.dev/helm-upgrade");
        annotations.remove("belay.dev/checked");
        Ok(Rollouts {
            content: json!([object.data["spec"], annotations]),
            revision: object.annotations().get(REVISION).context("no revision")?.parse()?,
            replica_sets: sets
                .iter()
                .filter(|set| is_owned(set))
                .map(ResourceExt::name_any)
                .collect(),
            uid,
        })
    }

    /// Returns the images of `web` and of the watched containers in a manifest that Helm stored or
    /// printed.
    pub(crate) fn images_in(
        &self,
        manifest: &str,
        watch: &BTreeSet<Place>,
    ) -> Result<BTreeMap<Place, String>> {
        let mut objects = Vec::new();
        for document in serde_yaml::Deserializer::from_str(manifest) {
            let object = Value::deserialize(document).context("parse a stored document")?;
            match object["items"].as_array() {
                Some(items) => objects.extend(items.iter().cloned()),
                None => objects.push(object),
            }
        }

        let mut images = BTreeMap::new();
        for place in watch.iter().chain([&Place::Web]).flat_map(|place| place.of_object()) {
            let group = format!("{}/v1", self.group_of(*place));
            let namespace = self.namespace_of(*place);
            let is_wanted = |object: &&Value| {
                let metadata = &object["metadata"];
                object["kind"] == "Deployment"
                    && object["apiVersion"] == *group
                    && metadata["name"] == place.object()
                    && metadata["namespace"].as_str().unwrap_or(&self.namespace) == namespace
            };

            let mut matches = objects.iter().filter(is_wanted);
            let Some(object) = matches.next() else { continue };
            ensure!(matches.next().is_none(), "two objects {}", place.object());
            let container = container(object, *place);
            let image = container.map(|container| short(container["image"].as_str()));
            images.insert(*place, image.unwrap_or_else(|| "absent".to_owned()));
        }
        Ok(images)
    }
}

/// The annotation in which the Deployment controller counts rollouts.
const REVISION: &str = "deployment.kubernetes.io/revision";

fn container(object: &Value, place: Place) -> Option<&Value> {
    let list = object["spec"]["template"]["spec"][place.list()].as_array()?;
    list.iter().find(|container| container["name"] == place.container())
}

/// Formats a container's live image and its owners, as in `1.1.0 by belay-operator/A + helm/U`. An
/// image that is lent to Helm counts as the operator's.
fn live(ownership: &Ownership, place: Place, object: &Value) -> Result<String> {
    let Some(container) = container(object, place) else { return Ok("absent".to_owned()) };
    let path = FieldPath::image(place.list(), place.container());
    let image = container["image"].as_str().context("no image")?;

    let mut owners: Vec<_> = owners_after_return(ownership, &path, image)
        .iter()
        .map(|owner| format!("{}/{}", owner.manager(), &owner.operation().as_str()[..1]))
        .collect();
    owners.sort_unstable();
    let owners = if owners.is_empty() { "nobody".to_owned() } else { owners.join(" + ") };
    Ok(format!("{} by {owners}", short(container["image"].as_str())))
}

/// Shortens an image to its tag if its repository is the chart's.
fn short(image: Option<&str>) -> String {
    match image {
        None | Some("") => "none".to_owned(),
        Some(image) => image.strip_prefix("registry.example/web:").unwrap_or(image).to_owned(),
    }
}
