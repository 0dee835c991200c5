//! An external metric that tests set. It makes the real HPA controller scale a workload, and KEDA
//! scale it to and from zero.
//!
//! The API server hands requests for `external.metrics.k8s.io` to this server, in place of KEDA's
//! metrics adapter. KEDA itself reads it through a trigger of type `metrics-api`. Each ScaledObject
//! has one value, which both of them get.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use http::Uri;
use jiff::Timestamp;
use k8s_openapi::{
    api::core::v1::{Namespace, Service},
    kube_aggregator::pkg::apis::apiregistration::v1::APIService,
};
use kube::{
    Api,
    api::{Patch, PatchParams},
};
use serde_json::{Value, json};

use crate::{
    TestbedError,
    cluster::{Cluster, FIELD_MANAGER, chain},
    https::JsonServer,
    wait,
};

/// The API that is served.
const GROUP: &str = "external.metrics.k8s.io";
const VERSION: &str = "v1beta1";
/// The namespace of the Service that leads to this server.
const NAMESPACE: &str = "belay-testbed";
const SERVICE: &str = "external-metrics";
/// The label with which KEDA's HPAs select their ScaledObject's metric.
const SELECTOR_PREFIX: &str = "scaledobject.keda.sh/name=";

/// A running server. Dropping it stops it, and HPAs then get no metric.
#[derive(Debug)]
pub struct ExternalMetrics {
    shared: Arc<MetricStore>,
    server: JsonServer,
}

/// The metric of one ScaledObject.
#[derive(Debug, Default, Clone, Copy)]
struct Metric {
    value: u32,
    readings: u64,
}

#[derive(Debug, Default)]
struct MetricStore(Mutex<HashMap<(String, String), Metric>>);

impl MetricStore {
    fn lock(&self) -> MutexGuard<'_, HashMap<(String, String), Metric>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ExternalMetrics {
    /// Starts the server, registers it with a cluster's API server, and waits until that reaches
    /// it.
    pub async fn start(cluster: &Cluster) -> Result<Self, TestbedError> {
        let shared = Arc::<MetricStore>::default();
        let served = Arc::clone(&shared);
        let server = JsonServer::start(cluster.authority(), SERVICE, move |head, _| {
            answer(&served, &head.uri)
        })?;
        let metrics = Self { shared, server };
        metrics.register(cluster).await?;
        Ok(metrics)
    }

    async fn register(&self, cluster: &Cluster) -> Result<(), TestbedError> {
        let client = cluster.admin()?;
        let params = PatchParams::apply(FIELD_MANAGER).force();
        let namespace = json!({
            "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": NAMESPACE },
        });
        Api::<Namespace>::all(client.clone())
            .patch(NAMESPACE, &params, &Patch::Apply(namespace))
            .await
            .map_err(TestbedError::api(format!("create namespace {NAMESPACE}")))?;

        // An ExternalName Service reaches this host without endpoints or an aggregator certificate.
        let service = json!({
            "apiVersion": "v1", "kind": "Service", "metadata": { "name": SERVICE },
            "spec": {
                "type": "ExternalName", "externalName": "localhost",
                "ports": [{ "port": self.server.port, "protocol": "TCP" }],
            },
        });
        Api::<Service>::namespaced(client.clone(), NAMESPACE)
            .patch(SERVICE, &params, &Patch::Apply(service))
            .await
            .map_err(TestbedError::api(format!("apply Service {SERVICE}")))?;

        let name = format!("{VERSION}.{GROUP}");
        let registration = json!({
            "apiVersion": "apiregistration.k8s.io/v1", "kind": "APIService",
            "metadata": { "name": name },
            "spec": {
                "group": GROUP, "version": VERSION,
                "groupPriorityMinimum": 100, "versionPriority": 100,
                "insecureSkipTLSVerify": true,
                "service": { "namespace": NAMESPACE, "name": SERVICE, "port": self.server.port },
            },
        });
        let services: Api<APIService> = Api::all(client);
        services
            .patch(&name, &params, &Patch::Apply(registration))
            .await
            .map_err(TestbedError::api(format!("apply APIService {name}")))?;

        wait::until("the API server to reach the external metrics", wait::SOON, || async {
            let service = services.get(&name).await.map_err(|error| chain(&error))?;
            let conditions =
                service.status.and_then(|status| status.conditions).unwrap_or_default();
            let available = conditions.into_iter().find(|condition| condition.type_ == "Available");
            match available {
                Some(condition) if condition.status == "True" => Ok(()),
                other => Err(format!("{other:?}")),
            }
        })
        .await
    }

    /// Sets the value that a ScaledObject's metric has from now on; at first it is 0.
    pub fn set(&self, namespace: &str, scaled_object: &str, value: u32) {
        let key = (namespace.to_owned(), scaled_object.to_owned());
        self.shared.lock().entry(key).or_default().value = value;
    }

    /// How often the HPA controller has asked for the metric of a ScaledObject.
    pub fn readings(&self, namespace: &str, scaled_object: &str) -> u64 {
        let key = (namespace.to_owned(), scaled_object.to_owned());
        self.shared.lock().get(&key).map_or(0, |metric| metric.readings)
    }

    /// Waits until the HPA controller has read the metric `more` times, and so has had that many
    /// chances to act. The first of those syncs may have begun earlier.
    pub async fn passes(
        &self,
        namespace: &str,
        scaled_object: &str,
        more: u64,
    ) -> Result<(), TestbedError> {
        let begin = self.readings(namespace, scaled_object);
        let what = format!("{more} passes of the HPA controller over {namespace}/{scaled_object}");
        wait::until(&what, wait::SOON, || {
            let passed = self.readings(namespace, scaled_object) - begin;
            std::future::ready(if passed >= more { Ok(()) } else { Err(passed) })
        })
        .await
    }

    /// Returns a KEDA trigger for a ScaledObject's metric, with a target of `each` per pod.
    pub fn trigger(&self, namespace: &str, scaled_object: &str, each: u32) -> Value {
        let url =
            format!("https://localhost:{}/value/{namespace}/{scaled_object}", self.server.port);
        json!({ "type": "metrics-api", "metadata": {
            "url": url,
            "valueLocation": "value",
            "targetValue": each.to_string(),
            "unsafeSsl": "true",
        }})
    }
}

fn answer(shared: &MetricStore, uri: &Uri) -> Option<Value> {
    let path: Vec<&str> = uri.path().trim_matches('/').split('/').collect();
    match path[..] {
        ["apis", GROUP, VERSION] => Some(resources()),
        ["apis", GROUP, VERSION, "namespaces", namespace, metric] => {
            let query = uri.query().unwrap_or_default();
            selected_scaled_object(query).map(|name| list(shared, namespace, &name, metric))
        }
        ["value", namespace, name] => {
            let key = (namespace.to_owned(), name.to_owned());
            let value = shared.lock().get(&key).map_or(0, |metric| metric.value);
            Some(json!({ "value": value }))
        }
        _ => None,
    }
}

/// The ScaledObject that a label selector names.
fn selected_scaled_object(query: &str) -> Option<String> {
    let mut pairs = form_urlencoded::parse(query.as_bytes());
    let (_, selector) = pairs.find(|(key, _)| key == "labelSelector")?;
    let mut parts = selector.split(',');
    parts.find_map(|part| part.strip_prefix(SELECTOR_PREFIX)).map(str::to_owned)
}

fn list(shared: &MetricStore, namespace: &str, scaled_object: &str, metric: &str) -> Value {
    let key = (namespace.to_owned(), scaled_object.to_owned());
    let value = {
        let mut all = shared.lock();
        let entry = all.entry(key).or_default();
        entry.readings += 1;
        entry.value
    };
    json!({
        "kind": "ExternalMetricValueList", "apiVersion": format!("{GROUP}/{VERSION}"),
        "metadata": {},
        "items": [{
            "metricName": metric, "metricLabels": {},
            "timestamp": Timestamp::now().to_string(), "value": value.to_string(),
        }],
    })
}

fn resources() -> Value {
    json!({
        "kind": "APIResourceList", "apiVersion": "v1", "groupVersion": format!("{GROUP}/{VERSION}"),
        "resources": [{
            "name": "externalmetrics", "singularName": "externalmetric", "namespaced": true,
            "kind": "ExternalMetricValueList", "verbs": ["get"],
        }],
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn get(shared: &MetricStore, path: &str) -> (u16, String) {
        answer(shared, &path.parse().unwrap())
            .map_or((404, String::new()), |body| (200, body.to_string()))
    }

    #[test]
    fn each_scaled_object_has_a_value_and_only_requests_of_hpas_are_counted() {
        let shared = MetricStore::default();
        shared.lock().insert(("n".into(), "web".into()), Metric { value: 35, readings: 0 });
        let of_hpa = |name: &str| {
            let root = "/apis/external.metrics.k8s.io/v1beta1/namespaces/n/s0-metric-api";
            get(&shared, &format!("{root}?labelSelector=scaledobject.keda.sh%2Fname%3D{name}"))
        };
        assert_eq!(get(&shared, "/value/n/web"), (200, r#"{"value":35}"#.to_owned()));
        assert_eq!(get(&shared, "/value/n/api"), (200, r#"{"value":0}"#.to_owned()));
        assert_eq!(shared.lock()[&("n".into(), "web".into())].readings, 0);
        assert!(of_hpa("web").1.contains(r#""value":"35""#));
        assert!(of_hpa("api").1.contains(r#""value":"0""#));
        assert_eq!(shared.lock()[&("n".into(), "web".into())].readings, 1);
    }

    #[test]
    fn a_request_that_names_no_scaled_object_is_not_found() {
        let shared = MetricStore::default();
        let root = "/apis/external.metrics.k8s.io/v1beta1";
        assert_eq!(get(&shared, &format!("{root}/namespaces/n/metric?labelSelector=a%3Db")).0, 404);
        assert_eq!(get(&shared, "/openapi/v2").0, 404);
        assert_eq!(get(&shared, root).0, 200);
    }
}
