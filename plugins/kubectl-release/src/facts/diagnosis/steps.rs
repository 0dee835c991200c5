//! Chooses the next steps. People paste the first one in the middle of the night, so it must be
//! safe: it never deploys a blocked version, unless nothing else can get pods serving.

use belay_api::{
    annotations::AnnotationKey,
    shell::quote,
    target::{CandidateStatus, Gate, Note, StalledReason},
};
use belay_engine::history::{is_proven, tag};

use super::{Cause, Evidence, Origin};
use crate::facts::{
    explanation::{Explanation, NO_WAY_BACK, Names},
    helm::{Source, review},
    history::remedy,
    obstacle::{is_block, selection_note},
    setup::Problem,
};

pub const PUBLISH: &str = "publish a release that corrects the cause";

const WITH_HELM: &str = "if the chart's hook migrates data, set the chart's tag to the new version \
    and upgrade with --post-renderer-args=--accept-image; otherwise:";
const HISTORY: &str = "kubectl release history {t}";
const ALLOW: &str = "kubectl release resume {t} --allow TAG";

/// The command that deploys a blocked version once more.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Retry {
    pub tag: String,
    pub command: String,
}

pub(super) struct Steps {
    pub(super) next: Vec<String>,
    pub(super) retry: Option<Retry>,
}

pub(super) fn find(evidence: &Evidence<'_>, cause: Option<&Cause>, setup: &[Problem]) -> Steps {
    if let Some(outage) = evidence.snapshot.outage() {
        let doctor = format!("kubectl release doctor -n {}", quote(&evidence.snapshot.namespace));
        return Steps { next: vec![outage.command.clone(), doctor], retry: None };
    }

    let faults = setup.iter().filter(|problem| !problem.is_guess);
    let mut next: Vec<_> = faults.flat_map(|problem| problem.fixes.clone()).collect();
    next.extend(selection_note(evidence.status, Note::NextCommand).map(str::to_owned));
    next.extend(cause.map(|cause| for_cause(evidence, cause)).unwrap_or_default());
    next.extend(for_stuck_release(evidence, &next));

    let was_retry_advised = next.iter().any(|step| lifts_a_block(evidence, step));
    next.retain(|step| !lifts_a_block(evidence, step));
    let mut retry = retry(evidence, was_retry_advised);

    if let Some(rescue) = without_publishing(evidence, &next, &mut retry) {
        next.retain(|step| step != PUBLISH && step != NO_WAY_BACK);
        next.splice(..0, rescue);
    }
    let mut next = without_repeats(next);
    offer_helm_before_approval(evidence, &mut next);
    Steps { next, retry }
}

/// An approval starts a version without the chart's hooks, one of which may migrate data.
fn offer_helm_before_approval(evidence: &Evidence<'_>, next: &mut Vec<String>) {
    let Some(approval) = next.iter().position(|step| step.starts_with("kubectl release approve "))
    else {
        return;
    };
    let skipped_hook = evidence.live.and_then(|live| {
        review::skipped_hook(&Source::of(live, &evidence.snapshot.helm), live, evidence.prefix)
    });
    if skipped_hook.is_some() {
        next.insert(approval, WITH_HELM.to_owned());
    }
}

fn for_cause(evidence: &Evidence<'_>, cause: &Cause) -> Vec<String> {
    let after_rollback =
        |first: &str| [first.to_owned()].into_iter().chain(evidence.names.fill(HISTORY)).collect();
    match &cause.origin {
        Origin::Rollback => {
            let releases: Vec<_> = evidence.snapshot.releases.values().collect();
            let active = evidence.snapshot.active_release();
            after_rollback(active.and_then(|active| remedy(&releases, active)).unwrap_or(PUBLISH))
        }
        Origin::Candidate { gate: Some(gate), .. } if is_block(*gate) => after_rollback(PUBLISH),
        Origin::Observing => end_observing(evidence).into_iter().collect(),
        _ => match cause.explanation {
            Some(explanation) => explanation.commands_for(&evidence.names),
            None => Vec::new(),
        },
    }
}

fn end_observing(evidence: &Evidence<'_>) -> Option<String> {
    let workload = evidence.status.workload.as_ref()?;
    Some(format!(
        "kubectl annotate -n {} {} {}-",
        quote(&evidence.snapshot.namespace),
        quote(&format!("{}/{}", workload.kind.to_lowercase(), workload.name)),
        evidence.prefix.key(AnnotationKey::Mode),
    ))
}

/// A release can be stuck behind the cause. During a stall, that is the lesser problem.
fn for_stuck_release(evidence: &Evidence<'_>, earlier: &[String]) -> Option<String> {
    if evidence.state.stalled.is_some() {
        return None;
    }
    let stuck = evidence.stuck?;
    let has_advice = earlier.iter().any(|step| !step.starts_with("kubectl release status "));
    if stuck.is_blocked() && has_advice {
        return None;
    }
    stuck.next_step(evidence.names.target, evidence.names.namespace)
}

fn blocked<'a>(evidence: &Evidence<'a>) -> impl Iterator<Item = &'a CandidateStatus> {
    let candidates = evidence.status.candidates.iter();
    candidates.filter(|candidate| candidate.known_gate().is_some_and(is_block))
}

fn lifts_a_block(evidence: &Evidence<'_>, step: &str) -> bool {
    blocked(evidence)
        .any(|candidate| step.ends_with(&format!(" --allow {}", quote(&candidate.tag))))
}

/// During a stall, allowing a version helps only if the stall is about that version.
fn retry(evidence: &Evidence<'_>, was_advised: bool) -> Option<Retry> {
    let (_, tag) = evidence.stuck.filter(|stuck| stuck.is_blocked())?.gated.as_ref()?;
    if let Some(stalled) = &evidence.state.stalled
        && !was_advised
        && !stalled.reason.is_some_and(StalledReason::is_ended_by_update)
    {
        return None;
    }
    let command = Names { candidate: Some(tag), ..evidence.names }.fill(ALLOW)?;
    Some(Retry { tag: tag.clone(), command })
}

/// The steps to a version that exists already, if the target needs another version and cannot go
/// back. They use up `retry` if that is the only way to get pods serving.
fn without_publishing(
    evidence: &Evidence<'_>,
    next: &[String],
    retry: &mut Option<Retry>,
) -> Option<Vec<String>> {
    let is_stranded = serves_nothing(evidence) && evidence.names.no_rollback.is_some();
    if !is_stranded && !next.iter().any(|step| step == PUBLISH || step == NO_WAY_BACK) {
        return None;
    }
    if let Some(command) = start_waiting_release(evidence) {
        return Some(command);
    }
    if !is_stranded {
        return None;
    }

    let Retry { tag, command } = retry.take_if(|retry| has_worked(evidence, &retry.tag))?;
    let warning = format!(
        "no pod serves, and the only other version that has worked is the blocked {tag}; this \
         deploys it again:"
    );
    Some(vec![warning, command])
}

/// Whether the target has no available pod, and Belay will not change that by itself.
fn serves_nothing(evidence: &Evidence<'_>) -> bool {
    let Some(live) = evidence.live else { return false };
    let has_no_pod = live.replicas.wanted > 0 && live.replicas.available == 0;
    let is_about_its_version = match &evidence.state.stalled {
        Some(stalled) => stalled.reason.is_some_and(StalledReason::is_ended_by_update),
        None => evidence.state.is_bad(),
    };
    live.has_replicas() && has_no_pod && is_about_its_version
}

fn has_worked(evidence: &Evidence<'_>, version: &str) -> bool {
    evidence.snapshot.releases.values().any(|release| tag(release) == version && is_proven(release))
}

/// The steps that start the best release which waits only for a person.
fn start_waiting_release(evidence: &Evidence<'_>) -> Option<Vec<String>> {
    let live = evidence.live;
    let has_window =
        live.is_some_and(|live| live.annotation(evidence.prefix, AnnotationKey::Window).is_some());

    evidence.status.candidates.iter().find_map(|candidate| {
        let gate = match candidate.known_gate()? {
            // The step of a window approves, and does not wait for the window.
            Gate::Approval if has_window && serves_nothing(evidence) => Gate::Window,
            gate @ (Gate::Approval | Gate::Window | Gate::Hold) => gate,
            _ => return None,
        };
        let names = Names { candidate: Some(&candidate.tag), ..evidence.names };
        let mut steps = Explanation::of(gate).commands_for(&names);
        steps.retain(|step| !step.starts_with("kubectl release reject "));
        Some(steps)
    })
}

fn without_repeats(steps: Vec<String>) -> Vec<String> {
    let mut distinct = Vec::new();
    for step in steps {
        if !distinct.contains(&step) {
            distinct.push(step);
        }
    }
    distinct
}
