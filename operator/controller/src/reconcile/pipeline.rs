//! The facts and the driver calls of a target that a pipeline deploys.
//!
//! Belay cannot apply an image to such a target. To roll it back, it calls a *driver*, which asks
//! GitHub or Argo CD to deploy an earlier Release. A *probe* is a call that changes nothing, and
//! only checks that a policy could roll back.

use std::sync::Arc;

use belay_engine::{
    driver::{AnsweredCall, DriverDeployment, DriverRequest, Drivers},
    history::has_ended,
    observed::PipelineFacts,
};

use super::observe::Prefetched;
use crate::{key::Key, memory::DriverCall, operator::Operator, stores::Snapshot};

impl Operator {
    pub(super) fn observe_pipeline(
        &self,
        key: &Key,
        snapshot: &Snapshot,
        prefetched: &Prefetched,
    ) -> PipelineFacts {
        let automation = self.observe_automation(key, snapshot, prefetched);

        let revisions = snapshot.releases.iter().flat_map(|release| &release.config().revisions);
        let sources = revisions.filter_map(|revision| revision.source.as_deref());
        let github_repos = self.allow.deployable_repos(key.namespace(), sources);

        let all_ended = snapshot.rollbacks.iter().all(|rollback| has_ended(rollback));
        let (deployment, probe) = self.memory.with(key, |state| {
            let calls = &mut state.driver_calls;
            // An answer is kept only while a Rollback or a policy can still use it.
            calls.retain_answers(|call, _| match call {
                DriverCall::Deploy => !all_ended,
                DriverCall::Probe => !automation.policies.is_empty(),
            });

            let deployment = calls.get(&DriverCall::Deploy).cloned().flatten();
            let probe = calls.get(&DriverCall::Probe).cloned().flatten();
            (deployment, probe)
        });

        PipelineFacts {
            namespace: key.namespace().to_owned(),
            releases: snapshot.releases.iter().map(|release| (**release).clone()).collect(),
            rollbacks: snapshot.rollbacks.iter().map(|rollback| (**rollback).clone()).collect(),
            automation,
            release_limit: prefetched.namespace.release_limit.clone(),
            drivers: Drivers { github_repos, has_argocd: self.argocd.is_some(), probe },
            deployment,
        }
    }

    /// Calls the driver while this replica leads, and never twice at a time for one target.
    pub(super) fn call_driver(self: &Arc<Self>, key: &Key, request: DriverRequest) {
        // The plan reports a driver that is not configured, so that needs no message here.
        let is_configured =
            self.argocd.is_some() || !matches!(request.deployment, DriverDeployment::Argocd(_));
        if !is_configured || self.memory.with(key, |state| state.driver_calls.is_busy()) {
            return;
        }

        let call = if request.is_probe() { DriverCall::Probe } else { DriverCall::Deploy };
        let namespace = key.namespace().to_owned();
        let send = move |operator: Arc<Self>, _| async move {
            operator.send_to_driver(&namespace, request).await
        };
        self.look_up(key, |state| &mut state.driver_calls, call, send);
    }

    /// Returns `None` if this replica loses its Lease during the call.
    async fn send_to_driver(
        &self,
        namespace: &str,
        request: DriverRequest,
    ) -> Option<AnsweredCall> {
        let may_deploy = |repo: &str| {
            let allowed = self.allow.deployable_repos(namespace, [repo].into_iter());
            allowed.is_some_and(|repos| !repos.is_empty())
        };

        let answer = match &request.deployment {
            DriverDeployment::Github(deployment) => {
                let github = self.github_poller.forge();
                let call = github.deploy(deployment, &request, may_deploy);
                self.leadership.while_leading(call).await?
            }
            DriverDeployment::Argocd(deployment) => {
                let call = self.argocd.as_ref()?.deploy(deployment, &request);
                self.leadership.while_leading(call).await?
            }
        };
        Some(AnsweredCall { request, answer, answered_at: self.clock.now() })
    }
}
