//! Refuses a chart that moves a followed image to another repository.
//!
//! The new image may be another product, so neither the running image nor the chart's is safe.

use crate::{
    image::{ImageQuestion, LiveObject},
    object::versions::parse_image,
    problem::{Difference, Harm, Problem, Way},
};

/// A chart whose repository differs from both the live image and the annotations.
pub(crate) struct RepositoryChange {
    pub(crate) repositories: Difference,
    /// The live image's, as it is spelled there.
    running: String,
    is_to_mirror: bool,
}

impl RepositoryChange {
    pub(crate) fn find(question: &ImageQuestion<'_>, object: &LiveObject) -> Option<Self> {
        let (chart, running) = (question.chart_image?, question.live_image()?);
        let (chart_image, live_image) = (parse_image(chart)?, parse_image(running)?);
        let (wanted, live) = (chart_image.repository(), live_image.repository());

        let annotations = [question.chart_annotation, object.image_annotation.as_deref()];
        let mut annotated = annotations.into_iter().flatten().filter_map(parse_image);
        if wanted == live || annotated.any(|image| image.repository() == wanted) {
            return None;
        }

        Some(Self {
            repositories: Difference::of_repositories(running, chart),
            running: live.spelled().to_owned(),
            is_to_mirror: wanted.is_mirror_ignoring_prefix(live),
        })
    }

    /// Ask this only without `--accept-repository`. A mirror is not another repository, so the
    /// live image stays.
    pub(crate) fn refuse(&self, question: &ImageQuestion<'_>) -> Option<Problem> {
        if self.is_to_mirror {
            return None;
        }

        let harm = Harm::OtherRepository { repositories: self.repositories.clone() };
        let keep = Way::KeepRepository { repository: self.running.clone() };
        Some(Problem::new(question.object_name(), harm, vec![keep, Way::AcceptRepository]))
    }
}
