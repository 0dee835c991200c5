//! Writes to ScaledObjects. They change only pause annotations.
//!
//! Belay pauses KEDA during a rollout. To *claim* a pause is to set KEDA's annotation together with
//! Belay's own, which say whose pause it is and when it expires.

use belay_engine::{
    observed::PauseKind,
    plan::{PauseIntent, Precondition},
};
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};

use super::{
    WriteResult, WriteScope, Writer,
    records::{merge_params, metadata_patch, object_with_preconditions},
    refusal::into_refusal,
};
use crate::cluster::{
    RequestError, ScaledObject,
    scaler::SCALE_IN_PAUSES,
    send::{describe_operation, request_builder},
};

impl Writer {
    /// Applies the pause under the pause field manager. The body lists everything that the manager
    /// should own, so the same write claims a pause, renews it and changes its mode.
    pub(super) async fn claim_pause(
        &self,
        namespace: &str,
        intent: &PauseIntent,
    ) -> Result<WriteResult, RequestError> {
        let name = &intent.scaled_object;
        let operation = describe_operation::<ScaledObject>("claim the pause of", namespace, name);
        let Some(key) = PauseKind::from_mode(intent.mode).map(PauseKind::key) else {
            return Err(RequestError::unsendable(&operation, "the mode none pauses nothing"));
        };

        let keys = &self.settings.pause;
        let annotations = json!({
            key: "true",
            keys.owner_key.as_str(): intent.claim.to_annotation(),
            keys.expires_key.as_str(): intent.expires.to_string(),
        });
        match self
            .apply_pause(&operation, namespace, name, &intent.precondition, Some(annotations))
            .await
        {
            Err(error) => into_refusal(error).map(WriteResult::Refused),
            paused => paused,
        }
    }

    /// Ends Belay's own pause by applying an empty body. The API server then removes the
    /// annotations that no other manager owns, so a pause that a user also applied stays.
    pub(super) async fn drop_pause(
        &self,
        namespace: &str,
        name: &str,
        precondition: &Precondition,
    ) -> Result<WriteResult, RequestError> {
        let operation = describe_operation::<ScaledObject>("drop the pause of", namespace, name);
        self.apply_pause(&operation, namespace, name, precondition, None).await
    }

    /// Makes `annotations` all that the pause field manager owns. With `None`, it owns nothing.
    async fn apply_pause(
        &self,
        operation: &str,
        namespace: &str,
        name: &str,
        precondition: &Precondition,
        annotations: Option<Value>,
    ) -> Result<WriteResult, RequestError> {
        let mut body = object_with_preconditions::<ScaledObject>(namespace, name, precondition);
        if let Some(annotations) = annotations {
            body["metadata"]["annotations"] = annotations;
        }

        let params = PatchParams::apply(&self.settings.pause.field_manager).validation_strict();
        let request =
            request_builder::<ScaledObject>(namespace).patch(name, &params, &Patch::Apply(&body));
        match self.sender.send(operation, request).await {
            // The ScaledObject is gone, so the API server has tried to create it. That is a change
            // since the plan was made, and not a missing permission.
            Err(error) if error.is_denied_creation() => Err(error.into_conflict()),
            result => result.map(WriteResult::Paused),
        }
    }

    /// Removes a pause that an earlier operator left, and its marker annotations. KEDA's scale-out
    /// pause stays, because no operator uses it to protect a rollout.
    pub(super) async fn remove_pause(
        &self,
        scope: WriteScope<'_>,
        name: &str,
        precondition: &Precondition,
        marks: &[String],
    ) -> Result<WriteResult, RequestError> {
        let mut keys = SCALE_IN_PAUSES.map(|kind| kind.key().to_owned()).to_vec();
        keys.extend_from_slice(marks);

        let object = self.remove_annotations(scope, name, precondition, &keys).await?;
        Ok(WriteResult::Paused(Box::new(object)))
    }

    /// Removes annotations from a ScaledObject, whoever owns them.
    pub async fn remove_annotations(
        &self,
        scope: WriteScope<'_>,
        name: &str,
        precondition: &Precondition,
        keys: &[String],
    ) -> Result<ScaledObject, RequestError> {
        let operation =
            describe_operation::<ScaledObject>("remove annotations of", scope.namespace, name);

        let removals: Value = keys.iter().map(|key| (key.clone(), Value::Null)).collect();
        let patch = metadata_patch(precondition, "annotations", &removals);
        let params = merge_params(&self.settings.pause.field_manager);

        let scaled_objects = request_builder::<ScaledObject>(scope.namespace);
        let request = scaled_objects.patch(name, &params, &Patch::Merge(&patch));
        self.sender.send(&operation, request).await
    }
}
