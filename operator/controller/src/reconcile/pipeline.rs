//! One reconcile of a target that no workload has: observe, plan, act, report.

use std::{mem, sync::Arc};

use belay_adapters::cluster::Place;
use belay_api::rollback::RollbackStatus;
use belay_engine::{
    driver::{Deployment, Drivers, Request},
    observed::PipelineFacts,
    plan::{Look, Step, plan_pipeline},
};
use k8s_openapi::api::core::v1::ObjectReference;
use kube::Resource;

use super::act::Outcome;
use crate::{key::Key, operator::Operator, stores::TargetId};

impl Operator {
    /// `None` where there is nothing to write.
    pub(super) async fn reconcile_pipeline(
        self: &Arc<Self>,
        key: &Key,
        id: &TargetId,
    ) -> Option<Outcome> {
        let facts = self.observe_pipeline(id).await?;
        let plan = plan_pipeline(&id.1.parse().ok()?, &facts, &self.settings, self.clock.now());
        self.wake(key, &plan);
        for look in plan.look {
            match look {
                Look::Templates(queries) => self.ask_for_templates(key, id, &queries),
                Look::Deployment(request) => self.deploy(key, id, *request),
                Look::Image(_) | Look::RunningTag(_) | Look::Scaler => {}
            }
        }
        let step = plan.step.or(plan.idle_step)?;
        if self.limit_has_changed(key, &step, &facts.release_limit).await {
            return Some(Outcome::Nothing);
        }
        let acted = match &step {
            Step::RollbackStatus { status, .. } if status.is_terminal() => {
                self.act_if_unfollowed(key, &step).await?
            }
            _ => {
                self.act(key, Place { namespace: &id.0, target: &id.1, workload: None }, &step)
                    .await
            }
        };
        let regarding = match &step {
            Step::RollbackStatus { name, .. } => reference(&facts.rollbacks, name),
            Step::ReleaseStatus { name, .. } => reference(&facts.releases, name),
            _ => None,
        };
        if let (Outcome::Written, Some(regarding)) = (acted, regarding) {
            self.events.send_about(&regarding, &plan.notices).await;
        }
        Some(acted)
    }

    async fn observe_pipeline(&self, id: &TargetId) -> Option<PipelineFacts> {
        let mut facts = self.stores.unfollowed(id)?;
        if facts.releases.len() > 1 {
            facts.release_limit =
                self.namespaces.release_limit(&self.client, &self.settings.prefix, &id.0).await;
        }
        facts.automation = self.automation(id, self.read_templates(id).await);
        let sources = facts
            .releases
            .iter()
            .flat_map(|one| &one.config().revisions)
            .filter_map(|one| one.source.as_deref());
        let github = self.allow.deployable(&id.0, sources);
        let all_ended = facts
            .rollbacks
            .iter()
            .all(|one| one.status.as_ref().is_some_and(RollbackStatus::is_terminal));
        let (deployment, probe) = self.calls.of(id, |calls| {
            calls.deployment.take_if(|_| all_ended);
            calls.probe.take_if(|_| facts.automation.policies.is_empty());
            (calls.deployment.clone(), calls.probe.clone())
        });
        facts.deployment = deployment;
        facts.drivers = Drivers { github, argocd: self.argocd.is_some(), probe };
        Some(facts)
    }

    /// Calls the driver in the background, never twice at a time for one target.
    fn deploy(self: &Arc<Self>, key: &Key, id: &TargetId, request: Request) {
        if self.calls.of(id, |calls| mem::replace(&mut calls.is_deploying, true)) {
            return;
        }
        let (this, key, id) = (Arc::downgrade(self), key.clone(), id.clone());
        let (poller, argocd, lead) = (self.poller.clone(), self.argocd.clone(), self.lead.clone());
        let allow = self.allow.clone();
        self.spawn(async move {
            let may_deploy = |repo: &str| {
                allow.deployable(&id.0, [repo].into_iter()).is_some_and(|repos| !repos.is_empty())
            };
            let answer = match (&request.deployment, argocd) {
                (Deployment::Github(one), _) => {
                    lead.during(poller.forge().deploy(one, &request, may_deploy)).await
                }
                (Deployment::Argocd(one), Some(argocd)) => {
                    lead.during(argocd.deploy(one, &request)).await
                }
                // The plan asks only a driver that is configured.
                (Deployment::Argocd(_), None) => return,
            };
            let Some(this) = this.upgrade() else { return };
            let is_probe = request.is_probe();
            let answer = answer.map(|answer| (request, answer, this.clock.now()));
            this.calls.of(&id, |calls| {
                calls.is_deploying = false;
                *(if is_probe { &mut calls.probe } else { &mut calls.deployment }) = answer;
            });
            this.queue.enqueue(&key);
        });
    }
}

fn reference<K: Resource<DynamicType = ()>>(all: &[K], name: &str) -> Option<ObjectReference> {
    all.iter().find(|one| one.meta().name.as_deref() == Some(name)).map(|one| one.object_ref(&()))
}
