//! Says what is wrong with the pods of a migration, or why there are none.

use std::cmp::Reverse;

use k8s_openapi::api::events::v1::Event;

use crate::{
    judge::{ContainerFacts, PodFacts},
    slim::Pod,
    text,
    workload::may_be_followed,
};

const MAX_MESSAGE: usize = 500;
/// The exit codes after SIGKILL and SIGTERM.
const KILLED: [i32; 2] = [137, 143];

/// The trouble of the newest pod that has any. `own` lists the containers that run the release.
pub(super) fn of_pods(pods: &[Pod], own: Option<&str>) -> Option<String> {
    let mut pods: Vec<_> = pods.iter().map(|pod| (PodFacts::of(pod, true), pod)).collect();
    pods.sort_by_key(|(facts, _)| Reverse(facts.created));
    pods.iter().find_map(|(facts, pod)| {
        let cause = cause(facts, pod, own)?;
        text::one_line(&format!("pod {}: {cause}", facts.name), MAX_MESSAGE)
    })
}

fn cause(pod: &PodFacts, object: &Pod, own: Option<&str>) -> Option<String> {
    let is_own = |one: &ContainerFacts| may_be_followed(own, &one.name);
    let is_native_sidecar = |one: &ContainerFacts| {
        let mut init = object.spec.iter().flat_map(|spec| spec.init_containers.iter().flatten());
        init.any(|init| {
            init.name == one.name.name && init.restart_policy.as_deref() == Some("Always")
        })
    };
    let mut containers: Vec<_> = pod.containers.iter().collect();
    containers.sort_by_key(|one| !is_own(one));
    let exited = containers.iter().filter(|one| !is_native_sidecar(one)).find_map(|one| {
        let is_killed = |code| pod.deleting && KILLED.contains(&code);
        let exit = one.exit.as_ref().filter(|exit| exit.code != 0 && !is_killed(exit.code))?;
        let reason = exit.reason.as_ref().map(|text| format!(" ({text})")).unwrap_or_default();
        let message = exit.message.as_ref().map(|text| format!(": {text}")).unwrap_or_default();
        Some(format!("{} ended with exit code {}{reason}{message}", one.name, exit.code))
    });
    let has_ended = |one: &&ContainerFacts| !one.running && one.waiting.is_none();
    let ordinary = || pod.containers.iter().filter(|one| !one.name.is_init);
    let is_done = ordinary().any(|one| has_ended(&one) && one.exit.is_some())
        && pod.containers.iter().filter(|one| is_own(one)).all(|one| has_ended(&one));
    if let Some(sidecar) = ordinary().find(|one| is_done && one.running && !pod.deleting) {
        // Name the sidecar before the error, because a long message is truncated.
        let error = exited.map(|error| format!("; {error}")).unwrap_or_default();
        return Some(format!(
            "the migration has ended, but its sidecar {} keeps the Job running; make it an init \
             container with restartPolicy Always{error}",
            sidecar.name
        ));
    }
    let waiting = || {
        containers.iter().filter(|one| one.waiting.is_some()).find_map(|one| {
            let (word, details) = one.summary()?;
            Some(format!("{} {word}: {details}", one.name))
        })
    };
    let pending = || {
        let has_run = pod.containers.iter().any(|one| one.running || one.exit.is_some());
        (!has_run && !pod.deleting && !pod.volumes.is_empty()).then(|| {
            format!("not started; it may wait for the volume {}", pod.volumes.join(" or "))
        })
    };
    let evicted = || object.status.as_ref().filter(|_| pod.disrupted)?.message.clone();
    (evicted().or(exited).or_else(waiting)).or_else(|| pod.unschedulable.clone()).or_else(pending)
}

/// The API server's answer, if the Job controller's last attempt to create a pod has failed.
pub(super) fn refusal(events: &[Event]) -> Option<String> {
    let time = |event: &Event| {
        let repeated = event.series.as_ref().map(|series| series.last_observed_time.0);
        (repeated.or(event.event_time.as_ref().map(|time| time.0)))
            .max(event.deprecated_last_timestamp.as_ref().map(|time| time.0))
    };
    let attempts = events.iter().filter_map(|event| match event.reason.as_deref()? {
        "FailedCreate" => Some((time(event), false, event)),
        "SuccessfulCreate" => Some((time(event), true, event)),
        _ => None,
    });
    let (_, false, event) = attempts.max_by_key(|(time, is_created, _)| (*time, *is_created))?
    else {
        return None;
    };
    // Drop the pod's name. It differs in each attempt, so it would change the status each time.
    let note = event.note.as_deref().unwrap_or_default();
    let cause = note.split_once(" is forbidden: ").map_or(note, |(_, cause)| cause);
    text::one_line(&format!("its pod is refused: {cause}"), MAX_MESSAGE)
}
