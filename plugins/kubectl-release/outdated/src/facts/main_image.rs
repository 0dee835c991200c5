//! Chooses the image that the steps are for, if a workload or a Helm release has several.

use std::{cmp::Reverse, collections::BTreeMap};

use belay_engine::workload::WorkloadKind;

use super::{ImageUse, Support};

/// Of one workload's images, the one that Belay follows, or else the first.
pub(crate) fn main_image(uses: &[ImageUse]) -> Option<&ImageUse> {
    uses.iter().find(|used| used.support.is_set_up()).or(uses.first())
}

/// The application of a Helm release, and not its database: the image that Belay follows, or else
/// the one that is named like the release, or else the one that most workloads run.
pub(crate) fn main_image_of_release(uses: &[ImageUse]) -> Option<&ImageUse> {
    let candidates: Vec<_> =
        uses.chunk_by(ImageUse::is_same_workload).filter_map(main_image).collect();
    let mut counts = BTreeMap::<_, usize>::new();
    for used in &candidates {
        *counts.entry(used.image.as_str()).or_default() += 1;
    }

    candidates.into_iter().min_by_key(|used| {
        let path = used.question.as_ref().map(|question| question.image.repository().path());
        let short_name = path.and_then(|path| path.rsplit('/').next());
        Reverse((
            !matches!(used.support, Support::Impossible(_)),
            used.support.is_set_up(),
            short_name == used.setup.helm_release.as_deref(),
            counts.get(used.image.as_str()).copied(),
            used.kind == WorkloadKind::Deployment,
            used.kind != WorkloadKind::CronJob,
        ))
    })
}
