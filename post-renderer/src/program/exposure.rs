//! Finds the followed workloads to which this run of Helm may write an outdated image, marks them,
//! and hands them to the [`witness`].

use std::io::Write as _;

use belay_api::annotations::AnnotationKey;
use belay_render_rules::{
    Apply, Decision,
    exposure::{Exposure, Stale},
};
use belay_workload::may_be_followed;
use jiff::Timestamp;

use crate::{
    cluster::{ObjectKey, concurrently},
    program::{Context, decide::Decisions, images::ContainerIndex, witness},
    scan::Manifest,
};

/// Returns a warning for each workload that needs a mark and cannot get one.
pub(super) fn mark(context: &Context, manifest: &Manifest<'_>, decided: &Decisions) -> Vec<String> {
    let Decisions { observed, settings, .. } = decided;
    let helm = context.parent.helm().filter(|helm| context.is_deploying() && !helm.is_dry_run());
    let Some(helm_id) = helm.and_then(|helm| helm.process_id) else { return Vec::new() };
    let Some((cluster, runtime)) = &observed.connection else { return Vec::new() };
    // Such a Helm stops at a conflict with the operator.
    if settings.apply == Apply::ServerSide && !settings.force_conflicts {
        return Vec::new();
    }
    let mut exposed = witness::Exposed::new();
    let mut edits = Vec::new();
    for (index, target) in manifest.targets.iter().enumerate() {
        let Some((key, found)) = observed.key(target).zip(observed.found(target)) else { continue };
        let verdicts = decided.images.iter().filter(|((of, _), _)| *of == index);
        let stale: Vec<_> = verdicts
            .filter_map(|(at, verdict)| stale(context, manifest, decided, *at, &verdict.decision))
            .flatten()
            .collect();
        if stale.is_empty() {
            continue;
        }
        let sight = found.sight();
        let mut exposure = Exposure::new(stale, sight.release);
        if let Some(edit) = exposure.while_helm_runs(&sight, Timestamp::now()) {
            edits.push((key.clone(), edit));
        }
        exposed.push((key, exposure));
    }
    if exposed.is_empty() {
        return Vec::new();
    }
    let mut witness = match witness::start(helm_id) {
        Ok(witness) => witness,
        Err(error) => return edits.iter().map(|(key, _)| unmarked(key, &error)).collect(),
    };
    let writes = edits.iter().map(async |(key, edit)| {
        let written = cluster.mark(key, &context.cli.annotation_prefix, edit).await;
        written.err().map(|error| unmarked(key, &error))
    });
    let warnings = runtime.block_on(concurrently(writes));
    match witness.write_all(serde_json::json!(exposed).to_string().as_bytes()) {
        Ok(()) => warnings.into_iter().flatten().collect(),
        Err(error) => edits.iter().map(|(key, _)| unmarked(key, &error)).collect(),
    }
}

/// The images that Helm may write to a followed container without anybody asking for them.
fn stale(
    context: &Context,
    manifest: &Manifest<'_>,
    Decisions { observed, .. }: &Decisions,
    (target, container): ContainerIndex,
    decision: &Decision,
) -> Option<Vec<Stale>> {
    let target = &manifest.targets[target];
    let container = &target.containers[container];
    let name = container.full_name();
    let upcoming = |key| observed.upcoming(context, target, key);
    let live = observed.found(target)?.image(&name)?;
    // If the upgrade changes the image on purpose, its rollback is right to change it back.
    if target.hook
        || decision.image().or(container.image.as_deref()) != Some(live)
        || upcoming(AnnotationKey::Repo).is_none()
        || !may_be_followed(upcoming(AnnotationKey::Container), &name)
    {
        return None;
    }
    let mut images = Vec::new();
    if !matches!(decision, Decision::Strip { .. }) {
        images.push(live);
    }
    if context.parent.helm()?.rollback_on_failure
        && let Ok(previous) = observed.previous(context, &observed.named(target))
    {
        images.extend(previous.stored(&target.kind.image_path(&name)).as_str());
    }
    let stale = |image: &str| Stale {
        container: name.clone(),
        image: image.to_owned(),
        was_live: image == live,
    };
    Some(images.into_iter().map(stale).collect())
}

fn unmarked(workload: &ObjectKey, error: &dyn std::error::Error) -> String {
    format!(
        "mark {workload} for the operator: {error}. If Helm rolls this upgrade back, an outdated \
         image returns and may stay: upgrade without --atomic (--rollback-on-failure), or install \
         Belay's chart with helmGuard=keep"
    )
}
