//! The state of a group as a whole, combined from the objects of all its members.

use std::{collections::BTreeMap, sync::Arc};

use belay_api::annotations::AnnotationKey;
use jiff::Timestamp;

use super::{Fingerprint, Group, Peer};
use crate::{
    annotations::TargetSettings,
    approval::{Approved, Rejected},
    history::{group_update, tag},
    migration::{Outcome, job_name},
    settings::Settings,
    workload::WorkloadKind,
};

#[derive(Debug, Default)]
pub(crate) struct View {
    /// Why the members cannot move together.
    pub(crate) mismatch: Option<String>,
    /// The template of the migration, if any member has `before`.
    pub(crate) before: Option<String>,
    /// For each version, when a member last began the group's update to it, by starting the migration or by
    /// applying the image.
    pub(crate) begun: BTreeMap<String, Timestamp>,
    /// By version: the approvals that no attempt has used.
    pub(crate) approvals: BTreeMap<String, Vec<Approved>>,
    /// By version: who has rejected it.
    pub(crate) rejections: BTreeMap<String, String>,
    pub(super) fingerprint: Fingerprint,
}

/// A member with valid annotations, and whether it is a CronJob.
type Valid<'a> = (&'a TargetSettings, bool);

impl View {
    pub(super) fn of(members: &[Arc<Peer>], settings: &Settings) -> Self {
        let (mut view, mut valid, prefix) = (Self::default(), Vec::new(), &settings.prefix);
        for peer in members {
            for release in &peer.releases {
                let rejections = Rejected::all(release, prefix);
                view.rejections
                    .extend(rejections.map(|one| (one.tag.to_owned(), one.by.to_owned())));
                if let Some(approved) = Approved::valid(release, prefix) {
                    view.approvals.entry(tag(release).to_owned()).or_default().push(approved);
                }
            }
            let summary = peer.summary(settings);
            let Some(config) = summary.config.as_deref() else { continue };
            valid.push((config, peer.workload.kind == WorkloadKind::CronJob.as_str()));
            // Count only updates made as a member. One from before the member joined has not passed the
            // group's gates.
            if let Some((active, group)) = summary.active.as_ref().zip(config.group.as_ref())
                && let Some(update) = group_update(active, group)
            {
                view.begin(tag(active), update.start_time.0);
            }
            for (release, record) in &summary.migrations {
                let is_the_groups = record.job == job_name(config, tag(release), record.attempt);
                if is_the_groups && matches!(record.outcome, Outcome::Running | Outcome::Succeeded)
                {
                    view.begin(tag(release), record.since);
                }
            }
        }
        view.fingerprint = Fingerprint::of(members.iter().map(|one| one.summary(settings)));
        view.before = migrating(&valid).first().and_then(|(config, _)| config.before.clone());
        view.mismatch = mismatch(&valid, members.len(), settings);
        view
    }

    fn begin(&mut self, version: &str, time: Timestamp) {
        let latest = self.begun.entry(version.to_owned()).or_insert(time);
        *latest = time.max(*latest);
    }
}

/// The members that have `before`, CronJobs last.
fn migrating<'a>(members: &[Valid<'a>]) -> Vec<Valid<'a>> {
    let mut all: Vec<_> = members.iter().copied().filter(|(one, _)| one.before.is_some()).collect();
    all.sort_by_key(|(config, is_cron_job)| (*is_cron_job, config.target.as_str()));
    all
}

fn mismatch(members: &[Valid<'_>], count: usize, settings: &Settings) -> Option<String> {
    let (first, _) = members.first()?;
    let group = first.group.as_ref()?;
    if count > Group::MAX_MEMBERS {
        return Some(format!("the group {group} has more than {} members", Group::MAX_MEMBERS));
    }
    let differ = |one: &TargetSettings, other: &TargetSettings, key| {
        let (one, other, key) = (&one.target, &other.target, settings.prefix.key(key));
        format!("{one} and {other} are in the group {group}, but differ in {key}")
    };
    for (other, _) in members {
        // These annotations decide which version a member chooses.
        let agreement = [
            (AnnotationKey::Repo, other.repo == first.repo),
            (AnnotationKey::Range, other.range == first.range),
            (AnnotationKey::Prereleases, other.prereleases == first.prereleases),
            (AnnotationKey::TagPattern, other.tag_pattern == first.tag_pattern),
            (AnnotationKey::MinAge, other.min_age == first.min_age),
            (AnnotationKey::Approval, other.approval == first.approval),
            (AnnotationKey::Window, other.window == first.window),
        ];
        if let Some((key, _)) = agreement.into_iter().find(|(_, is_same)| !is_same) {
            return Some(differ(first, other, key));
        }
    }
    let migrating = migrating(members);
    let (runner, is_cron_job) = migrating.first()?;
    if let Some((other, _)) = migrating.iter().find(|(other, _)| other.before != runner.before) {
        return Some(differ(runner, other, AnnotationKey::Before));
    }
    // A CronJob moves last, so it cannot run what must come first.
    is_cron_job.then(|| {
        format!(
            "in the group {group} only the CronJob {} has {}; put it on a Deployment or StatefulSet",
            runner.target,
            settings.prefix.key(AnnotationKey::Before)
        )
    })
}
