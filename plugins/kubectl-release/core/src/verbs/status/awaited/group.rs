//! Extends a wait to the other members of the target's group.
//!
//! A release can break one member and leave the named one healthy. The whole group is then rolled
//! back, so the version has arrived only once it has arrived on every member.

use belay_api::{
    AnnotationPrefix, Release,
    target::{Gate, StalledReason, TargetStatus},
};
use belay_engine::history::{self, is_same_tag, must_roll_back};
use kube::ResourceExt as _;

use super::{AwaitedVersion, Reading, WaitProgress, describe_refusal_at};
use crate::{
    Error,
    error::ErrorClass,
    facts::{
        arrival::{Arrival, WorkloadState, describe_failure},
        obstacle::TroubledPod,
        snapshot::{Snapshot, UnknownReason},
        summary::TargetSummary,
    },
};

/// Another member, as the list of the group shows it.
pub(super) struct ListedMember<'a> {
    pub(super) name: String,
    pub(super) status: &'a TargetStatus,
}

/// Another member, with all that is needed to judge it.
pub(super) struct OtherMember<'a> {
    pub(super) name: &'a str,
    /// `None` until the operator has written a status.
    pub(super) reading: Option<Reading<'a>>,
    pub(super) is_cron_job: bool,
    /// What it is doing, or the problem of one of its pods.
    pub(super) state: String,
}

/// What one reading shows of the rest of the group. Without a group, both lists are empty.
#[derive(Default)]
pub(super) struct OtherMembers<'a> {
    pub(super) listed: Vec<ListedMember<'a>>,
    /// Empty if any of them could not be read.
    pub(super) read: Vec<OtherMember<'a>>,
    /// Why they could not be read.
    pub(super) failure: Option<String>,
}

impl<'a> OtherMembers<'a> {
    pub(super) fn from_snapshot(snapshot: &'a Snapshot, prefix: &AnnotationPrefix) -> Self {
        let mut others = Self::default();
        for member in snapshot.group.iter().flat_map(|group| group.members.items()) {
            let name = member.target.value.name_any();
            if let Some(status) = member.status()
                && name != snapshot.name
            {
                others.listed.push(ListedMember { name, status });
            }
        }

        others.failure =
            find_unread(snapshot).map(|(attempt, why)| format!("{attempt}: {}", why.describe()));
        if others.failure.is_none() {
            let members = snapshot.members.iter().filter(|member| member.name != snapshot.name);
            others.read =
                members.map(|member| OtherMember::from_snapshot(member, prefix)).collect();
        }
        others
    }

    /// Names a member on which the version of `release` has failed. The rest of the group can be
    /// rolled back before that member's status shows the block, but its Release has the verdict.
    pub(super) fn describe_failure_of(&self, release: &Release) -> Option<String> {
        self.read.iter().find_map(|member| {
            let failed = member.reading.as_ref()?.releases.iter().find(|other| {
                is_same_tag(history::tag(other), history::tag(release)) && must_roll_back(other)
            })?;
            Some(on_member(&format!("failed: {}", describe_failure(failed)), member.name))
        })
    }
}

impl<'a> OtherMember<'a> {
    fn from_snapshot(member: &'a Snapshot, prefix: &AnnotationPrefix) -> Self {
        let reading = member.status().map(|status| Reading {
            status,
            workload: WorkloadState::from_snapshot(member, prefix),
            releases: member.releases.values().collect(),
        });
        let state = match TroubledPod::find_all(member).first() {
            Some(pod) => pod.line.log_line(),
            None => TargetSummary::from_status(member.status()).sentence(),
        };
        let is_cron_job = member.live(prefix).is_some_and(|live| !live.has_replicas());
        Self { name: &member.name, reading, is_cron_job, state }
    }
}

/// The first read that the group needs and that has failed, and why.
fn find_unread(snapshot: &Snapshot) -> Option<(String, &UnknownReason)> {
    // Only the workload shows whether there is a group.
    if let Some(why) = snapshot.workload.unknown_reason() {
        return Some(("read its workload".to_owned(), why));
    }

    let group = snapshot.group.as_ref()?;
    if let Some(why) = group.members.unknown_reason() {
        return Some((format!("read the group {}", group.name), why));
    }
    snapshot.members.iter().find_map(|member| {
        let of_objects = member.target.unknown_reason().or(member.workload.unknown_reason());
        let why = of_objects.or(member.releases.unknown_reason())?;
        Some((format!("read {}", member.name), why))
    })
}

/// Fails if the user may not read the target's group. Waiting would not change that.
pub(in crate::verbs::status) fn require_access_to_group(snapshot: &Snapshot) -> Result<(), Error> {
    let Some((attempt, UnknownReason::Forbidden(denial))) = find_unread(snapshot) else {
        return Ok(());
    };

    let name = &snapshot.name;
    let message = format!(
        "--for must judge every member of {name}'s group, if it has one: {attempt}: {denial}"
    );
    Err(Error::new(ErrorClass::Forbidden, message))
}

pub(super) fn on_member(text: &str, name: &str) -> String {
    format!("{text} (on {name}, a member of its group)")
}

impl AwaitedVersion {
    /// Says which other member has blocked the version, or is on hold before the version is active.
    pub(super) fn describe_refusal_in_group(
        &self,
        others: &[ListedMember<'_>],
        release: Option<&Release>,
        active: Option<&Release>,
    ) -> Option<String> {
        for ListedMember { name, status } in others {
            let hold = match self.find_candidate(status, release) {
                Some(candidate) if active.is_none() => describe_refusal_at(candidate, Gate::Hold),
                _ => None,
            };
            if let Some(why) = self.describe_block(status, release).or(hold) {
                return Some(on_member(&why, name));
            }
        }
        None
    }

    /// Combines the named member's result with those of the others. `release` is the named
    /// member's Release of the version.
    pub(super) fn judge_group(
        &mut self,
        own: Arrival,
        release: Option<&Release>,
        others: &OtherMembers<'_>,
        progress: WaitProgress,
    ) -> Arrival {
        let unread = others.failure.as_ref();
        let mut lacking = unread.map(|why| format!("the rest of its group is unknown: {why}"));

        for member in &others.read {
            match self.judge_member(member, release, progress) {
                Arrival::Failed(why) => return Arrival::Failed(on_member(&why, member.name)),
                Arrival::Pending if lacking.is_none() => {
                    let OtherMember { name, state, .. } = member;
                    lacking = Some(format!("it has not arrived on {name} yet: {state}"));
                }
                Arrival::Pending | Arrival::Arrived => {}
            }
        }

        self.lacking_in_group = if own == Arrival::Arrived { lacking } else { None };
        if self.lacking_in_group.is_some() { Arrival::Pending } else { own }
    }

    fn judge_member(
        &mut self,
        member: &OtherMember<'_>,
        release: Option<&Release>,
        progress: WaitProgress,
    ) -> Arrival {
        // A CronJob gets the version only after the others' bake.
        let is_optional = member.is_cron_job && self.ends_when_rolled_out;
        let not_begun = if is_optional { Arrival::Arrived } else { Arrival::Pending };
        let Some(reading) = &member.reading else { return not_begun };

        if !self.runs_on_member(reading, release) {
            // One member's refusal or open breaker keeps the whole group where it is. Its other
            // stalls may concern the version before.
            let stall = TargetSummary::from_status(Some(reading.status)).stalled;
            let candidate = self.find_candidate(reading.status, release);
            let reason = stall.and_then(|stall| stall.reason);
            if matches!(
                reason,
                Some(
                    StalledReason::ApplyRefused
                        | StalledReason::WriteRefused
                        | StalledReason::BreakerOpen
                )
            ) && let Some(why) = self.describe_stall(reading.status, candidate, progress)
            {
                return Arrival::Failed(why);
            }
            return not_begun;
        }

        if is_optional {
            return Arrival::Arrived;
        }
        if reading.workload.is_status_stale() {
            return Arrival::Pending;
        }
        let is_group_read = true;
        self.judge_running(reading, reading.active(), is_group_read)
    }

    /// The members' images can differ, and so can their tags and digests. But their Releases of one
    /// version have the same tag.
    fn runs_on_member(&self, member: &Reading<'_>, release: Option<&Release>) -> bool {
        match (member.active(), release) {
            (Some(active), Some(release)) => {
                is_same_tag(history::tag(active), history::tag(release))
            }
            (Some(active), None) => self.matches_release(active),
            (None, _) => {
                let current = member.status.current.as_ref();
                let tag = current.and_then(|current| current.tag.as_deref());
                tag.is_some_and(|tag| self.matches_tag(tag, release))
            }
        }
    }
}
