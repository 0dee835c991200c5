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
        fleet::{Depth, Member, prefix_of},
        snapshot::installed,
    },
};

/// The value of `hold` on a frozen namespace.
const FROZEN: &str = "true";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Action<'a> {
    Freeze { reason: Option<&'a str> },
    Thaw,
}

/// Freezes or thaws the session's namespace, or all that have a target. A failure does not stop the rest.
pub(super) async fn run(
    action: Action<'_>,
    all_namespaces: bool,
    change: &ChangeArgs,
    session: &mut Session<'_>,
) -> Result<Exit, Error> {
    let (cluster, asked) = (session.cluster()?, session.global.annotation_prefix.clone());
    let freezes = action != Action::Thaw;
    let depth = if freezes { Depth::Target } else { Depth::Workload };
    let scope = cluster.scope(all_namespaces);
    let fleet = cluster.fleet(scope, None, depth, asked.as_ref()).await.map_err(installed)?;
    let mut namespaces = BTreeSet::new();
    let mut still_held = Vec::new();
    // Two operators may read different prefixes.
    let mut prefixes = Vec::new();
    for member in &fleet.members {
        let target = &member.target.value;
        let (namespace, prefix) =
            (target.namespace().unwrap_or_default(), prefix_of(target, asked.as_ref()));
        if member.live().is_some_and(|live| live.is_held(&prefix)) {
            still_held.push(format!("{namespace}/{}", target.name_any()));
        }
        namespaces.insert(namespace);
        if !prefixes.contains(&prefix) {
            prefixes.push(prefix);
        }
    }
    if prefixes.is_empty() {
        prefixes.push(asked.unwrap_or_default());
    }
    namespaces.extend(scope.map(str::to_owned));
    if all_namespaces && !freezes {
        // A namespace may have lost its last target during the freeze.
        let all = cluster.list(&kind_of::<Namespace>(), None, &ListParams::default()).await;
        let is_frozen = |namespace: &DynamicObject| {
            let mut keys = prefixes.iter().map(|prefix| prefix.key(AnnotationKey::Hold));
            keys.any(|key| namespace.annotations().contains_key(&key))
        };
        namespaces.extend(all.into_iter().flatten().filter(is_frozen).map(|one| one.name_any()));
    }
    let record = match action {
        Action::Freeze { reason } => {
            Some(who::hold_record(FROZEN, reason, &cluster, session).await)
        }
        Action::Thaw => {
            let operators =
                cluster.operators_of(fleet.members.iter().filter_map(Member::status)).await;
            warn_of_outages(operators.outages(), session)?;
            None
        }
    };
    let (mut exit, mut is_done) = (Exit::Done, false);
    for namespace in &namespaces {
        match annotate(&cluster, namespace, &prefixes, action, record.as_deref(), change.dry_run)
            .await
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

/// Also returns whether that changes anything. An existing freeze keeps its record, unless there is
/// a new reason.
async fn annotate(
    cluster: &Cluster,
    name: &str,
    prefixes: &[AnnotationPrefix],
    action: Action<'_>,
    record: Option<&str>,
    dry_run: DryRun,
) -> Result<(DynamicObject, bool), Error> {
    let (api, attempt) =
        (cluster.api(&kind_of::<Namespace>(), None), format!("annotate namespace {name}"));
    let before = cluster.within(&attempt, api.get(name)).await?;
    let value = (action != Action::Thaw).then_some(FROZEN);
    let mut keys = prefixes.iter().map(|prefix| prefix.key(AnnotationKey::Hold));
    let differs = matches!(action, Action::Freeze { reason: Some(_) })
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
