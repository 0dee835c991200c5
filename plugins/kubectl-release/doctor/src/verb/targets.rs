//! Checks targets concurrently, and finds annotated workloads that have no target.

use std::collections::{BTreeMap, BTreeSet};

use belay_api::{
    AnnotationPrefix, ReleaseTarget,
    annotations::{AnnotationKey, Checked},
    target::TargetStatus,
};
use belay_engine::{annotations::target_name, image::ImageRef};
use belay_plugin_core::{
    Cluster, Error,
    facts::{
        helm::HelmReleases,
        snapshot::{NamespacedName, Snapshot, deserialize_object, slim::Deployment},
        state::Application,
        summary::TargetSummary,
    },
    read::{
        SnapshotParts,
        api::api_resource,
        fleet::Depth,
        group::SharedFleet,
        unsupported::{UnfollowedWorkload, WorkloadSearch},
    },
};
use futures::{StreamExt as _, stream};
use jiff::Timestamp;
use kube::{
    ResourceExt as _,
    api::{DynamicObject, ListParams},
};

use super::{args::DoctorArgs, install::InstallationReport, leftovers};
use crate::facts::{
    Check, Finding, Guards, Level, NO_OBJECT, ReportedWorkloads, TargetInputs, check_target,
};

/// How many targets are read concurrently.
const MAX_CONCURRENT_READS: usize = 32;

/// The findings, and the objects that they cover.
#[derive(Default)]
pub(super) struct CheckedTargets {
    pub(super) findings: Vec<Finding>,
    pub(super) workloads: ReportedWorkloads,
    /// Each target's Helm release, if that has records.
    pub(super) helm_releases: BTreeSet<NamespacedName>,
}

impl CheckedTargets {
    fn add(&mut self, other: Self) {
        self.findings.extend(other.findings);
        self.workloads.extend(other.workloads);
        self.helm_releases.extend(other.helm_releases);
    }
}

/// Checks the targets that `args` select. `guards` holds the ValidatingAdmissionPolicies of Belay's
/// chart, and their bindings.
pub(super) async fn check(
    cluster: &Cluster,
    args: &DoctorArgs,
    prefix_flag: Option<&AnnotationPrefix>,
    guards: &Guards,
    installation: &InstallationReport,
    now: Timestamp,
) -> Result<CheckedTargets, Error> {
    let default_namespace = cluster.namespace.as_str();
    let scope = cluster.scope(args.all_namespaces);
    let prefix = prefix_flag.cloned().unwrap_or_default();
    let targets = match &args.name {
        Some(name) => {
            let kind = api_resource::<ReleaseTarget>();
            let Some(target) = cluster.get(&kind, Some(default_namespace), name).await? else {
                return explain_missing_target(cluster, name, &prefix).await;
            };
            vec![target]
        }
        None => cluster.list_targets(scope, args.selector.as_deref()).await?,
    };
    let names: Vec<_> = targets.iter().map(NamespacedName::from_object).collect();

    let findings = find_operator_outages(cluster, &targets).await;
    let mut checked = CheckedTargets { findings, ..CheckedTargets::default() };
    let fleets: &BTreeMap<_, _> =
        &names.iter().map(|target| (&target.namespace, SharedFleet::new())).collect();
    let spoken_for = &find_spoken_for(cluster, args, &names, prefix_flag, now).await;
    let helm_releases = &HelmReleases::default();
    let checks = names.iter().map(|target| async move {
        let NamespacedName { namespace, name } = target;
        let mut snapshot = if spoken_for.contains(target) {
            cluster.read_snapshot(namespace, name, SnapshotParts::default()).await
        } else {
            read_target(cluster, namespace, name, &fleets[namespace]).await
        };
        snapshot.operator_deployments = installation.operators.clone();
        snapshot.gone_namespaces.clone_from(&installation.gone_namespaces);
        check_snapshot(&snapshot, prefix_flag, guards, helm_releases, now)
    });
    for target in stream::iter(checks).buffered(MAX_CONCURRENT_READS).collect::<Vec<_>>().await {
        checked.add(target);
    }

    // These checks search whole namespaces. They also need the full list of targets, or the
    // workloads of the targets that were not selected would seem to have none.
    if args.name.is_none() && args.selector.is_none() {
        checked
            .findings
            .extend(find_deployments_without_target(cluster, scope, &names, &prefix).await);
        checked.findings.extend(find_unsupported_or_misplaced(cluster, scope, &prefix).await);
        checked.findings.extend(leftovers::find(cluster, scope, &names, &prefix).await);
    }
    Ok(checked)
}

/// Finds the members for which another one speaks, with the same Helm release and repository. Only
/// that one needs the group's histories and Helm's records.
async fn find_spoken_for(
    cluster: &Cluster,
    args: &DoctorArgs,
    names: &[NamespacedName],
    prefix_flag: Option<&AnnotationPrefix>,
    now: Timestamp,
) -> BTreeSet<NamespacedName> {
    if names.len() < 2 {
        return BTreeSet::new();
    }
    let scope = cluster.scope(args.all_namespaces);
    let fleet = cluster.read_fleet(scope, args.selector.as_deref(), Depth::Workload, prefix_flag);
    let fleet = fleet.await.unwrap_or_default();

    let mut alike = BTreeMap::<_, Vec<_>>::new();
    for listed in &fleet.targets {
        let image = listed.status().and_then(|status| status.current.as_ref()?.image.as_deref());
        let image = image.and_then(|image| image.parse::<ImageRef>().ok());
        let repository = image.map(|image| image.repository().spelled().to_owned());
        alike.entry((listed.helm_release_name(), repository)).or_default().push(listed);
    }

    let mut spoken_for = BTreeSet::new();
    for application in alike.into_values().flat_map(Application::find_all) {
        let (speaker, _) = application.speaker(None, &fleet.operators, now);
        let others = application.members.iter().filter(|member| member.name() != speaker.name());
        spoken_for.extend(others.map(|member| NamespacedName::from_object(&member.target.value)));
    }
    spoken_for
}

/// Explains why the workload with this name has no ReleaseTarget, or fails with `NotFound`.
async fn explain_missing_target(
    cluster: &Cluster,
    name: &str,
    prefix: &AnnotationPrefix,
) -> Result<CheckedTargets, Error> {
    let namespace = cluster.namespace.as_str();
    let mut workloads =
        cluster.find_unsupported(Some(namespace), Some(name), prefix).await.workloads;
    workloads.extend(cluster.find_misplaced(Some(namespace), Some(name), prefix).await);
    if workloads.is_empty() {
        let message =
            format!("releasetargets.belay.dev \"{name}\" not found in namespace {namespace}");
        return Err(Error::missing_object(message));
    }

    let findings = workloads.into_iter().map(unsupported_finding).collect();
    Ok(CheckedTargets { findings, ..CheckedTargets::default() })
}

/// Returns a finding for each operator of these targets that does not run.
async fn find_operator_outages(cluster: &Cluster, targets: &[DynamicObject]) -> Vec<Finding> {
    let statuses: Vec<TargetStatus> = targets
        .iter()
        .filter_map(|target| deserialize_object(&target.data["status"]).ok())
        .collect();

    let mut findings = Vec::new();
    for outage in cluster.read_leases(&statuses).await.outages() {
        let finding = Finding::new(Check::Operator, Level::Error, NO_OBJECT, &outage.description);
        findings.push(finding.with_fix(&outage.command));
    }
    findings
}

async fn read_target(
    cluster: &Cluster,
    namespace: &str,
    name: &str,
    fleet: &SharedFleet,
) -> Snapshot {
    let parts = SnapshotParts { helm_records: true, ..SnapshotParts::default() };
    let snapshot = cluster.read_snapshot(namespace, name, parts).await;
    let prefix = snapshot.prefix(None);
    let may_wait = snapshot.live(&prefix).is_some_and(|live| {
        live.helm_release().is_some()
            && live.annotation(&prefix, AnnotationKey::Release).is_none()
            && live.checked(&prefix) != Some(Checked::NoHook)
    });
    if TargetSummary::from_status(snapshot.status()).is_ready() && !may_wait {
        return snapshot;
    }

    // Only a target that is not Ready needs its pods and its history for the diagnosis. Whether a
    // first update waits depends on its group.
    let parts = SnapshotParts {
        replica_sets: true,
        pods: true,
        releases: true,
        rollbacks: true,
        member_snapshots: true,
        surroundings: true,
        ..parts
    };
    cluster.read_snapshot_among(namespace, name, parts, fleet).await
}

fn check_snapshot(
    snapshot: &Snapshot,
    prefix_flag: Option<&AnnotationPrefix>,
    guards: &Guards,
    helm_releases: &HelmReleases,
    now: Timestamp,
) -> CheckedTargets {
    let prefix = snapshot.prefix(prefix_flag);
    let findings =
        check_target(&TargetInputs { snapshot, prefix: &prefix, guards, helm_releases }, now);

    let uid = snapshot.workload().and_then(|workload| workload.metadata.uid.clone());
    let stall =
        TargetSummary::from_status(snapshot.status()).stalled.and_then(|stall| stall.reason);
    let release = snapshot.helm_records.items().first().and_then(NamespacedName::from_helm_record);
    CheckedTargets {
        findings,
        workloads: uid.map(|uid| (uid, stall)).into_iter().collect(),
        helm_releases: release.into_iter().collect(),
    }
}

/// Finds annotated workloads of an unsupported kind, and those with misplaced annotations.
async fn find_unsupported_or_misplaced(
    cluster: &Cluster,
    namespace: Option<&str>,
    prefix: &AnnotationPrefix,
) -> Vec<Finding> {
    let any_name = None;
    let WorkloadSearch { mut workloads, errors } =
        cluster.find_unsupported(namespace, any_name, prefix).await;
    workloads.extend(cluster.find_misplaced(namespace, any_name, prefix).await);

    let mut findings: Vec<_> = workloads.into_iter().map(unsupported_finding).collect();
    if let Some(error) = errors.into_iter().next() {
        let what = "annotated workloads of other kinds";
        findings.push(Finding::unread(Check::Unfollowed, what, &error.into()));
    }
    findings
}

fn unsupported_finding(workload: UnfollowedWorkload) -> Finding {
    let UnfollowedWorkload { namespace, name, message, fix } = workload;
    Finding::new(Check::Unfollowed, Level::Error, format!("{namespace}/{name}"), message)
        .with_fix(fix)
}

/// Finds Deployments that have the `repo` annotation but no ReleaseTarget.
async fn find_deployments_without_target(
    cluster: &Cluster,
    namespace: Option<&str>,
    targets: &[NamespacedName],
    prefix: &AnnotationPrefix,
) -> Vec<Finding> {
    let known: BTreeSet<(&str, &str)> =
        targets.iter().map(|target| (target.namespace.as_str(), target.name.as_str())).collect();
    let kind = api_resource::<Deployment>();
    let deployments = match cluster.list(&kind, namespace, &ListParams::default()).await {
        Ok(deployments) => deployments,
        Err(error) => {
            let what = "Deployments without a ReleaseTarget";
            return vec![Finding::unread(Check::Unfollowed, what, &error.into())];
        }
    };

    let repo_key = prefix.key(AnnotationKey::Repo);
    let mut findings = Vec::new();
    for deployment in &deployments {
        if !deployment.annotations().contains_key(&repo_key) {
            continue;
        }

        let namespace = deployment.namespace().unwrap_or_default();
        let name = deployment.name_any();
        let target = target_name(prefix, "Deployment", &name, deployment.annotations());
        if target.is_some_and(|target| known.contains(&(namespace.as_str(), target.as_str()))) {
            continue;
        }

        let object = format!("{namespace}/{name}");
        let message = format!("has {repo_key}, but no ReleaseTarget");
        let finding = Finding::new(Check::Unfollowed, Level::Error, object, message);
        findings.push(finding.with_fix("see whether the operator runs and watches this namespace"));
    }
    findings
}
