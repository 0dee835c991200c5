//! The checks of Helm releases. They work without Belay in the cluster.

use std::collections::BTreeSet;

use belay_api::{AnnotationPrefix, shell::quote};
use futures::{StreamExt as _, stream};

use super::{args::DoctorArgs, fleet::CheckedTargets};
use crate::{
    Cluster, Error,
    error::Class,
    facts::{
        doctor::{Check, Finding, Guards, Level, Upgrade},
        helm::{chart, record},
    },
    read::helm_release::Autoscalers,
};

/// How many releases are read concurrently.
const CONCURRENCY: usize = 4;

/// Checks the Helm releases of the selected targets, or all releases if none are selected.
pub(super) async fn findings(
    cluster: &Cluster,
    args: &DoctorArgs,
    checked: &CheckedTargets,
    prefix: &AnnotationPrefix,
    guards: &Guards,
) -> Vec<Finding> {
    let unknown = |object: String, error: Error| {
        let message = format!("forecast for Helm: unknown: {}", error.message);
        vec![Finding::new(Check::Fields, Level::Warning, object, message)]
    };

    let mut releases = checked.releases.clone();
    if args.name.is_none() && args.selector.is_none() {
        let namespace = cluster.scope(args.all_namespaces);
        match cluster.helm_releases(namespace).await {
            Ok(listed) => releases.extend(listed),
            Err(error) => return unknown(String::new(), error),
        }
    }

    let autoscalers = &Autoscalers::default();
    let reads = releases.into_iter().map(|(namespace, name)| async move {
        let findings =
            of_release(cluster, &namespace, &name, &checked.workloads, prefix, guards, autoscalers)
                .await;
        findings.unwrap_or_else(|error| unknown(format!("{namespace}/{name}"), error))
    });
    stream::iter(reads).buffered(CONCURRENCY).concat().await
}

/// Checks one Helm release. It skips the followed images of the workloads with the given UIDs,
/// which already have findings.
pub(super) async fn of_release(
    cluster: &Cluster,
    namespace: &str,
    name: &str,
    reported: &BTreeSet<String>,
    prefix: &AnnotationPrefix,
    guards: &Guards,
    autoscalers: &Autoscalers,
) -> Result<Vec<Finding>, Error> {
    let secrets = cluster.helm_records(namespace, name).await?;
    let records = secrets.iter().map(record::read).collect::<Result<Vec<_>, _>>();
    let records = records
        .map_err(|why| Error::other(format!("read a record of the Helm release {name}: {why}")))?;
    let Some(newest) = records.first().filter(|record| record.status != "uninstalled") else {
        let message = format!("Helm release \"{name}\" not found in namespace {namespace}");
        let hint = format!("helm list -n {}", quote(namespace));
        return Err(Error::new(Class::NotFound, message).hint(hint));
    };

    let (objects, unreadable) = chart::objects(&newest.manifest);
    let upgrade = Upgrade::of(newest, records.get(1), prefix, reported);
    let known = (&upgrade.newest, &upgrade.settings);
    let installed = cluster.installed(&objects, namespace, known, autoscalers).await;

    let mut findings = upgrade.findings(&objects, &installed, &unreadable);
    for object in installed.iter().flatten().flatten() {
        guards.amend(&mut findings, &object.live, prefix);
    }
    Ok(findings)
}
