//! Compares the versions of two images.
//!
//! The operator adds a digest to the tag that it deploys, so `web:1.4` in the chart and
//! `web:1.4@sha256:…` in the cluster are the same version. And many tags, such as commits, have
//! no order at all.

use std::cmp::Ordering;

use belay_workload::version::Version;

use crate::{parse_image, tag_of};

/// Compares the versions of two images. Returns `None` if they are equal or have no order, as with
/// commits, branches and digests.
pub fn compare(left: &str, right: &str) -> Option<Ordering> {
    let left = version_of(left)?;
    let right = version_of(right)?;
    // The product is the name before the version: `cli` in `cli-v3.0.0`.
    if left.product() != right.product() {
        return None;
    }

    match left.cmp(&right) {
        Ordering::Equal => None,
        order => Some(order),
    }
}

/// Whether `image` is known to have a higher version than `other`.
pub fn is_higher(image: &str, other: &str) -> bool {
    compare(image, other) == Some(Ordering::Greater)
}

/// Parses the version in an image's tag, where `_` stands for the `+` before build metadata.
pub(crate) fn version_of(image: &str) -> Option<Version> {
    let tag = tag_of(image)?;
    let version = Version::parse(&tag.replacen('_', "+", 1)).or_else(|| Version::find(&tag))?;
    if version.may_be_commit() { None } else { Some(version) }
}

/// Whether `live` is the chart's bare tag with a digest.
pub(crate) fn is_pinned(chart: &str, live: &str) -> bool {
    let Some(chart) = parse_image(chart) else { return false };
    let Some(live) = parse_image(live) else { return false };
    chart.digest().is_none()
        && live.digest().is_some()
        && live.tag() == Some(chart.tag().unwrap_or("latest"))
}

/// Whether two images are the same, but for a digest that only one of them has.
pub fn is_same_version(left: &str, right: &str) -> bool {
    left == right || is_pinned(left, right) || is_pinned(right, left)
}

/// Shortens an image for a message that compares it with `other`. The digest is left out if the
/// tags already tell the two apart.
pub(crate) fn without_needless_digest<'i>(image: &'i str, other: &str) -> &'i str {
    let tag = tag_of(image);
    if tag.is_none() || tag == tag_of(other) {
        return image;
    }
    image.split_once('@').map_or(image, |(name, _)| name)
}
