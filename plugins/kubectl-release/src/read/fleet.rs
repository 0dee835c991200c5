//! Reads all targets of a namespace or of the cluster, with their workloads.

use std::collections::{BTreeMap, BTreeSet};

use belay_api::{AnnotationPrefix, Release, ReleaseTarget, target::TargetStatus};
use belay_engine::{plan::pipeline_label, workload::WorkloadKind};
use futures::{StreamExt as _, future::join_all, stream};
use kube::{
    ResourceExt,
    api::{ApiResource, DynamicObject, ListParams},
};

use super::{
    api::{kind_of, workload_resource},
    fact::{Fact, Why},
    lease::Operators,
    snapshot::Object,
};
use crate::{
    Cluster,
    error::Error,
    facts::{
        helm::{Declared, RELEASE_NAME, RELEASE_NAMESPACE, Source},
        history::Entry,
        live::Live,
        summary::Summary,
    },
};

/// The page size of lists.
const PAGE_SIZE: u32 = 500;

/// Up to this many workloads are read one by one, because the namespace may hold many unrelated
/// ones.
const MAX_SINGLE_GETS: usize = 8;

/// How many Helm releases are read at once.
const CONCURRENT_RELEASES: usize = 8;

/// A target in a list.
#[derive(Debug, Clone)]
pub struct Member {
    pub target: Object<ReleaseTarget>,
    /// The workload, or `None` if it does not exist.
    pub live: Fact<Option<Live>>,
    /// Set at [`Depth::Chart`], if Helm installed the workload.
    pub chart: Option<Declared>,
}

impl Member {
    pub fn status(&self) -> Option<&TargetStatus> {
        self.target.value.status.as_ref()
    }

    /// The workload, if it was read and exists.
    pub fn live(&self) -> Option<&Live> {
        self.live.value()?.as_ref()
    }
}

#[derive(Debug, Clone, Default)]
pub struct Fleet {
    /// Sorted by namespace and name.
    pub members: Vec<Member>,
    /// An error for each listed object that this version cannot parse.
    pub unread: Vec<String>,
    /// Empty until [`Cluster::check_operators`] has run.
    pub operators: Operators,
}

impl Fleet {
    /// Summarizes a member. Its state is `Unknown` while no operator updates its status.
    pub fn summary(&self, member: &Member) -> Summary {
        let summary = Summary::of(member.status());
        match self.operators.outage(member.status()) {
            Some(outage) => Summary::unknown(&outage.fact),
            None => summary,
        }
    }
}

/// How much of each target to read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Depth {
    /// Only the ReleaseTarget.
    Target,
    /// The ReleaseTarget and its workload.
    Workload,
    /// Also the image in the workload's chart.
    Chart,
}

impl Cluster {
    /// Reads the targets of a namespace, or of all. It fails only if ReleaseTargets cannot be
    /// listed.
    pub async fn fleet(
        &self,
        namespace: Option<&str>,
        selector: Option<&str>,
        depth: Depth,
        prefix: Option<&AnnotationPrefix>,
    ) -> Result<Fleet, Error> {
        let listed = self.targets(namespace, selector).await?;
        let mut fleet = Fleet::default();
        for object in listed {
            let name = format!("{}/{}", object.namespace().unwrap_or_default(), object.name_any());
            match Object::<ReleaseTarget>::read(object) {
                Ok(target) => {
                    fleet.members.push(Member { target, live: Fact::default(), chart: None });
                }
                Err(error) => fleet.unread.push(format!("releasetarget {name}: {}", error.message)),
            }
        }

        if depth != Depth::Target {
            self.workloads(namespace, &mut fleet.members, prefix).await;
        }
        if depth == Depth::Chart {
            self.charts(&mut fleet.members, prefix).await;
        }
        Ok(fleet)
    }

    /// Reads the Leases of a fleet's operators, and returns the notes about what has changed.
    pub async fn check_operators(&self, fleet: &mut Fleet) -> Vec<String> {
        let read = self.operators_of(fleet.members.iter().filter_map(Member::status)).await;
        fleet.operators.update(read)
    }

    /// Lists ReleaseTargets. `selector` matches the labels of a target's workload, or those that
    /// somebody has given the ReleaseTarget itself.
    pub async fn targets(
        &self,
        namespace: Option<&str>,
        selector: Option<&str>,
    ) -> Result<Vec<DynamicObject>, Error> {
        let resource = kind_of::<ReleaseTarget>();
        let mut targets = self.pages(&resource, namespace, None).await?;
        let Some(labels) = selector else { return Ok(targets) };

        let labelled =
            self.pages(&resource, namespace, selector).await.map_err(|error| {
                match error.reason.as_deref() {
                    Some("BadRequest") => Error::usage(format!("-l {labels:?}: {}", error.message)),
                    _ => error,
                }
            })?;

        let labelled = labelled.iter().filter(|target| !target.labels().is_empty());
        let labelled: BTreeSet<_> = labelled.map(ResourceExt::uid).collect();

        let mut workloads = BTreeSet::new();
        for kind in WorkloadKind::FOLLOWABLE {
            if targets.iter().filter_map(workload_of).any(|(own_kind, _)| own_kind == kind.as_str())
            {
                let matching = self.pages(&workload_resource(kind), namespace, selector).await?;
                for workload in matching {
                    workloads.insert((
                        kind.as_str().to_owned(),
                        workload.namespace(),
                        workload.name_any(),
                    ));
                }
            }
        }

        targets.retain(|target| {
            let key = workload_of(target)
                .map(|(kind, name)| (kind.to_owned(), target.namespace(), name.to_owned()));
            labelled.contains(&target.uid()) || key.is_some_and(|key| workloads.contains(&key))
        });
        Ok(targets)
    }

    /// Lists a kind page by page.
    pub async fn pages(
        &self,
        kind: &ApiResource,
        namespace: Option<&str>,
        selector: Option<&str>,
    ) -> Result<Vec<DynamicObject>, Error> {
        let mut params = ListParams::default().limit(PAGE_SIZE);
        params.label_selector = selector.map(str::to_owned);
        let mut objects = Vec::new();
        loop {
            let (mut items, next) = self.page(kind, namespace, &params).await?;
            objects.append(&mut items);
            match next.filter(|next| !next.is_empty()) {
                Some(next) => params = params.continue_token(&next),
                None => return Ok(objects),
            }
        }
    }

    /// Lists the active Release of each target that a pipeline deploys.
    pub async fn active_pipeline_releases(
        &self,
        namespace: Option<&str>,
        prefix: &AnnotationPrefix,
    ) -> Result<Vec<Release>, Error> {
        let label = pipeline_label(prefix);
        let listed = self.pages(&kind_of::<Release>(), namespace, Some(&label)).await?;
        let releases = listed.into_iter().filter_map(|object| object.try_parse::<Release>().ok());
        Ok(releases.filter(|release| Entry::of(release, [].into_iter()).is_active).collect())
    }

    /// Reads the workloads of these members.
    pub async fn workloads(
        &self,
        namespace: Option<&str>,
        members: &mut [Member],
        prefix: Option<&AnnotationPrefix>,
    ) {
        let mut kinds: BTreeMap<(String, String), Vec<&mut Member>> = BTreeMap::new();
        for member in members {
            let status = member.target.value.status.as_ref();
            if let Some(recorded) = status.and_then(|status| status.workload.as_ref()) {
                let kind = (recorded.api_version.clone(), recorded.kind.clone());
                kinds.entry(kind).or_default().push(member);
            } else {
                let why = "the operator has not named its workload yet".to_owned();
                member.live = Fact::Unknown(Why::Depends(why));
            }
        }

        let read = |(api_version, kind): (String, String), members: &[&mut Member]| {
            let wanted = members.iter().filter_map(|member| workload_key(member)).collect();
            async move { self.read_workloads(&api_version, &kind, namespace, &wanted).await }
        };
        let results =
            join_all(kinds.iter().map(|(kind, members)| read(kind.clone(), members))).await;
        for (members, result) in kinds.into_values().zip(results) {
            for member in members {
                member.live = match &result {
                    Ok(objects) => {
                        let object = workload_key(member).and_then(|key| objects.get(&key));
                        let prefix = prefix_of(&member.target.value, prefix);
                        Fact::Known(object.map(|object| Live::of(object, &prefix)))
                    }
                    Err(why) => Fact::Unknown(why.clone()),
                };
            }
        }
    }

    /// Reads the record of each Helm release once.
    async fn charts(&self, members: &mut [Member], prefix: Option<&AnnotationPrefix>) {
        let mut releases: BTreeMap<(String, String), Vec<&mut Member>> = BTreeMap::new();
        for member in members {
            let Some(live) = member.live() else { continue };
            let Some(name) = live.annotations.get(RELEASE_NAME).cloned() else { continue };
            let namespace = live.annotations.get(RELEASE_NAMESPACE).cloned();
            let namespace = namespace.or_else(|| member.target.value.namespace());
            releases.entry((namespace.unwrap_or_default(), name)).or_default().push(member);
        }

        let mut reads = Vec::new();
        for ((namespace, name), members) in releases {
            reads.push(async move {
                let records = Fact::from(self.helm_records(&namespace, &name).await);
                for member in members {
                    let prefix = prefix_of(&member.target.value, prefix);
                    member.chart = member.live().and_then(|live| {
                        let followed = live.followed(&member.status()?.containers, &prefix);
                        Declared::of(&Source::of(live, &records), live, followed.first()?, &prefix)
                    });
                }
            });
        }
        stream::iter(reads).buffer_unordered(CONCURRENT_RELEASES).collect::<()>().await;
    }

    /// Reads the `wanted` workloads of one kind. Both they and the result are keyed by namespace
    /// and name.
    async fn read_workloads(
        &self,
        api_version: &str,
        kind: &str,
        namespace: Option<&str>,
        wanted: &BTreeSet<(String, String)>,
    ) -> Result<BTreeMap<(String, String), DynamicObject>, Why> {
        let resource = self.resource_of(api_version, kind).await?;
        let objects = if wanted.len() <= MAX_SINGLE_GETS {
            let reads =
                wanted.iter().map(|(namespace, name)| self.get(&resource, Some(namespace), name));
            let read: Result<Vec<_>, Error> = join_all(reads).await.into_iter().collect();
            read?.into_iter().flatten().collect()
        } else {
            self.pages(&resource, namespace, None).await?
        };

        let keyed = objects
            .into_iter()
            .map(|object| ((object.namespace().unwrap_or_default(), object.name_any()), object));
        Ok(keyed.filter(|(key, _)| wanted.contains(key)).collect())
    }
}

/// Returns a target's annotation prefix: from the flag, then from its status, then the default.
pub fn prefix_of(target: &ReleaseTarget, asked: Option<&AnnotationPrefix>) -> AnnotationPrefix {
    let recorded = target.status.as_ref().and_then(|status| status.annotation_prefix.as_ref());
    asked.cloned().or_else(|| recorded?.parse().ok()).unwrap_or_default()
}

/// The kind and name of a ReleaseTarget's workload.
pub fn workload_of(target: &DynamicObject) -> Option<(&str, &str)> {
    let workload = &target.data["status"]["workload"];
    workload["kind"].as_str().zip(workload["name"].as_str())
}

/// The namespace and name of a member's workload.
fn workload_key(member: &Member) -> Option<(String, String)> {
    let target = &member.target.value;
    let workload = target.status.as_ref()?.workload.as_ref()?;
    Some((target.namespace().unwrap_or_default(), workload.name.clone()))
}
