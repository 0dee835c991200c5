//! Reads the members of a target's group.

use belay_api::{AnnotationPrefix, annotations::AnnotationKey};
use kube::{ResourceExt as _, api::DynamicObject};

use super::{
    fact::Fact,
    fleet::{Depth, ListedTarget},
};
use crate::Cluster;

/// The targets of a namespace whose workloads have the same `group`.
#[derive(Debug, Clone)]
pub struct Group {
    pub name: String,
    /// The members, sorted by name.
    pub members: Fact<Vec<ListedTarget>>,
}

impl Cluster {
    /// Reads the members of the workload's group. Returns `None` if it is in no group.
    pub(super) async fn read_group(
        &self,
        namespace: &str,
        workload: &DynamicObject,
        prefix: &AnnotationPrefix,
    ) -> Option<Group> {
        let key = prefix.key(AnnotationKey::Group);
        let name = workload.annotations().get(&key)?.clone();

        let selector = None;
        let prefix_flag = None;
        let fleet = self.read_fleet(Some(namespace), selector, Depth::Workload, prefix_flag).await;
        let mut members = Fact::from(fleet).map(|fleet| fleet.targets);

        // A target whose workload cannot be read may be a member, so the members are then unknown.
        let mut reasons = members.items().iter().filter_map(|member| member.live.unknown_reason());
        if let Some(why) = reasons.find(|why| why.should_report()).cloned() {
            members = Fact::Unknown(why);
        }

        if let Fact::Known(targets) = &mut members {
            targets.retain(|target| {
                target.live().is_some_and(|live| live.annotations.get(&key) == Some(&name))
            });
        }
        Some(Group { name, members })
    }
}

impl Group {
    /// Names the members other than `target`, for a sentence. Returns `None` if there are none.
    pub fn describe_others(&self, target: &str) -> Option<String> {
        let group = &self.name;
        let members = match self.members.as_result() {
            Ok(members) => members,
            Err(why) => {
                let why = why.describe();
                return Some(format!("the rest of the group {group} (unknown: {why})"));
            }
        };

        let names = members.iter().map(|member| member.target.value.name_any());
        let others: Vec<_> = names.filter(|name| name != target).collect();
        if others.is_empty() {
            return None;
        }
        Some(format!("{} (group {group})", others.join(", ")))
    }
}
