//! The first move of a workload that names a fixed tag: Belay pins the digest that its pods run.
//!
//! Until then, any new pod may pull whatever was pushed last, which bypasses every gate. The pin is an
//! ordinary activation, so once it is judged healthy, a Rollback can return to that digest.

use std::{
    collections::BTreeSet,
    ops::ControlFlow::{self, Break, Continue},
};

use belay_api::Release;
use jiff::{SignedDuration, Timestamp};

use super::{Decision, Known, Rule, advance::concurrency_gate, write};
use crate::{
    history::{activations, created, images, tag, version},
    judge::PodFacts,
    observed::ImageAnswer,
    plan::{
        common::objects::update_release,
        findings::{Findings, Progress},
        new_release::{Origin, create_release},
        source::{fixed_tag, registry},
        target::Target,
    },
    selection::Versions,
    time,
    version::VersionId,
};

/// How long Belay trusts a stored baseline without reading the pods again. Targets that wait for the
/// concurrency limit then need no pod watch.
const TRUSTED: SignedDuration = SignedDuration::from_hours(1);

/// Why there is nothing to pin.
enum Obstacle {
    /// The answer to a lookup, or the first list of pods, is on its way.
    Pending,
    /// A read has failed.
    Unread(String),
    /// The running digest cannot be known.
    Unknown(String),
}

/// Breaks with the next step towards the pin. Otherwise continues with the reason why the running digest
/// cannot be known, or with `None` if the target must wait.
pub(super) fn running_digest<'a>(
    target: &Target<'a>,
    findings: &mut Findings,
) -> Rule<'a, Option<String>> {
    // Other code reports each of these.
    if target.gitops().is_some()
        || target.workload.rollout.paused
        || !target.config.unread_gates.is_empty()
        || fixed_tag::unrelated_images(target).is_some()
    {
        return Continue(None);
    }
    let found = match stored(target) {
        Some((release, until)) if !is_lost(target, release, findings)? => {
            findings.wake(until);
            Ok(Continue(release))
        }
        _ => from_pods(target, findings),
    };
    let release = match found {
        Ok(rule) => rule?,
        Err(Obstacle::Pending) => return Break(Decision::Undecided),
        Err(Obstacle::Unknown(why)) => return Continue(Some(why)),
        Err(Obstacle::Unread(why)) => {
            let message = format!("the digest that runs is not known yet: {why}");
            findings.progress(Progress::FirstSight, message);
            return Continue(None);
        }
    };
    findings.want_release(release);
    if let Some((gate, message)) = concurrency_gate(target, findings) {
        findings.progress(Progress::FirstSight, format!("the pin waits: {message}"));
        findings.gate(tag(release), gate, message);
        return Continue(None);
    }
    Break(Decision::Apply(Known::FirstPin, release))
}

/// The Release that an earlier reconcile created from the pods' digest, and until when it is trusted. It
/// differs from the Release of a candidate in that it does not name the target's source.
fn stored<'a>(target: &Target<'a>) -> Option<(&'a Release, Timestamp)> {
    target.releases().find_map(|release| {
        let at = created(&release.metadata).filter(|at| *at >= target.workload.created)?;
        let until = time::plus(at, TRUSTED);
        let is_baseline = version(release).is_digest()
            && !target.is_from_source(release)
            && activations(release).is_empty()
            && !images(release).is_empty();
        (is_baseline && target.now < until).then_some((release, until))
    })
}

/// Whether the registry has deleted the digest while its pin was waiting.
fn is_lost<'a>(target: &Target<'a>, release: &Release, findings: &mut Findings) -> Rule<'a, bool> {
    let is_next = concurrency_gate(target, &mut Findings::default()).is_none();
    let Some(first) = target.images_of(release).into_iter().next().filter(|_| is_next) else {
        return Continue(false);
    };
    match registry::lookup(target, &first.image, None, findings) {
        Some(_) => Continue(target.is_gone(&first.image)),
        None => Break(Decision::Undecided),
    }
}

/// Stores the Release of the digest that the pods run.
fn from_pods<'a>(
    target: &Target<'a>,
    findings: &mut Findings,
) -> Result<ControlFlow<Decision<'a>, &'a Release>, Obstacle> {
    let repository = target.repository().map_err(Obstacle::Unread)?;
    let fixed = target.config.repo.fixed_tag().unwrap_or_default();
    let image_of = |digest: &str| repository.with_tag(&format!("{fixed}@{digest}"));
    let mut digests = pod_digests(target, findings)?;
    let named = target.versions().and_then(Versions::pinned).map(|(_, pin)| pin.digest.as_str());
    if let Some((rebuild, named)) = target.rebuild.zip(named)
        && digests.remove(rebuild.index.as_str())
    {
        digests.insert(named);
    }
    // Some container runtimes report the digest of their platform's manifest instead of the index's.
    if let Some(named) = named.filter(|named| digests.iter().any(|one| one != named))
        && let ImageAnswer::Present { details: Some(details), .. } =
            ask(target, &image_of(named), findings)?
    {
        let is_member = |digest| details.members.iter().any(|member| member == digest);
        digests = digests.into_iter().map(|one| if is_member(one) { named } else { one }).collect();
    }
    let unknown = |why: &str| Obstacle::Unknown(why.to_owned());
    let (Some(digest), None) = (digests.pop_first(), digests.first()) else {
        return Err(unknown("its pods ran different digests"));
    };
    let id = VersionId::pinned(fixed, digest).ok_or_else(|| unknown(NO_DIGEST))?.to_string();
    let image = image_of(digest);
    let pullable = target.replacement(&id, &image);
    match ask(target, pullable.as_ref().unwrap_or(&image), findings)? {
        // The digest may be one platform's manifest from an earlier index, which nodes of other
        // platforms could not run.
        ImageAnswer::Present { missing_platforms, .. }
            if Some(digest) != named && !missing_platforms.is_empty() =>
        {
            return Err(unknown(&format!("its pods ran {id}, which lacks a node's platform")));
        }
        ImageAnswer::Present { .. } => {}
        _ => return Err(unknown(&format!("its pods ran {id}, which the registry did not have"))),
    }
    let Some(release) = target.history.release(&target.release_name(&id)) else {
        let (origin, labels) = (repository.to_string(), registry::labels(target, &image));
        let step = create_release(target, &id, Origin::Image(&origin), labels, findings);
        return Ok(Break(Decision::Write(step)));
    };
    if target.is_blocked(release) {
        return Err(unknown(&format!("its pods ran {id}, which is blocked")));
    }
    let step = update_release(release, |status| status.images = target.pinned(&image, digest));
    Ok(write(step).map_continue(|()| release))
}

const NO_DIGEST: &str = "its pods reported no digest";

/// The digests of the followed containers in all pods that are not being deleted or disrupted. Never empty.
fn pod_digests<'a>(
    target: &Target<'a>,
    findings: &mut Findings,
) -> Result<BTreeSet<&'a str>, Obstacle> {
    if !target.has_pods() {
        return group_digests(target);
    }
    findings.watch_pods();
    let pods = match target.observed.pods.get() {
        Ok(pods) => pods,
        Err(_) if target.observed.limitations.pods_pending => return Err(Obstacle::Pending),
        Err(why) => return Err(Obstacle::Unread(why.to_owned())),
    };
    let digests: Option<BTreeSet<_>> = digests_in(target, pods).collect();
    digests.filter(|all| !all.is_empty()).ok_or_else(|| Obstacle::Unknown(NO_DIGEST.to_owned()))
}

/// The digest that each followed container reports, leaving out containers that have not pulled their image.
pub(super) fn digests_in<'p>(
    target: &Target<'_>,
    pods: &'p [PodFacts],
) -> impl Iterator<Item = Option<&'p str>> {
    let staying = pods.iter().filter(|pod| !pod.deleting && !pod.disrupted);
    let containers = staying.flat_map(|pod| &pod.containers);
    let started =
        containers.filter(|one| one.pulled && target.config.containers.contains(&one.name));
    started.map(|one| one.digest.as_deref())
}

/// A member without pods takes the digest that the other members have pinned, so that it needs no update
/// to match them.
fn group_digests<'a>(target: &Target<'a>) -> Result<BTreeSet<&'a str>, Obstacle> {
    // A stalled member may never get a baseline, and its next update would in turn wait for this target.
    let mut moving = target.peers.iter().filter(|peer| peer.conditions.stall.is_none());
    if let Some(peer) = moving.find(|peer| peer.has_pods() && !peer.has_history()) {
        return Err(Obstacle::Unread(format!("{} of its group has no baseline", peer.name)));
    }
    let active = target.peers.iter().filter_map(|peer| peer.active);
    let digests: BTreeSet<_> =
        active.flat_map(images).filter_map(|image| image.digest.as_deref()).collect();
    if digests.len() == 1 {
        Ok(digests)
    } else {
        Err(Obstacle::Unknown("it had no pods".to_owned()))
    }
}

/// An answer that says whether the registry has the image.
fn ask<'a>(
    target: &Target<'a>,
    image: &str,
    findings: &mut Findings,
) -> Result<&'a ImageAnswer, Obstacle> {
    let answer = registry::lookup(target, image, None, findings).ok_or(Obstacle::Pending)?;
    registry::verdict(answer).map_err(Obstacle::Unread)
}
