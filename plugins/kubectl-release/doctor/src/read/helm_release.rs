//! Reads the objects of a Helm release, and applies its manifests as dry runs.
//!
//! That finds each object's *drift*: the fields that `helm upgrade` would reset or conflict on.

use std::collections::{BTreeMap, BTreeSet};

use belay_ownership::conflict::ReportedConflict;
use belay_plugin_core::{
    Cluster, facts::snapshot::UnknownReason, read::autoscalers::AutoscalerCache,
};
use belay_render_rules::{
    Comparison, Settings, forecast::Drift, history::History, is_secret, replicas,
};
use futures::{StreamExt as _, future::join_all, stream};
use kube::{
    Api,
    api::{DynamicObject, Patch, PatchParams},
    core::GroupVersion,
    discovery::{ApiGroup, Scope, pinned_group},
};
use serde_json::{Value, json};

use crate::facts::InstalledObject;

/// How many objects are read concurrently.
const CONCURRENCY: usize = 8;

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

/// Reads the live state of a manifest's objects, in order. It changes nothing.
pub(crate) async fn read_installed_objects(
    cluster: &Cluster,
    objects: &[Value],
    namespace: &str,
    history: &History,
    settings: &Settings,
    autoscalers: &AutoscalerCache,
) -> Vec<Result<Option<InstalledObject>, UnknownReason>> {
    let versions: BTreeSet<_> = objects.iter().map(api_version).collect();
    let discovered = join_all(versions.iter().map(|version| discover(cluster, version))).await;
    let api_groups = versions.into_iter().zip(discovered).collect();
    let context = ReleaseContext { namespace, history, settings, autoscalers, api_groups };

    let reads: Vec<_> = objects.iter().map(|object| compare(cluster, object, &context)).collect();
    stream::iter(reads).buffered(CONCURRENCY).collect().await
}

async fn discover(cluster: &Cluster, api_version: &str) -> Result<ApiGroup, UnknownReason> {
    let version = api_version
        .parse::<GroupVersion>()
        .map_err(|error| UnknownReason::Failed(error.to_string()))?;
    let discovery = pinned_group(&cluster.client, &version);
    Ok(cluster.request(&format!("discover {api_version}"), discovery).await?)
}

/// Compares an object of the manifest with its live state. Returns `None` if it does not exist.
async fn compare(
    cluster: &Cluster,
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
    let Some(live) = cluster.get(&resource, scope, name).await? else { return Ok(None) };

    let settings = context.settings;
    let mut comparison = Comparison::new(object, json!(live))
        .map_err(|error| UnknownReason::Failed(error.to_string()))?;

    // The stored manifest contains `belay`'s edits, which would hide what plain Helm changes.
    let stored = context.history.find(object);
    let recorded_drift = stored.map(|stored| comparison.undo_edits(stored, settings));

    let mut drift = Ok(Vec::new());
    if comparison.may_drift(settings) {
        let api = cluster.api(&resource, scope);
        let forecast = forecast_drift(&api, name, &mut comparison, settings);
        drift = match cluster.request("apply it as a dry run", forecast).await {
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
        cluster.find_autoscaler(namespace, kind, name, context.autoscalers).await
    } else {
        None
    };
    Ok(Some(InstalledObject { live, drift, autoscaler }))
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
