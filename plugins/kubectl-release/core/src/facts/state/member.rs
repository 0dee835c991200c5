//! Finds the worst member of a group. A release may break only the worker, while people and CI jobs
//! ask about the web server.

use std::fmt;

use jiff::Timestamp;
use kube::ResourceExt as _;

use super::{Assessment, State, rollback::has_followed};
use crate::facts::snapshot::Snapshot;

/// Another member that is in a bad state, and worse off than the target itself.
#[derive(Debug, Clone)]
pub struct FailingMember {
    pub name: String,
    pub assessment: Assessment,
}

impl FailingMember {
    /// `own` is the state of the snapshot's target.
    pub fn find(snapshot: &Snapshot, own: State, now: Timestamp) -> Option<Self> {
        let all = snapshot.group.as_ref()?.members.items();
        let members = all.iter().filter_map(|member| {
            let name = member.target.value.name_any();
            let assessment = member.assess(&snapshot.lease, now);
            // A member that has only followed another one back is not at fault.
            let is_innocent = name != snapshot.name
                && assessment.state == State::RolledBack
                && all.iter().any(|leader| has_followed(member, leader));
            (!is_innocent).then_some(Self { name, assessment })
        });
        let (itself, others): (Vec<_>, Vec<_>) =
            members.partition(|member| member.name == snapshot.name);
        // The members' pods were not read, so the target's own pods must not tip the comparison.
        let own = itself.first().map_or(own, |listed| listed.assessment.state.max(own));
        let worst = others.into_iter().min_by_key(|member| member.assessment.state)?;

        let state = worst.assessment.state;
        (state.is_bad() && state < own).then_some(worst)
    }

    /// Names it, without the cause.
    pub fn headline(&self) -> String {
        format!("{}, a member of its group, {}", self.name, self.assessment.state.predicate())
    }
}

impl fmt::Display for FailingMember {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.headline(), self.assessment.line())
    }
}
