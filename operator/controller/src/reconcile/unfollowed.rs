//! What no workload has: former ReleaseTargets, pauses that were left behind, and targets of pipelines.

use std::{sync::Arc, time::Duration};

use belay_adapters::cluster::Place;
use belay_connect::error_chain;
use belay_engine::plan::{Step, delete_target, end_unfollowed_claim};
use k8s_openapi::api::apps::v1::Deployment;
use kube::{Api, api::ListParams};

use super::{act::Outcome, observe::record_of};
use crate::{key::Key, operator::Operator, stores::Workload};

/// How soon is looked again after what could not be read, or what the stores do not show yet.
const AGAIN: Duration = Duration::from_secs(15);
/// Deployments of a page.
const PAGE: u32 = 100;

impl Operator {
    /// Deletes the ReleaseTarget that the workload had under another name, or sees to what has no workload.
    /// `None` if there is nothing of either.
    pub(super) async fn reconcile_unfollowed(self: &Arc<Self>, key: &Key) -> Option<Outcome> {
        let seen = self.stores.target(key);
        if let (Some(workload), Some(former)) = (&seen.workload, seen.former.first())
            && let Some(step) = delete_target(&record_of(former), &workload.facts)
        {
            let target = former.metadata.name.as_deref().unwrap_or_default();
            let place =
                Place { namespace: key.namespace(), target, workload: Some(&workload.facts) };
            return Some(self.act(key, place, &step).await);
        }
        // A target may be called like a workload that is not its own.
        let id = (key.namespace().to_owned(), key.name().to_owned());
        if let Some(outcome) = self.reconcile_pipeline(key, &id).await {
            return Some(outcome);
        }
        let (claims, now) = (self.stores.unfollowed_claims(&id), self.clock.now());
        let step =
            claims.iter().find_map(|claim| end_unfollowed_claim(claim, &self.settings, now))?;
        self.act_if_unfollowed(key, &step).await
    }

    /// Carries out a step that is right only if no workload has the target that is named like `key`.
    pub(super) async fn act_if_unfollowed(&self, key: &Key, step: &Step) -> Option<Outcome> {
        // The stores may lag behind, and a rejection is for good: the API server has the last word.
        match self.is_target(key).await {
            Ok(false) => {}
            Ok(true) => {
                self.queue.enqueue_after(key, AGAIN);
                return None;
            }
            Err(error) => {
                let error = error_chain(&error);
                tracing::warn!(target = %key, error, "look for the workload of a target");
                self.queue.enqueue_after(key, AGAIN);
                return Some(Outcome::Failed);
            }
        }
        let place = Place { namespace: key.namespace(), target: key.name(), workload: None };
        Some(self.act(key, place, step).await)
    }

    /// Whether a Deployment of the namespace is followed under this target now.
    async fn is_target(&self, key: &Key) -> Result<bool, kube::Error> {
        let api: Api<Deployment> = Api::namespaced(self.client.clone(), key.namespace());
        let mut page = ListParams::default().limit(PAGE);
        loop {
            let list = api.list(&page).await?;
            let prefix = &self.settings.prefix;
            let targets = list.items.iter().filter_map(|one| Workload::of(one, prefix)?.target);
            if targets.into_iter().any(|target| target.as_str() == key.name()) {
                return Ok(true);
            }
            match list.metadata.continue_.filter(|token| !token.is_empty()) {
                Some(token) => page = page.continue_token(&token),
                None => return Ok(false),
            }
        }
    }
}
