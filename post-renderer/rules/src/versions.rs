//! Compares the versions of two images.
//!
//! The operator adds a digest to the tag that it deploys, so `web:1.4` in the chart and
//! `web:1.4@sha256:…` in the cluster are the same version. And many tags, such as commits, have
//! no order at all.

use std::cmp::Ordering;

use belay_workload::{order::Order, version::Rank};

use crate::{parse_image, tag_of};

/// Compares the versions of two images. Returns `None` if they are equal or have no order, as with
/// commits, branches and digests.
pub fn compare(order: &Order, left: &str, right: &str) -> Option<Ordering> {
    rank(order, left).compare(&rank(order, right)).filter(|ordering| ordering.is_ne())
}

/// Whether `image` is known to have a higher version than `other`.
pub fn is_higher(order: &Order, image: &str, other: &str) -> bool {
    compare(order, image, other) == Some(Ordering::Greater)
}

pub(crate) fn rank(order: &Order, image: &str) -> Rank {
    order.rank_of_image(&tag_of(image).unwrap_or_default())
}

/// Whether an image's own tag has a version, unlike `main`.
pub(crate) fn has_version(image: &str) -> bool {
    rank(&Order::default(), image).version.is_some()
}

/// Whether `live` is the chart's image, or a mirror's copy of it, with a digest added.
pub(crate) fn is_pinned(chart: &str, live: &str) -> bool {
    let Some(wanted) = parse_image(chart) else { return false };
    let Some(running) = parse_image(live) else { return false };
    has_pinned_tag(chart, live)
        && wanted.repository().is_mirror_ignoring_prefix(running.repository())
}

/// Whether `live` has the chart's bare tag with a digest, in whichever repository.
pub(crate) fn has_pinned_tag(chart: &str, live: &str) -> bool {
    let Some(chart) = parse_image(chart) else { return false };
    let Some(live) = parse_image(live) else { return false };
    chart.digest().is_none()
        && live.digest().is_some()
        && live.tag() == Some(chart.tag().unwrap_or("latest"))
}

/// Whether two images are the same, but for a digest that only one of them has. With such a
/// digest, a mirror's copy counts as the same too.
pub fn is_same_version(left: &str, right: &str) -> bool {
    left == right || is_pinned(left, right) || is_pinned(right, left)
}

/// Whether the chart's image asks for nothing else than the one that runs, whichever registry
/// serves that. A chart may render only the tag or only the digest.
pub fn names_image(chart: &str, running: &str) -> bool {
    let Some(wanted) = parse_image(chart) else { return false };
    let Some(live) = parse_image(running) else { return false };
    match (wanted.digest(), live.digest()) {
        (Some(wanted), Some(live)) => wanted == live,
        _ => wanted.tag().unwrap_or("latest") == live.tag().unwrap_or("latest"),
    }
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

/// Whether two images differ at most in their version, or in a mirror that serves one of them.
pub fn is_same_product(order: &Order, live: &str, chart: &str) -> bool {
    let Some(live) = parse_image(live) else { return false };
    let Some(chart) = parse_image(chart) else { return false };
    live.repository().is_mirror_ignoring_prefix(chart.repository())
        && !live.is_other_variant(&chart, order)
}
