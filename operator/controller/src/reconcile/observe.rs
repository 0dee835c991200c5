//! Observe: all facts about one target, from the stores, the shared readings and what is remembered.

use belay_api::{Release, ReleaseTarget, Rollback};
use belay_connect::error_chain;
use belay_engine::{
    analysis::Templates,
    observed::{
        Fact, Forge, Limitations, Neighbours, Observed, Registries, ReleaseLimit, TargetRecord,
        WorkloadFacts,
    },
    selection::ForgeAsk,
};
use k8s_openapi::api::apps::v1::Deployment;
use kube::Api;

use crate::{
    forge::{self, RepoAccess},
    key::Key,
    operator::Operator,
    stores::{CachedTarget, TargetId, Workload},
};

/// What a pass reads beyond the stores, before it plans.
#[derive(Default)]
pub(crate) struct Prefetched {
    /// A workload that the stores do not keep, since it is not followed.
    workload: Option<Fact<Option<WorkloadFacts>>>,
    release_limit: ReleaseLimit,
    /// The other operator's Lease, if it is held.
    held_leases: Vec<String>,
    templates: Option<Templates>,
}

impl Prefetched {
    /// Whether another operator's Lease is in the way.
    pub(crate) fn is_held(&self) -> bool {
        !self.held_leases.is_empty()
    }
}

/// A ReleaseTarget as decisions see it.
pub(crate) fn record_of(target: &ReleaseTarget) -> TargetRecord {
    TargetRecord {
        uid: target.metadata.uid.clone().unwrap_or_default(),
        status: target.status.clone().unwrap_or_default(),
    }
}

impl Operator {
    /// Reads what only some passes need, and the stores do not have.
    pub(crate) async fn prefetch(&self, key: &Key, seen: &CachedTarget) -> Prefetched {
        let mut prefetched = Prefetched::default();
        if seen.workload.is_none() {
            prefetched.workload = Some(self.read_workload(key).await);
            return prefetched;
        }
        if let Some(id) = &seen.id {
            prefetched.templates = self.read_templates(id).await;
        }
        // Nothing is removed while there is only one.
        if seen.releases.len() > 1 {
            prefetched.release_limit = self
                .namespaces
                .release_limit(&self.client, &self.settings.prefix, key.namespace())
                .await;
        }
        let instance =
            seen.target.as_ref().and_then(|target| target.status.as_ref()?.instance.clone());
        if let Some(other) = instance.filter(|other| *other != self.settings.instance)
            && self.leases.look(&other).await.is_held()
        {
            prefetched.held_leases.push(other);
        }
        prefetched
    }

    async fn read_workload(&self, key: &Key) -> Fact<Option<WorkloadFacts>> {
        let api: Api<Deployment> = Api::namespaced(self.client.clone(), key.namespace());
        let read = api.get_opt(key.name()).await;
        let now = self.clock.now();
        match read {
            Ok(found) => {
                let facts = found.map(|found| Workload::any(&found, &self.settings.prefix).facts);
                Fact::known(facts, now)
            }
            Err(error) => Fact::Unknown {
                why: format!("read Deployment {key}: {}", error_chain(&error)),
                read: now,
            },
        }
    }

    /// All facts, at one moment.
    pub(crate) fn observe(
        &self,
        key: &Key,
        seen: &CachedTarget,
        prefetched: &Prefetched,
    ) -> Observed {
        let now = self.clock.now();
        let workload = match (&seen.workload, &prefetched.workload) {
            (Some(workload), _) => Fact::known(Some(workload.facts.clone()), now),
            (None, Some(read)) => read.clone(),
            (None, None) => {
                Fact::Unknown { why: format!("Deployment {key} was not read"), read: now }
            }
        };
        // Of a workload that is not followed there is nothing but the record that goes.
        let record = seen.target.as_ref().or(match &seen.workload {
            Some(_) => None,
            None => seen.former.first(),
        });
        let record = record.map(|record| record_of(record));
        let releases: Vec<Release> = seen.releases.iter().map(|one| (**one).clone()).collect();
        let rollbacks: Vec<Rollback> = seen.rollbacks.iter().map(|one| (**one).clone()).collect();
        let pods = self.memory.peek(key, |of| {
            let workload = &seen.workload.as_ref()?.facts;
            of.pods.as_ref().map(|(_, watch, _)| watch.facts(workload))
        });
        let not_watched =
            || Fact::Unknown { why: "the pods are not watched".to_owned(), read: now };
        let limitations = Limitations {
            pods_listed: self
                .memory
                .peek(key, |of| of.pods.as_ref().and_then(|(_, watch, _)| watch.limitation()))
                .flatten(),
            pods_pending: seen.workload.as_ref().is_some_and(|one| one.pods.is_some())
                && self
                    .memory
                    .peek(key, |of| of.pods.as_ref().map(|(_, watch, _)| watch.is_pending()))
                    .flatten()
                    .unwrap_or(true),
            no_platforms: !self.images.config.check_platforms,
        };
        let scaler = seen.workload.as_ref().and_then(|one| one.scaled_object.as_ref());
        let scaler = scaler.and_then(|name| {
            let changed = self.stores.scaler_changed(key.namespace(), name);
            self.memory.peek(key, |of| of.scaling.current(name, changed).cloned()).flatten()
        });
        let (images, refused, pause_refused) = self
            .memory
            .peek(key, |of| (of.images.clone(), of.refused.clone(), of.pause_refused.clone()))
            .unwrap_or_default();
        Observed {
            namespace: key.namespace().to_owned(),
            forge: self.forge_fact(key, seen),
            workload,
            target: Fact::known(record, now),
            releases: Fact::known(releases, now),
            rollbacks: Fact::known(rollbacks, now),
            images,
            running_tag: self.memory.peek(key, |of| of.running_tag.clone()).flatten(),
            pods: pods.flatten().unwrap_or_else(not_watched),
            scaler,
            claims: seen.claims.iter().map(|claim| (**claim).clone()).collect(),
            neighbours: Fact::known(self.neighbours(seen, prefetched), now),
            refused,
            pause_refused,
            limitations,
            automation: seen
                .id
                .as_ref()
                .map(|id| self.automation(id, prefetched.templates.clone()))
                .unwrap_or_default(),
        }
    }

    fn neighbours(&self, seen: &CachedTarget, prefetched: &Prefetched) -> Neighbours {
        let mut rolling = seen.rolling_elsewhere.clone();
        let is_elsewhere =
            |one: &TargetId| Some(one) != seen.id.as_ref() && self.stores.is_followed(one);
        rolling.extend(self.slots.starting().into_iter().filter(is_elsewhere));
        Neighbours {
            duplicate_of: seen.duplicate_of.clone(),
            scaled_object_of: seen.scaled_object_of.clone(),
            held_leases: prefetched.held_leases.clone(),
            rollouts_elsewhere: u32::try_from(rolling.len()).unwrap_or(u32::MAX),
            failed_elsewhere: seen.failed_elsewhere.clone(),
            release_limit: prefetched.release_limit.clone(),
            registries: self.registries(seen),
        }
    }

    /// Which registries the target's Releases may be run from.
    fn registries(&self, seen: &CachedTarget) -> Registries {
        if !self.allow.lists_registries() {
            return Registries::OfLiveImages;
        }
        let statuses = seen.releases.iter().filter_map(|release| release.status.as_ref());
        let images = statuses.flat_map(|status| &status.images).map(|image| &image.asked);
        let mut refused: Vec<String> =
            images.filter(|image| !self.allow.may_run(image)).cloned().collect();
        refused.sort();
        refused.dedup();
        Registries::Listed { refused }
    }

    /// What this target must know of GitHub; `None` where it follows nothing.
    pub(crate) fn ask(&self, seen: &CachedTarget) -> Option<ForgeAsk> {
        let workload = seen.workload.as_ref()?;
        let releases = seen.releases.iter().map(|one| &**one);
        let latest = |repo: &_| forge::latest(&self.poller.view(repo)?.reading);
        ForgeAsk::of(&workload.facts, releases, &self.settings, latest, self.clock.now())
    }

    pub(crate) fn access(&self, key: &Key, ask: &ForgeAsk) -> RepoAccess {
        let repo = ask.repo.as_str();
        let may = |is_private| self.allow.may_follow(key.namespace(), repo, is_private);
        RepoAccess {
            public: may(false),
            private: may(true),
            is_anonymous: self.poller.forge().client().is_anonymous(),
        }
    }

    /// Whether GitHub's answer to what this target must know is still under way, so that the poller
    /// will ask for another pass.
    pub(crate) fn awaits_forge(&self, key: &Key, seen: &CachedTarget) -> bool {
        let Some(ask) = self.ask(seen) else { return false };
        let view = self.poller.view(&ask.repo);
        forge::is_under_way(view.as_deref(), &ask, self.access(key, &ask))
    }

    fn forge_fact(&self, key: &Key, seen: &CachedTarget) -> Fact<Forge> {
        let now = self.clock.now();
        let Some(ask) = self.ask(seen) else {
            return Fact::Unknown { why: "no repository is followed".to_owned(), read: now };
        };
        let view = self.poller.view(&ask.repo);
        forge::fact(view.as_deref(), &ask, self.access(key, &ask), now)
    }
}
