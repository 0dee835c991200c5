//! The chain that `why` prints: each step of an update from policy to health, and the first step at
//! which it stops.

use belay_api::{
    NamedValue as _, Release,
    annotations::Mode,
    conditions::{AVAILABLE, find},
    gates::WaitReason,
    reasons::{HealthyReason, HeldReason, TargetReadyReason},
    target::{
        Attention, CandidateStatus, Gate, Note, ProgressingReason, StalledReason, TargetStatus,
        UpdateStep as Step,
    },
};
use belay_engine::history::condition;
use jiff::Timestamp;

use super::{
    explanation::{Explanation, Names, explain},
    history::has_never_started,
    live::{Live, LiveContainer},
    obstacle::{Stuck, TroubledPod, lead_with_next_command, selection_note, trouble},
    summary::Summary,
};
use crate::print::Icon;

/// The state of one step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Link {
    pub step: Step,
    /// `Icon::None` if the step was not reached.
    pub icon: Icon,
    pub text: String,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Chain {
    /// A one-line summary of the target's state.
    pub title: String,
    pub links: Vec<Link>,
    /// Why the update stops where it does.
    pub cause: Option<String>,
    /// Suggested next steps.
    pub next: Vec<String>,
}

/// The inputs of the chain.
#[derive(Debug, Clone, Copy)]
pub struct ChainInputs<'a> {
    pub namespace: &'a str,
    pub name: &'a str,
    /// The ReleaseTarget's status.
    pub status: &'a TargetStatus,
    /// The workload, or `None` if it could not be read.
    pub live: Option<&'a Live>,
    pub followed: &'a [&'a LiveContainer],
    /// The active Release, if it could be read.
    pub active: Option<&'a Release>,
    /// A description of the release source: `GitHub acme/web, range ^1.9`.
    pub source: &'a str,
    /// The first pod that has a problem.
    pub trouble: Option<&'a TroubledPod>,
    /// What the suggested commands name.
    pub names: Names<'a>,
    /// When Belay stored the Release of each version.
    pub stored: &'a [(&'a str, Timestamp)],
    /// What led back to the active Release.
    pub rollback_cause: Option<&'a str>,
    /// The tags of the Releases that have been active.
    pub tried: &'a [&'a str],
    /// The command that ends `observe` mode, if the target is in it.
    pub end_observing: Option<&'a str>,
    pub now: Timestamp,
}

/// The step at which the update stops, and why.
struct Break {
    step: Step,
    icon: Icon,
    word: String,
    message: String,
    explanation: Option<Explanation>,
}

/// Returns the best candidate that the policy does not exclude.
pub fn selected(status: &TargetStatus) -> Option<&CandidateStatus> {
    status.candidates.iter().find(|one| {
        let gate = one.known_gate();
        gate.is_none_or(|gate| gate.step().is_some_and(|step| step > Step::Policy))
    })
}

pub fn chain(inputs: &ChainInputs<'_>) -> Chain {
    let (status, now) = (inputs.status, inputs.now);
    let summary = Summary::of(Some(status));
    let selected = selected(status).map(|one| one.tag.as_str());
    let intended = status.wanted.as_ref().and_then(|wanted| wanted.tag.as_deref());
    // A rollout or a rollback goes to its own version, whichever release waits behind it.
    let is_moving = (summary.progressing.as_ref())
        .and_then(|cause| cause.reason?.step())
        .is_some_and(|step| step > Step::Release);
    let is_next = |tag: &&str| !is_moving || intended.is_none_or(|intended| is_same(tag, intended));
    let wanted = selected.filter(is_next).or(intended);
    let broken = first_break(inputs, &summary);
    // Prefer the pod's problem: unlike the status, it stays the same throughout a crash loop.
    let is_pods = inputs.trouble.is_some() && yields_to_pod(broken.as_ref(), &summary);
    let broken = inputs.trouble.filter(|_| is_pods).map(of_pod).or(broken);
    let pod = inputs.trouble;
    let inputs = &ChainInputs { trouble: pod.filter(|_| !is_pods), ..*inputs };
    let end_observing = inputs.end_observing.filter(|_| broken.is_none());
    let broken = broken.or_else(|| end_observing.map(|_| observing()));
    let unread = find(&status.conditions, Note::SourceUnread.as_str())
        .map(|note| format!("{}: {}", note.type_, note.message));
    let links = Step::ALL
        .iter()
        .copied()
        .map(|step| match &broken {
            Some(broken) if broken.step == step => Link {
                step,
                icon: broken.icon,
                text: describe_reason(&broken.word, &broken.message, broken.explanation)
                    + &if step == Step::Rollout {
                        pod_suffix(inputs, &broken.message)
                    } else {
                        String::new()
                    },
            },
            Some(broken) if step > broken.step => {
                Link { step, icon: Icon::None, text: not_reached(step, inputs) }
            }
            // Whatever else goes on, "no newer release" needs a list.
            _ if step == Step::Policy && unread.is_some() => {
                Link { step, icon: Icon::Warn, text: unread.clone().unwrap_or_default() }
            }
            _ => Link { step, icon: Icon::Good, text: good(step, inputs, selected) },
        })
        .collect();
    let names = Names { pod, ..inputs.names };
    let explanation = broken.as_ref().and_then(|broken| broken.explanation);
    let mut chain = Chain {
        title: title(inputs, &summary, wanted, broken.as_ref()),
        links,
        cause: broken.as_ref().map(|broken| cause(broken, status, now)),
        next: explanation.map(|one| one.commands_for(&names)).unwrap_or_default(),
    };
    if let Some(stuck) = Stuck::of(status) {
        // The way to lift a block must follow the sentence that says when to use it.
        let steps = stuck.steps(inputs.name, names.namespace);
        chain.next.retain(|step| !steps.contains(step));
        chain.next.extend(steps);
    }
    lead_with_next_command(status, &mut chain.next);
    if let Some(command) = end_observing {
        let update = selected.map_or("no update".to_owned(), |tag| format!("an update to {tag}"));
        chain.title = format!(
            "{}/{} is only observed; Belay would start {update}.",
            inputs.namespace, inputs.name
        );
        chain.cause = Some("the workload is in observe mode.".to_owned());
        chain.next.push(command.to_owned());
    }
    chain
}

/// In `observe` mode the operator stops after the selection, so later links must not look checked.
fn observing() -> Break {
    Break {
        step: Step::Release,
        icon: Icon::Idle,
        word: Mode::Observe.to_string(),
        message: "Belay does not change the workload".to_owned(),
        explanation: None,
    }
}

/// Whether a pod's problem explains more than the status does.
fn yields_to_pod(broken: Option<&Break>, summary: &Summary) -> bool {
    let is_rolling = summary.progressing.as_ref().is_some_and(|cause| {
        use ProgressingReason::{Baking, FirstSight, Restoring, Rolling, RollingBack};
        matches!(cause.reason, Some(FirstSight | Rolling | Baking | RollingBack | Restoring))
    });
    broken.is_none() || (is_rolling && summary.stalled.is_none())
}

fn of_pod(pod: &TroubledPod) -> Break {
    Break {
        step: if pod.cannot_pull() { Step::Image } else { Step::Rollout },
        icon: Icon::Bad,
        word: pod.line.word.clone(),
        message: format!("pod {} {}", pod.line.name, pod.line.info),
        explanation: pod.explanation(),
    }
}

/// Describes the pod's problem, unless the message already names that pod.
fn pod_suffix(inputs: &ChainInputs<'_>, message: &str) -> String {
    let pod = inputs.trouble.filter(|pod| !message.contains(&pod.line.name));
    pod.map(|pod| format!("; {}", pod.line.sentence())).unwrap_or_default()
}

fn waits_for_another_cause(inputs: &ChainInputs<'_>) -> bool {
    let Some(candidate) = selected(inputs.status).filter(|one| one.gate.is_some()) else {
        return false;
    };
    let is_untried = !inputs.tried.is_empty() && !inputs.tried.contains(&candidate.tag.as_str());
    is_untried || candidate.known_gate().map(Gate::attention) == Some(Attention::Shown)
}

fn first_break(inputs: &ChainInputs<'_>, summary: &Summary) -> Option<Break> {
    let status = inputs.status;
    if let Some(cause) = &summary.stalled {
        let step = cause.word.parse().map_or(Step::Apply, StalledReason::step);
        return Some(Break {
            step,
            icon: Icon::Bad,
            word: cause.word.clone(),
            message: cause.message.clone(),
            explanation: explain::<StalledReason>(&cause.word),
        });
    }
    if let Some(cause) = &summary.progressing
        && let Some(step) = cause.reason.and_then(ProgressingReason::step)
    {
        let trouble = trouble(summary, inputs.trouble).map(|(_, explanation)| explanation);
        return Some(Break {
            step,
            icon: if trouble.is_some() { Icon::Bad } else { Icon::Busy },
            word: cause.word.clone(),
            message: cause.message.clone(),
            explanation: trouble.or_else(|| explain::<ProgressingReason>(&cause.word)),
        });
    }
    if let Some(held) = find(&status.conditions, "Held").filter(|one| one.status == "True") {
        return Some(Break {
            step: Step::Release,
            icon: Icon::Idle,
            word: held.reason.clone(),
            message: held.message.clone(),
            explanation: explain::<HeldReason>(&held.reason),
        });
    }
    match summary.reason {
        // The rollback is over, and something else holds the selected release back.
        Some(TargetReadyReason::RolledBack) if waits_for_another_cause(inputs) => {}
        Some(reason @ (TargetReadyReason::Failed | TargetReadyReason::RolledBack)) => {
            let rollback_cause =
                inputs.rollback_cause.filter(|_| reason == TargetReadyReason::RolledBack);
            let available = inputs.active.and_then(|active| condition(active, AVAILABLE));
            let is_down = reason == TargetReadyReason::Failed
                && available.is_some_and(|available| available.status == "False");
            return Some(Break {
                step: if is_down { Step::Health } else { Step::Rollout },
                icon: Icon::Bad,
                word: summary.word.clone(),
                message: rollback_cause.map_or_else(|| summary.message.clone(), ToOwned::to_owned),
                explanation: Some(Explanation::of(reason)),
            });
        }
        Some(reason @ TargetReadyReason::Unknown) => {
            return Some(Break {
                step: Step::Policy,
                icon: Icon::Warn,
                word: summary.word.clone(),
                message: summary.message.clone(),
                explanation: Some(Explanation::of(reason)),
            });
        }
        _ => {}
    }
    let Some(candidate) = selected(status) else {
        let note = Note::NextReleaseUnclear;
        return Some(Break {
            step: Step::Policy,
            icon: Icon::Warn,
            word: note.to_string(),
            message: selection_note(status, note)?.to_owned(),
            explanation: Some(Explanation::of(note)),
        });
    };
    let gate = candidate.gate()?;
    let step = gate.known().map_or(Some(Step::Release), Gate::step)?;
    Some(Break {
        step,
        icon: match gate.known() {
            Some(Gate::WaitingForMigration) => Icon::Busy,
            Some(Gate::Approval | Gate::Window) => Icon::Idle,
            _ => Icon::Bad,
        },
        word: gate.as_str().to_owned(),
        message: candidate.message.clone().unwrap_or_default(),
        explanation: match gate.known() {
            Some(Gate::InFlight) if inputs.live.is_some_and(|live| live.is_paused) => {
                Some(Explanation::of(ProgressingReason::TargetPaused))
            }
            gate => gate.map(Explanation::of),
        },
    })
}

/// Formats a reason with its message, or with its standard explanation if there is no message.
fn describe_reason(word: &str, message: &str, explanation: Option<Explanation>) -> String {
    match (message, explanation) {
        ("", Some(explanation)) => format!("{word}: {}", explanation.why()),
        ("", None) => word.to_owned(),
        (message, _) => format!("{word}: {message}"),
    }
}

fn cause(broken: &Break, status: &TargetStatus, now: Timestamp) -> String {
    // This gate has several causes, and only its message tells them apart.
    let why = if broken.word == Gate::InFlight.as_str() && !broken.message.is_empty() {
        broken.message.clone()
    } else {
        broken.explanation.map_or_else(|| broken.word.clone(), Explanation::why)
    };
    let Some(waiting) = &status.waiting else { return format!("{why}.") };
    let waits = explain::<WaitReason>(waiting.reason.as_str());
    let waits = waits.map_or_else(|| waiting.reason.to_string(), Explanation::why);
    match waiting.until.as_ref().filter(|until| until.0 > now) {
        Some(until) => {
            let left = super::age::between(now, until.0);
            format!("{why}. In {left}: {waits}.")
        }
        None => format!("{why}."),
    }
}

fn title(
    inputs: &ChainInputs<'_>,
    summary: &Summary,
    wanted: Option<&str>,
    broken: Option<&Break>,
) -> String {
    let place = format!("{}/{}", inputs.namespace, inputs.name);
    let status = inputs.status;
    let runs = status.current.as_ref().and_then(|one| one.tag.clone().or(one.image.clone()));
    let runs = runs.unwrap_or_else(|| "an unknown image".to_owned());
    let lasting = |since: Option<Timestamp>| {
        since
            .map(|since| format!(" for {}", super::age::between(since, inputs.now)))
            .unwrap_or_default()
    };
    let verb = if has_never_started(inputs.active) { "is set to" } else { "runs" };
    let busy = broken.is_some_and(|broken| broken.icon == Icon::Busy);
    match (broken, wanted) {
        (None, _) => format!("{place} {verb} {runs} and is up to date."),
        (Some(_), Some(wanted)) if busy => format!("{place} is moving to {wanted}."),
        (Some(_), Some(wanted)) if !is_same(wanted, &runs) => {
            let since = lasting(appeared(inputs, wanted).or(summary.since));
            format!("{place} has not moved to {wanted}{since}; it {verb} {runs}.")
        }
        (Some(_), _) => {
            format!("{place} {verb} {runs} and is {}{}.", summary.word, lasting(summary.since))
        }
    }
}

/// The earliest time at which Belay is known to have seen a version.
fn appeared(inputs: &ChainInputs<'_>, tag: &str) -> Option<Timestamp> {
    let status = inputs.status;
    let candidates =
        status.candidates.iter().filter_map(|one| Some((&*one.tag, one.since.as_ref()?.0)));
    let wanted =
        status.wanted.iter().filter_map(|one| Some((one.tag.as_deref()?, one.since.as_ref()?.0)));
    let all = candidates.chain(wanted).chain(inputs.stored.iter().copied());
    all.filter(|(own, _)| is_same(own, tag)).map(|(_, since)| since).min()
}

/// Whether two tags are equal, ignoring a leading `v`.
pub fn is_same(one: &str, other: &str) -> bool {
    one.trim_start_matches('v') == other.trim_start_matches('v')
}

/// Describes a step that passed.
fn good(step: Step, inputs: &ChainInputs<'_>, selected: Option<&str>) -> String {
    let status = inputs.status;
    match step {
        Step::Policy => {
            let ignored: Vec<String> = status
                .candidates
                .iter()
                .filter_map(|one| {
                    let gate = one.known_gate()?;
                    let is_policy = gate.step() == Some(Step::Policy);
                    // This gate has many causes.
                    let cause = one.message.as_deref().filter(|_| gate == Gate::Pattern);
                    let cause = cause.map(|cause| format!(": {cause}")).unwrap_or_default();
                    is_policy.then(|| format!("{} ignored: {gate}{cause}", one.tag))
                })
                .take(2)
                .collect();
            let ignored = if ignored.is_empty() {
                String::new()
            } else {
                format!("; {}", ignored.join(", "))
            };
            let form = selection_note(status, Note::TagFormDerived);
            let form = form.map(|form| format!(", image tag {form}")).unwrap_or_default();
            match selected {
                Some(tag) => format!("selected {tag} ({}{form}{ignored})", inputs.source),
                None => format!("no newer release ({}{form}{ignored})", inputs.source),
            }
        }
        Step::Release => match status.wanted.as_ref() {
            Some(wanted) => {
                let tag = wanted.tag.as_deref().or(wanted.image.as_deref()).unwrap_or("-");
                format!("wants {tag}, not held or blocked")
            }
            None => "not held or blocked".to_owned(),
        },
        Step::Image => {
            let current = status.current.as_ref().and_then(|current| current.digest.as_deref());
            match current {
                Some(digest) => format!("found, {}", super::live::short_digest(digest)),
                None => "no known problem".to_owned(),
            }
        }
        Step::Apply => owners(inputs),
        Step::Rollout => replicas(inputs),
        Step::Health => health(inputs, true),
    }
}

/// Describes a step that was not reached.
fn not_reached(step: Step, inputs: &ChainInputs<'_>) -> String {
    match step {
        Step::Apply => owners(inputs),
        Step::Rollout => replicas(inputs),
        // An earlier step already says why health cannot be judged.
        Step::Health => health(inputs, false),
        Step::Policy | Step::Release | Step::Image => "not reached".to_owned(),
    }
}

fn owners(inputs: &ChainInputs<'_>) -> String {
    if inputs.live.is_none() {
        return "unknown: the workload could not be read".to_owned();
    }
    let one = |container: &&LiveContainer| {
        let owners: Vec<String> = container.owners.iter().map(super::live::owner).collect();
        let owners = if owners.is_empty() { "nobody".to_owned() } else { owners.join(", ") };
        format!("{} {} owned by {owners}", container.name, container.tag())
    };
    let all: Vec<String> = inputs.followed.iter().map(one).collect();
    if all.is_empty() { "no followed container".to_owned() } else { all.join("; ") }
}

fn replicas(inputs: &ChainInputs<'_>) -> String {
    let Some(live) = inputs.live else {
        return "unknown: the workload could not be read".to_owned();
    };
    if !live.has_replicas() {
        return "none: the next Job runs the image".to_owned();
    }
    let numbers = &live.replicas;
    let trouble = pod_suffix(inputs, "");
    let pause = super::pause::sentence(inputs.status, inputs.now);
    let pause = pause.map(|pause| format!("; {pause}")).unwrap_or_default();
    format!(
        "{} of {} updated, {} available{trouble}{pause}",
        numbers.updated, numbers.wanted, numbers.available
    )
}

fn health(inputs: &ChainInputs<'_>, is_told: bool) -> String {
    let Some(release) = inputs.active else { return "no active Release is known".to_owned() };
    let Some(healthy) = condition(release, "Healthy") else {
        return "not judged".to_owned();
    };
    let name = release.metadata.name.as_deref().unwrap_or_default();
    if !is_told {
        return format!("{name} {}", healthy.reason);
    }
    let explanation = explain::<HealthyReason>(&healthy.reason);
    format!("{name} {}", describe_reason(&healthy.reason, &healthy.message, explanation))
}

#[cfg(test)]
mod tests;
