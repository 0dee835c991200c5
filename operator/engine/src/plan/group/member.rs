//! Reads another member of the group.

use belay_api::{
    Release, Signature,
    conditions::find,
    extra::{AnyGate, ExtraGate},
    gates::Gate,
    names::release_name,
    target::CandidateStatus,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use crate::{
    annotations::{ParsedAnnotations, TargetSettings},
    block::Block,
    history::{APPLICATION, has_ended, is_same, open_activation, tag},
    observed::Peer,
    plan::target::Target,
    workload::WorkloadKind,
};

pub(crate) struct Member<'a> {
    /// Its target name, or its workload's if its annotations are invalid.
    pub(super) name: String,
    /// `None` if its annotations are invalid.
    pub(super) config: Option<Box<TargetSettings>>,
    pub(super) active: Option<&'a Release>,
    /// Without an active Release: the version of its live image.
    pub(super) unrecorded: Option<String>,
    /// The blocks in force. One that `allow` has since overridden on the active Release is left out.
    pub(super) blocks: Vec<(&'a Release, Block)>,
    pub(super) peer: &'a Peer,
}

impl<'a> Member<'a> {
    pub(crate) fn new(target: &Target<'a>, peer: &'a Peer) -> Self {
        let config = match peer.workload.parse_annotations(target.settings) {
            ParsedAnnotations::Followed { settings, .. } => Some(settings),
            ParsedAnnotations::NotFollowed | ParsedAnnotations::Problems(_) => None,
        };
        let active = peer.releases.iter().find(|release| {
            open_activation(release).is_some_and(|open| {
                open.workload.as_ref().is_none_or(|workload| workload.uid == peer.workload.uid)
            })
        });
        let in_force = |release: &'a Release| {
            let block = target.parse_block(release).filter(|one| one.counts_at(target.now))?;
            let is_retried = active.is_some_and(|active| is_same(active, release))
                && open_activation(release).is_some_and(|open| open.ordinal != block.ordinal);
            (!is_retried).then_some((release, block))
        };
        let container = config.as_ref().and_then(|config| config.containers.first());
        let live = container.and_then(|name| peer.workload.image(name));
        Self {
            unrecorded: live
                .filter(|_| active.is_none())
                .map(|live| target.version_of_image(live).0),
            name: config
                .as_ref()
                .map_or(&*peer.workload.name, |one| one.target.as_str())
                .to_owned(),
            config,
            active,
            blocks: peer.releases.iter().filter_map(in_force).collect(),
            peer,
        }
    }

    pub(super) fn is_cron_job(&self) -> bool {
        self.peer.workload.kind == WorkloadKind::CronJob.as_str()
    }

    pub(super) fn runs(&self, wanted: &str) -> bool {
        self.active.is_some_and(|active| tag(active) == wanted)
    }

    /// Whether it still has to move to `tag`, or to record that it has. A version that Helm or a person
    /// has set gets no Release.
    pub(super) fn is_behind(&self, tag: &str) -> bool {
        !self.runs(tag) && (self.unrecorded.as_deref() != Some(tag) || self.wants(tag))
    }

    /// Its Release of this tag, if that is active, blocked or wanted.
    pub(crate) fn release(&self, wanted: &str) -> Option<&'a Release> {
        self.peer.releases.iter().find(|release| tag(release) == wanted)
    }

    pub(super) fn is_rolling_back(&self) -> bool {
        self.peer.rollback.as_ref().is_some_and(|rollback| !has_ended(rollback))
    }

    /// Whether its `allow` lets it try `tag` in spite of this block.
    pub(super) fn overrides(&self, block: &Block, tag: &str) -> bool {
        let Some(allow) = self.config.as_ref().and_then(|config| config.allow.as_deref()) else {
            return false;
        };
        let wanted = self.peer.status.as_ref().and_then(|status| status.wanted.as_ref());
        let image_tag = wanted.filter(|_| self.wants(tag)).and_then(|one| one.tag.as_deref());
        let is_used = block.from.tag == tag
            && (block.allowed.as_ref())
                .is_some_and(|used| used.value == allow && used.ordinal <= block.ordinal);
        (allow == tag || Some(allow) == image_tag) && !is_used
    }

    /// A member names a Release in `wanted` only after it has checked the image.
    fn wants(&self, tag: &str) -> bool {
        let (Some(config), Some(status)) = (&self.config, &self.peer.status) else { return false };
        let signature = Signature::of(config.target.as_str(), [(APPLICATION, tag)]);
        let wanted = status.wanted.as_ref().and_then(|wanted| wanted.release.as_ref());
        wanted == Some(&release_name(&config.target, &signature))
    }

    /// Whether its image for `tag` exists, and it waits only for the group, the migration or a slot.
    pub(super) fn is_ready_for(&self, tag: &str) -> bool {
        let Some(candidate) = self.candidate(tag).filter(|_| self.wants(tag)) else { return false };
        match candidate.gate.as_ref().map(AnyGate::of) {
            None => self.stall().is_none(),
            Some(gate) => gate.is_some_and(|gate| {
                gate == ExtraGate::WaitingForGroup
                    || gate == ExtraGate::WaitingForMigration
                    || gate == Gate::ConcurrencyLimit
            }),
        }
    }

    /// Why it does not run `tag`, by its own status. What it says about the group is left out,
    /// because members would otherwise quote each other without end.
    pub(super) fn cause(&self, tag: &str) -> Option<&'a str> {
        let own_gate = self.candidate(tag).filter(|candidate| {
            let gate = candidate.gate.as_ref().and_then(AnyGate::of);
            gate.is_some_and(|gate| gate != ExtraGate::WaitingForGroup && gate != Gate::Lower)
        });
        own_gate.and_then(|one| one.message.as_deref()).or_else(|| Some(&self.stall()?.message))
    }

    fn candidate(&self, tag: &str) -> Option<&'a CandidateStatus> {
        self.peer.status.as_ref()?.candidates.iter().find(|one| one.tag == tag)
    }

    pub(super) fn stall(&self) -> Option<&'a Condition> {
        find(&self.peer.status.as_ref()?.conditions, "Stalled")
    }
}
