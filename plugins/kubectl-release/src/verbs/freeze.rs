//! `hold --all` and `resume --all`: set and remove the annotation `hold` on namespaces.

use std::collections::BTreeSet;

use belay_api::{AnnotationPrefix, annotations::AnnotationKey};
use k8s_openapi::api::core::v1::Namespace;
use kube::{
    ResourceExt as _,
    api::{DynamicObject, ListParams, Patch, PatchParams},
};
use serde_json::{Map, json};

use super::{
    change::{print_result, warn_of_outages},
    who,
};
use crate::{
    Cluster, Error, Exit, FIELD_MANAGER, Session,
    cli::change::{ChangeArgs, DryRun},
    read::{
        api::kind_of,
        fleet::{Depth, Fleet, Member, prefix_of},
        snapshot::installed,
    },
};

/// The value of `hold` on a frozen namespace.
const FROZEN: &str = "true";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FreezeAction<'a> {
    Freeze { reason: Option<&'a str> },
    Thaw,
}

/// Freezes or thaws the session's namespace, or all namespaces that have a target. A failure in one
/// namespace does not stop the rest.
pub(super) async fn run(
    action: FreezeAction<'_>,
    all_namespaces: bool,
    change: &ChangeArgs,
    session: &mut Session<'_>,
) -> Result<Exit, Error> {
    let cluster = session.cluster()?;
    let asked = session.global.annotation_prefix.clone();
    let freezes = action != FreezeAction::Thaw;
    let depth = if freezes { Depth::Target } else { Depth::Workload };
    let scope = cluster.scope(all_namespaces);
    let fleet = cluster.fleet(scope, None, depth, asked.as_ref()).await.map_err(installed)?;
    let prefixes = prefixes(&fleet, asked.as_ref());

    let targets = fleet.members.iter().map(|member| &member.target.value);
    let mut namespaces: BTreeSet<_> =
        targets.map(|target| target.namespace().unwrap_or_default()).collect();
    namespaces.extend(scope.map(str::to_owned));
    if all_namespaces && !freezes {
        // A namespace may have lost its last target during the freeze.
        namespaces.extend(frozen_namespaces(&cluster, &prefixes).await);
    }

    let record = match action {
        FreezeAction::Freeze { reason } => {
            Some(who::hold_record(FROZEN, reason, &cluster, session).await)
        }
        FreezeAction::Thaw => {
            let operators =
                cluster.operators_of(fleet.members.iter().filter_map(Member::status)).await;
            warn_of_outages(operators.outages(), session)?;
            None
        }
    };

    let verb = if freezes { "held" } else { "resumed" };
    let mut exit = Exit::Done;
    let mut any_succeeded = false;
    for namespace in &namespaces {
        let result =
            annotate(&cluster, namespace, &prefixes, action, record.as_deref(), change.dry_run)
                .await;
        match result {
            Ok((object, is_changed)) => {
                let outcome = if is_changed { verb } else { "unchanged" };
                print_result(&object, outcome, change, session)?;
                any_succeeded = true;
            }
            Err(error) => {
                for line in error.lines(false) {
                    session.out.note(line)?;
                }
                exit = error.exit();
            }
        }
    }

    if fleet.members.is_empty() {
        session.out.note("No targets found.")?;
    }
    let still_held = held_targets(&fleet, asked.as_ref());
    if !still_held.is_empty() {
        session.out.note(format!("note: these keep their own hold: {}", still_held.join(", ")))?;
    }
    if freezes && any_succeeded {
        let place = match scope {
            Some(namespace) => format!("-n {namespace}"),
            None => "-A".to_owned(),
        };
        session.out.note(format!("hint: kubectl release resume --all {place}"))?;
    }
    Ok(exit)
}

/// Returns each annotation prefix that the targets use, because two operators may read different
/// ones. There is always at least one.
fn prefixes(fleet: &Fleet, asked: Option<&AnnotationPrefix>) -> Vec<AnnotationPrefix> {
    let mut prefixes = Vec::new();
    for member in &fleet.members {
        let prefix = prefix_of(&member.target.value, asked);
        if !prefixes.contains(&prefix) {
            prefixes.push(prefix);
        }
    }
    if prefixes.is_empty() {
        prefixes.push(asked.cloned().unwrap_or_default());
    }
    prefixes
}

/// Returns the targets that have a hold of their own, as `NAMESPACE/NAME`.
fn held_targets(fleet: &Fleet, asked: Option<&AnnotationPrefix>) -> Vec<String> {
    let mut held = Vec::new();
    for member in &fleet.members {
        let target = &member.target.value;
        if member.live().is_some_and(|live| live.is_held(&prefix_of(target, asked))) {
            held.push(format!("{}/{}", target.namespace().unwrap_or_default(), target.name_any()));
        }
    }
    held
}

/// Returns the namespaces that have the annotation `hold`, or none if they cannot be listed.
async fn frozen_namespaces(cluster: &Cluster, prefixes: &[AnnotationPrefix]) -> Vec<String> {
    let listed = cluster.list(&kind_of::<Namespace>(), None, &ListParams::default()).await;
    let is_frozen = |namespace: &DynamicObject| {
        let mut keys = prefixes.iter().map(|prefix| prefix.key(AnnotationKey::Hold));
        keys.any(|key| namespace.annotations().contains_key(&key))
    };
    listed.into_iter().flatten().filter(is_frozen).map(|namespace| namespace.name_any()).collect()
}

/// Sets or removes a namespace's hold. Returns the namespace, and whether it has changed. An
/// existing freeze keeps its record of who set it, unless there is a new reason.
async fn annotate(
    cluster: &Cluster,
    name: &str,
    prefixes: &[AnnotationPrefix],
    action: FreezeAction<'_>,
    record: Option<&str>,
    dry_run: DryRun,
) -> Result<(DynamicObject, bool), Error> {
    let api = cluster.api(&kind_of::<Namespace>(), None);
    let attempt = format!("annotate namespace {name}");
    let before = cluster.within(&attempt, api.get(name)).await?;

    let value = if action == FreezeAction::Thaw { None } else { Some(FROZEN) };
    let mut keys = prefixes.iter().map(|prefix| prefix.key(AnnotationKey::Hold));
    let differs = matches!(action, FreezeAction::Freeze { reason: Some(_) })
        || keys.any(|key| before.annotations().get(&key).map(String::as_str) != value);
    if !differs || dry_run == DryRun::Client {
        return Ok((before, differs));
    }

    let params = PatchParams {
        field_manager: Some(FIELD_MANAGER.to_owned()),
        dry_run: dry_run == DryRun::Server,
        ..PatchParams::default()
    };
    let mut annotations = Map::new();
    for prefix in prefixes {
        annotations.insert(prefix.key(AnnotationKey::Hold), json!(value));
        annotations.insert(prefix.key(AnnotationKey::HeldBy), json!(record));
    }
    let patch = Patch::Merge(json!({ "metadata": { "annotations": annotations } }));
    Ok((cluster.within(&attempt, api.patch(name, &params, &patch)).await?, true))
}
