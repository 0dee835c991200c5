//! The immutable view of a followed workload that every stage reads.

mod active;
mod blocks;
mod helm_upgrade;
mod images;
mod line;
mod member;
mod owners;
mod rebuild;
mod route;
mod stored;
mod versions;

use belay_api::{
    Duration, Release,
    annotations::{AnnotationKey, PauseMode},
    target::TargetStatus,
};
use jiff::Timestamp;

pub(super) use self::{
    active::Replaced, member::Member, owners::NOBODY, rebuild::Rebuild, stored::Conditions,
};
use super::findings::Stall;
use crate::{
    annotations::{ParsedAnnotations, TargetSettings},
    block::Block,
    group::View,
    history::{History, created, is_proven, name},
    hold::HoldRecord,
    judge::{Facts, PodFacts, Terms, health},
    observed::{Neighbours, Observed, Refusal, Refused, WorkloadFacts},
    settings::Settings,
    workload::WorkloadKind,
};

/// A proven version need only show that its pods serve again.
const BAKE_OF_WAY_BACK: Duration = Duration::from_secs(15);

pub(super) struct Target<'a> {
    pub(super) observed: &'a Observed,
    /// The operator's configuration.
    pub(super) settings: &'a Settings,
    pub(super) now: Timestamp,
    pub(super) workload: &'a WorkloadFacts,
    /// The workload's annotations.
    pub(super) config: Box<TargetSettings>,
    /// Annotations under Belay's prefix that Belay does not know.
    pub(super) unknown_annotations: Vec<String>,
    /// The ReleaseTarget's status, as the last reconcile left it.
    pub(super) stored: Option<&'a TargetStatus>,
    /// The conditions of that status.
    pub(super) was: Conditions<'a>,
    pub(super) neighbours: &'a Neighbours,
    /// Its Releases are sorted by name.
    pub(super) history: History<'a>,
    /// The Release that the pod template runs.
    pub(super) active: Option<&'a Release>,
    /// The state of the target's whole group. It is empty if the target is not in a group.
    pub(super) group: &'a View,
    /// The other members of its group.
    pub(super) peers: Vec<Member<'a>>,
    /// Set if the fixed tag names another index of a Release's image.
    pub(super) rebuild: Option<&'a Rebuild>,
    blocks: Vec<(&'a Release, Block)>,
}

pub(super) enum NoTarget<'a> {
    NotFollowed,
    /// The problems with the workload's annotations.
    Invalid(String),
    /// Why a fact could not be read.
    Unknown(&'a str),
}

impl<'a> Target<'a> {
    pub(super) fn new(
        observed: &'a Observed,
        settings: &'a Settings,
        now: Timestamp,
    ) -> Result<Self, NoTarget<'a>> {
        let workload = observed.workload.get().map_err(NoTarget::Unknown)?;
        let workload = workload.as_ref().ok_or(NoTarget::Unknown("the workload is gone"))?;
        let record = observed.target.get().map_err(NoTarget::Unknown)?;
        let (mut config, unknown_annotations) = match workload.parse_annotations(settings) {
            ParsedAnnotations::Followed { settings, unknown } => (settings, unknown),
            ParsedAnnotations::NotFollowed => return Err(NoTarget::NotFollowed),
            ParsedAnnotations::Problems(problems) => {
                let texts: Vec<_> = problems.iter().map(ToString::to_string).collect();
                return Err(NoTarget::Invalid(texts.join("; ")));
            }
        };
        let target = config.target.clone();
        let mut releases: Vec<_> =
            observed.releases.get().map_err(NoTarget::Unknown)?.iter().map(|one| &**one).collect();
        releases.retain(|one| one.config().target_name == target.as_str());
        releases.sort_by_key(|release| name(release));
        let mut rollbacks: Vec<_> =
            observed.rollbacks.get().map_err(NoTarget::Unknown)?.iter().collect();
        rollbacks.retain(|one| one.spec.to_release_ref.target == target.as_str());
        rollbacks.sort_by_key(|one| (created(&one.metadata), &one.metadata.name));
        let namespace = &observed.namespace;
        let stored = record.as_ref().map(|record| &record.status);
        let neighbours = observed.neighbours.get().map_err(NoTarget::Unknown)?;
        config.is_frozen = neighbours.is_frozen;
        let mut target = Self {
            observed,
            settings,
            now,
            workload,
            config,
            unknown_annotations,
            stored,
            was: Conditions::of(stored),
            neighbours,
            history: History {
                namespace,
                target,
                releases,
                rollbacks,
                active: None,
                settings,
                now,
            },
            active: None,
            group: neighbours.group.view(settings),
            peers: Vec::new(),
            rebuild: None,
            blocks: Vec::new(),
        };
        target.blocks = target
            .releases()
            .filter_map(|one| Some((one, Block::of(one, &settings.prefix)?)))
            .collect();
        let others =
            neighbours.group.members().iter().filter(|one| one.workload.uid != workload.uid);
        target.peers = others.map(|one| Member::new(&target, one)).collect();
        target.active = target.find_active();
        target.history.active = target.active;
        Ok(target)
    }

    pub(super) fn releases(&self) -> impl Iterator<Item = &'a Release> {
        self.history.releases.iter().copied()
    }

    /// The value of the workload's `release` annotation.
    pub(super) fn annotated(&self) -> Option<&'a str> {
        self.annotation(AnnotationKey::Release)
    }

    pub(super) fn annotation(&self, key: AnnotationKey) -> Option<&'a str> {
        self.workload.annotations.get(&self.settings.prefix.key(key)).map(String::as_str)
    }

    /// Who set the workload's hold, if that is recorded.
    pub(super) fn hold_record(&self) -> Option<HoldRecord> {
        let hold = self.config.hold.as_ref()?;
        HoldRecord::parse(self.annotation(AnnotationKey::HeldBy)?, hold.as_str())
    }

    /// The Release that the `release` annotation names.
    pub(super) fn annotated_release(&self) -> Option<&'a Release> {
        self.history.release(self.annotated()?)
    }

    /// The ScaledObject that the annotations ask Belay to pause, and how.
    pub(super) fn pause(&self) -> Option<(&str, PauseMode)> {
        let mode = Some(self.config.pause.unwrap_or_default()).filter(|it| *it != PauseMode::None);
        self.config.scaled_object.as_deref().zip(mode)
    }

    pub(super) fn is_cron_job(&self) -> bool {
        self.workload.kind == WorkloadKind::CronJob.as_str()
    }

    pub(super) fn has_pods(&self) -> bool {
        !self.is_cron_job() && self.workload.rollout.wanted != 0
    }

    /// A command of the plugin for this target.
    pub(super) fn command(&self, verb: &str) -> String {
        format!("kubectl release {verb} {} -n {}", self.config.target, self.observed.namespace)
    }

    /// The last refusal of an update to this Release, or of a Rollback's attempt.
    pub(super) fn refused(&self, release: &str, attempt: Option<i32>) -> Option<&'a Refused> {
        let mut known = self.observed.refused.iter().chain(&self.observed.automation.denied);
        known.find(|refused| refused.release == release && refused.attempt == attempt)
    }

    /// The stall that stays while Belay retries the update to this Release. It ignores the workload's
    /// generation, or else the stall would seem to end whenever an autoscaler changes the replicas.
    pub(super) fn refusal(&self, release: &str) -> Option<(Stall, &str)> {
        match &self.refused(release, None)?.cause {
            Refusal::Denied { message } => Some((Stall::ApplyRefused, message)),
            // Most conflicts are with Helm and are forced, so keep only a stall that the status already
            // shows.
            Refusal::Conflict { .. } => self.was.stalled_by(&[Stall::FieldConflict]),
            Refusal::Failed { .. } => None,
        }
    }

    /// The workload as kubectl's arguments.
    pub(super) fn kubectl_args(&self) -> String {
        let WorkloadFacts { kind, name, .. } = self.workload;
        format!("-n {} {}/{name}", self.observed.namespace, kind.to_lowercase())
    }

    /// The pods, if they are known and the workload's controller has seen its current template.
    pub(super) fn pods(&self) -> Option<&'a [PodFacts]> {
        let rollout = &self.workload.rollout;
        let pods = self.observed.pods.value()?;
        (rollout.observed_generation >= rollout.generation).then_some(pods)
    }

    /// Describes a pod of the current template that crashes or cannot pull. No update waits for it.
    pub(super) fn failing_pod(&self) -> Option<String> {
        health::cannot_run(self.pods()?)
    }

    /// The workload's status and pods, for the judge.
    pub(super) fn rollout_facts(&self) -> Facts {
        Facts {
            images_are_stored: true,
            pods: self.observed.pods.value().cloned(),
            pods_pending: self.observed.limitations.pods_pending,
            ..self.workload.rollout.clone()
        }
    }

    /// The limits for a rollout that began at `applied`.
    pub(super) fn terms(&self, applied: Timestamp) -> Terms {
        let way_back = self.active.filter(|active| self.history.rollback_to(active).is_some());
        let bake = if way_back.is_some_and(is_proven) {
            self.config.bake.min(BAKE_OF_WAY_BACK)
        } else {
            self.config.bake
        };
        Terms {
            awaits_resume: false,
            resume: self.pause().map(|_| self.settings.windows.pause_proof).unwrap_or_default(),
            applied,
            deadline: self.config.deadline,
            bake,
            fast: self.settings.windows.fast_failure,
            fail_fast: self.config.fail_fast,
            followed: self.config.containers.clone(),
            is_rollback: way_back.is_some(),
        }
    }
}
