//! The checks of Helm releases. They work without Belay in the cluster.

use belay_api::{AnnotationPrefix, shell::quote};
use belay_plugin_core::{
    Cluster, Error,
    facts::{
        helm::{
            Record,
            chart::{self, ParsedManifest},
            k3s, record,
        },
        snapshot::NamespacedName,
    },
    read::autoscalers::AutoscalerCache,
};
use futures::{StreamExt as _, stream};

use super::{args::DoctorArgs, targets::CheckedTargets};
use crate::{
    facts::{Check, Finding, Guards, NO_OBJECT, ReportedWorkloads, Upgrade},
    read::helm_release::read_installed_objects,
};

/// How many releases are read concurrently.
const MAX_CONCURRENT_READS: usize = 4;

/// What the checks of all Helm releases share.
pub(super) struct HelmReleaseChecker<'a> {
    cluster: &'a Cluster,
    prefix: &'a AnnotationPrefix,
    /// The admission policies of the chart's `helmGuard`, which may protect an image from Helm.
    guards: &'a Guards,
    autoscalers: AutoscalerCache,
}

impl<'a> HelmReleaseChecker<'a> {
    pub(super) fn new(
        cluster: &'a Cluster,
        prefix: &'a AnnotationPrefix,
        guards: &'a Guards,
    ) -> Self {
        Self { cluster, prefix, guards, autoscalers: AutoscalerCache::default() }
    }

    /// Checks the Helm releases of the selected targets, or all releases if none are selected.
    pub(super) async fn check_selected(
        &self,
        args: &DoctorArgs,
        checked: &CheckedTargets,
    ) -> Vec<Finding> {
        let mut releases = checked.helm_releases.clone();
        if args.name.is_none() && args.selector.is_none() {
            match self.cluster.list_helm_releases(self.cluster.scope(args.all_namespaces)).await {
                Ok(listed) => releases.extend(listed),
                Err(error) => return vec![unknown_forecast(NO_OBJECT.to_owned(), &error)],
            }
        }

        let checks = releases.into_iter().map(|release| async move {
            let NamespacedName { namespace, name } = &release;
            match self.check_release(namespace, name, &checked.workloads).await {
                Ok(findings) => findings,
                Err(error) => vec![unknown_forecast(release.to_string(), &error)],
            }
        });
        stream::iter(checks).buffered(MAX_CONCURRENT_READS).concat().await
    }

    /// Checks one Helm release. It skips what the findings about the `reported` workloads say
    /// already.
    pub(super) async fn check_release(
        &self,
        namespace: &str,
        name: &str,
        reported: &ReportedWorkloads,
    ) -> Result<Vec<Finding>, Error> {
        let secrets = self.cluster.read_helm_records(namespace, name).await?;
        let records = secrets.iter().map(record::decode).collect::<Result<Vec<Record>, _>>();
        let records = records.map_err(|error| {
            Error::other(format!("read a record of the Helm release {name}: {error}"))
        })?;

        // The records are sorted newest first. `helm uninstall --keep-history` leaves them behind.
        let Some(newest) = records.first().filter(|record| record.status != "uninstalled") else {
            let message = format!("Helm release \"{name}\" not found in namespace {namespace}");
            let hint = self.cluster.flags.helm(format!("list -n {}", quote(namespace)));
            return Err(Error::not_found(message).with_hint(hint));
        };

        let ParsedManifest { objects, errors } = chart::parse_manifest(&newest.manifest);
        let previous = records.get(1);
        let newest = &newest.clone().into();
        let upgrade =
            Upgrade::new(newest, previous, self.prefix, reported, self.cluster.flags.clone());
        let installed = read_installed_objects(
            self.cluster,
            &objects,
            namespace,
            upgrade.newest,
            &upgrade.settings,
            &self.autoscalers,
        )
        .await;

        let mut findings = upgrade.findings(&objects, &installed, &errors);
        // Each fix is an upgrade with `belay`, which the next upgrade of k3s would lack.
        if k3s::deploys(&secrets) {
            for finding in &mut findings {
                finding.fix = None;
            }
        }
        for read in &installed {
            // Skip an object that could not be read, or does not exist.
            let Ok(Some(object)) = read else { continue };
            self.guards.add_to_findings(&mut findings, &object.live, self.prefix);
        }
        Ok(findings)
    }
}

fn unknown_forecast(object: String, error: &Error) -> Finding {
    Finding { object, ..Finding::unread(Check::Fields, "forecast for Helm", &error.clone().into()) }
}
