//! Finds the range that keeps blocked versions out of a rebuilt cluster, which has no blocks.

use belay_api::{AnnotationPrefix, annotations::AnnotationKey, target::TargetStatus};
use belay_engine::version::{Range, Version};

use crate::facts::live::LiveWorkload;

/// Returns the advice, unless the range already excludes every block above the `written` tag.
pub(super) fn advise_range(
    workload: &LiveWorkload,
    prefix: &AnnotationPrefix,
    status: &TargetStatus,
    written: &str,
) -> Option<String> {
    let pattern = workload.tag_pattern(prefix);
    let version = |tag: &str| Version::find(pattern.version_of(tag).unwrap_or(tag));
    let written = version(written)?;
    let range = workload.annotation(prefix, AnnotationKey::Range).unwrap_or("*");
    let mut range: Range = range.parse().ok()?;

    let mut tags = Vec::new();
    for block in status.blocked.iter().filter(|block| block.until.is_none()) {
        let Some(highest) = version(&block.from) else { continue };
        if highest > written && range.contains(&highest) {
            range = range.without(block.to.as_deref().and_then(version).as_ref(), &highest);
            tags.push(block.from.as_str());
        }
    }
    if tags.is_empty() {
        return None;
    }

    Some(format!(
        "a rebuilt cluster could deploy the blocked {} again. To prevent that, set {}: \"{range}\"",
        tags.join(" and "),
        prefix.key(AnnotationKey::Range),
    ))
}
