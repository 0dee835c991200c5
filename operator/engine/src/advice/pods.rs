//! The step that helps against a cause in the pods.

use belay_api::{
    NamedValue, NextStep,
    reasons::{ContainersStartedReason, HealthyReason},
    shell::quote,
};

use super::Suggestion;
use crate::judge::{ContainerFailure, PodCause, Problem};

const CHECK_MEMORY: NextStep =
    NextStep::Advice("check the container's memory limit, and how much memory it needs");
const CHECK_EVICTION: NextStep =
    NextStep::Advice("check the pod's requests and limits, and the node that has ended it");
const CHECK_NODE: NextStep = NextStep::Advice(
    "check that node; if it is off for good, delete it, so that Kubernetes replaces its pods",
);
const SET_RESOURCES: NextStep = NextStep::Advice(
    "give the containers the requests and limits that the namespace's quota or LimitRange demands",
);

/// What the admission plugins ResourceQuota and LimitRanger say about a pod's resources.
const RESOURCE_PHRASES: [&str; 3] = ["failed quota: ", " usage per ", " to request ratio per "];

/// The step that belongs to a cause. A crash or an unready pod has none, because only the log can
/// say what helps.
pub fn step_for_pods(cause: &PodCause, namespace: &str) -> Option<Suggestion> {
    let step = match cause {
        PodCause::Container(cause) => step_for_container(&cause.failure),
        PodCause::Unschedulable { .. } => first_step(HealthyReason::Unschedulable),
        PodCause::NotCreated { is_quota: true, .. } => first_step(HealthyReason::QuotaExceeded),
        PodCause::NotCreated { is_quota: false, message } => step_for_refusal(message),
        PodCause::NotStarted { .. } => first_step(ContainersStartedReason::EnvironmentNotReady),
        PodCause::OnlyEndedPods { pods } => return Some(delete_pods(pods, namespace)),
        PodCause::Ended { .. } => Some(CHECK_EVICTION),
        PodCause::NodeLost { .. } => Some(CHECK_NODE),
        PodCause::NotReady { .. } | PodCause::OldPodStopping { .. } | PodCause::NoPod => None,
    };
    step.map(Suggestion::from)
}

/// The step for pods that admission control refuses. Only the API server's words tell a quota or a
/// LimitRange that the pod does not fit from a policy or a webhook.
pub(super) fn step_for_refusal(message: &str) -> Option<NextStep> {
    if RESOURCE_PHRASES.iter().any(|phrase| message.contains(phrase)) {
        return Some(SET_RESOURCES);
    }
    first_step(HealthyReason::AdmissionDenied)
}

fn step_for_container(failure: &ContainerFailure) -> Option<NextStep> {
    match failure {
        ContainerFailure::Crash { is_out_of_memory: true, .. } => Some(CHECK_MEMORY),
        ContainerFailure::Crash { .. } | ContainerFailure::CleanExit => None,
        ContainerFailure::CannotStart { problem, .. } => match problem {
            Problem::ImagePull | Problem::InvalidImageName => {
                first_step(HealthyReason::ImagePullFailed)
            }
            Problem::Config | Problem::ImageCannotRun => {
                first_step(HealthyReason::CreateContainerConfigError)
            }
            Problem::Runtime => first_step(ContainersStartedReason::EnvironmentNotReady),
            Problem::Crash => None,
        },
    }
}

fn first_step(reason: impl NamedValue) -> Option<NextStep> {
    reason.steps().first().copied()
}

fn delete_pods(pods: &[String], namespace: &str) -> Suggestion {
    let names: Vec<_> = pods.iter().map(|pod| quote(pod)).collect();
    Suggestion::Kubectl(format!("kubectl delete pod {} -n {}", names.join(" "), quote(namespace)))
}
