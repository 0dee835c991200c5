//! Writes to ScaledObjects. They change only pause annotations.

use belay_engine::{
    observed::PauseKind,
    plan::{PauseIntent, Precondition},
};
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};

use super::{
    Done, Place, Writer,
    apply::{refused, would_create},
    records::{metadata_patch, object_with_preconditions},
};
use crate::cluster::{
    ScaledObject, WriteError,
    scaler::{KINDS, holds_scale_in},
    send::{attempt, path},
};

impl Writer {
    /// Applies the pause under the pause field manager. The body lists everything that the manager
    /// should own, so the same write claims a pause, renews it and changes its mode.
    pub(super) async fn claim_pause(
        &self,
        place: Place<'_>,
        intent: &PauseIntent,
    ) -> Result<Done, WriteError> {
        let attempt =
            attempt::<ScaledObject>("claim the pause of", place.namespace, &intent.scaled_object);
        let Some(key) = PauseKind::of(intent.mode).map(PauseKind::key) else {
            return Err(WriteError::unsendable(&attempt, "the mode none pauses nothing"));
        };

        let keys = &self.settings.pause;
        let annotations = json!({
            key: "true",
            keys.owner.as_str(): intent.claim.to_annotation(),
            keys.expires.as_str(): intent.expires.to_string(),
        });
        self.apply_pause(&attempt, place, &intent.scaled_object, &intent.from, Some(annotations))
            .await
            .or_else(refused)
    }

    /// Applies an empty body. The API server then removes the annotations that no other manager
    /// owns, so a pause that a user also applied stays.
    pub(super) async fn drop_pause(
        &self,
        place: Place<'_>,
        name: &str,
        from: &Precondition,
    ) -> Result<Done, WriteError> {
        let attempt = attempt::<ScaledObject>("drop the pause of", place.namespace, name);
        self.apply_pause(&attempt, place, name, from, None).await
    }

    async fn apply_pause(
        &self,
        attempt: &str,
        place: Place<'_>,
        name: &str,
        from: &Precondition,
        annotations: Option<Value>,
    ) -> Result<Done, WriteError> {
        let mut body = object_with_preconditions::<ScaledObject>(place, name, from);
        if let Some(annotations) = annotations {
            body["metadata"]["annotations"] = annotations;
        }

        let params = PatchParams::apply(&self.settings.pause.manager).validation_strict();
        let request =
            path::<ScaledObject>(place.namespace).patch(name, &params, &Patch::Apply(&body));
        match self.sender.send(attempt, request).await {
            Err(error) if error.status().is_some_and(would_create) => Err(error.into_conflict()),
            result => result.map(Done::Paused),
        }
    }

    /// Removes a pause that an earlier operator left, and its marker annotations. KEDA's scale-out
    /// pause stays, because no operator uses it to protect a rollout.
    pub(super) async fn remove_pause(
        &self,
        place: Place<'_>,
        name: &str,
        from: &Precondition,
        marks: &[String],
    ) -> Result<Done, WriteError> {
        let pauses = KINDS.into_iter().filter(|kind| holds_scale_in(*kind));
        let mut keys: Vec<String> = pauses.map(|kind| kind.key().to_owned()).collect();
        keys.extend(marks.iter().cloned());
        let object = self.remove_annotations(place, name, from, &keys).await?;
        Ok(Done::Paused(Box::new(object)))
    }

    /// Removes annotations from a ScaledObject, whoever owns them.
    pub async fn remove_annotations(
        &self,
        place: Place<'_>,
        name: &str,
        from: &Precondition,
        keys: &[String],
    ) -> Result<ScaledObject, WriteError> {
        let attempt = attempt::<ScaledObject>("remove annotations of", place.namespace, name);
        let removals: Value = keys.iter().map(|key| (key.clone(), Value::Null)).collect();
        let patch = metadata_patch(from, "annotations", &removals);
        let field_manager = Some(self.settings.pause.manager.clone());
        let params = PatchParams { field_manager, ..PatchParams::default() };
        let request =
            path::<ScaledObject>(place.namespace).patch(name, &params, &Patch::Merge(&patch));
        self.sender.send(&attempt, request).await
    }
}
