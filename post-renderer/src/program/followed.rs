//! Works out which containers of a rendered workload Belay follows, before and after the upgrade.

use belay_api::annotations::AnnotationKey;
use belay_render_rules::kept::Following;
use belay_workload::{Applied, ContainerChoice, ContainerName, LiveContainer, image::ImageRef};

use crate::{
    cluster::Found,
    program::{Context, observe::Observed},
    scan::{Container, Target},
};

#[derive(Debug, Default)]
pub(super) struct FollowedContainers {
    /// By the live images and annotations.
    pub(super) now: Vec<ContainerName>,
    /// By the chart's images, and the annotations as they are after the upgrade.
    pub(super) next: Vec<ContainerName>,
    /// Whether the annotation `container` lists those of `next`.
    is_listed: bool,
}

impl FollowedContainers {
    pub(super) fn of(context: &Context, observed: &Observed, target: &Target) -> Self {
        let upcoming = |key| observed.upcoming(context, target, key);
        let found = observed.found(target);
        let now = found.map(Found::followed).unwrap_or_default();
        if target.hook || upcoming(AnnotationKey::Repo).is_none() {
            return Self { now, ..Self::default() };
        }
        // A chart may leave the image to the operator, or have a placeholder for it.
        let rendered = |container: &Container| {
            let name = container.full_name();
            let chart = container.image.as_deref().map(str::trim);
            let chart = chart.filter(|image| image.parse::<ImageRef>().is_ok());
            let image = chart.or_else(|| found?.image(&name)).unwrap_or_default().to_owned();
            LiveContainer { name, image }
        };
        let pod: Vec<_> = target.containers.iter().map(rendered).collect();
        // A person's edit is not in the chart.
        let owned = found.map(|found| found.applied().owned).unwrap_or_default();
        let applied = Applied { owned, edited: Vec::new() };
        Self {
            now,
            next: ContainerChoice::of(upcoming).possibly_followed(&pod, &applied),
            is_listed: upcoming(AnnotationKey::Container).is_some(),
        }
    }

    pub(super) fn following(&self, container: &ContainerName) -> Following {
        match (self.next.contains(container), self.is_listed) {
            (false, _) => Following::No,
            (true, false) => Following::ByImage,
            (true, true) => Following::ByName,
        }
    }
}
