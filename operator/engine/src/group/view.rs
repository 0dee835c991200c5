//! The state of a group as a whole, combined from the objects of all its members.

use std::{collections::BTreeMap, sync::Arc};

use belay_api::{AnnotationPrefix, annotations::AnnotationKey};
use jiff::Timestamp;

use super::{Fingerprint, Group, MemberSummary, Peer};
use crate::{
    annotations::{AGREED_SETTINGS, TargetSettings},
    history::{group_update, tag},
    migration::job_name,
    settings::Settings,
    stored::{approved::Approved, rejected::Rejected},
};

/// What every member's plan needs to know about the whole group.
#[derive(Debug, Default)]
pub(crate) struct GroupView {
    /// Why the members cannot move together.
    pub(crate) mismatch: Option<String>,
    /// Whether any member is on its way to another version, or has a stall of its own.
    pub(crate) is_busy_or_stalled: bool,
    /// The template of the migration, if any member has `before`.
    pub(crate) migration_template: Option<String>,
    /// For each version, when a member last began the group's update to it, by starting the
    /// migration or by applying the image.
    pub(crate) update_starts: BTreeMap<String, Timestamp>,
    /// By version: the approvals that no attempt has used.
    pub(crate) approvals: BTreeMap<String, Vec<Approved>>,
    /// By version: who has rejected it.
    pub(crate) rejections: BTreeMap<String, String>,
    pub(super) fingerprint: Fingerprint,
}

/// A member with valid annotations.
#[derive(Clone, Copy)]
struct ValidMember<'a> {
    settings: &'a TargetSettings,
    is_cron_job: bool,
}

impl GroupView {
    pub(super) fn combine(members: &[Arc<Peer>], settings: &Settings) -> Self {
        let mut view = Self::default();
        let mut valid = Vec::new();
        for peer in members {
            view.add_decisions(peer, &settings.prefix);

            let summary = peer.summary(settings);
            if let Some(settings) = summary.settings.as_deref() {
                valid.push(ValidMember { settings, is_cron_job: peer.workload.is_cron_job() });
                view.add_updates(summary, settings);
            }
        }

        let summaries = members.iter().map(|peer| peer.summary(settings));
        view.is_busy_or_stalled = summaries.clone().any(|summary| summary.is_busy_or_stalled);
        view.fingerprint = Fingerprint::from_members(summaries, view.is_busy_or_stalled);
        view.migration_template =
            migrating_members(&valid).first().and_then(|member| member.settings.before.clone());
        view.mismatch = describe_mismatch(&valid, members.len(), &settings.prefix);
        view
    }

    /// Adds the approvals and rejections that a member's Releases hold.
    fn add_decisions(&mut self, peer: &Peer, prefix: &AnnotationPrefix) {
        for release in &peer.releases {
            for rejected in Rejected::all_from_release(release, prefix) {
                self.rejections.insert(rejected.tag.to_owned(), rejected.by.to_owned());
            }
            if let Some(approved) = Approved::from_release_if_valid(release, prefix) {
                self.approvals.entry(tag(release).to_owned()).or_default().push(approved);
            }
        }
    }

    /// Adds the updates that a member has begun. One from before it joined does not count, because
    /// that has not passed the group's gates.
    fn add_updates(&mut self, summary: &MemberSummary, settings: &TargetSettings) {
        if let Some(active) = &summary.active
            && let Some(group) = &settings.group
            && let Some(update) = group_update(active, group)
        {
            self.record_start(tag(active), update.start_time.0);
        }

        for (release, record) in &summary.migrations {
            // A Job's name follows from the group, so the migration of an earlier group or of the
            // target alone has another.
            let is_of_group = record.job == job_name(settings, tag(release), record.attempt);
            if is_of_group && record.outcome.is_under_way() {
                self.record_start(tag(release), record.since);
            }
        }
    }

    fn record_start(&mut self, version: &str, time: Timestamp) {
        let latest = self.update_starts.entry(version.to_owned()).or_insert(time);
        *latest = time.max(*latest);
    }
}

/// The members that have `before`, CronJobs last.
fn migrating_members<'a>(members: &[ValidMember<'a>]) -> Vec<ValidMember<'a>> {
    let mut migrating = members.to_vec();
    migrating.retain(|member| member.settings.before.is_some());
    migrating.sort_by_key(|member| (member.is_cron_job, member.settings.target.as_str()));
    migrating
}

/// Why the members cannot move together. `count` includes those with invalid annotations.
fn describe_mismatch(
    members: &[ValidMember<'_>],
    count: usize,
    prefix: &AnnotationPrefix,
) -> Option<String> {
    let first = members.first()?.settings;
    let group = first.group.as_ref()?;
    if count > Group::MAX_MEMBERS {
        return Some(format!("the group {group} has more than {} members", Group::MAX_MEMBERS));
    }

    if let Some(Disagreement { left, right, key }) = find_disagreement(members) {
        return Some(format!(
            "{} and {} are in the group {group}, but differ in {}",
            left.target,
            right.target,
            prefix.key(key)
        ));
    }

    // A CronJob moves last, so it cannot run what must come first.
    let runner = *migrating_members(members).first()?;
    if !runner.is_cron_job {
        return None;
    }
    Some(format!(
        "in the group {group} only the CronJob {} has {}; put it on a Deployment or StatefulSet",
        runner.settings.target,
        prefix.key(AnnotationKey::Before)
    ))
}

/// Two members that give different values to an annotation on which a group must agree.
struct Disagreement<'a> {
    left: &'a TargetSettings,
    right: &'a TargetSettings,
    key: AnnotationKey,
}

fn find_disagreement<'a>(members: &[ValidMember<'a>]) -> Option<Disagreement<'a>> {
    let first = members.first()?.settings;
    for ValidMember { settings: other, .. } in members {
        if let Some(key) = AGREED_SETTINGS.into_iter().find(|key| !other.agrees_with(first, *key)) {
            return Some(Disagreement { left: first, right: other, key });
        }
    }

    // A member need not have `before`, but those that have it must name the same template.
    let migrating = migrating_members(members);
    let runner = migrating.first()?.settings;
    let other = migrating.iter().find(|other| other.settings.before != runner.before)?;
    Some(Disagreement { left: runner, right: other.settings, key: AnnotationKey::Before })
}
