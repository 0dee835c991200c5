//! Keeps a preview close to the revision with which helm-diff compares it.
//!
//! A preview does not show all flags of its upgrade, so it may strip what the newest revision has.
//! helm-diff would show that field as removed, and its three-way patch would delete it. So a
//! preview strips only what that revision lacks, and otherwise writes the live value.

use std::mem;

use belay_ownership::FieldPath;
use belay_render_rules::{
    FieldDecision, FieldVerdict, ImageDecision, ImageVerdict, Mode, history::PreviousObject,
    is_secret,
};

use super::PodVerdicts;
use crate::program::read::Run;

const REASON: &str = "a preview keeps what the newest revision has";

pub(super) fn preserve_stored_images(run: &Run<'_>, pods: &mut [PodVerdicts<'_>]) {
    for pod in pods {
        let workload = pod.workload;
        for (container, verdict) in pod.containers_mut() {
            let path = workload.scanned.kind.image_path(&container.full_name());
            if let ImageDecision::Strip { image } = &verdict.decision
                && find_stored(run, &workload.revisions, &path).is_some()
            {
                let decision = ImageDecision::Preserve { image: image.clone() };
                let preserved = ImageVerdict::new(&workload.question(container), decision, REASON);
                *verdict = ImageVerdict { warnings: mem::take(&mut verdict.warnings), ..preserved };
            }
        }
    }
}

/// `revisions` are the earlier states of the field's object, which is of this `kind`.
pub(super) fn preserve_stored_field(
    run: &Run<'_>,
    kind: &str,
    revisions: &[PreviousObject<'_>],
    mut verdict: FieldVerdict,
) -> FieldVerdict {
    // Previews end up in the logs of pipelines, so they must not get a Secret's live values.
    if verdict.decision != FieldDecision::Strip || is_secret(kind) {
        return verdict;
    }
    let Some(newest) = find_stored(run, revisions, &verdict.path) else { return verdict };

    // An upgrade that leaves the chart's value in place writes no comment on it.
    if verdict.chart == verdict.live && !newest.chart_values().contains_key(&verdict.path) {
        verdict.chart_value = None;
    }
    let reason = format!("{}; {REASON}", verdict.reason);
    FieldVerdict { decision: FieldDecision::Preserve, reason, ..verdict }
}

/// The object in the newest revision, if this run is a preview and that revision has the field.
/// helm-diff compares with the newest revision even if it has failed.
fn find_stored<'h>(
    run: &Run<'_>,
    revisions: &[PreviousObject<'h>],
    path: &FieldPath,
) -> Option<PreviousObject<'h>> {
    if !run.context.is_preview() || run.settings.mode != Mode::Auto {
        return None;
    }

    let newest = run.observed.newest_record().ok()?.record.revision;
    let object = revisions.iter().copied().find(|object| object.record().revision == newest)?;
    if object.stored(path).is_null() { None } else { Some(object) }
}
