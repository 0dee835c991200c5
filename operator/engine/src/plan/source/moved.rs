//! Keeps earlier versions as rollback destinations after a move to another registry.
//!
//! A Release records the images that ran, and after a move those name the old registry, which may
//! be gone or no longer permitted. If the new repository has the same image, the Release names that
//! copy from then on.

use belay_api::{Duration, Release, annotations::ImageCheck, release::ContainerImage};

use super::registry;
use crate::{
    history::{images, is_proven},
    image::ImageRef,
    observed::ImageAnswer,
    plan::{Step, common::objects::update_release, findings::Findings, target_view::Target},
    stored::digests::Digests,
};

/// How often Belay looks for an image that has not been copied yet.
const RECHECK_INTERVAL: Duration = Duration::from_secs(3600);

/// Points one earlier Release at the copies of its images. This waits until the active Release has
/// been healthy, because until then a rollback must be able to reach the old registry.
pub(crate) fn switch_to_copies(target: &Target<'_>, findings: &mut Findings) -> Option<Step> {
    let active = target.active?;
    if !is_proven(active) || target.settings.image_check == ImageCheck::Skip {
        return None;
    }

    target
        .releases()
        .filter(|release| is_proven(release))
        .find_map(|release| switch_release(target, release, active, findings))
}

fn switch_release(
    target: &Target<'_>,
    release: &Release,
    active: &Release,
    findings: &mut Findings,
) -> Option<Step> {
    let copies = images(release)
        .iter()
        .map(|image| in_repository_of(active, image))
        .collect::<Option<Vec<_>>>()?;

    // Two Releases must not have the same images. If nothing has moved, the Release that has them
    // already is this one.
    if target.releases().any(|other| has_images(other, &copies)) {
        return None;
    }

    for (image, copy) in images(release).iter().zip(&copies) {
        if !is_copied(target, release, image, copy, findings) {
            return None;
        }
    }
    update_release(release, |status| status.images = copies)
}

/// The same tag or digest in the repository that the container has in `active`.
fn in_repository_of(active: &Release, image: &ContainerImage) -> Option<ContainerImage> {
    let running = images(active).iter().find(|running| running.container == image.container)?;
    let new = running.asked.parse::<ImageRef>().ok()?;
    let old = image.asked.parse::<ImageRef>().ok()?;
    if old.repository() == new.repository() {
        return Some(image.clone());
    }

    let tag_and_digest = image.asked.strip_prefix(old.repository().spelled())?;
    let asked = format!("{}{tag_and_digest}", new.repository().spelled());
    Some(ContainerImage { asked, stored: None, ..image.clone() })
}

/// Whether a Release has exactly these images.
fn has_images(release: &Release, wanted: &[ContainerImage]) -> bool {
    let recorded = images(release).iter().map(|image| &image.asked);
    recorded.eq(wanted.iter().map(|image| &image.asked))
}

/// Whether the registry has `copy`, and it is the same image as `image`.
fn is_copied(
    target: &Target<'_>,
    release: &Release,
    image: &ContainerImage,
    copy: &ContainerImage,
    findings: &mut Findings,
) -> bool {
    if image.asked == copy.asked {
        return true;
    }

    let answer = registry::look_up_digest(target, &copy.asked, Some(RECHECK_INTERVAL), findings);
    let Some(ImageAnswer::Present { digest, .. }) = answer.and_then(|answer| answer.value()) else {
        return false;
    };
    if image.digest.is_some() {
        return *digest == image.digest;
    }

    // Belay has not asked the registry about a version that Helm installed, so it has no digest to
    // compare. The same path on the new host is then enough, and so is the digest that the pods
    // ran. A pod may report the digest of its own platform only, so another digest proves nothing.
    let pod_digest =
        Digests::from_release(release, &target.operator.prefix).from_pods.remove(&image.container);
    let has_same_path = match (image.asked.parse::<ImageRef>(), copy.asked.parse::<ImageRef>()) {
        (Ok(old), Ok(new)) => old.repository().is_mirror_ignoring_prefix(new.repository()),
        _ => false,
    };
    has_same_path || (pod_digest.is_some() && pod_digest == *digest)
}
