//! Finds the workloads that are set up together.
//!
//! If Belay followed only one workload of an application, it would leave the others on the old
//! version. So the steps are for all workloads of a Helm release that run the same image and tag.

use belay_api::annotations::AnnotationKey;
use belay_engine::workload::WorkloadKind;

use super::{ImageUse, Support};

/// The workloads that one list of steps is for.
#[derive(Debug)]
pub struct Members<'a> {
    /// The named workload comes first. Either Belay follows all of them already, or none.
    pub all: Vec<&'a ImageUse>,
    /// If it follows them, the workloads that belong with them and that it does not follow.
    pub left_behind: Vec<&'a ImageUse>,
}

impl<'a> Members<'a> {
    /// `others` are the images of all other workloads.
    pub fn find(used: &'a ImageUse, others: &'a [ImageUse]) -> Self {
        let mut twins: Vec<_> = others
            .iter()
            .filter(|other| used.is_in_release_with(other) && used.has_tag_of(other))
            .filter(|other| can_join(used, other) && !is_migration(other, used, others))
            .collect();
        twins.dedup_by_key(|twin| twin.workload());

        // No group is ever overwritten.
        let group = [used].iter().chain(&twins).find_map(|member| member.group());
        twins.retain(|twin| twin.group().is_none() || twin.group() == group);

        let (followed, unfollowed): (Vec<_>, Vec<_>) =
            twins.into_iter().partition(|twin| twin.support == Support::Followed);
        if used.support == Support::Followed {
            Self { all: [vec![used], followed].concat(), left_behind: unfollowed }
        } else {
            Self { all: [vec![used], unfollowed].concat(), left_behind: Vec::new() }
        }
    }
}

/// Whoever has given a workload a source for another image, or another source, has decided on it.
fn can_join(used: &ImageUse, other: &ImageUse) -> bool {
    let source = other.setup.setting(AnnotationKey::Repo);
    let own_source = used.setup.setting(AnnotationKey::Repo);
    match other.support {
        Support::Impossible(_) => false,
        Support::Possible | Support::Manual | Support::NeedsOtherTag => source.is_none(),
        Support::NeedsGroup | Support::Observed | Support::Followed => {
            source.zip(own_source).is_none_or(|(source, own)| source == own)
        }
    }
}

/// The template of a migration never runs by itself.
fn is_migration(candidate: &ImageUse, used: &ImageUse, others: &[ImageUse]) -> bool {
    let mut neighbours = others.iter().chain([used]);
    candidate.kind == WorkloadKind::CronJob
        && neighbours.any(|other| {
            other.namespace == candidate.namespace
                && other.setup.setting(AnnotationKey::Before) == Some(&candidate.name)
        })
}
