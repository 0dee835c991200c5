//! The verdicts about the images of one workload.

use belay_render_rules::{ImageVerdict, problem::Problem};
use belay_workload::order::Order;

use super::FieldLocation;
use crate::{program::read::Workload, scan::Container};

/// A workload, with one verdict for each of its rendered containers.
pub(crate) struct PodVerdicts<'a> {
    pub(crate) workload: &'a Workload<'a>,
    pub(crate) verdicts: Vec<ImageVerdict>,
    /// The order of its target's versions.
    pub(crate) order: Order,
    /// Whether the workload was deleted, and is created with the version that it ran.
    pub(super) is_recreated: bool,
    /// Whether it gets the chart's image because its group runs that.
    pub(crate) catches_up: bool,
}

impl<'a> PodVerdicts<'a> {
    pub(crate) fn containers(&self) -> impl Iterator<Item = (&'a Container, &ImageVerdict)> {
        self.workload.scanned.containers.iter().zip(&self.verdicts)
    }

    pub(super) fn containers_mut(
        &mut self,
    ) -> impl Iterator<Item = (&'a Container, &mut ImageVerdict)> {
        self.workload.scanned.containers.iter().zip(&mut self.verdicts)
    }

    pub(super) fn failures(&self) -> impl Iterator<Item = Problem> {
        let failures = self.verdicts.iter().filter_map(|verdict| verdict.failure.clone());
        failures.map(|failure| failure.in_group(self.workload.group()))
    }

    pub(super) fn warnings(&self) -> impl Iterator<Item = Problem> {
        let warnings = self.verdicts.iter().flat_map(|verdict| verdict.warnings.clone());
        warnings.map(|warning| warning.in_group(self.workload.group()))
    }

    /// If the workload is recreated, returns the image that it ran before.
    pub(super) fn ran_before(&self) -> Option<&str> {
        if !self.is_recreated {
            return None;
        }
        self.verdicts.iter().find_map(|verdict| verdict.decision.image())
    }

    /// The verdict about the image at this location, if that is in this pod.
    pub(super) fn verdict_at(&mut self, location: &FieldLocation) -> Option<&mut ImageVerdict> {
        let scanned = self.workload.scanned;
        if scanned.document != location.document {
            return None;
        }
        let mut containers = scanned.containers.iter();
        let index =
            containers.position(|container| scanned.image_path(container) == location.path)?;
        self.verdicts.get_mut(index)
    }
}
