//! Reads a ScaledObject and its HPA from the API server, bypassing the cache.

use belay_api::conditions::ConditionStatus;
use belay_clock::Clock;
use belay_engine::observed::{HpaFacts, Scaler, ScalerFacts};
use k8s_openapi::api::autoscaling::v2::HorizontalPodAutoscaler;
use kube::{
    Client,
    api::{GetParams, ObjectMeta},
};
use serde::Deserialize;
use serde_json::Value;

use super::{PauseKeys, ScaledObject};
use crate::cluster::{
    RequestError,
    send::{ApiSender, REQUEST_TIMEOUT, describe_operation, request_builder},
};

/// The length to which names and policies are truncated. No valid one is longer.
const MAX_NAME: usize = 253;

/// Reads ScaledObjects and their HPAs.
#[derive(Debug, Clone)]
pub struct ScalerReader {
    pub(super) sender: ApiSender,
    pub(super) keys: PauseKeys,
}

/// An object with untyped spec and status, because KEDA's versions differ. A field of an unexpected
/// shape counts as absent.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct UntypedObject {
    metadata: ObjectMeta,
    spec: Value,
    status: Value,
}

impl ScalerReader {
    pub fn new(client: Client, clock: Clock, keys: PauseKeys) -> Self {
        Self { sender: ApiSender::new(client, clock, REQUEST_TIMEOUT), keys }
    }

    /// Reads a ScaledObject, then the HPA that its status names. In this order, the HPA is at least
    /// as recent as the ScaledObject.
    ///
    /// # Errors
    /// Either read failed. A failed read is never reported as a missing object.
    pub async fn read(&self, namespace: &str, name: &str) -> Result<Scaler, RequestError> {
        let request = request_builder::<ScaledObject>(namespace).get(name, &GetParams::default());
        let operation = describe_operation::<ScaledObject>("read", namespace, name);
        let object: UntypedObject = match self.sender.send(&operation, request).await {
            Ok(object) => object,
            Err(error) if error.is_not_found() => return Ok(Scaler::Missing),
            Err(error) if error.is_unserved() => return Ok(Scaler::NoKeda),
            Err(error) => return Err(error),
        };

        let hpa = match string_at(&object.status, "/hpaName") {
            Some(name) => self.read_hpa(namespace, &name).await?,
            None => None,
        };
        Ok(Scaler::Found(Box::new(self.facts(&object, hpa))))
    }

    async fn read_hpa(
        &self,
        namespace: &str,
        name: &str,
    ) -> Result<Option<HpaFacts>, RequestError> {
        let request =
            request_builder::<HorizontalPodAutoscaler>(namespace).get(name, &GetParams::default());
        let operation = describe_operation::<HorizontalPodAutoscaler>("read", namespace, name);
        let Some(hpa) = self.sender.send_opt::<UntypedObject>(&operation, request).await? else {
            return Ok(None);
        };

        Ok(Some(HpaFacts {
            min_replicas: hpa.spec.get("minReplicas").and_then(Value::as_i64),
            scale_down: string_at(&hpa.spec, "/behavior/scaleDown/selectPolicy"),
            generation: hpa.metadata.generation,
            observed_generation: hpa.status.get("observedGeneration").and_then(Value::as_i64),
        }))
    }

    fn facts(&self, object: &UntypedObject, hpa: Option<HpaFacts>) -> ScalerFacts {
        let UntypedObject { metadata, spec, status } = object;
        let conditions = status.get("conditions").and_then(Value::as_array);
        let is_paused = conditions
            .into_iter()
            .flatten()
            .filter(|condition| condition["type"] == "Paused")
            .filter_map(|paused| paused["status"].as_str())
            .any(|status| ConditionStatus::from_text(status) == ConditionStatus::True);

        ScalerFacts {
            name: metadata.name.clone().unwrap_or_default(),
            uid: metadata.uid.clone().unwrap_or_default(),
            resource_version: metadata.resource_version.clone().unwrap_or_default(),
            deleting: metadata.deletion_timestamp.is_some(),
            scales_kind: scale_target_kind(spec),
            scales_name: string_at(spec, "/scaleTargetRef/name").unwrap_or_default(),
            pauses: self.keys.pauses(metadata),
            claim: self.keys.claim(metadata),
            is_paused,
            scale_down: string_at(
                spec,
                "/advanced/horizontalPodAutoscalerConfig/behavior/scaleDown/selectPolicy",
            ),
            hpa,
        }
    }
}

/// Returns the kind that the ScaledObject scales, by default `Deployment`. A kind of another API
/// group is prefixed with its apiVersion, so that OpenKruise's `StatefulSet`, for example, does not
/// match a StatefulSet of the same name.
fn scale_target_kind(spec: &Value) -> String {
    let kind = string_at(spec, "/scaleTargetRef/kind").unwrap_or_else(|| "Deployment".to_owned());
    match string_at(spec, "/scaleTargetRef/apiVersion") {
        Some(version) if !version.starts_with("apps/") => format!("{version} {kind}"),
        _ => kind,
    }
}

/// Returns the string at `pointer`, unless it is missing or empty.
fn string_at(value: &Value, pointer: &str) -> Option<String> {
    let text = value.pointer(pointer)?.as_str()?;
    if text.is_empty() { None } else { Some(belay_api::limits::clip(text, MAX_NAME)) }
}
