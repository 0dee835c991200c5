//! The cluster's nodes, so that an image can be checked for the platforms that it must run on.

use std::collections::BTreeSet;

use belay_engine::placement::{NodePlatform, Placement};

use super::Stores;

impl Stores {
    /// The platforms of the nodes that pods with this placement can run on.
    pub(crate) fn platforms(&self, placement: &Placement) -> BTreeSet<NodePlatform> {
        self.contents()
            .nodes
            .values()
            .filter(|node| placement.allows(node))
            .filter_map(|node| node.platform.clone())
            .collect()
    }
}
