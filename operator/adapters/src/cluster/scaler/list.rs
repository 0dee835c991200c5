//! Lists all pause claims in a cluster or a namespace.
//!
//! When Belay pauses a ScaledObject, it records in annotations on that object who has paused it and
//! until when. That record is called a claim.

use belay_engine::observed::ClaimFacts;
use kube::{
    Resource as _,
    api::{ListParams, ObjectList, Request},
};

use super::{PauseKeys, ScaledObject, ScalerReader};
use crate::cluster::RequestError;

/// The page size of the list.
const PAGE_SIZE: u32 = 100;

/// A ScaledObject with a claimed pause, or the remains of one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClaimedScaledObject {
    pub namespace: String,
    pub facts: ClaimFacts,
    /// Whether our field manager owns any of the pause's annotations.
    pub is_owned: bool,
    /// Annotations that remain from a claim, and that our field manager no longer owns.
    pub left_over_keys: Vec<String>,
}

impl ScalerReader {
    /// Lists the ScaledObjects that have a claimed pause, a pause from an earlier operator, or
    /// leftover claim annotations. The list is empty in a cluster without KEDA.
    ///
    /// # Errors
    /// The list request failed.
    pub async fn list_claimed(
        &self,
        namespace: Option<&str>,
    ) -> Result<Vec<ClaimedScaledObject>, RequestError> {
        let scaled_objects = Request::new(ScaledObject::url_path(&(), namespace));
        let mut params = ListParams::default().limit(PAGE_SIZE);
        let mut claimed = Vec::new();
        loop {
            let request = scaled_objects.list(&params);
            let page: ObjectList<ScaledObject> =
                match self.sender.send("list ScaledObjects", request).await {
                    Err(error) if error.is_unserved() => return Ok(Vec::new()),
                    result => result?,
                };

            claimed.extend(page.items.iter().filter_map(|object| self.keys.find_claim(object)));
            match page.metadata.continue_.filter(|token| !token.is_empty()) {
                Some(token) => params = params.continue_token(&token),
                None => return Ok(claimed),
            }
        }
    }
}

impl PauseKeys {
    /// Returns the claim on a ScaledObject or, without one, the annotations that remain of a claim.
    fn find_claim(&self, object: &ScaledObject) -> Option<ClaimedScaledObject> {
        let metadata = &object.metadata;
        let namespace = metadata.namespace.clone().unwrap_or_default();
        let is_owned = self.owns_any(metadata);
        if let Some(facts) = self.claim(metadata) {
            return Some(ClaimedScaledObject {
                namespace,
                facts,
                is_owned,
                left_over_keys: Vec::new(),
            });
        }

        let left_over_keys = self.left_over_keys(metadata);
        let facts = self.read_annotations(metadata)?;
        if left_over_keys.is_empty() {
            return None;
        }
        Some(ClaimedScaledObject { namespace, facts, is_owned: false, left_over_keys })
    }
}
