//! Step 6: announces the upgrade or the rollback, so that the guard lets Helm store its record.
//!
//! A missing announcement stops an upgrade that has the flag, while a needless one only leaves an
//! upgrade to the guard on workloads. So whatever `belay` does not know, it announces broadly. And
//! it announces even a chart that has dropped all workloads, whose ReleaseTargets are still there.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use belay_api::annotations::AnnotationKey;
use belay_render_rules::{
    FetchError,
    announcement::{Announcement, MAX_WAIT, armed_for},
    chart::ChartWorkload,
};
use jiff::Timestamp;
use serde_json::Value;
use tokio::time::{sleep, timeout};

use crate::{
    cluster::{Cluster, concurrently},
    helm::Command,
    program::{
        Context,
        read::{Connection, Observed, TargetKey, observe},
    },
    report::Report,
    scan::Manifest,
};

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Announces an upgrade for which `belay` has had no other reason to ask the cluster.
pub(super) fn connect_and_announce(
    context: &Context,
    manifest: &Manifest<'_>,
    report: &mut Report,
) {
    if !may_be_upgrade(context) || context.cli.offline || context.cli.live.is_some() {
        return;
    }
    if let Ok((reader, observed)) = observe(context, manifest, &[], report)
        && let Some(connection) = &reader.connection
    {
        announce(context, connection, &observed, &BTreeMap::new(), report);
    }
}

/// This comes after the marks. If a ReleaseTarget appears too late for it, the operator then sees
/// the mark, and waits for Helm.
pub(super) fn announce(
    context: &Context,
    Connection { cluster, runtime }: &Connection,
    observed: &Observed,
    migrations: &BTreeMap<TargetKey, ChartWorkload>,
    report: &mut Report,
) {
    // A program that embeds Helm may keep its records elsewhere than `belay` assumes.
    let is_embedded = context.parent.embeds_helm();
    if !may_be_upgrade(context) || (observed.is_new_release() && !is_embedded) {
        return;
    }
    let mut namespaces = BTreeSet::from([&observed.namespace]);
    namespaces.extend(observed.workloads.keys().filter(|_| is_embedded).map(|key| &key.namespace));

    for namespace in namespaces {
        let step = Step { context, cluster, observed, migrations, namespace };
        if let Err(why) = runtime.block_on(step.run(report)) {
            report.notes.push(format!("belay could not announce this upgrade to the guard: {why}"));
        }
    }
}

fn may_be_upgrade(context: &Context) -> bool {
    context.is_writing()
        && context.parent.helm().is_none_or(|helm| helm.command != Command::Install)
}

/// The announcement in one namespace that may have Helm's records.
struct Step<'a> {
    context: &'a Context,
    cluster: &'a Cluster,
    observed: &'a Observed,
    /// The Job with which this upgrade migrates each target.
    migrations: &'a BTreeMap<TargetKey, ChartWorkload>,
    namespace: &'a str,
}

impl Step<'_> {
    async fn run(&self, report: &mut Report) -> Result<(), FetchError> {
        let Self { context, cluster, namespace, .. } = *self;
        let targets = cluster.list_targets(namespace).await?;
        let announcement = self.build();

        let requests = self.select(&targets).into_iter().map(async |name| {
            let target = TargetKey { namespace: namespace.to_owned(), name: name.to_owned() };
            let job = self.migrations.get(&target);
            let patch = announcement.patch(job, &context.cli.annotation_prefix);
            (name, cluster.patch_target(namespace, name, &patch).await)
        });
        let mut armed = BTreeSet::new();
        for (name, result) in concurrently(requests).await {
            report.notes.push(match result {
                Ok(target) => {
                    armed.extend(self.armed_for(&target));
                    format!("belay announced this upgrade on the ReleaseTarget {namespace}/{name}")
                }
                Err(why) => format!("belay could not announce this upgrade on {name}: {why}"),
            });
        }

        let waits = armed.iter().map(|release| self.wait_for_guard(&announcement, release));
        let _ = timeout(MAX_WAIT, concurrently(waits)).await;
        Ok(())
    }

    fn build(&self) -> Announcement {
        let Self { context, observed, namespace, .. } = *self;
        let newest = observed.newest_record().ok().filter(|_| namespace == observed.namespace);
        let revision = newest.map(|newest| newest.record.revision.saturating_add(1));

        if let Some(revision) = revision
            && context.restores.is_some()
        {
            return Announcement::of_rollback(revision, Timestamp::now());
        }
        if !context.may_roll_back_on_failure() {
            return Announcement::of_upgrade(revision, Timestamp::now());
        }
        let helm_timeout = context.parent.helm().and_then(|helm| helm.timeout);
        Announcement::of_atomic_upgrade(revision, helm_timeout, Timestamp::now())
    }

    /// Names the ReleaseTargets that are armed for the Helm release, or that the operator may arm
    /// at any moment.
    fn select<'t>(&self, targets: &'t [Value]) -> Vec<&'t str> {
        let Observed { workloads, release, .. } = self.observed;
        let of_chart: BTreeSet<_> = workloads
            .iter()
            .filter(|(key, _)| key.namespace == self.namespace)
            .filter_map(|(key, read)| read.as_ref().ok()?.as_ref()?.target_name(&key.name))
            .collect();

        let selected = targets.iter().filter_map(|target| {
            let name = target["metadata"]["name"].as_str()?;
            let is_selected = match self.armed_for(target) {
                Some(armed) => release.as_ref().is_none_or(|release| *release == armed),
                None => of_chart.contains(name),
            };
            is_selected.then_some(name)
        });
        selected.collect()
    }

    fn armed_for(&self, target: &Value) -> Option<String> {
        let key = self.context.cli.annotation_prefix.key(AnnotationKey::Armed);
        armed_for(target["metadata"]["annotations"][key].as_str())
    }

    async fn wait_for_guard(&self, announcement: &Announcement, release: &str) {
        let Ok(driver) = self.context.environment.driver else { return };
        let record = announcement.trial_record(release);
        while self.cluster.guard_refuses(driver, self.namespace, &record).await == Ok(true) {
            #[expect(clippy::disallowed_methods, reason = "the pace of a poll")]
            sleep(POLL_INTERVAL).await;
        }
    }
}
