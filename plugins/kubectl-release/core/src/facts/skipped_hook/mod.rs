//! Decides whether a version that a person starts would skip the migration of its chart.
//!
//! With `approval: minor` or `mode: manual`, Helm is meant to deploy the versions that may need a
//! migration. `approve` and `deploy` change only the image, so they refuse those versions.
//!
//! The annotation `checked` says whether the chart has a hook. Under Helm 3 it can be one revision
//! late, and it is absent until `belay` has run, so Helm's records count too.

#[cfg(test)]
mod tests;
mod ways;

use std::fmt;

use belay_api::{
    AnnotationPrefix,
    annotations::{Approval, Checked},
};
use belay_engine::{
    annotations::Migrator, approval::update_size, history::is_same_tag, order::Order,
    version::suffix::may_have_commit,
};

pub use self::ways::{Update, ways_through};
use super::{
    helm::{HelmRelease, review},
    live::LiveWorkload,
    plan::running_version,
    snapshot::{Fact, Snapshot, UnknownReason},
};

/// What an update would skip.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum SkippedHook {
    /// These hooks and Jobs are in Helm's record.
    Named(Vec<String>),
    /// Only the annotation `checked` shows that there is one.
    Seen,
    /// Nothing shows whether there is one. This says why Helm's record could not be read.
    Unknown(String),
}

impl SkippedHook {
    /// Returns why a person must not start `version`. The snapshot needs its members and Helm's
    /// records.
    pub fn by_version(
        snapshot: &Snapshot,
        version: &str,
        prefix: &AnnotationPrefix,
    ) -> Option<Self> {
        let needs_migration = snapshot.known_members().iter().any(|member| {
            let running = running_version(member);
            let order =
                member.live(prefix).map(|live| live.order(member.releases.values(), prefix));
            !is_same_tag(running, version)
                && !is_patch(version, running, &order.unwrap_or_default())
        });
        if needs_migration { Self::find(snapshot, prefix) } else { None }
    }

    /// Returns what each update of the target or its group skips.
    pub fn find(snapshot: &Snapshot, prefix: &AnnotationPrefix) -> Option<Self> {
        let members = snapshot.known_members();
        let all: Vec<_> = members.iter().filter_map(|member| member.live(prefix)).collect();
        let migrator = all.iter().filter_map(|live| live.migrator(prefix)).min();
        if matches!(migrator, Some(Migrator::Operator | Migrator::Nobody)) {
            return None;
        }

        let found = members.iter().filter_map(|member| {
            // Of the members of one Helm release, only one has its records.
            if matches!(member.helm_records, Fact::Unknown(UnknownReason::NotAsked)) {
                return None;
            }

            let own = member.live(prefix)?;
            let workloads: Vec<_> =
                all.iter().filter(|live| live.is_in_release_with(&own)).collect();
            let release = HelmRelease::from_records(&own, &member.helm_records);
            Self::in_release(&release, &workloads, prefix)
        });
        found.min()
    }

    /// `workloads` are the members that belong to this Helm release.
    fn in_release(
        release: &HelmRelease,
        workloads: &[&LiveWorkload],
        prefix: &AnnotationPrefix,
    ) -> Option<Self> {
        let has = |value| workloads.iter().any(|live| live.checked(prefix) == Some(value));
        let is_clear = workloads.iter().all(|live| live.checked(prefix) == Some(Checked::NoHook));
        let names = match release {
            HelmRelease::NotHelm => return None,
            HelmRelease::Unreadable { why, .. } if !is_clear && !has(Checked::Hook) => {
                return Some(Self::Unknown(why.clone()));
            }
            HelmRelease::Unreadable { .. } => Vec::new(),
            HelmRelease::Release(record) => review::name_skipped_hooks(record, workloads, prefix),
        };

        if names.is_empty() {
            has(Checked::Hook).then_some(Self::Seen)
        } else {
            Some(Self::Named(names))
        }
    }
}

impl fmt::Display for SkippedHook {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Belay changes only the image, ")?;
        match self {
            Self::Named(names) => {
                write!(
                    f,
                    "and would skip the chart's {}, which may migrate data",
                    names.join(" and ")
                )
            }
            Self::Seen => f.write_str("and would skip a hook of the chart, which may migrate data"),
            Self::Unknown(why) => {
                write!(f, "and cannot tell whether the chart has a hook that migrates data: {why}")
            }
        }
    }
}

/// Whether `approval: minor` would let the version deploy by itself. Any commit may migrate, even
/// if its tag begins with the running version.
pub fn is_patch(version: &str, running: &str, order: &Order) -> bool {
    let next = order.rank(version, None);
    let running = order.rank(running, None);
    let is_commit = next.comparable_versions(&running).is_some_and(|(next, running)| {
        next.differs_by_commit(running, order.pattern())
            || (next.has_same_numbers_or_is_commit(running) && may_have_commit(version))
    });
    update_size(&next, &running) == Approval::All && !is_commit
}
