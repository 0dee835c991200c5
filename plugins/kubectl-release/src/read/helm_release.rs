//! Reads the objects of a Helm release, and applies its manifests as dry runs.
//!
//! That finds each object's *drift*: the fields that `helm upgrade` would reset or conflict on.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use belay_ownership::conflict::ReportedConflict;
use belay_render_rules::{
    Comparison, FetchError, Settings,
    forecast::Drift,
    history::History,
    is_secret,
    replicas::{self, AUTOSCALERS, ApiKind, AutoscalerSearch},
};
use futures::{StreamExt as _, future::join_all, stream};
use kube::{
    Api,
    api::{ApiResource, DynamicObject, ListParams, Patch, PatchParams},
    core::GroupVersion,
    discovery::{ApiGroup, Scope, pinned_group},
};
use serde_json::{Value, json};
use tokio::sync::{Mutex, OnceCell};

use crate::{
    Cluster,
    facts::{doctor::InstalledObject, snapshot::UnknownReason},
};

/// How many objects are read concurrently.
const CONCURRENCY: usize = 8;

/// The autoscalers of one kind in a namespace.
type AutoscalerList = Result<Vec<Value>, FetchError>;

/// A cache of each namespace's autoscalers, filled when the first workload needs them. Each
/// namespace has a cell of its own, so that the map is not locked during a request.
#[derive(Debug, Default)]
pub struct AutoscalerCache(Mutex<BTreeMap<String, Arc<OnceCell<Vec<AutoscalerList>>>>>);

/// What the comparisons of all objects of one release have in common.
struct ReleaseContext<'a> {
    /// The namespace of the objects that name none.
    namespace: &'a str,
    history: &'a History,
    settings: &'a Settings,
    autoscalers: &'a AutoscalerCache,
    /// What the API server serves, for each `apiVersion` in the manifest.
    api_groups: BTreeMap<&'a str, Result<ApiGroup, UnknownReason>>,
}

/// The result of applying an object as a dry run.
struct DryRunResult {
    conflicts: Vec<ReportedConflict>,
    /// The object that a forced apply would produce.
    applied: DynamicObject,
}

impl Cluster {
    /// Reads the live state of a manifest's objects, in order. It changes nothing.
    pub async fn read_installed_objects(
        &self,
        objects: &[Value],
        namespace: &str,
        history: &History,
        settings: &Settings,
        autoscalers: &AutoscalerCache,
    ) -> Vec<Result<Option<InstalledObject>, UnknownReason>> {
        let versions: BTreeSet<_> = objects.iter().map(api_version).collect();
        let discovered = join_all(versions.iter().map(|version| self.discover(version))).await;
        let api_groups = versions.into_iter().zip(discovered).collect();
        let context = ReleaseContext { namespace, history, settings, autoscalers, api_groups };

        let reads: Vec<_> = objects.iter().map(|object| self.compare(object, &context)).collect();
        stream::iter(reads).buffered(CONCURRENCY).collect().await
    }

    async fn discover(&self, api_version: &str) -> Result<ApiGroup, UnknownReason> {
        let version = api_version
            .parse::<GroupVersion>()
            .map_err(|error| UnknownReason::Failed(error.to_string()))?;
        let discovery = pinned_group(&self.client, &version);
        Ok(self.request(&format!("discover {api_version}"), discovery).await?)
    }

    /// Compares an object of the manifest with its live state. Returns `None` if it does not exist.
    async fn compare(
        &self,
        object: &Value,
        context: &ReleaseContext<'_>,
    ) -> Result<Option<InstalledObject>, UnknownReason> {
        let Some(kind) = text_at(object, "/kind") else { return Ok(None) };
        let Some(name) = text_at(object, "/metadata/name") else { return Ok(None) };
        let namespace = text_at(object, "/metadata/namespace").unwrap_or(context.namespace);

        let api_group =
            context.api_groups[api_version(object)].as_ref().map_err(UnknownReason::clone)?;
        let Some((resource, capabilities)) = api_group.recommended_kind(kind) else {
            return Err(UnknownReason::NotServed("the server does not serve this kind".to_owned()));
        };
        let scope = if capabilities.scope == Scope::Namespaced { Some(namespace) } else { None };
        let Some(live) = self.get(&resource, scope, name).await? else { return Ok(None) };

        let settings = context.settings;
        let mut comparison = Comparison::new(object, json!(live))
            .map_err(|error| UnknownReason::Failed(error.to_string()))?;

        // The stored manifest contains `belay`'s edits, which would hide what plain Helm changes.
        let stored = context.history.find(object);
        let recorded_drift = stored.map(|stored| comparison.undo_edits(stored, settings));

        let mut drift = Ok(Vec::new());
        if comparison.may_drift(settings) {
            let api = self.api(&resource, scope);
            let forecast = forecast_drift(&api, name, &mut comparison, settings);
            drift = match self.request("apply it as a dry run", forecast).await {
                Ok(drift) => drift,
                // The error may quote the Secret's values.
                Err(_) if is_secret(kind) => {
                    Err(UnknownReason::Failed("its dry run, which needs patch, failed".to_owned()))
                }
                Err(error) => {
                    Err(UnknownReason::Failed(format!("its dry run failed: {}", error.message)))
                }
            };
        }

        // A dry run cannot show the drift of a value that `belay` has recorded only as a digest, so
        // the result of `undo_edits` wins.
        if let (Ok(drift), Ok(recorded_drift)) = (&mut drift, recorded_drift) {
            drift.retain(|change| recorded_drift.iter().all(|other| other.path != change.path));
            drift.extend(recorded_drift);
        }

        let is_scaled = drift
            .as_ref()
            .is_ok_and(|drift| drift.iter().any(|change| change.path == replicas::path()));
        let autoscaler = if is_scaled && resource.group == "apps" {
            self.find_autoscaler(namespace, kind, name, context.autoscalers).await
        } else {
            None
        };
        Ok(Some(InstalledObject { live, drift, autoscaler }))
    }

    /// Searches a namespace for the autoscalers of an `apps` workload.
    pub async fn find_autoscaler(
        &self,
        namespace: &str,
        kind: &str,
        name: &str,
        cache: &AutoscalerCache,
    ) -> Option<AutoscalerSearch> {
        let cell = cache.0.lock().await.entry(namespace.to_owned()).or_default().clone();
        let lists = cell.get_or_init(|| self.list_autoscalers(namespace)).await;

        let searches = lists.iter().map(|listed| match listed {
            Ok(autoscalers) => Ok(replicas::find_autoscaler(autoscalers, kind, name)),
            Err(error) => Err(error.clone()),
        });
        searches.reduce(replicas::combine_searches)
    }

    async fn list_autoscalers(&self, namespace: &str) -> Vec<AutoscalerList> {
        let mut lists = Vec::new();
        for ApiKind { api_version, kind, plural } in AUTOSCALERS {
            let (group, version) = api_version.split_once('/').unwrap_or_default();
            let kind = GroupVersion::gv(group, version).with_kind(kind);
            let resource = ApiResource::from_gvk_with_plural(&kind, plural);

            let listed = self.list(&resource, Some(namespace), &ListParams::default()).await;
            lists.push(match listed.map_err(UnknownReason::from) {
                Ok(objects) => Ok(objects.iter().map(|object| json!(object)).collect()),
                // A kind that is not served, such as KEDA's without KEDA, has no objects.
                Err(UnknownReason::NotServed(_)) => Ok(Vec::new()),
                Err(UnknownReason::Forbidden(why)) => Err(FetchError::Forbidden(why)),
                Err(why) => Err(FetchError::Failed(why.describe().to_owned())),
            });
        }
        lists
    }
}

fn api_version(object: &Value) -> &str {
    object["apiVersion"].as_str().unwrap_or_default()
}

/// Returns the string at a JSON pointer, unless it is missing or empty.
fn text_at<'v>(object: &'v Value, pointer: &str) -> Option<&'v str> {
    object.pointer(pointer)?.as_str().filter(|text| !text.is_empty())
}

/// Computes the drift from a dry run. If the API server rejects a value, the dry run is repeated
/// without it. The outer error is that of a request, and the inner one that of the comparison.
async fn forecast_drift(
    api: &Api<DynamicObject>,
    name: &str,
    comparison: &mut Comparison,
    settings: &Settings,
) -> kube::Result<Result<Vec<Drift>, UnknownReason>> {
    let mut result = dry_run(api, name, &comparison.rendered, &settings.helm_manager).await;

    let mut rejected_drift = Vec::new();
    if let Err(kube::Error::Api(status)) = &result {
        let causes = status.details.iter().flat_map(|details| &details.causes);
        let fields: Vec<_> = causes.map(|cause| cause.field.as_str()).collect();
        rejected_drift = comparison.exclude_rejected(&fields, settings);
    }
    if !rejected_drift.is_empty() {
        result = dry_run(api, name, &comparison.rendered, &settings.helm_manager).await;
    }

    let DryRunResult { conflicts, applied } = result?;
    Ok(match comparison.compute_drift(&conflicts, &json!(applied), settings) {
        Ok(drift) => Ok([rejected_drift, drift].concat()),
        Err(error) => Err(UnknownReason::Failed(error.to_string())),
    })
}

/// Applies `body` as a dry run, and again with force if that conflicts.
async fn dry_run(
    api: &Api<DynamicObject>,
    name: &str,
    body: &Value,
    manager: &str,
) -> kube::Result<DryRunResult> {
    let params = PatchParams::apply(manager).dry_run();
    let patch = Patch::Apply(body);

    match api.patch(name, &params, &patch).await {
        Ok(applied) => Ok(DryRunResult { conflicts: Vec::new(), applied }),
        Err(kube::Error::Api(status)) if status.code == http::StatusCode::CONFLICT => {
            let conflicts = ReportedConflict::of_status(&json!(status));
            let applied = api.patch(name, &params.force(), &patch).await?;
            Ok(DryRunResult { conflicts, applied })
        }
        Err(error) => Err(error),
    }
}
