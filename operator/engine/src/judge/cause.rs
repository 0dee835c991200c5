//! Finds out what is wrong with a workload's pods.
//!
//! The status, the alarm, `why` and the dashboard all name the cause, and the next step depends on
//! it. So it is found in one place and kept as data. It comes only from the status of the pods and
//! of the workload, which needs no Events.

use std::fmt;

use belay_api::{Duration, limits};
use jiff::Timestamp;

use super::{
    ContainerFacts, EXITS_WITH_0, KindFacts, PodFacts, Problem, RolloutFacts, TroubleKind,
    health::{self, REPEATED_RESTARTS},
    lost,
    pods::{self, MAX_MESSAGE},
};
use crate::annotations::ContainerName;

/// How many characters of a quotation show that a message has it.
const MAX_COMPARED: usize = 150;

/// Why pods fail or are missing. Its text changes only when the cause does, so that a stored status
/// is not written again for each restart.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PodCause {
    /// A container crashes or cannot start.
    Container(ContainerCause),
    /// The scheduler cannot place a pod.
    Unschedulable { pod: String, message: String },
    /// The API server refuses to create pods, because of a quota or of admission control.
    NotCreated { is_quota: bool, message: String },
    /// A `Recreate` Deployment has only these pods left, which have all ended. Its controller may
    /// then create no new pod until its deadline (kubernetes/kubernetes#106410).
    OnlyEndedPods { pods: Vec<String> },
    /// A kubelet has evicted, rejected or otherwise ended a pod. `message` is its words.
    Ended { pod: String, is_evicted: bool, message: String },
    /// A pod's node has stopped reporting.
    NodeLost { pod: String, node: String },
    /// A pod runs, but is not ready.
    NotReady { pod: String, container: Option<ContainerName> },
    /// No followed container of a pod has run yet, and the kubelet reports no error.
    NotStarted { pod: String, waits_for: String },
    /// A pod is missing, and an old one is still being deleted.
    OldPodStopping { pod: String },
    /// No pod of the current template exists, and nothing says why.
    NoPod,
}

/// The problem of one container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ContainerCause {
    pub pod: String,
    pub container: ContainerName,
    /// Whether Belay sets its image. If not, no followed container crashes or cannot start.
    pub is_followed: bool,
    /// If it is not followed: a followed container of that pod which runs, but is not ready. Either
    /// may be the reason for the other's trouble.
    pub unready: Option<ContainerName>,
    pub failure: ContainerFailure,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ContainerFailure {
    /// It has exited with an error or was killed.
    Crash {
        is_repeated: bool,
        is_out_of_memory: bool,
        /// Its last exit, such as `exit code 137 (OOMKilled)`. The kubelet sometimes reports none.
        exit: Option<String>,
    },
    /// It keeps exiting with code 0, which the kubelet treats like a crash.
    CleanExit,
    /// It cannot be created. `status` and `message` are the kubelet's words.
    CannotStart { problem: Problem, status: String, message: String },
}

/// Finds the cause that tells most. Returns `None` if no pod fails or is missing, or if the cause
/// would be in pods that are unknown.
///
/// Without a readiness probe, a pod is Ready between its crashes. Once a problem is known, pass
/// `min_uptime`: a crash loop then lasts until its container has run for that long.
pub fn find_cause(
    facts: &RolloutFacts,
    followed: &[ContainerName],
    min_uptime: Option<Duration>,
    now: Timestamp,
) -> Option<PodCause> {
    if facts.desired_replicas <= 0 {
        return None;
    }
    let Some(all_pods) = facts.pods.as_deref() else { return why_not_created(facts) };

    let mut new_pods: Vec<_> = pods::new_pods(all_pods).collect();
    // The cause must not depend on the order of the list.
    new_pods.sort_by_key(|pod| &pod.name);
    let failing = |pods: &[&PodFacts]| find_failing_container(pods, followed, min_uptime, now);

    let cause = failing(&new_pods)
        .or_else(|| why_not_created(facts))
        .or_else(|| find_unschedulable(&new_pods))
        .or_else(|| only_ended_pods(facts).map(|pods| PodCause::OnlyEndedPods { pods }))
        .or_else(|| lost::find_loss(facts, all_pods, now))
        .or_else(|| find_unready(&new_pods, followed));
    if cause.is_some() {
        return cause;
    }

    let stopping = all_pods.iter().filter(|pod| pod.deleting).map(|pod| &pod.name).min();
    let stopping = stopping.map(|name| PodCause::OldPodStopping { pod: name.clone() });
    if !new_pods.is_empty() {
        let lacks_pods =
            i32::try_from(new_pods.len()).is_ok_and(|new| new < facts.desired_replicas);
        return stopping.filter(|_| lacks_pods);
    }

    // Without a new pod, the old ones are all that could serve, as during `spec.paused`.
    let mut old_pods: Vec<_> =
        all_pods.iter().filter(|pod| !pod.deleting && !pod.disrupted).collect();
    old_pods.sort_by_key(|pod| &pod.name);
    stopping.or_else(|| failing(&old_pods)).or(Some(PodCause::NoPod))
}

/// The names of a `Recreate` Deployment's pods, if it should have pods and all of them have ended.
pub fn only_ended_pods(facts: &RolloutFacts) -> Option<Vec<String>> {
    let pods = facts.pods.as_deref()?;
    let should_create = facts.kind == KindFacts::Deployment
        && facts.recreates
        && facts.desired_replicas > 0
        && !facts.paused
        && facts.replica_failure.is_none();
    let have_all_ended = pods.iter().all(|pod| pod.end.is_some() && !pod.deleting);
    if !should_create || pods.is_empty() || !have_all_ended {
        return None;
    }

    let mut names: Vec<_> = pods.iter().map(|pod| pod.name.clone()).collect();
    names.sort();
    Some(names)
}

fn find_failing_container(
    pods: &[&PodFacts],
    followed: &[ContainerName],
    min_uptime: Option<Duration>,
    now: Timestamp,
) -> Option<PodCause> {
    let mut causes = Vec::new();
    for pod in pods {
        for container in &pod.containers {
            let Some(failure) = failure_of(container, min_uptime, now) else { continue };
            let is_followed = followed.contains(&container.name);
            causes.push(ContainerCause {
                pod: pod.name.clone(),
                container: container.name.clone(),
                is_followed,
                unready: pods::unready_followed(pod, followed).filter(|_| !is_followed).cloned(),
                failure,
            });
        }
    }

    let first =
        causes.into_iter().min_by_key(|cause| (!cause.is_followed, cause.unready.is_none()))?;
    Some(PodCause::Container(first))
}

fn failure_of(
    container: &ContainerFacts,
    min_uptime: Option<Duration>,
    now: Timestamp,
) -> Option<ContainerFailure> {
    match container.problem() {
        Some(Problem::Crash) => {}
        Some(problem) => {
            let summary = container.summary()?;
            let message = limits::clip(&summary.details, MAX_MESSAGE);
            let status = summary.status.to_owned();
            return Some(ContainerFailure::CannotStart { problem, status, message });
        }
        None if health::is_looping(container, min_uptime, now, &mut None) => {}
        None => return None,
    }

    if container.keeps_exiting_with_0() && !container.has_liveness_probe {
        return Some(ContainerFailure::CleanExit);
    }
    Some(ContainerFailure::Crash {
        is_repeated: container.restarts >= REPEATED_RESTARTS,
        is_out_of_memory: container.exit.as_ref().is_some_and(super::Exit::is_out_of_memory),
        exit: container.describe_exit().map(|exit| limits::clip(&exit, MAX_MESSAGE)),
    })
}

fn why_not_created(facts: &RolloutFacts) -> Option<PodCause> {
    let trouble = pods::creation_trouble(facts.replica_failure.as_ref()?)?;
    let is_quota = trouble.kind == TroubleKind::Quota;
    Some(PodCause::NotCreated { is_quota, message: trouble.message })
}

fn find_unschedulable(pods: &[&PodFacts]) -> Option<PodCause> {
    pods.iter().find_map(|pod| {
        let message = limits::clip(pod.unschedulable.as_ref()?, MAX_MESSAGE);
        Some(PodCause::Unschedulable { pod: pod.name.clone(), message })
    })
}

/// Prefers a pod in which a followed container has run.
fn find_unready(pods: &[&PodFacts], followed: &[ContainerName]) -> Option<PodCause> {
    let mut unready = pods.iter().filter(|pod| !pod.ready);
    if let Some(pod) = unready.clone().find(|pod| pods::has_release_started(pod, followed)) {
        let container = pods::unready_container(pod, followed).map(|unready| unready.name.clone());
        return Some(PodCause::NotReady { pod: pod.name.clone(), container });
    }

    let pod = unready.next()?;
    Some(PodCause::NotStarted { pod: pod.name.clone(), waits_for: pods::what_it_waits_for(pod) })
}

impl PodCause {
    /// Whether Kubernetes reports an error. The other causes also occur in every normal rollout, so
    /// they mean something only once they have lasted.
    pub fn is_fault(&self) -> bool {
        match self {
            Self::Container(_)
            | Self::Unschedulable { .. }
            | Self::NotCreated { .. }
            | Self::OnlyEndedPods { .. }
            | Self::Ended { .. }
            | Self::NodeLost { .. } => true,
            Self::NotReady { .. }
            | Self::NotStarted { .. }
            | Self::OldPodStopping { .. }
            | Self::NoPod => false,
        }
    }

    /// The container that crashes or cannot start, if that is the cause.
    pub fn container(&self) -> Option<&ContainerCause> {
        match self {
            Self::Container(cause) => Some(cause),
            _ => None,
        }
    }

    /// Whether a message already quotes what Kubernetes reports, so that it need not be repeated.
    pub fn is_quoted_in(&self, message: &str) -> bool {
        // A stored message may have been cut.
        let has =
            |words: &str| message.contains(&words.chars().take(MAX_COMPARED).collect::<String>());
        match self {
            Self::Container(ContainerCause { pod, container, failure, .. }) => {
                let words = match failure {
                    ContainerFailure::Crash { exit, .. } => exit.as_deref().unwrap_or(pod),
                    ContainerFailure::CleanExit => pod,
                    ContainerFailure::CannotStart { status, .. } if !has(status) => return false,
                    ContainerFailure::CannotStart { message, .. } => message,
                };
                has(&format!(" {container} ")) && has(words)
            }
            Self::Unschedulable { message, .. }
            | Self::NotCreated { message, .. }
            | Self::Ended { message, .. } => has(message),
            Self::NotStarted { waits_for, .. } => has(waits_for),
            _ => has(&self.to_string()),
        }
    }

    /// Whether only a container fails that Belay does not update.
    pub fn is_in_other_container(&self) -> bool {
        self.container().is_some_and(|cause| !cause.is_followed && cause.unready.is_none())
    }
}

impl ContainerCause {
    /// Puts the followed container that is unready, if there is one, before a text about this one.
    pub fn with_unready(&self, text: String) -> String {
        match &self.unready {
            Some(unready) => format!("{}; {text}", pods::describe_unready(&self.pod, unready)),
            None => text,
        }
    }

    /// Describes a crash with the status that `kubectl get pods` shows, as a rollout's verdict does.
    pub(crate) fn describe_crash(&self) -> Option<String> {
        let details = match &self.failure {
            ContainerFailure::Crash { exit, .. } => exit.as_deref().unwrap_or_default(),
            ContainerFailure::CleanExit => EXITS_WITH_0,
            ContainerFailure::CannotStart { .. } => return None,
        };
        let text = format!("pod {} {} CrashLoopBackOff", self.pod, self.container);
        Some(self.with_unready(pods::with_details(&text, details)))
    }
}

impl fmt::Display for PodCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Container(cause @ ContainerCause { pod, container, failure, .. }) => {
                f.write_str(&cause.with_unready(format!("pod {pod} {container} {failure}")))
            }
            Self::Unschedulable { pod, message } => write!(f, "pod {pod}: {message}"),
            Self::NotCreated { message, .. } => f.write_str(message),
            Self::OnlyEndedPods { pods } => {
                f.write_str("no new pod exists, because Kubernetes waits for ")?;
                match pods.as_slice() {
                    [pod] => write!(f, "the pod {pod}, which has ended"),
                    _ => write!(f, "{} pods that have ended", pods.len()),
                }
            }
            Self::Ended { pod, is_evicted, message } => {
                let what = if *is_evicted { "was evicted" } else { "has ended" };
                f.write_str(&pods::with_details(&format!("pod {pod} {what}"), message))
            }
            Self::NodeLost { pod, node } => {
                write!(f, "the node {node} of pod {pod} has stopped reporting")
            }
            Self::NotReady { pod, container: Some(container) } => {
                f.write_str(&pods::describe_unready(pod, container))
            }
            Self::NotReady { pod, container: None } => write!(f, "pod {pod} is not ready"),
            Self::NotStarted { pod, waits_for } => {
                write!(f, "pod {pod} has not started: {waits_for}")
            }
            Self::OldPodStopping { pod } => {
                write!(f, "Kubernetes waits for the old pod {pod} to stop")
            }
            Self::NoPod => f.write_str("no new pod has been created yet"),
        }
    }
}

impl fmt::Display for ContainerFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (what, details) = match self {
            Self::Crash { is_repeated: true, exit, .. } => ("keeps crashing", exit.as_deref()),
            Self::Crash { is_repeated: false, exit, .. } => ("has crashed", exit.as_deref()),
            Self::CleanExit => (EXITS_WITH_0, None),
            Self::CannotStart { status, message, .. } => (status.as_str(), Some(message.as_str())),
        };
        match details {
            None | Some("") => f.write_str(what),
            Some(details) => write!(f, "{what}: {details}"),
        }
    }
}
