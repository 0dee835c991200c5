//! Reads the members of a target's group.

use belay_api::{AnnotationPrefix, annotations::AnnotationKey};
use futures::FutureExt as _;
use kube::{ResourceExt as _, api::DynamicObject};
use tokio::sync::OnceCell;

use super::fleet::Depth;
use crate::{
    Cluster,
    facts::snapshot::{Fact, Fleet, Group},
};

/// The targets of a namespace with their workloads, once a group has needed them.
pub type SharedFleet = OnceCell<Fact<Fleet>>;

impl Cluster {
    /// Reads the members of the workload's group. Returns `None` if it is in no group.
    pub(super) async fn read_group(
        &self,
        namespace: &str,
        workload: &DynamicObject,
        prefix: &AnnotationPrefix,
        fleet: &SharedFleet,
    ) -> Option<Group> {
        let key = prefix.key(AnnotationKey::Group);
        let name = workload.annotations().get(&key)?.clone();

        let selector = None;
        let prefix_flag = None;
        let read = self.read_fleet(Some(namespace), selector, Depth::Workload, prefix_flag);
        let fleet = fleet.get_or_init(|| Box::pin(read.map(Fact::from))).await;
        let targets = fleet.value().into_iter().flat_map(|fleet| &fleet.targets);

        // A target whose workload cannot be read may be a member, so the members are then unknown.
        let mut reasons = targets.clone().filter_map(|target| target.live.unknown_reason());
        let unknown = fleet.unknown_reason().or_else(|| reasons.find(|why| why.should_report()));
        let members = targets.filter(|target| {
            target.live().is_some_and(|live| live.annotations.get(&key) == Some(&name))
        });
        let members = match unknown {
            Some(why) => Fact::Unknown(why.clone()),
            None => Fact::Known(members.cloned().collect()),
        };
        Some(Group { name, members })
    }
}
