//! `hold --all` and `resume --all`: set and remove the annotation `hold` on namespaces.

use std::collections::BTreeSet;

use belay_api::annotations::AnnotationKey;
use k8s_openapi::api::core::v1::Namespace;
use kube::{
    ResourceExt as _,
    api::{DynamicObject, ListParams, Patch, PatchParams},
};
use serde_json::{Value, json};

use super::change::print_result;
use crate::{
    Cluster, Error, Exit, FIELD_MANAGER, Session,
    cli::change::{ChangeArgs, DryRun},
    read::{
        api::kind_of,
        fleet::{Depth, prefix_of},
        snapshot::installed,
    },
};

/// Freezes or thaws the session's namespace, or all that have a target. A failure does not stop the rest.
pub(super) async fn run(
    freezes: bool,
    all_namespaces: bool,
    change: &ChangeArgs,
    session: &mut Session<'_>,
) -> Result<Exit, Error> {
    let (cluster, asked) = (session.cluster()?, session.global.annotation_prefix.clone());
    let depth = if freezes { Depth::Target } else { Depth::Workload };
    let scope = cluster.scope(all_namespaces);
    let fleet = cluster.fleet(scope, None, depth, asked.as_ref()).await.map_err(installed)?;
    // Two operators may read different prefixes.
    let (mut namespaces, mut keys, mut still_held) = (BTreeSet::new(), BTreeSet::new(), Vec::new());
    for member in &fleet.members {
        let target = &member.target.value;
        let (namespace, prefix) =
            (target.namespace().unwrap_or_default(), prefix_of(target, asked.as_ref()));
        if member.live().is_some_and(|live| live.is_held(&prefix)) {
            still_held.push(format!("{namespace}/{}", target.name_any()));
        }
        namespaces.insert(namespace);
        keys.insert(prefix.key(AnnotationKey::Hold));
    }
    if keys.is_empty() {
        keys.insert(asked.unwrap_or_default().key(AnnotationKey::Hold));
    }
    namespaces.extend(scope.map(str::to_owned));
    if all_namespaces && !freezes {
        // A namespace may have lost its last target during the freeze.
        let all = cluster.list(&kind_of::<Namespace>(), None, &ListParams::default()).await;
        let is_frozen =
            |one: &DynamicObject| keys.iter().any(|key| one.annotations().contains_key(key));
        namespaces.extend(all.into_iter().flatten().filter(is_frozen).map(|one| one.name_any()));
    }
    let (mut exit, mut is_done) = (Exit::Done, false);
    for namespace in &namespaces {
        match annotate(&cluster, namespace, &keys, freezes.then_some("true"), change.dry_run).await
        {
            Ok((object, is_changed)) => {
                let verb = if freezes { "held" } else { "resumed" };
                print_result(
                    &object,
                    if is_changed { verb } else { "unchanged" },
                    change,
                    session,
                )?;
                is_done = true;
            }
            Err(error) => {
                error.lines(false).into_iter().try_for_each(|line| session.out.note(line))?;
                exit = error.exit();
            }
        }
    }
    if fleet.members.is_empty() {
        session.out.note("No targets found.")?;
    }
    if !still_held.is_empty() {
        session.out.note(format!("note: these keep their own hold: {}", still_held.join(", ")))?;
    }
    if freezes && is_done {
        let place = scope.map_or("-A".to_owned(), |namespace| format!("-n {namespace}"));
        session.out.note(format!("hint: kubectl release resume --all {place}"))?;
    }
    Ok(exit)
}

/// Also returns whether the namespace had another value.
async fn annotate(
    cluster: &Cluster,
    name: &str,
    keys: &BTreeSet<String>,
    value: Option<&str>,
    dry_run: DryRun,
) -> Result<(DynamicObject, bool), Error> {
    let (api, attempt) =
        (cluster.api(&kind_of::<Namespace>(), None), format!("annotate namespace {name}"));
    let before = cluster.within(&attempt, api.get(name)).await?;
    let differs = keys.iter().any(|key| before.annotations().get(key).map(String::as_str) != value);
    if !differs || dry_run == DryRun::Client {
        return Ok((before, differs));
    }
    let params = PatchParams {
        field_manager: Some(FIELD_MANAGER.to_owned()),
        dry_run: dry_run == DryRun::Server,
        ..PatchParams::default()
    };
    let annotations: Value = keys.iter().map(|key| (key, value)).collect();
    let patch = Patch::Merge(json!({ "metadata": { "annotations": annotations } }));
    Ok((cluster.within(&attempt, api.patch(name, &params, &patch)).await?, true))
}
