//! Puts the consequences of a rollback into words.

use belay_api::{AnnotationPrefix, Release, release::Verdict};
use belay_engine::history::{self, images, last_activation};
use jiff::Timestamp;

use super::preview::ImageChange;
use crate::facts::{
    age,
    history::{HistoryEntry, image_tag},
    live::{LiveContainer, LiveWorkload},
};

/// Describes the Release to roll back to, such as `1.9.1, which last ran for 3d and was healthy`.
pub(super) fn describe_destination(
    release: &Release,
    live: &LiveWorkload,
    now: Timestamp,
) -> String {
    let entry = HistoryEntry::without_rollbacks(release);
    let version = entry.with_label(&entry.tag);
    let Some(last) = last_activation(release) else {
        return format!("{version}, which has never run here");
    };

    let end = last.end_time.as_ref().map_or(now, |time| time.0);
    let duration = age::format_between(last.start_time.0, end);
    // A CronJob's verdict does not come from a pod.
    if !live.has_replicas() && history::verdict(last) == Some(Verdict::Healthy) {
        return format!("{version}, which was last in place for {duration}");
    }

    let outcome = match history::verdict(last) {
        Some(Verdict::Healthy) => "was healthy",
        Some(Verdict::Failed) => "failed",
        _ => "was not judged",
    };
    let has_worked_before = history::is_proven(release) && !history::is_healthy(release);
    let before = if has_worked_before { ", but has worked before" } else { "" };
    format!("{version}, which last ran for {duration} and {outcome}{before}")
}

/// Lists each container's image after the rollback. A container that the Release does not name gets
/// the Release's first image.
pub(super) fn image_changes(containers: &[&LiveContainer], to: &Release) -> Vec<ImageChange> {
    let images = images(to);
    let Some(first) = images.first() else { return Vec::new() };

    let changes = containers.iter().map(|container| {
        let name = container.name.to_string();
        let image = images.iter().find(|image| image.container == name).unwrap_or(first);
        ImageChange { container: name, to: image.asked.clone() }
    });
    changes.collect()
}

/// Says what a rollback blocks, if it blocks the version that it leaves.
pub(super) fn describe_block(
    live: &LiveWorkload,
    prefix: &AnnotationPrefix,
    from: &Release,
) -> String {
    let rank = live.order([from], prefix).rank(history::tag(from), None);
    let skipped =
        if rank.has_no_order() { "" } else { ", or any existing release between the two" };
    format!("Belay will not deploy {} again{skipped}.", image_tag(from))
}
