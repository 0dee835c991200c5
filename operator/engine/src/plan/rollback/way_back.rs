//! Records facts that only the running pods show, and that a later rollback to their Release needs.
//!
//! A tag may move, so Belay needs the digest that worked. And a Release that was healthy once may
//! be crashing by the time that it is replaced.

use belay_api::{
    NamedValue as _, Release, annotations::ImageCheck, conditions::ConditionStatus, target::Note,
};

use crate::{
    annotations::ContainerName,
    history::{
        has_failed, has_lost_availability, is_proven, is_written_by_other, open_activation,
        was_crashing,
    },
    image::has_digest,
    plan::{
        Step,
        common::objects::{update_condition, update_release, write_digests},
        findings::Findings,
        target_view::Target,
    },
    stored::digests::Digests,
};

/// Returns the next write that records the active Release's digests or its crashes.
pub(crate) fn record(target: &Target<'_>, findings: &mut Findings) -> Option<Step> {
    let active = target.active?;
    let run = open_activation(active).filter(|run| target.is_of_this_workload(run))?;
    // Another tool may have brought the tag back after it had moved, so the pods may run another
    // digest than the recorded one.
    let may_run_other_digest = run.verdict.is_none() && is_written_by_other(active);

    let step = record_digests(target, active, may_run_other_digest)
        .or_else(|| record_crashes(target, active))?;

    // The plan ends with this write before it has judged the pods, so their watch must go on.
    findings.watch_pods();
    Some(step)
}

/// Records the digests that the pods run, for a Release that lacks the registry's digests because
/// Belay did not deploy it.
fn record_digests(
    target: &Target<'_>,
    active: &Release,
    may_run_other_digest: bool,
) -> Option<Step> {
    let pods = target.pods()?;
    // A mutable tag's Releases have their digest already. With `image-check: skip`, a Rollback
    // never checks whether the tag has moved.
    if target.settings.repo.mutable_tag().is_some()
        || target.settings.image_check == ImageCheck::Skip
    {
        return None;
    }
    let lacks_digest = |container: &&ContainerName| {
        let image = target.image_in(active, container);
        image.is_some_and(|image| image.digest.is_none() && !has_digest(&image.asked))
    };

    let stored = Digests::from_release(active, &target.operator.prefix);
    let mut digests = stored.clone();
    for container in target.settings.containers.iter().filter(lacks_digest) {
        let serving = pods.iter().filter(|pod| pod.is_new && pod.ready && !pod.deleting);
        // Each pod's creation time, and the digest that it runs.
        let running: Vec<_> = serving
            .filter_map(|pod| {
                let facts = pod.containers.iter().find(|facts| facts.name == *container)?;
                Some((pod.created, facts.digest.as_ref()?))
            })
            .collect();

        let name = container.to_string();
        let is_recorded = stored.from_pods.get(&name).is_some_and(|recorded| {
            !may_run_other_digest || running.iter().any(|(_, digest)| *digest == recorded)
        });
        // If the pods differ, the oldest has worked for longest.
        if !is_recorded && let Some((_, digest)) = running.into_iter().min() {
            digests.from_pods.insert(name, digest.clone());
        }
    }
    (digests != stored).then(|| write_digests(active, &digests))
}

/// Sets or removes the Release's condition `CrashLoop`. Pods that are merely unready do not count,
/// because that is what an outage looks like. In a failed rollout, a pod that cannot pull its image
/// counts too.
fn record_crashes(target: &Target<'_>, active: &Release) -> Option<Step> {
    let is_lost = active.status.as_ref().is_some_and(has_lost_availability);
    let is_failing = is_lost || (has_failed(active) && is_proven(active));
    if was_crashing(active) {
        if is_failing {
            return None;
        }
        return update_release(active, |status| {
            status.conditions.retain(|condition| condition.type_ != Note::CrashLoop.as_str());
        });
    }
    if !is_failing {
        return None;
    }

    let message = if is_lost {
        // The pods have failed after the bake, and the target's note says whether they crash.
        target.stored_conditions.note(Note::CrashLoop)?.message.to_owned()
    } else {
        // A version that is known to work has failed in a later rollout.
        target.failing_pod()?
    };
    update_condition(active, Note::CrashLoop, ConditionStatus::True, &message, target.now)
}
