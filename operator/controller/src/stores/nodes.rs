//! The cluster's nodes, so that an image can be checked for the platforms that it must run on.

use std::collections::BTreeSet;

use belay_engine::{
    placement::{NodePlatform, Placement},
    slim::Node,
};

use super::{CachedKind, Stores};
use crate::key::NamespacedName;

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

impl CachedKind for Node {
    fn put(self, stores: &Stores) {
        let name = self.metadata.name.clone().unwrap_or_default();
        stores.contents().nodes.insert(name, self.into());
    }

    fn remove(stores: &Stores, id: &NamespacedName) {
        stores.contents().nodes.remove(&*id.name);
    }

    fn names(stores: &Stores) -> Vec<NamespacedName> {
        // A node has no namespace.
        stores.contents().nodes.keys().map(|name| NamespacedName::new("", name)).collect()
    }
}
