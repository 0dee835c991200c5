//! Reads the objects of a Helm release, and applies its manifests as dry runs.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use belay_connect::helm_record::{Driver, newest_and_deployed};
use belay_ownership::conflict::ReportedConflict;
use belay_render_rules::{
    Comparison, FetchError, Settings,
    forecast::Drift,
    history::History,
    is_secret,
    replicas::{self, AUTOSCALERS, Search},
};
use futures::{StreamExt as _, future::join_all, stream};
use k8s_openapi::{
    ByteString,
    api::core::v1::{ConfigMap, Secret},
};
use kube::{
    Api, ResourceExt as _,
    api::{ApiResource, DynamicObject, ListParams, Patch, PatchParams},
    core::GroupVersion,
    discovery::{ApiGroup, Scope, pinned_group},
};
use serde::Deserialize as _;
use serde_json::{Value, json};
use tokio::sync::{Mutex, OnceCell};

use super::Why;
use crate::{Cluster, Error};

/// How many objects are read concurrently.
const CONCURRENCY: usize = 8;

/// An object of a release that exists in the cluster.
#[derive(Debug)]
pub struct Installed {
    pub live: DynamicObject,
    /// The fields that Helm would change, or why that is unknown.
    pub drift: Result<Vec<Drift>, String>,
    /// Its autoscaler. It is looked up only for a workload whose `replicas` Helm would change.
    pub autoscaler: Option<Search>,
}

/// The objects of one kind in a namespace.
type Listed = Result<Vec<Value>, FetchError>;

/// A cache of each namespace's autoscalers, filled when the first workload needs them.
#[derive(Debug, Default)]
pub struct Autoscalers(Mutex<BTreeMap<String, Arc<OnceCell<Vec<Listed>>>>>);

impl Cluster {
    /// Returns the namespace and name of each Helm release in one namespace, or in all.
    pub async fn helm_releases(
        &self,
        namespace: Option<&str>,
    ) -> Result<BTreeSet<(String, String)>, Error> {
        let params = ListParams::default().labels("owner=helm,status in (deployed,failed)");
        let (api, resource) = self.helm_storage(namespace)?;
        let records = self.within(&format!("list {resource}"), api.list_metadata(&params)).await?;
        Ok(records
            .iter()
            .filter_map(|record| Some((record.namespace()?, record.labels().get("name")?.clone())))
            .collect())
    }

    /// Reads a release's newest record, and the deployed one if that is different. A record stored
    /// in a ConfigMap is converted to a Secret.
    pub async fn helm_records(&self, namespace: &str, release: &str) -> Result<Vec<Secret>, Error> {
        let params = ListParams::default().labels(&format!("owner=helm,name={release}"));
        let (api, resource) = self.helm_storage(Some(namespace))?;
        let listed = self.within(&format!("list {resource}"), api.list_metadata(&params)).await?;

        let mut records = Vec::new();
        for name in
            newest_and_deployed(listed.iter().map(|record| (record.name_any(), record.labels())))
        {
            let record = self.within(&format!("get {resource} \"{name}\""), api.get(&name)).await?;
            let release = &record.data["data"]["release"];
            let release = match self.helm_driver {
                Ok(Driver::ConfigMap) => release.as_str().map(|text| ByteString(text.into())),
                _ => ByteString::deserialize(release).ok(),
            };
            let data = release.map(|release| [("release".to_owned(), release)].into());
            records.push(Secret { metadata: record.metadata, data, ..Secret::default() });
        }
        Ok(records)
    }

    fn helm_storage(&self, namespace: Option<&str>) -> Result<(Api<DynamicObject>, &str), Error> {
        let driver = self.helm_driver.map_err(Error::other)?;
        let resource = match driver {
            Driver::Secret => ApiResource::erase::<Secret>(&()),
            Driver::ConfigMap => ApiResource::erase::<ConfigMap>(&()),
        };
        Ok((self.api(&resource, namespace), driver.resource()))
    }

    /// Reads the live state of a manifest's objects, in order. It changes nothing.
    pub async fn installed(
        &self,
        objects: &[Value],
        namespace: &str,
        (history, settings): (&History, &Settings),
        autoscalers: &Autoscalers,
    ) -> Vec<Result<Option<Installed>, String>> {
        let version = |object: &Value| object["apiVersion"].as_str().unwrap_or_default().to_owned();
        let versions: BTreeSet<_> = objects.iter().map(version).collect();
        let groups = join_all(versions.iter().map(|version| self.group(version))).await;
        let groups: BTreeMap<_, _> = versions.into_iter().zip(groups).collect();

        let reads: Vec<_> = objects
            .iter()
            .map(|object| {
                self.compare(
                    object,
                    &groups[&version(object)],
                    namespace,
                    (history, settings),
                    autoscalers,
                )
            })
            .collect();
        stream::iter(reads).buffered(CONCURRENCY).collect().await
    }

    async fn group(&self, api_version: &str) -> Result<ApiGroup, String> {
        let version = api_version.parse::<GroupVersion>().map_err(|error| error.to_string())?;
        let discovery = pinned_group(&self.client, &version);
        self.within(&format!("discover {api_version}"), discovery)
            .await
            .map_err(|error| error.message.clone())
    }

    /// Compares an object of the manifest with its live state. Returns `None` if it does not exist.
    async fn compare(
        &self,
        object: &Value,
        group: &Result<ApiGroup, String>,
        namespace: &str,
        (history, settings): (&History, &Settings),
        autoscalers: &Autoscalers,
    ) -> Result<Option<Installed>, String> {
        let text = |pointer| {
            object.pointer(pointer).and_then(Value::as_str).filter(|text| !text.is_empty())
        };
        let (Some(kind), Some(name)) = (text("/kind"), text("/metadata/name")) else {
            return Ok(None);
        };

        let served = group.as_ref()?.recommended_kind(kind);
        let (resource, capabilities) = served.ok_or("the server does not serve this kind")?;
        let namespace = text("/metadata/namespace").unwrap_or(namespace);
        let scope = if capabilities.scope == Scope::Namespaced { Some(namespace) } else { None };
        let live = self.get(&resource, scope, name).await.map_err(|error| error.message.clone())?;
        let Some(live) = live else { return Ok(None) };

        let mut comparison = Comparison::new(object, json!(live))?;
        let restored = history.of(object).map(|previous| comparison.restore(previous, settings));
        let mut drift = Ok(Vec::new());
        if comparison.may_drift(settings) {
            let api = self.api(&resource, scope);
            let runs = forecast(&api, name, &mut comparison, settings);
            drift = match self.within("apply it as a dry run", runs).await.map_err(Why::from) {
                Ok(drift) => drift,
                // The error may quote the Secret's values.
                Err(_) if is_secret(kind) => Err("its dry run, which needs patch, failed".into()),
                Err(why) => Err(format!("its dry run failed: {}", why.describe())),
            };
        }

        if let (Ok(drift), Ok(hidden)) = (&mut drift, restored) {
            drift.retain(|change| hidden.iter().all(|restored| restored.path != change.path));
            drift.extend(hidden);
        }

        let is_scaled = drift.iter().flatten().any(|change| change.path == replicas::path());
        let autoscaler = if is_scaled && resource.group == "apps" {
            self.autoscaler(namespace, kind, name, autoscalers).await
        } else {
            None
        };
        Ok(Some(Installed { live, drift, autoscaler }))
    }

    /// Searches a namespace for the autoscalers of an `apps` workload.
    pub async fn autoscaler(
        &self,
        namespace: &str,
        kind: &str,
        name: &str,
        cache: &Autoscalers,
    ) -> Option<Search> {
        let cell = cache.0.lock().await.entry(namespace.to_owned()).or_default().clone();
        let lists = cell.get_or_init(|| self.autoscalers(namespace)).await;
        let search = |listed: &Listed| {
            Ok(replicas::autoscaler(listed.as_ref().map_err(FetchError::clone)?, kind, name))
        };
        lists.iter().map(search).reduce(replicas::either)
    }

    async fn autoscalers(&self, namespace: &str) -> Vec<Listed> {
        let mut lists = Vec::new();
        for (api_version, kind, plural) in AUTOSCALERS {
            let (group, version) = api_version.split_once('/').unwrap_or_default();
            let kind = GroupVersion::gv(group, version).with_kind(kind);
            let resource = ApiResource::from_gvk_with_plural(&kind, plural);
            let listed = self.list(&resource, Some(namespace), &ListParams::default()).await;
            lists.push(match listed.map_err(Why::from) {
                Ok(objects) => Ok(objects.iter().map(|object| json!(object)).collect()),
                Err(Why::NotServed(_)) => Ok(Vec::new()),
                Err(Why::Forbidden(why)) => Err(FetchError::Forbidden(why)),
                Err(why) => Err(FetchError::Failed(why.describe().to_owned())),
            });
        }
        lists
    }
}

/// Computes the drift from dry runs. If the API server rejects a value, they are repeated without
/// it.
async fn forecast(
    api: &Api<DynamicObject>,
    name: &str,
    comparison: &mut Comparison,
    settings: &Settings,
) -> kube::Result<Result<Vec<Drift>, String>> {
    let mut runs = dry_runs(api, name, &comparison.body, &settings.helm).await;
    let mut refused = Vec::new();
    if let Err(kube::Error::Api(status)) = &runs {
        let causes = status.details.iter().flat_map(|details| &details.causes);
        let fields: Vec<_> = causes.map(|cause| cause.field.as_str()).collect();
        refused = comparison.exclude_rejected(&fields, settings);
    }
    if !refused.is_empty() {
        runs = dry_runs(api, name, &comparison.body, &settings.helm).await;
    }

    let (conflicts, applied) = runs?;
    Ok(comparison
        .drift(&conflicts, &json!(applied), settings)
        .map(|drift| [refused, drift].concat()))
}

/// Returns the conflicts of a dry-run apply, and the object that a forced apply would produce.
async fn dry_runs(
    api: &Api<DynamicObject>,
    name: &str,
    body: &Value,
    manager: &str,
) -> kube::Result<(Vec<ReportedConflict>, DynamicObject)> {
    let params = PatchParams::apply(manager).dry_run();
    let patch = Patch::Apply(body);
    match api.patch(name, &params, &patch).await {
        Err(kube::Error::Api(status)) if status.code == 409 => {
            let conflicts = ReportedConflict::of_status(&json!(status));
            Ok((conflicts, api.patch(name, &params.force(), &patch).await?))
        }
        other => Ok((Vec::new(), other?)),
    }
}
