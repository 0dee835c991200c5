//! Finds the followed workloads to which this run of Helm may write an outdated or an accepted
//! image, marks them, and hands them to the [`witness`].

use std::io;

use belay_render_rules::{
    Apply, Decision, Verdict,
    exposure::{Accepted, Exposure, Stale},
    kept::Following,
};
use jiff::Timestamp;

use crate::{
    cluster::{ObjectKey, concurrently},
    helm::Invocation,
    program::{
        Context,
        decide::Decisions,
        images::{ContainerIndex, Images},
        witness,
    },
    scan::Manifest,
};

/// Returns a warning for each workload that needs a mark and cannot get one.
pub(super) fn mark(context: &Context, manifest: &Manifest<'_>, decided: &Decisions) -> Vec<String> {
    let Decisions { observed, settings, followed, .. } = decided;
    let helm = context.parent.helm();
    let Some((cluster, runtime)) = &observed.connection else { return Vec::new() };
    if !context.is_deploying() || helm.is_some_and(Invocation::is_dry_run) {
        return Vec::new();
    }
    let helm_id = helm.and_then(|helm| helm.process_id);
    // Without force, server-side apply stops at a conflict with the operator.
    let overwrites = settings.apply != Apply::ServerSide || settings.force_conflicts;
    let images = Images { context, manifest, observed, followed };
    let mut exposed = witness::Exposed::new();
    let mut edits = Vec::new();
    for pod in decided.images.chunk_by(|(one, _), (next, _)| one.0 == next.0) {
        let Some((first, _)) = pod.first() else { continue };
        let target = images.at(*first).0;
        let Some((key, found)) = observed.key(target).zip(observed.found(target)) else { continue };
        let mut stale = Vec::new();
        let mut accepted = Vec::new();
        for (at, verdict) in pod.iter().filter(|(at, _)| images.following(*at) != Following::No) {
            // With `--accept-image` the operator has let go of the image.
            if !(overwrites || (verdict.is_accepted && settings.accept_image)) {
                continue;
            }
            if verdict.is_accepted {
                accepted.extend(accepted_image(images, *at));
            }
            if helm_id.is_some() {
                stale.extend(stale_images(images, *at, verdict));
            }
        }
        if stale.is_empty() && accepted.is_empty() {
            continue;
        }
        let sight = found.sight();
        let mut exposure = Exposure::new(stale, accepted, sight.release);
        if let Some(edit) = exposure.while_helm_runs(&sight, Timestamp::now()) {
            edits.push((key.clone(), edit, exposure.has_accepted()));
        }
        exposed.push((key, exposure));
    }
    if exposed.is_empty() {
        return Vec::new();
    }
    let witness =
        helm_id.map_or_else(|| Err(io::Error::other("no Helm is visible")), witness::start);
    // An accepted image needs its mark even if nobody can end it. Any other mark would then take a
    // person's rollback for an accident.
    let writes = edits.iter().map(async |(key, edit, has_accepted)| match &witness {
        Err(error) if !has_accepted => Some(unmarked(key, error)),
        _ => {
            let written = cluster.mark(key, &context.cli.annotation_prefix, edit).await;
            written.err().map(|error| unmarked(key, &error))
        }
    });
    let warnings = runtime.block_on(concurrently(writes));
    match witness.map(|witness| witness.send(&exposed)) {
        Ok(Err(error)) => edits.iter().map(|(key, ..)| unmarked(key, &error)).collect(),
        _ => warnings.into_iter().flatten().collect(),
    }
}

/// The image that Helm's automatic rollback would give a container.
fn restored(images: Images<'_>, at: ContainerIndex) -> Option<&str> {
    let Images { context, observed, .. } = images;
    let (target, container) = images.at(at);
    context.parent.helm().filter(|helm| helm.rollback_on_failure)?;
    let previous = observed.previous(context, &observed.named(target)).ok()?;
    previous.stored(&target.kind.image_path(&container.full_name())).as_str()
}

fn accepted_image(images: Images<'_>, at: ContainerIndex) -> Option<Accepted> {
    let image = images.at(at).1.image.as_deref()?.trim().to_owned();
    Some(Accepted { image, earlier: restored(images, at).map(str::to_owned) })
}

/// The images that Helm may write to a followed container without anybody asking for them.
fn stale_images(images: Images<'_>, at: ContainerIndex, verdict: &Verdict) -> Vec<Stale> {
    let (target, container) = images.at(at);
    let name = container.full_name();
    let Some(live) = images.observed.found(target).and_then(|found| found.image(&name)) else {
        return Vec::new();
    };
    let restored = restored(images, at);
    let candidates = match &verdict.decision {
        Decision::Strip { .. } => [None, restored],
        decision if decision.image().or(container.image.as_deref()) == Some(live) => {
            [Some(live), restored]
        }
        // If the upgrade changes the image on purpose, its rollback is right to change it back,
        // but no further.
        _ if verdict.is_accepted => [None, restored.filter(|image| *image != live)],
        _ => [None, None],
    };
    let stale = |image: &str| Stale {
        container: name.clone(),
        image: image.to_owned(),
        was_live: image == live,
    };
    candidates.into_iter().flatten().map(stale).collect()
}

fn unmarked(workload: &ObjectKey, error: &dyn std::error::Error) -> String {
    format!(
        "mark {workload} for the operator: {error}. If Helm rolls this upgrade back, an outdated \
         image returns and may stay: upgrade without --atomic (--rollback-on-failure), or install \
         Belay's chart with helmGuard=keep"
    )
}
