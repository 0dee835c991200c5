//! Reads the members of a target's group.

use belay_api::annotations::AnnotationKey;
use kube::ResourceExt as _;

use super::{
    Fact, Snapshot,
    fleet::{Depth, Member},
};
use crate::{Cluster, Error};

/// The targets of a namespace whose workloads have the same `group`.
#[derive(Debug, Clone)]
pub struct Group {
    pub name: String,
    /// Sorted by name.
    pub members: Fact<Vec<Member>>,
}

impl Cluster {
    /// Returns `None` if the snapshot's workload is in no group.
    pub(super) async fn group_of(&self, snapshot: &Snapshot) -> Option<Group> {
        let prefix = snapshot.prefix(None);
        let key = prefix.key(AnnotationKey::Group);
        let name = snapshot.workload()?.annotations().get(&key)?.clone();

        let fleet = self.fleet(Some(&snapshot.namespace), None, Depth::Workload, None).await;
        let mut members = Fact::from(fleet).map(|fleet| fleet.members);

        // A target whose workload cannot be read may be a member, so the members are then unknown.
        let mut unread = members.items().iter().filter_map(|member| member.live.why());
        if let Some(why) = unread.find(|why| why.should_report()).cloned() {
            members = Fact::Unknown(why);
        }

        let is_member = |member: &Member| {
            let live = member.live.value().and_then(Option::as_ref);
            live.is_some_and(|live| live.annotations.get(&key) == Some(&name))
        };
        let members = members.map(|targets| targets.into_iter().filter(is_member).collect());
        Some(Group { name, members })
    }
}

impl Snapshot {
    /// Returns the target itself, and then the other members of its group. It fails if a member or
    /// its Releases could not be read.
    pub fn members(&self) -> Result<&[Self], Error> {
        if let Some(group) = &self.group {
            group.members.get().map_err(|why| {
                Error::other(format!("read the group {}: {}", group.name, why.describe()))
            })?;
        }
        for member in &self.members {
            member.releases.get().map_err(|why| {
                Error::other(format!("read the Releases of {}: {}", member.name, why.describe()))
            })?;
        }
        Ok(&self.members)
    }
}

impl Group {
    /// Names the members other than `target`, for a sentence. Returns `None` if there are none.
    pub fn others(&self, target: &str) -> Option<String> {
        let group = &self.name;
        let members = match self.members.get() {
            Ok(members) => members,
            Err(why) => {
                return Some(format!(
                    "the rest of the group {group} (unknown: {})",
                    why.describe()
                ));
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
