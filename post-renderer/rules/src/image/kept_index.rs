//! Looks up the kept images of a chart, which may have thousands.

use std::{cmp::Ordering, collections::BTreeMap};

use super::kept::KeptImage;
use crate::object::{ObjectName, versions::rank};

/// Where the workloads are among which an image is chosen.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Scope<'k> {
    Chart,
    Namespace(&'k str),
    /// Only the followed members count.
    Group {
        namespace: &'k str,
        name: &'k str,
    },
}

/// The live images that the workloads of a chart keep.
#[derive(Debug, Default)]
pub struct KeptIndex<'k> {
    by_workload: BTreeMap<ObjectName<'k>, Vec<&'k KeptImage>>,
    /// For each of the chart's images, the lowest version that is kept in its place.
    lowest: BTreeMap<(&'k str, Scope<'k>), &'k KeptImage>,
    /// For each of the chart's images, the first two different ones that are kept in its place.
    different: BTreeMap<&'k str, Vec<&'k KeptImage>>,
}

impl<'k> KeptIndex<'k> {
    pub fn new(kept: impl IntoIterator<Item = &'k KeptImage>) -> Self {
        let mut index = Self::default();
        for image in kept {
            index.by_workload.entry(image.object_name()).or_default().push(image);

            let namespace = image.namespace.as_str();
            let group = if image.target.is_some() { image.group.as_deref() } else { None };
            let group = group.map(|name| Scope::Group { namespace, name });
            for scope in [Scope::Chart, Scope::Namespace(namespace)].into_iter().chain(group) {
                let lowest = index.lowest.entry((&image.chart, scope)).or_insert(image);
                if is_lower(image, lowest) {
                    *lowest = image;
                }
            }

            let different = index.different.entry(&image.chart).or_default();
            if different.len() < 2 && different.iter().all(|other| other.live != image.live) {
                different.push(image);
            }
        }
        index
    }

    pub fn of_workload(&self, workload: ObjectName<'k>) -> &[&'k KeptImage] {
        self.by_workload.get(&workload).map_or(&[], Vec::as_slice)
    }

    /// Whether any workload keeps an image in place of this one of the chart.
    pub fn replaces(&self, image: &str) -> bool {
        self.different.contains_key(image)
    }

    /// Among the workloads for which the chart renders `image`, returns the one whose live image
    /// hooks and Jobs get. Workloads in the same namespace are preferred. Among those the lowest
    /// version wins, so that a Job is never newer than a workload's code.
    pub fn image_to_copy(&self, image: &str, namespace: &str) -> Option<&'k KeptImage> {
        let lowest = |scope| self.lowest.get(&(image, scope)).copied();
        lowest(Scope::Namespace(namespace)).or_else(|| lowest(Scope::Chart))
    }

    /// Like [`Self::image_to_copy`], for a new member of a group.
    pub fn image_of_group(
        &self,
        image: &str,
        namespace: &str,
        name: &str,
    ) -> Option<&'k KeptImage> {
        self.lowest.get(&(image, Scope::Group { namespace, name })).copied()
    }

    /// A workload that keeps another image than `kept` does, in place of the same one.
    pub(crate) fn differing_from(&self, kept: &KeptImage) -> Option<&'k KeptImage> {
        let different = self.different.get(kept.chart.as_str())?;
        different.iter().copied().find(|other| other.live != kept.live)
    }
}

fn is_lower(left: &KeptImage, right: &KeptImage) -> bool {
    left.live != right.live
        && rank(&left.order, &left.live).total_cmp(&rank(&right.order, &right.live))
            == Ordering::Less
}
