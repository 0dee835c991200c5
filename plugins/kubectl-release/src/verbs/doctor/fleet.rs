//! Checks targets concurrently, and finds annotated workloads that have no target.

use std::collections::BTreeSet;

use belay_api::{
    AnnotationPrefix, ReleaseTarget, annotations::AnnotationKey, target::TargetStatus,
};
use belay_engine::annotations::target_name;
use futures::{StreamExt as _, stream};
use jiff::Timestamp;
use kube::{ResourceExt as _, api::ListParams};

use super::args::DoctorArgs;
use crate::{
    Cluster, Error,
    error::Class,
    facts::{
        doctor::{Check, Finding, Guards, Level, TargetInputs, check_target},
        summary::Summary,
    },
    read::{
        Fact, Parts,
        api::{kind_of, typed},
        slim::Deployment,
        unsupported::Unsupported,
    },
};

/// How many targets are read concurrently.
const CONCURRENCY: usize = 8;

/// The findings, and the objects that they cover.
#[derive(Default)]
pub(super) struct Fleet {
    pub(super) findings: Vec<Finding>,
    /// The UIDs of the targets' workloads.
    pub(super) workloads: BTreeSet<String>,
    /// The namespace and name of each target's Helm release, if it has records.
    pub(super) releases: BTreeSet<(String, String)>,
}

pub(super) async fn findings(
    cluster: &Cluster,
    args: &DoctorArgs,
    asked: Option<&AnnotationPrefix>,
    guards: &Guards,
    operators: &Fact<Vec<Deployment>>,
    now: Timestamp,
) -> Result<Fleet, Error> {
    let own = cluster.namespace.as_str();
    let namespace = cluster.scope(args.all_namespaces);
    let kind = kind_of::<ReleaseTarget>();
    let prefix = asked.cloned().unwrap_or_default();
    let targets = if let Some(name) = &args.name {
        let found = cluster.get(&kind, Some(own), name).await?;
        if found.is_none() {
            let (mut found, _) = cluster.unsupported(Some(own), Some(name), &prefix).await;
            found.extend(cluster.misplaced(Some(own), Some(name), &prefix).await);
            if !found.is_empty() {
                let findings = found.into_iter().map(unsupported).collect();
                return Ok(Fleet { findings, ..Fleet::default() });
            }
        }
        let found = found.ok_or_else(|| {
            let message =
                format!("releasetargets.belay.dev \"{name}\" not found in namespace {own}");
            Error::new(Class::NotFound, message).reason("NotFound")
        })?;
        vec![found]
    } else {
        cluster.targets(namespace, args.selector.as_deref()).await?
    };
    let parts = Parts { helm: true, ..Parts::default() };
    let names: Vec<(String, String)> = targets
        .iter()
        .map(|one| (one.namespace().unwrap_or_else(|| own.to_owned()), one.name_any()))
        .collect();
    let reads = names.iter().map(|(space, name)| async move {
        let mut snapshot = cluster.snapshot(space, name, parts).await;
        // Only a target that is not Ready needs its pods and its history for the diagnosis.
        if !Summary::of(snapshot.status()).is_ready() {
            let parts = Parts {
                replica_sets: true,
                pods: true,
                releases: true,
                rollbacks: true,
                members: true,
                surroundings: true,
                ..parts
            };
            snapshot = cluster.snapshot(space, name, parts).await;
        }
        snapshot.operator = operators.clone();

        let prefix = snapshot.prefix(asked);
        let said = Some(space.as_str()).filter(|space| cluster.has_namespace_flag || *space != own);
        let findings = check_target(
            &TargetInputs { snapshot: &snapshot, prefix: &prefix, namespace: said, guards },
            now,
        );
        let record = snapshot.helm.value().and_then(|records| records.first());
        let release = record.and_then(|one| one.namespace().zip(one.labels().get("name").cloned()));
        (findings, snapshot.workload().and_then(|one| one.metadata.uid.clone()), release)
    });
    let mut fleet = Fleet::default();
    let statuses: Vec<TargetStatus> =
        targets.iter().filter_map(|one| typed(&one.data["status"]).ok()).collect();
    for outage in cluster.operators_of(&statuses).await.outages() {
        let finding = Finding::new(Check::Operator, Level::Error, "", &outage.fact);
        fleet.findings.push(finding.fix(&outage.command));
    }
    for (findings, uid, release) in
        stream::iter(reads).buffered(CONCURRENCY).collect::<Vec<_>>().await
    {
        fleet.findings.extend(findings);
        fleet.workloads.extend(uid);
        fleet.releases.extend(release);
    }
    if args.name.is_none() && args.selector.is_none() {
        fleet.findings.extend(unfollowed(cluster, namespace, &names, &prefix).await);
        let (mut found, errors) = cluster.unsupported(namespace, None, &prefix).await;
        found.extend(cluster.misplaced(namespace, None, &prefix).await);
        fleet.findings.extend(found.into_iter().map(unsupported));
        fleet.findings.extend(errors.first().map(|error| {
            let message = format!("annotated workloads of other kinds: unknown: {}", error.message);
            Finding::new(Check::Unfollowed, Level::Warning, "", message)
        }));
    }
    Ok(fleet)
}

fn unsupported(workload: Unsupported) -> Finding {
    let Unsupported { namespace, name, message, fix } = workload;
    Finding::new(Check::Unfollowed, Level::Error, format!("{namespace}/{name}"), message).fix(fix)
}

/// Finds Deployments that have the `repo` annotation but no ReleaseTarget.
async fn unfollowed(
    cluster: &Cluster,
    namespace: Option<&str>,
    targets: &[(String, String)],
    prefix: &AnnotationPrefix,
) -> Vec<Finding> {
    let known: BTreeSet<(&str, &str)> =
        targets.iter().map(|(space, name)| (space.as_str(), name.as_str())).collect();
    let kind = kind_of::<Deployment>();
    let all = match cluster.list(&kind, namespace, &ListParams::default()).await {
        Ok(all) => all,
        Err(error) => {
            let message =
                format!("Deployments without a ReleaseTarget: unknown: {}", error.message);
            return vec![Finding::new(Check::Unfollowed, Level::Warning, "", message)];
        }
    };
    let mut findings = Vec::new();
    for one in &all {
        let space = one.namespace().unwrap_or_default();
        let name = one.name_any();
        let target = target_name(prefix, "Deployment", &name, one.annotations());
        let has_repo = one.annotations().contains_key(&prefix.key(AnnotationKey::Repo));
        let is_known = target
            .as_ref()
            .is_some_and(|target| known.contains(&(space.as_str(), target.as_str())));
        if has_repo && !is_known {
            let key = prefix.key(AnnotationKey::Repo);
            let message = format!("has {key}, but no ReleaseTarget");
            findings.push(
                Finding::new(Check::Unfollowed, Level::Error, format!("{space}/{name}"), message)
                    .fix("see whether the operator runs and watches this namespace"),
            );
        }
    }
    findings
}
