//! Tells how far a version has come that `deploy --wait` waits for.
//!
//! A CI job trusts the result. So a version has succeeded only once it has passed its bake, and it
//! has succeeded then even if the next job's version has replaced it since.

use belay_api::{
    Release,
    annotations::AnnotationKey,
    release::{Activation, Verdict},
    target::StalledReason,
};
use belay_engine::{
    history::{self, has_finished_rollout, must_roll_back, name, tag, verdict},
    image::{ImageRef, digest_of},
    stored::{
        blocked::{Block, MIGRATION_ORDINAL},
        chosen::Chosen,
        deploy::DeployRequest,
        migration::{MigrationOutcome, MigrationRecord},
    },
};
use kube::ResourceExt;

use super::{Foresight, Members, followed_containers};
use crate::facts::{
    arrival::{Arrival, WorkloadState, describe_failure},
    policy_refusal::is_refused_by_policy,
    snapshot::Snapshot,
    summary::TargetSummary,
};

const REPLACED: &str = "it was replaced before it was healthy";

/// The version that a command waits for.
#[derive(Clone, Copy)]
pub struct Awaited<'a> {
    pub version: &'a str,
    pub image_tag: &'a str,
    /// The request that has asked for it. There is none if the workloads had the tag already.
    pub request: Option<&'a DeployRequest>,
}

/// How far a version has come. For a group, the first of these variants that any member has counts.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DeployProgress {
    /// The version or its migration has run, and this is why it has not become healthy.
    Failed(String),
    /// Another request has taken its place. If the operator refuses that, this one comes back.
    Displaced,
    /// Why the version will not be deployed.
    NotBegun(String),
    /// An admission policy refuses the update with this message, and may soon accept it.
    Refused(String),
    UnderWay,
    Healthy,
}

impl<'a> Members<'a> {
    /// How far the version has come, and the member that shows it.
    pub fn progress(self, awaited: Awaited<'_>) -> Option<(DeployProgress, &'a Snapshot)> {
        let foresight = &self.foresight();
        let members =
            self.all.iter().map(|member| (self.progress_with(foresight, member, awaited), member));
        members.min_by(|(left, _), (right, _)| left.cmp(right))
    }

    /// The Release that records a request, or a later one for the same tag.
    pub fn release_for(self, request: &DeployRequest) -> Option<&'a Release> {
        let mut releases = self.all.iter().flat_map(|member| member.releases.values());
        releases.find(|release| {
            Chosen::from_release(release, self.prefix).is_some_and(|chosen| {
                chosen.request == request.id
                    || (tag(release) == request.tag && chosen.time >= request.time)
            })
        })
    }

    pub fn progress_of(self, member: &Snapshot, awaited: Awaited<'_>) -> DeployProgress {
        self.progress_with(&self.foresight(), member, awaited)
    }

    fn progress_with(
        self,
        foresight: &Foresight<'_>,
        member: &Snapshot,
        awaited: Awaited<'_>,
    ) -> DeployProgress {
        let release = member.releases.values().find(|release| tag(release) == awaited.version);
        // A later request for the same version takes the record over.
        if let Some((release, request)) = release.zip(awaited.request)
            && let Some(chosen) = Chosen::from_release(release, self.prefix)
            && (chosen.request == request.id || chosen.time >= request.time)
        {
            return match judge(member, release, chosen.ordinal) {
                Some(progress) => progress,
                None => self.before_rollout(foresight, member, release, &chosen, awaited),
            };
        }
        self.already_in_place(member, awaited)
    }

    /// The progress of a request that has not begun a run on this member.
    fn before_rollout(
        self,
        foresight: &Foresight<'_>,
        member: &Snapshot,
        release: &Release,
        chosen: &Chosen,
        awaited: Awaited<'_>,
    ) -> DeployProgress {
        // The operator records the run a moment after it has written the image.
        let live = self.live(member).unwrap_or_default();
        if live.annotation(self.prefix, AnnotationKey::Release) == Some(name(release))
            && self.has_tag(member, awaited)
        {
            return DeployProgress::UnderWay;
        }
        if let Some(progress) = self.after_migration(chosen, awaited) {
            return progress;
        }

        let copies = self.all.iter().filter_map(|member| self.request_on(member));
        let later: Vec<_> =
            copies.filter(|copy| copy.id != chosen.request && copy.time >= chosen.time).collect();
        if let Some(other) = later.first() {
            let is_accepted = later.len() == self.all.len()
                && later.iter().all(|copy| copy.acceptance().is_some());
            return if !is_accepted || other.tag == awaited.version {
                DeployProgress::Displaced
            } else if live.has_replicas() {
                let why = format!("the request of {} for {} has replaced it", other.by, other.tag);
                DeployProgress::NotBegun(why)
            } else {
                // A CronJob moves last, so it goes straight to the next version. The other members
                // have judged this one.
                DeployProgress::Healthy
            };
        }
        if let Some(why) = foresight.why_closed(member, &chosen.request) {
            return DeployProgress::NotBegun(why.to_owned());
        }

        match TargetSummary::from_status(member.status()).stalled {
            Some(stall) if wants(member, release) && stall.reason.is_some_and(stops_the_update) => {
                let why = format!("{}; Belay keeps trying for an hour", stall.message);
                if member.status().is_some_and(is_refused_by_policy) {
                    DeployProgress::Refused(why)
                } else {
                    DeployProgress::Failed(why)
                }
            }
            _ => DeployProgress::UnderWay,
        }
    }

    /// The progress if the request's migration has failed, whichever member ran it.
    fn after_migration(self, chosen: &Chosen, awaited: Awaited<'_>) -> Option<DeployProgress> {
        // Times are whole seconds, so only the answer tells a quick failure from an earlier one.
        let mut copies = self.all.iter().filter_map(|member| self.request_on(member));
        let is_retry = copies.any(|copy| {
            copy.acceptance().is_some_and(|acceptance| acceptance.failed_migrations.is_some())
        });
        let is_own = |since| since > chosen.time || (since == chosen.time && !is_retry);

        let releases = self.all.iter().flat_map(|member| member.releases.values());
        releases.filter(|release| tag(release) == awaited.version).find_map(|release| {
            let record = MigrationRecord::from_release(release, self.prefix)?.ok()?;
            let is_blocked = Block::from_release(release, self.prefix).is_some_and(|block| {
                block.ordinal == MIGRATION_ORDINAL
                    && i64::from(block.count) == i64::from(record.attempt)
            });

            match record.outcome {
                MigrationOutcome::Failed(error) if is_own(record.since) => {
                    Some(DeployProgress::Failed(format!("its migration has failed: {error}")))
                }
                // The operator writes the block first, and then the cause.
                MigrationOutcome::Running if is_blocked => Some(DeployProgress::UnderWay),
                _ => None,
            }
        })
    }

    /// The progress on a member that had the tag before the command began.
    fn already_in_place(self, member: &Snapshot, awaited: Awaited<'_>) -> DeployProgress {
        let uid = member.workload().and_then(ResourceExt::uid);
        let runs = member.releases.values().filter_map(|release| {
            let run = history::last_activation(release)?;
            let is_here = run.workload.as_ref().is_none_or(|on| Some(&on.uid) == uid.as_ref());
            (is_here && names(release, awaited)).then_some((release, run))
        });
        let last = runs.max_by_key(|(_, run)| &run.start_time);

        if !self.has_tag(member, awaited) {
            let judged = last.and_then(|(release, run)| judge(member, release, run.ordinal));
            return judged.unwrap_or_else(|| DeployProgress::Failed(REPLACED.to_owned()));
        }

        let summary = TargetSummary::from_status(member.status());
        let release = last.map(|(release, _)| release);
        match WorkloadState::from_snapshot(member, self.prefix).judge(&summary, release) {
            Arrival::Pending => DeployProgress::UnderWay,
            Arrival::Arrived => DeployProgress::Healthy,
            Arrival::Failed(why) => DeployProgress::Failed(why),
        }
    }

    /// Whether a member's workload is set to the version.
    pub fn has_tag(self, member: &Snapshot, awaited: Awaited<'_>) -> bool {
        let Some(live) = self.live(member) else { return false };
        let containers = followed_containers(member, &live, self.prefix);
        let Some(first) = containers.first() else { return false };

        // Admission may have rewritten the image, and a member may run another variant.
        let mut releases = member.releases.values().filter(|release| names(release, awaited));
        has_image_tag(&first.image, awaited.image_tag)
            || releases.any(|release| {
                let images = history::images(release);
                images.iter().any(|image| image.stored.as_ref() == Some(&first.image))
            })
    }
}

/// What the runs of a Release from `ordinal` on have shown. `None` if there is no such run.
fn judge(member: &Snapshot, release: &Release, ordinal: i64) -> Option<DeployProgress> {
    let runs = history::activations(release).iter().filter(|run| run.ordinal >= ordinal);
    let is_healthy = |run: &Activation| verdict(run) == Some(Verdict::Healthy);
    let last = runs.clone().next_back()?;

    Some(if must_roll_back(release) {
        DeployProgress::Failed(describe_failure(release))
    } else if runs.clone().any(is_healthy) {
        DeployProgress::Healthy
    } else if last.end_time.is_none() {
        if has_finished_rollout(release) {
            DeployProgress::Healthy
        } else {
            DeployProgress::UnderWay
        }
    } else if verdict(last) == Some(Verdict::RolledBack) {
        DeployProgress::Failed("it was rolled back before it was healthy".to_owned())
    } else if wants(member, release) {
        // Helm has put an old image back by accident, and the operator repairs that.
        DeployProgress::UnderWay
    } else {
        DeployProgress::Failed(last.message.as_deref().unwrap_or(REPLACED).to_owned())
    })
}

/// Whether a Release is of the awaited version. A first Release may have the name of a GitHub
/// release that the command did not know.
fn names(release: &Release, awaited: Awaited<'_>) -> bool {
    let first = history::images(release).first();
    tag(release) == awaited.version
        || first.is_some_and(|image| has_image_tag(&image.asked, awaited.image_tag))
}

/// `image_tag` has a digest too if the target follows a mutable tag.
fn has_image_tag(image: &str, image_tag: &str) -> bool {
    let Ok(image) = image.parse::<ImageRef>() else { return false };
    match digest_of(image_tag) {
        Some(digest) => image.digest() == Some(digest),
        None => image.tag() == Some(image_tag),
    }
}

fn wants(member: &Snapshot, release: &Release) -> bool {
    let wanted = member.status().and_then(|status| status.wanted.as_ref()?.release.as_deref());
    wanted == Some(name(release))
}

fn stops_the_update(stall: StalledReason) -> bool {
    use StalledReason::{ApplyRefused, FieldConflict, MigrationCannotStart, WriteRefused};

    matches!(stall, ApplyRefused | FieldConflict | MigrationCannotStart | WriteRefused)
}
