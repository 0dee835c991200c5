//! What would outlast Belay outside the workloads: freezes, and the chart's admission policies.

use belay_api::AnnotationPrefix;
use kube::{
    ResourceExt as _,
    api::{ApiResource, GroupVersionKind, ListParams},
};

use crate::{
    Cluster, Error, ErrorClass, Exit, Session,
    cli::change::ChangeArgs,
    facts::snapshot::NOT_SERVED,
    print::plan::{Row, row},
    verbs::{
        change::{print_error, print_result},
        freeze::{end_freeze, list_frozen_namespaces},
        target::Target,
    },
};

const POLICY_KINDS: [&str; 2] = ["ValidatingAdmissionPolicy", "MutatingAdmissionPolicy"];

/// The versions in which a cluster may serve them.
const POLICY_VERSIONS: [&str; 3] = ["v1", "v1beta1", "v1alpha1"];

/// The frozen namespaces. No uninstall ends a freeze, so it would hold the next installation.
#[derive(Default)]
pub(super) struct Freezes {
    namespaces: Vec<String>,
    prefixes: Vec<AnnotationPrefix>,
}

impl Freezes {
    pub(super) async fn read(
        targets: &[Target],
        cluster: &Cluster,
        session: &mut Session<'_>,
    ) -> Result<Self, Error> {
        let mut prefixes = vec![session.global.annotation_prefix.clone().unwrap_or_default()];
        for Target { prefix, .. } in targets {
            if !prefixes.contains(prefix) {
                prefixes.push(prefix.clone());
            }
        }

        match list_frozen_namespaces(cluster, &prefixes).await {
            Ok(namespaces) => Ok(Self { namespaces, prefixes }),
            Err(error) => {
                session.out.print_note(format!(
                    "warning: a namespace may stay frozen: {}",
                    error.message
                ))?;
                Ok(Self::default())
            }
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.namespaces.is_empty()
    }

    pub(super) fn row(&self) -> Option<Row> {
        if self.is_empty() {
            return None;
        }
        Some(row("ends", format!("the freeze of {}", self.namespaces.join(", "))))
    }

    pub(super) async fn end(
        &self,
        cluster: &Cluster,
        change: &ChangeArgs,
        session: &mut Session<'_>,
    ) -> Result<Exit, Error> {
        let mut exit = Exit::Done;
        for name in &self.namespaces {
            match end_freeze(cluster, name, &self.prefixes, change.dry_run).await {
                Ok(namespace) => print_result(&namespace, "resumed", change, session)?,
                Err(error) => exit = print_error(&error, session)?,
            }
        }
        Ok(exit)
    }
}

/// If Belay's CRDs are gone, adds the admission policies that are left to the error. Deleting
/// Belay's namespace does not remove those, and the guard among them goes on refusing upgrades.
pub(super) async fn name_policies(error: Error, cluster: &Cluster) -> Error {
    if error.class != ErrorClass::NotFound {
        return error;
    }
    let selector = None;
    let error = match cluster.list_targets(Some(&cluster.namespace), selector).await {
        Err(error) if error.has_reason(NOT_SERVED) => cluster.explain_not_installed(error),
        _ => return error,
    };

    let objects = match list_policies(cluster).await {
        Ok(objects) if objects.is_empty() => return error,
        Ok(objects) => objects,
        Err(why) => {
            return error
                .with_cause(format!("its admission policies may be left: {}", why.message));
        }
    };
    let delete = cluster.flags.kubectl(format!("delete {}", objects.join(" ")));
    error
        .with_cause("its admission policies are left, and may go on refusing upgrades")
        .with_hint(format!("to do without Belay, delete them: {delete}"))
        .with_hint(
            "then give each chart the image that runs, and pass --force-conflicts to Helm 4 once",
        )
}

/// Lists the chart's policies and their bindings, as `KIND/NAME`.
async fn list_policies(cluster: &Cluster) -> Result<Vec<String>, Error> {
    let params = ListParams::default().labels("app.kubernetes.io/part-of=belay");
    let kinds = POLICY_KINDS.iter().flat_map(|kind| [format!("{kind}Binding"), (*kind).to_owned()]);
    let kinds: Vec<_> = kinds.collect();

    let mut objects = Vec::new();
    for kind in kinds {
        for version in POLICY_VERSIONS {
            let gvk = GroupVersionKind::gvk("admissionregistration.k8s.io", version, &kind);
            let listed = match cluster.list(&ApiResource::from_gvk(&gvk), None, &params).await {
                Err(error) if error.has_reason(NOT_SERVED) => continue,
                listed => listed?,
            };

            let kind = kind.to_lowercase();
            objects.extend(listed.iter().map(|object| format!("{kind}/{}", object.name_any())));
            break;
        }
    }
    Ok(objects)
}
