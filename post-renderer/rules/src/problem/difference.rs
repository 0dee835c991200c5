//! The parts of two images that a message needs to tell them apart.

use belay_workload::image::{digest_of, has_same_repository, without_digest};

use crate::object::versions::{parse_image, tag_of};

/// The parts in which the running image and the chart's differ.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Difference {
    pub running: String,
    pub chart: String,
}

impl Difference {
    /// The two tags, with their digests only if the tags do not tell the images apart.
    pub(crate) fn of_versions(running: &str, chart: &str) -> Self {
        let chart = chart.trim();
        Self { running: version_beside(running, chart), chart: version_beside(chart, running) }
    }

    /// The two versions, or the whole images if they are from different repositories.
    pub(crate) fn of_images(running: &str, chart: &str) -> Self {
        if has_same_repository(running, chart) {
            return Self::of_versions(running, chart);
        }
        Self { running: running.to_owned(), chart: chart.trim().to_owned() }
    }

    /// The two registries if the paths are the same, the two paths if the registries are, and
    /// otherwise both.
    pub(crate) fn of_repositories(running: &str, chart: &str) -> Self {
        let chart = chart.trim();
        let (Some(running_image), Some(chart_image)) = (parse_image(running), parse_image(chart))
        else {
            return Self { running: running.to_owned(), chart: chart.to_owned() };
        };

        let (from, to) = (running_image.repository(), chart_image.repository());
        let (running, chart) = if from.path() == to.path() {
            (from.host(), to.host())
        } else if from.host() == to.host() {
            (from.path(), to.path())
        } else {
            (from.spelled(), to.spelled())
        };
        Self { running: running.to_owned(), chart: chart.to_owned() }
    }
}

/// What follows the repository in an image. The digest is left out if `other` has another tag.
fn version_beside(image: &str, other: &str) -> String {
    match tag_of(image) {
        Some(tag) if tag_of(other).as_ref() != Some(&tag) => tag,
        _ => version_of(image),
    }
}

/// An image's tag, or its digest if it has no tag.
pub(crate) fn short_version_of(image: &str) -> String {
    tag_of(image).unwrap_or_else(|| version_of(image))
}

/// What follows the repository in an image, or in a text that is meant as one.
pub(crate) fn version_of(image: &str) -> String {
    let name = without_digest(image).rsplit('/').next().unwrap_or_default();
    let tag = name.split_once(':').map(|(_, tag)| tag);
    match (tag, digest_of(image)) {
        (Some(tag), Some(digest)) => format!("{tag}@{digest}"),
        (Some(part), None) | (None, Some(part)) => part.to_owned(),
        (None, None) => image.to_owned(),
    }
}
