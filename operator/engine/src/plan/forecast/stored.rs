//! The objects that a forecast starts from.

use std::{collections::BTreeMap, sync::Arc};

use belay_api::{
    AnnotationPrefix, NamedValue as _, Release, Rollback,
    annotations::AnnotationKey,
    conditions::find_true,
    settings::PublishedSettings,
    target::{CandidateStatus, Gate, Note, StalledReason, TargetStatus},
};
use jiff::Timestamp;

use crate::{
    group::{Group, Peer},
    history::{name, tag},
    observed::{
        Automation, Fact, Limitations, Neighbours, Observed, Registries, SourceAnswer,
        TargetRecord, WorkloadFacts,
    },
    selection::Versions,
};

/// What the cluster stores about a target and its group.
#[derive(Debug, Clone)]
pub struct StoredTarget {
    pub namespace: String,
    pub prefix: AnnotationPrefix,
    /// Whether the namespace is known to have the annotation `hold`.
    pub is_frozen: bool,
    /// The settings on its operator's Lease, or why they are unknown.
    pub published: Result<PublishedSettings, String>,
    pub own: StoredMember,
    /// The other members of its group.
    pub others: Vec<StoredMember>,
}

/// The objects of one target.
#[derive(Debug, Clone)]
pub struct StoredMember {
    /// The target's name.
    pub name: String,
    pub workload: WorkloadFacts,
    pub target: Option<TargetRecord>,
    pub releases: Vec<Arc<Release>>,
    pub rollbacks: Vec<Rollback>,
}

impl StoredTarget {
    pub(super) fn members(&self) -> impl Iterator<Item = &StoredMember> + Clone {
        std::iter::once(&self.own).chain(&self.others)
    }

    pub(super) fn is_in_group(&self) -> bool {
        self.own.workload.annotation(&self.prefix, AnnotationKey::Group).is_some()
    }

    /// What the operator would observe of the target itself.
    pub fn observe(&self, now: Timestamp) -> Observed {
        self.observe_member(&self.own, self.to_group(), now)
    }

    /// What the operator would observe of each member, by its name.
    pub fn observe_all(&self, now: Timestamp) -> BTreeMap<String, Observed> {
        let group = self.to_group();
        let observe = |member| self.observe_member(member, Arc::clone(&group), now);
        self.members().map(|member| (member.name.clone(), observe(member))).collect()
    }

    pub(super) fn observe_member(
        &self,
        member: &StoredMember,
        group: Arc<Group>,
        now: Timestamp,
    ) -> Observed {
        member.observe(&self.namespace, Neighbours { group, ..self.neighbours_of(member) }, now)
    }

    fn to_group(&self) -> Arc<Group> {
        let members = self.members().filter(|_| self.is_in_group());
        Group::new(members.map(|member| member.to_peer(&self.prefix)).collect()).into()
    }

    /// What a member's status shows about other targets and operators. The group is left out.
    pub(super) fn neighbours_of(&self, member: &StoredMember) -> Neighbours {
        let at_gate = |gate| {
            member.candidates().iter().filter(move |candidate| candidate.known_gate() == Some(gate))
        };
        let has_no_turn = at_gate(Gate::ConcurrencyLimit).next().is_some();
        let instances = self.members().filter_map(|member| member.status()?.instance.clone());

        Neighbours {
            held_leases: instances.collect(),
            rollouts_elsewhere: if has_no_turn { u32::MAX } else { 0 },
            failed_elsewhere: at_gate(Gate::FailedElsewhere)
                .map(|candidate| candidate.tag.clone())
                .collect(),
            is_frozen: self.is_frozen,
            registries: Registries::Listed { forbidden_images: Vec::new() },
            ..Neighbours::default()
        }
    }
}

impl StoredMember {
    pub(super) fn status(&self) -> Option<&TargetStatus> {
        self.target.as_ref().map(|record| &record.status)
    }

    pub(super) fn candidates(&self) -> &[CandidateStatus] {
        self.status().map(|status| status.candidates.as_slice()).unwrap_or_default()
    }

    pub(super) fn candidate(&self, version: &str) -> Option<&CandidateStatus> {
        self.candidates().iter().find(|candidate| candidate.tag == version)
    }

    pub(super) fn release_of(&self, version: &str) -> Option<&Release> {
        self.releases.iter().map(AsRef::as_ref).find(|release| tag(release) == version)
    }

    /// The reason of a condition, while that is true.
    pub(super) fn reason_of(&self, condition: &str) -> Option<&str> {
        Some(&find_true(&self.status()?.conditions, condition)?.reason)
    }

    pub(super) fn has_note(&self, note: Note) -> bool {
        self.reason_of(note.as_str()).is_some()
    }

    pub(super) fn stall(&self) -> Option<StalledReason> {
        self.reason_of("Stalled")?.parse().ok()
    }

    /// Whether its status shows a hold that is not its own. Not everybody may read a Namespace.
    pub(super) fn reports_freeze(&self) -> bool {
        self.reason_of("Held").is_some()
            && self.status().is_some_and(|status| status.hold.is_none())
    }

    /// The member as the operator shows it to the others.
    pub(super) fn to_peer(&self, prefix: &AnnotationPrefix) -> Arc<Peer> {
        let wanted = self.status().and_then(|status| status.wanted.as_ref()?.release.as_deref());
        let mut releases = self.releases.clone();
        releases.retain(|release| {
            Peer::is_release_needed(release, prefix) || Some(name(release)) == wanted
        });

        let rollbacks = self.rollbacks.iter().cloned().map(Arc::new);
        Peer::new(self.workload.clone(), self.status().cloned(), releases, rollbacks).into()
    }

    /// The source has the versions that the status lists, and the pods are unknown.
    pub(super) fn observe(
        &self,
        namespace: &str,
        neighbours: Neighbours,
        now: Timestamp,
    ) -> Observed {
        let versions = Versions::from_candidates(self.candidates(), now);
        Observed {
            namespace: namespace.to_owned(),
            workload: Fact::known(Some(self.workload.clone()), now),
            target: Fact::known(self.target.clone(), now),
            releases: Fact::known(self.releases.clone(), now),
            rollbacks: Fact::known(self.rollbacks.clone(), now),
            source: Fact::known(SourceAnswer::from_tags(versions), now),
            source_read: None,
            images: BTreeMap::new(),
            digest_checks: BTreeMap::new(),
            pods: not_read(now),
            scaler: None,
            claims: Vec::new(),
            neighbours: Fact::known(neighbours, now),
            refused_apply: None,
            pause_refused: None,
            limitations: Limitations::default(),
            automation: Automation::default(),
        }
    }

    /// Sets an annotation of the workload, or removes it.
    pub(super) fn annotate(&mut self, key: String, value: Option<String>) {
        match value {
            Some(value) => self.workload.annotations.insert(key, value),
            None => self.workload.annotations.remove(&key),
        };
    }

    pub(super) fn release_mut(&mut self, release_name: &str) -> Option<&mut Release> {
        self.releases.iter_mut().find(|release| name(release) == release_name).map(Arc::make_mut)
    }
}

pub(super) fn not_read<T>(now: Timestamp) -> Fact<T> {
    Fact::Unknown { reason: "only the operator reads that".to_owned(), read: now }
}
