//! Finds problems that keep a newer release from running although the target's status looks fine.
//!
//! For example, a target is Ready on 1.0.0 while 1.1.0 is blocked, or it is Progressing while its
//! new pod cannot pull the image.

use belay_api::{
    NamedValue as _,
    conditions::find,
    reasons::{BlockedReason, HealthyReason},
    target::{
        Attention, CandidateStatus, Gate, Note, ProgressingReason, StalledReason, TargetStatus,
        UpdateStep,
    },
};
pub use belay_engine::advice::is_block;
use belay_engine::{
    advice::{Explanation, Placeholders, PodName, Suggestion, explain, stuck_candidate},
    annotations::ContainerName,
    judge::{ContainerFacts, Problem},
    order::Order,
    reverted::find_revert,
    slim::Pod,
};
use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt as _;

use super::{
    pods::{PodLine, followed_names, pod_facts, put_followed_first},
    snapshot::Snapshot,
    summary::TargetSummary,
};
use crate::facts::snapshot::slim::ReplicaSet;

/// Returns the best candidate that the target's settings do not rule out.
pub fn selected_candidate(status: &TargetStatus) -> Option<&CandidateStatus> {
    status.candidates.iter().find(|candidate| is_eligible(candidate))
}

/// Whether a candidate would be an update, and the target's settings do not rule it out.
pub fn is_eligible(candidate: &CandidateStatus) -> bool {
    // A gate that only a newer operator knows does not count as ruling a candidate out. A gate
    // without a step does, because its candidate would not be an update anyway.
    let Some(gate) = candidate.known_gate() else { return true };
    gate.step().is_some_and(|step| step > UpdateStep::Policy)
}

/// A newer release that needs attention.
#[derive(Debug, Clone)]
pub struct StuckRelease {
    /// The release, its gate and the reason, in one line.
    pub line: String,
    /// `None` if Belay is unsure which release is next.
    pub gated: Option<GatedVersion>,
}

impl StuckRelease {
    /// Returns the best candidate if it is stuck. Waiting for a rollout slot or for `min-age` does
    /// not count.
    pub fn from_status(status: &TargetStatus) -> Option<Self> {
        if let Some(stuck) = Self::at_gate(status) {
            return Some(stuck);
        }
        let line = note_message(status, Note::NextReleaseUnclear)?.to_owned();
        Some(Self { line, gated: None })
    }

    fn at_gate(status: &TargetStatus) -> Option<Self> {
        let gated = describe_gated(stuck_candidate(status)?)?;
        Some(Self { line: gated.line.clone(), gated: Some(gated) })
    }

    /// Whether the release is blocked, which is intended and no fault of the setup.
    pub fn is_blocked(&self) -> bool {
        self.gated.as_ref().is_some_and(|gated| is_block(gated.gate))
    }

    /// Returns the first step for its gate. A blocked release has none here, because what helps
    /// depends on why it is blocked.
    pub fn next_step(&self, placeholders: &Placeholders<'_>) -> Option<Suggestion> {
        let GatedVersion { gate, tag, .. } = self.gated.as_ref()?;
        if is_block(*gate) {
            return None;
        }
        let names = Placeholders { candidate: Some(tag), ..*placeholders };
        Explanation::from_reason(*gate).suggestions(&names).into_iter().next()
    }
}

/// A newer version that waits at a gate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GatedVersion {
    pub gate: Gate,
    pub tag: String,
    /// Names the tag, and says why the version waits.
    pub line: String,
}

fn describe_gated(candidate: &CandidateStatus) -> Option<GatedVersion> {
    let gate = candidate.known_gate()?;
    let tag = candidate.tag.clone();
    let separator = if needs_name(gate) { " " } else { ": " };
    let line = format!("{tag}{separator}{}", describe_gate(candidate)?);
    Some(GatedVersion { gate, tag, line })
}

/// Says why a candidate waits, if it does.
pub fn describe_gate(candidate: &CandidateStatus) -> Option<String> {
    let gate = candidate.gate.as_ref()?;
    Some(match candidate.message.as_deref() {
        None | Some("") => gate.to_string(),
        Some(message) if gate.known().is_none_or(needs_name) => format!("{gate}: {message}"),
        Some(message) => message.to_owned(),
    })
}

/// People look a gate up by its name, but the messages of these two say all that there is to know.
pub fn needs_name(gate: Gate) -> bool {
    !matches!(gate, Gate::Approval | Gate::Range)
}

/// Returns the candidates that wait for a harmless reason but still deserve a line. Those are the
/// best candidate at each gate, and every candidate that waits for a person.
pub fn versions_at_gates(status: &TargetStatus) -> impl Iterator<Item = GatedVersion> {
    let mut versions: Vec<GatedVersion> = Vec::new();
    for version in status.candidates.iter().filter_map(describe_gated) {
        let is_first_at_gate = versions.iter().all(|earlier| earlier.gate != version.gate);
        let is_shown = match version.gate.attention() {
            Attention::Requested => true,
            Attention::Shown | Attention::Mentioned => is_first_at_gate,
            _ => false,
        };
        if is_shown {
            versions.push(version);
        }
    }
    versions.into_iter()
}

/// Returns the highest version that only `range` keeps out. Versions below the running one can be
/// outside the range too, and are skipped.
pub fn outside_range(status: &TargetStatus, order: &Order) -> Option<GatedVersion> {
    let running = order.rank_of_image(status.current.as_ref()?.tag.as_ref()?);
    let mut versions = status.candidates.iter().filter_map(describe_gated);
    versions.find(|version| {
        version.gate == Gate::Range && order.rank(&version.tag, None).is_above(&running)
    })
}

/// Whether a migration runs, cannot start or has failed, on the target or in its group.
pub fn is_stopped_by_migration(status: &TargetStatus) -> bool {
    use StalledReason::{MigrationCannotStart, MigrationFailed, MigrationOverdue};

    let summary = TargetSummary::from_status(Some(status));
    let stall = summary.stalled.as_ref().and_then(|stalled| stalled.reason);
    summary.migrating().is_some()
        || matches!(stall, Some(MigrationCannotStart | MigrationFailed | MigrationOverdue))
        || status.candidates.iter().any(|next| next.known_gate() == Some(Gate::WaitingForMigration))
}

/// Returns when the block of a version ends, so that Belay tries it again.
pub fn next_try(status: &TargetStatus, tag: &str) -> Option<Timestamp> {
    Some(status.blocked.iter().find(|block| block.from == tag)?.until.as_ref()?.0)
}

/// Returns the message of a note, if the status has that note.
pub fn note_message(status: &TargetStatus, note: Note) -> Option<&str> {
    Some(&find(&status.conditions, note.as_str())?.message)
}

/// Returns what the operator says if the target's namespace is not in its `writeNamespaces`.
pub fn why_read_only(status: &TargetStatus) -> Option<&str> {
    note_message(status, Note::NamespaceNotListed)
}

/// Helm or a person restored an older image. It still runs, and the newer release is blocked.
#[derive(Debug, Clone)]
pub struct Reverted {
    pub is_by_helm: bool,
    /// Says who restored which image, and what is blocked.
    pub line: String,
}

impl Reverted {
    /// Finds a restored image in the status of the ReleaseTarget with the name `target`.
    pub fn from_status(target: &str, status: &TargetStatus) -> Option<Self> {
        let current = status.current.as_ref()?;
        let image = current.tag.as_ref().or(current.image.as_ref())?;
        let block = find_revert(target, status)?;
        let is_by_helm = block.reason.known() == Some(BlockedReason::RolledBackByHelm);
        let actor = if is_by_helm { "Helm" } else { "a person" };
        Some(Self {
            is_by_helm,
            line: format!("{actor} put {image} back; {} is blocked", block.from),
        })
    }
}

/// A pod of the newest revision that has a problem.
#[derive(Debug, Clone)]
pub struct TroubledPod {
    pub line: PodLine,
    /// The container that has the problem.
    pub container: Option<String>,
    /// Whether that container has run and crashed.
    pub has_crashed: bool,
    is_followed: bool,
}

impl TroubledPod {
    /// Finds the pods with a problem. Pods of a Deployment's older revisions are left out, because
    /// they are about to be deleted. Those of a StatefulSet count: they can block its rollout.
    /// The pods in which a followed container fails come first.
    pub fn find_all(snapshot: &Snapshot) -> Vec<Self> {
        let followed = followed_names(snapshot);
        let mut pods: Vec<_> =
            newest_pods(snapshot).filter_map(|pod| Self::from_pod(pod, &followed)).collect();
        pods.sort_by_key(|pod| !pod.is_followed);
        pods
    }

    fn from_pod(pod: &Pod, followed: &[ContainerName]) -> Option<Self> {
        let line = PodLine::from_pod(pod, followed);
        if !line.has_problem() {
            return None;
        }

        let mut facts = pod_facts(pod);
        put_followed_first(&mut facts.containers, followed);
        let troubled = facts.containers.iter().find(|container| container.summary().is_some());
        Some(Self {
            line,
            container: troubled.map(|container| container.name.name.clone()),
            has_crashed: troubled
                .is_some_and(|container| container.problem() == Some(Problem::Crash)),
            is_followed: troubled.is_some_and(|container| followed.contains(&container.name)),
        })
    }

    pub fn name(&self) -> PodName<'_> {
        PodName { name: &self.line.name, container: self.container.as_deref() }
    }

    /// Whether its image cannot be pulled.
    pub fn cannot_pull(&self) -> bool {
        ["ErrImagePull", "ImagePullBackOff", "InvalidImageName"]
            .contains(&self.line.status.as_str())
    }

    /// Explains the kubelet's reason, if Belay knows it. Most have the same name as one of Belay's
    /// own reasons, and the others borrow the explanation of the closest one.
    pub fn explanation(&self) -> Option<Explanation> {
        if self.cannot_pull() {
            return Some(Explanation::from_reason(HealthyReason::ImagePullFailed));
        }
        match self.line.status.as_str() {
            "Unschedulable" => Some(Explanation::from_reason(ProgressingReason::Unschedulable)),
            "CreateContainerError" => {
                Some(Explanation::from_reason(HealthyReason::CreateContainerConfigError))
            }
            status => explain::<HealthyReason>(status),
        }
    }
}

/// The oldest pod of the newest revision that runs, but has been unready for longer than most pods
/// take to start.
pub struct UnreadyPod {
    pub name: String,
    pub since: Timestamp,
    /// The container whose log to read, if another one has not run yet and so has none.
    pub only_log: Option<String>,
}

impl UnreadyPod {
    const USUAL_START: SignedDuration = SignedDuration::from_secs(30);

    pub fn find(snapshot: &Snapshot, now: Timestamp) -> Option<Self> {
        let unready = newest_pods(snapshot).map(pod_facts).filter(|pod| {
            let is_running = pod.containers.iter().any(|container| container.running);
            is_running && !pod.ready && !pod.deleting && !pod.disrupted
        });
        let oldest = unready.min_by_key(|pod| pod.created)?;
        let since = oldest.ready_changed.unwrap_or(oldest.created);
        let have_all_run = oldest.containers.iter().all(ContainerFacts::has_run);
        let running = oldest.containers.iter().filter(|container| container.running);
        let only_log =
            if have_all_run { None } else { running.min_by_key(|container| container.ready) };
        let only_log = only_log.map(|container| container.name.name.clone());
        (now.duration_since(since) >= Self::USUAL_START).then_some(Self {
            name: oldest.name,
            since,
            only_log,
        })
    }
}

/// The pods of a Deployment's newest revision, or all pods of another workload.
pub fn newest_pods(snapshot: &Snapshot) -> impl Iterator<Item = &Pod> {
    // The ReplicaSets are sorted with the newest revision first.
    let newest = snapshot.replica_sets.items().first();
    let pods = snapshot.pods.items().iter();
    pods.filter(move |pod| newest.is_none_or(|newest| is_owned_by_replica_set(pod, newest)))
}

/// Whether the ReplicaSet owns the pod.
pub fn is_owned_by_replica_set(pod: &Pod, set: &ReplicaSet) -> bool {
    let uid = set.uid();
    pod.owner_references().iter().any(|owner| Some(&owner.uid) == uid.as_ref())
}

/// Whether the operator reports a problem that holds up the current rollout.
pub fn has_rollout_problem(summary: &TargetSummary) -> bool {
    matches!(
        summary.progressing.as_ref().and_then(|progressing| progressing.reason),
        Some(
            ProgressingReason::CouldNotFreeze
                | ProgressingReason::TargetPaused
                | ProgressingReason::ImagePullFailed
                | ProgressingReason::Unschedulable
                | ProgressingReason::QuotaExceeded
                | ProgressingReason::AdmissionDenied
                | ProgressingReason::ImageReverted
        )
    )
}
