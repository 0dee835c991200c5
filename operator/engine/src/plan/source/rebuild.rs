//! Recognises a rebuild: a new image index that contains the same manifests as an existing Release.
//!
//! A fully cached build still gets a new attestation, and so an index with a new digest. If the
//! nodes would pull the same manifests from it as from a Release's index, the plan treats the
//! mutable tag as if it still pointed to that Release. So the Release's block, rejection, approval
//! and migration all still apply. Belay writes the new index to the workload only once the registry
//! has deleted the old one.

use belay_api::{Release, annotations::ImageCheck};

use super::registry;
use crate::{
    history::{created, images, is_known_to_fail, tag, version},
    image::digest_of,
    observed::{ImageAnswer, ImageDetails},
    plan::{
        Step,
        common::objects::{update_release, write_digests},
        findings::Findings,
        group,
        new_release::{Origin, create_release},
        target_view::{Member, Rebuild, Target},
    },
    selection::{Pin, Versions},
    stored::digests::Digests,
};

/// How many later indexes a Release remembers.
const MAX_INDEXES: usize = 8;

/// The rebuild that the mutable tag points to, if its digest is one.
pub(crate) fn find(target: &Target<'_>) -> Option<Rebuild> {
    let pin = new_pin(target)?;

    // Another member's nodes may be of other platforms, so only the target's own record counts. A
    // Release that was just created has no images yet, so it cannot give the digest.
    let recorded = target.releases().find(|release| {
        !images(release).is_empty()
            && Digests::from_release(release, &target.operator.prefix).indexes.contains(&pin.digest)
    });
    let release = if let Some(recorded) = recorded {
        recorded
    } else {
        let details = target.digest_details(&pin.digest)?;
        oldest_with_manifests(target, details)?
    };

    let mutable_tag = target.settings.repo.mutable_tag()?;
    let digest = images(release).first()?.digest.clone()?;
    let versions = Versions::from_mutable_tag(mutable_tag, Pin { digest, since: pin.since });
    Some(Rebuild { index: pin.digest.clone(), versions })
}

/// The digest that the mutable tag points to, if no member of the group has a Release of it. With
/// `image-check: skip` Belay does not ask for its manifests, so it recognises no rebuild.
fn new_pin<'a>(target: &Target<'a>) -> Option<&'a Pin> {
    let (current, pin) = target.mutable_tag_version()?;
    let is_new = group::releases(target, &current.tag).next().is_none();
    (is_new && target.settings.image_check == ImageCheck::Required).then_some(pin)
}

/// The oldest Release of any member that has all the manifests that the nodes would pull.
fn oldest_with_manifests<'t>(
    target: &'t Target<'_>,
    details: &ImageDetails,
) -> Option<&'t Release> {
    let peers = target.peers.iter().filter(|peer| peer.follows(&target.settings.repo));
    target
        .releases()
        .chain(peers.flat_map(Member::releases))
        .filter(|release| has_manifests(target, release, &details.manifests_for_nodes))
        .min_by_key(|release| (created(&release.metadata), tag(release)))
}

fn has_manifests(target: &Target<'_>, release: &Release, pulled: &[String]) -> bool {
    let Some(digest) = images(release).first().and_then(|image| image.digest.as_ref()) else {
        return false;
    };
    let manifests = Digests::from_release(release, &target.operator.prefix).manifests;
    version(release).is_digest() && provides_all(digest, &manifests, pulled)
}

/// Whether the image with this digest has every manifest that the nodes pull. `manifests` are those
/// in its index. An image for a single platform has no index, and is itself the manifest.
fn provides_all(digest: &str, manifests: &[String], pulled: &[String]) -> bool {
    !pulled.is_empty()
        && pulled.iter().all(|manifest| manifest == digest || manifests.contains(manifest))
}

/// Asks for the manifests of a new digest. Returns true until the registry has answered or failed,
/// because the digest must not count as a new version before that.
pub(crate) fn awaits_manifests(target: &Target<'_>, findings: &mut Findings) -> bool {
    if target.rebuild.is_some() {
        return false;
    }
    let Some(pin) = new_pin(target) else { return false };
    let Some(image) = target.mutable_tag_image(&pin.digest) else { return false };

    let answer = target.observed.images.get(&image).and_then(|answer| answer.value());
    if matches!(answer, Some(ImageAnswer::Present { .. })) {
        return false;
    }
    registry::look_up_awaited(target, &image, Some(pin.since), findings).is_none()
}

/// Stores a rejected digest as a Release if it has none, so that Belay recognises its rebuilds. The
/// tag may have moved on to such a rebuild already.
pub(crate) fn store_rejected(target: &Target<'_>, findings: &mut Findings) -> Option<Step> {
    if target.rebuild.is_some() {
        return None;
    }
    let (_, pin) = target.mutable_tag_version()?;
    let pulled = &target.digest_details(&pin.digest)?.manifests_for_nodes;

    // Among the registry's answers, look for the tag's digest, or one that the tag has rebuilt.
    for (image, answer) in &target.observed.images {
        let Some(digest) = digest_of(image) else { continue };
        let Some(details) = answer.value().and_then(ImageAnswer::details) else { continue };

        let is_rebuilt =
            new_pin(target).is_some() && provides_all(digest, &details.index_manifests, pulled);
        if (digest == pin.digest || is_rebuilt)
            && let Some(step) = store_if_rejected(target, image, digest, findings)
        {
            return Some(step);
        }
    }
    None
}

/// If the digest of `image` is rejected, creates its Release, and in a later step adds its images.
fn store_if_rejected(
    target: &Target<'_>,
    image: &str,
    digest: &str,
    findings: &mut Findings,
) -> Option<Step> {
    let parsed = image.parse().ok()?;
    let version = target.settings.repo.pinned_version(&parsed)?;
    if !target.is_rejected(&version) {
        return None;
    }

    match target.release_of(&version) {
        None => {
            let labels = registry::labels(target, image);
            Some(create_release(target, &version, Origin::Source, labels, findings))
        }
        Some(release) if images(release).is_empty() => update_release(release, |status| {
            status.images = target.pinned_images(image, digest);
        }),
        Some(_) => None,
    }
}

/// Notes the new index on the Release. A pipeline that waits for that digest finds it there, and a
/// restarted operator need not ask again.
pub(crate) fn record(target: &Target<'_>) -> Option<Step> {
    let Rebuild { index, versions } = target.rebuild?;
    let (version, _) = versions.pinned()?;
    let release = target.release_of(&version.tag)?;
    let mut digests = Digests::from_release(release, &target.operator.prefix);
    if digests.indexes.contains(index) {
        return None;
    }

    if digests.indexes.len() >= MAX_INDEXES {
        // Forget the oldest index, unless the workload still names it.
        let written =
            images(release).iter().find_map(|image| image.stored.as_deref()).unwrap_or_default();
        let oldest = digests.indexes.iter().position(|index| !written.ends_with(index))?;
        digests.indexes.remove(oldest);
    }
    digests.indexes.push(index.clone());
    Some(write_digests(release, &digests))
}

/// The active Release, if the registry has deleted the index that the workload names, and the tag
/// points to another index with the same manifests.
pub(crate) fn release_to_repair<'a>(target: &Target<'a>) -> Option<&'a Release> {
    let has_polled_mutable_tag = target.polled_digest().is_some();
    if !has_polled_mutable_tag {
        return None;
    }
    let active = target.active?;

    // A Release that has failed must be left, not deployed again.
    if is_known_to_fail(active) || target.is_blocked(active) {
        return None;
    }
    if target.history.has_pending_rollback() || target.workload.rollout.paused {
        return None;
    }

    let image = target.last_written_image(active, images(active).first()?);
    let digest = digest_of(&image)?;
    // If admission has written another digest, a new apply would change nothing.
    if !target.live_image().ends_with(digest) {
        return None;
    }
    target.rebuilt_image(tag(active), &image).is_some().then_some(active)
}
