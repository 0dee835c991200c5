//! Makes the first move of a workload that names a mutable tag: it pins the digest that the pods
//! run.
//!
//! Until then, any new pod may pull whatever was pushed last, which bypasses every gate. The pin is
//! an ordinary activation, so once it is judged healthy, a Rollback can return to that digest.
//!
//! A *stored baseline* is the Release of that digest, which Belay creates before the pin.

use std::{
    collections::BTreeSet,
    ops::ControlFlow::{Break, Continue},
};

use belay_api::Release;
use jiff::{SignedDuration, Timestamp};

use super::{
    advance::check_concurrency,
    decision::{Decision, Reapply, Rule, decide_to_write},
};
use crate::{
    history::{activations, created, images, tag, version},
    judge::PodFacts,
    observed::ImageAnswer,
    plan::{
        common::objects::update_release,
        findings::{Findings, Progress},
        new_release::{Origin, create_release},
        source::{mutable_tag, registry},
        target_view::Target,
        unchecked,
    },
    support::time,
    version::VersionId,
};

/// How long Belay trusts a stored baseline without reading the pods again. Targets that wait for
/// the concurrency limit then need no pod watch.
const BASELINE_LIFETIME: SignedDuration = SignedDuration::from_hours(1);

const NO_DIGEST_MESSAGE: &str = "its pods reported no digest";

/// Why there is nothing to pin.
enum PinObstacle {
    /// The answer to a lookup, or the first list of pods, is on its way.
    Pending,
    /// A read has failed, or another member has no baseline yet.
    NotYetKnown(String),
    /// The running digest cannot be known.
    Unknowable(String),
}

/// Why the later rules go on without a pin.
pub(super) enum NoPin {
    /// The pin has to wait, and so does every other change of the image.
    NotYet,
    /// The digest that the pods run cannot be known. The text says why.
    DigestUnknowable(String),
}

/// The Release that an earlier reconcile created from the pods' digest.
struct StoredBaseline<'a> {
    release: &'a Release,
    trusted_until: Timestamp,
}

/// Decides on the next step towards the pin, if there is one.
pub(super) fn pin_running_digest<'a>(
    target: &Target<'a>,
    findings: &mut Findings,
) -> Rule<'a, NoPin> {
    // Other rules report each of these cases.
    if target.gitops_owner().is_some()
        || target.workload.rollout.paused
        || !target.settings.gate_problems.is_empty()
        || mutable_tag::describe_unrelated_images(target).is_some()
    {
        return Continue(NoPin::NotYet);
    }

    // This may take weeks, so it comes before the pods and the registry are read. It is not shown
    // as progress, from whose start the deadline of the workload's next rollout would count.
    if let Some(closed) = unchecked::gate(target, findings) {
        if let Some((version, _)) = target.mutable_tag_version() {
            findings.stop_at_gate(&version.tag, closed);
        }
        return Continue(NoPin::NotYet);
    }

    let release = match release_to_pin(target, findings) {
        Ok(rule) => rule?,
        Err(PinObstacle::Pending) => return Break(Decision::AwaitLookup),
        Err(PinObstacle::Unknowable(why)) => return Continue(NoPin::DigestUnknowable(why)),
        Err(PinObstacle::NotYetKnown(why)) => {
            let message = format!("the digest that runs is not known yet: {why}");
            findings.show_progress(Progress::FirstSight, message);
            return Continue(NoPin::NotYet);
        }
    };

    findings.set_wanted_release(release);
    if let Some(closed) = check_concurrency(target, findings) {
        findings.show_progress(Progress::FirstSight, format!("the pin waits: {}", closed.message));
        findings.stop_at_gate(tag(release), closed);
        return Continue(NoPin::NotYet);
    }
    Break(Decision::Apply(Reapply::FirstPin, release))
}

/// The Release of the digest that the pods run, or the write that must store it first.
fn release_to_pin<'a>(
    target: &Target<'a>,
    findings: &mut Findings,
) -> Result<Rule<'a, &'a Release>, PinObstacle> {
    if let Some(baseline) = stored_baseline(target)
        && !is_deleted(target, baseline.release, findings)?
    {
        findings.wake(baseline.trusted_until);
        return Ok(Continue(baseline.release));
    }
    store_running_digest(target, findings)
}

/// Finds a baseline that is still trusted. It differs from the Release of a candidate in that it
/// does not name the target's source.
fn stored_baseline<'a>(target: &Target<'a>) -> Option<StoredBaseline<'a>> {
    target.releases().find_map(|release| {
        // A Release that is older than the workload says nothing about this workload's pods.
        let created_at = created(&release.metadata)
            .filter(|created_at| *created_at >= target.workload.created)?;
        let trusted_until = time::after_signed(created_at, BASELINE_LIFETIME);
        // A Release gets its images in a second write, and cannot be applied before that.
        let is_baseline = version(release).is_digest()
            && !target.is_from_source(release)
            && activations(release).is_empty()
            && !images(release).is_empty();
        (is_baseline && target.now < trusted_until)
            .then_some(StoredBaseline { release, trusted_until })
    })
}

/// Whether the registry has deleted the digest while its pin was waiting.
fn is_deleted(
    target: &Target<'_>,
    release: &Release,
    findings: &mut Findings,
) -> Result<bool, PinObstacle> {
    // The registry is asked only when the pin is about to be applied. `pin_running_digest` reports
    // a wait for the concurrency limit, so the findings of this check are thrown away.
    let unreported = &mut Findings::default();
    if check_concurrency(target, unreported).is_some() {
        return Ok(false);
    }
    // A baseline has the same image for every container, so the first stands for all.
    let Some(first) = target.images_to_apply(release).into_iter().next() else { return Ok(false) };

    match registry::look_up(target, &first.image, findings) {
        Some(_) => Ok(target.is_gone(&first.image)),
        None => Err(PinObstacle::Pending),
    }
}

/// Stores the Release of the digest that the pods run.
fn store_running_digest<'a>(
    target: &Target<'a>,
    findings: &mut Findings,
) -> Result<Rule<'a, &'a Release>, PinObstacle> {
    let repository =
        target.repository().map_err(|error| PinObstacle::NotYetKnown(error.to_string()))?;
    let mutable_tag = target.settings.repo.mutable_tag().unwrap_or_default();
    let image_of = |digest: &str| repository.with_tag(&format!("{mutable_tag}@{digest}"));

    let digest = common_digest(target, image_of, findings)?;
    let Some(version) = VersionId::pinned(mutable_tag, digest) else {
        return Err(PinObstacle::Unknowable(NO_DIGEST_MESSAGE.to_owned()));
    };
    let version = version.to_string();
    let image = image_of(digest);
    let unusable =
        |problem: &str| PinObstacle::Unknowable(format!("its pods ran {version}, which {problem}"));

    let replacement = target.rebuilt_image(&version, &image);
    match ask_registry(target, replacement.as_ref().unwrap_or(&image), findings)? {
        // The digest may be one platform's manifest from an earlier index, which nodes of other
        // platforms could not run. That cannot be so for the digest that the tag points to now,
        // which those nodes would pull without the pin too.
        ImageAnswer::Present { missing_platforms, .. }
            if Some(digest) != mutable_tag_digest(target) && !missing_platforms.is_empty() =>
        {
            return Err(unusable("lacks a node's platform"));
        }
        ImageAnswer::Present { .. } => {}
        _ => return Err(unusable("the registry did not have")),
    }

    let Some(release) = target.release_of(&version) else {
        let origin = repository.to_string();
        let labels = registry::labels(target, &image);
        let step = create_release(target, &version, Origin::Image(&origin), labels, findings);
        return Ok(Break(Decision::Write(step)));
    };
    if target.is_blocked(release) {
        return Err(unusable("is blocked"));
    }

    let step =
        update_release(release, |status| status.images = target.pinned_images(&image, digest));
    Ok(decide_to_write(step).map_continue(|()| release))
}

/// The digest of the version that the mutable tag points to.
fn mutable_tag_digest<'a>(target: &Target<'a>) -> Option<&'a str> {
    target.mutable_tag_version().map(|(_, pin)| pin.digest.as_str())
}

/// The one digest that all pods run. Other names for the tag's current image count as its digest.
fn common_digest<'a>(
    target: &Target<'a>,
    image_of: impl Fn(&str) -> String,
    findings: &mut Findings,
) -> Result<&'a str, PinObstacle> {
    let mut digests = pod_digests(target, findings)?;
    if let Some(current) = mutable_tag_digest(target) {
        // A rebuild pushes a new index with the same manifests as a Release's image. That index
        // counts as the digest that it has replaced.
        if let Some(rebuild) = target.rebuild
            && digests.remove(rebuild.index.as_str())
        {
            digests.insert(current);
        }

        // Some container runtimes report the digest of their platform's manifest instead of the
        // index's.
        if digests.iter().any(|digest| *digest != current)
            && let ImageAnswer::Present { details: Some(details), .. } =
                ask_registry(target, &image_of(current), findings)?
        {
            let is_platform_manifest =
                |digest| details.index_manifests.iter().any(|member| member == digest);
            digests = digests
                .into_iter()
                .map(|digest| if is_platform_manifest(digest) { current } else { digest })
                .collect();
        }
    }

    match digests.first() {
        Some(digest) if digests.len() == 1 => Ok(digest),
        _ => Err(PinObstacle::Unknowable("its pods ran different digests".to_owned())),
    }
}

/// The digests of the followed containers in all pods that are not being deleted or disrupted.
/// Never empty.
fn pod_digests<'a>(
    target: &Target<'a>,
    findings: &mut Findings,
) -> Result<BTreeSet<&'a str>, PinObstacle> {
    if !target.has_pods() {
        return group_digests(target);
    }

    findings.watch_pods();
    let pods = match target.observed.pods.get() {
        Ok(pods) => pods,
        Err(_) if target.observed.limitations.pods_pending => return Err(PinObstacle::Pending),
        Err(why) => return Err(PinObstacle::NotYetKnown(why.to_owned())),
    };
    let digests: Option<BTreeSet<_>> = digests_in(target, pods).collect();
    digests
        .filter(|digests| !digests.is_empty())
        .ok_or_else(|| PinObstacle::Unknowable(NO_DIGEST_MESSAGE.to_owned()))
}

/// The digest that each followed container reports, leaving out containers that have not pulled
/// their image.
pub(super) fn digests_in<'p>(
    target: &Target<'_>,
    pods: &'p [PodFacts],
) -> impl Iterator<Item = Option<&'p str>> {
    let staying = pods.iter().filter(|pod| !pod.deleting && !pod.disrupted);
    let containers = staying.flat_map(|pod| &pod.containers);
    let started = containers.filter(|container| {
        container.pulled && target.settings.containers.contains(&container.name)
    });
    started.map(|container| container.digest.as_deref())
}

/// A member without pods takes the digest that the other members have pinned, so that it needs no
/// update to match them.
fn group_digests<'a>(target: &Target<'a>) -> Result<BTreeSet<&'a str>, PinObstacle> {
    // A stalled member may never get a baseline, and its next update would in turn wait for this
    // target. So only the others are waited for.
    let mut not_stalled = target.peers.iter().filter(|peer| peer.conditions.stall.is_none());
    if let Some(peer) = not_stalled.find(|peer| peer.has_pods() && !peer.has_history()) {
        return Err(PinObstacle::NotYetKnown(format!(
            "{} of its group has no baseline",
            peer.name
        )));
    }

    let active = target.peers.iter().filter_map(|peer| peer.active);
    let digests: BTreeSet<_> =
        active.flat_map(images).filter_map(|image| image.digest.as_deref()).collect();
    if digests.len() == 1 {
        Ok(digests)
    } else {
        Err(PinObstacle::Unknowable("it had no pods".to_owned()))
    }
}

/// Asks the registry whether it has the image.
fn ask_registry<'a>(
    target: &Target<'a>,
    image: &str,
    findings: &mut Findings,
) -> Result<&'a ImageAnswer, PinObstacle> {
    let answer = registry::look_up(target, image, findings).ok_or(PinObstacle::Pending)?;
    registry::definite_answer(answer).map_err(|why| PinObstacle::NotYetKnown(why.to_owned()))
}
