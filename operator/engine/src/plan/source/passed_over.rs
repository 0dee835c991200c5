//! Skips tags because of what they point to: an artifact that is not a container image, such as a
//! Helm chart, or an image that is older than the running one.
//!
//! Between two versions, the numbers say which is newer, and only a far older image contradicts
//! them. A running tag such as `latest` has no number, so there the dates decide.

use std::collections::{BTreeMap, BTreeSet};

use belay_api::annotations::AnnotationKey;
use jiff::Timestamp;

use crate::{
    annotations::{ContainerName, Source},
    image::has_digest,
    image::{ImageRef, is_digest},
    observed::{Fact, ImageAnswer},
    plan::target_view::Target,
    selection::{
        ImageFlaw,
        build_date::{is_long_before, is_over_a_day_before, is_plausible},
    },
};

/// The flaws that the registry's answers show, by image tag. An answer of any age counts, so that a
/// date is not asked for again.
pub(crate) fn flaws(target: &Target<'_>) -> BTreeMap<String, ImageFlaw> {
    let answers = target.observed.images.iter();
    answers.filter_map(|(image, answer)| keyed_flaw(target, image, answer.value()?)).collect()
}

/// An image's flaw, with the image tag under which selection looks for it.
fn keyed_flaw(
    target: &Target<'_>,
    image: &str,
    answer: &ImageAnswer,
) -> Option<(String, ImageFlaw)> {
    // Most images have no flaw, and need not be parsed.
    if !matches!(answer, ImageAnswer::NoImage { .. }) && old_build_date(target, answer).is_none() {
        return None;
    }

    let parsed = image.parse::<ImageRef>().ok()?;
    let container = target
        .settings
        .containers
        .iter()
        .find(|container| target.is_of_repository(container, image))?;
    let tag = parsed.tag()?;
    // All versions of a mutable tag have the same tag, so their image tags include the digest.
    let key = match parsed.digest() {
        Some(digest) if target.settings.repo.mutable_tag().is_some() => format!("{tag}@{digest}"),
        _ => tag.to_owned(),
    };
    let version = if target.settings.repo.is_registry() {
        tag.to_owned()
    } else {
        target.version_of_image(image).tag
    };
    let flaw = flaw(target, container, &version, answer)?;
    Some((key, flaw))
}

/// Why `container` must not get the image that `answer` describes.
pub(crate) fn flaw(
    target: &Target<'_>,
    container: &ContainerName,
    tag: &str,
    answer: &ImageAnswer,
) -> Option<ImageFlaw> {
    if let ImageAnswer::NoImage { is_chart } = answer {
        let kind = if *is_chart { "a Helm chart" } else { "another kind of artifact" };
        return Some(ImageFlaw::NoImage(format!("it is no image but {kind}")));
    }

    let built_at = old_build_date(target, answer)?;
    if target.unused_allow() == Some(tag) {
        return None;
    }
    let running_built_at = running_build_date(target, container)?;
    let built_on = built_at.strftime("%F");
    let running_built_on = running_built_at.strftime("%F");

    if follows_tags(target) && is_long_before(built_at, running_built_at) {
        let allow = target.operator.prefix.key(AnnotationKey::Allow);
        return Some(ImageFlaw::Older(format!(
            "its image was built on {built_on}, and is far older than the running one, built on \
             {running_built_on}; to run it anyway, set {allow} to {tag}"
        )));
    }
    if is_over_a_day_before(built_at, running_built_at) && replaces_tag_without_version(target) {
        return Some(ImageFlaw::Behind(format!(
            "its image was built on {built_on}, and is older than the running one, built on \
             {running_built_on}; to deploy it anyway, run: {}",
            target.deploy_command(tag)
        )));
    }
    None
}

/// Whether the running tag has no version, so that every version in the range counts as higher.
pub(crate) fn replaces_tag_without_version(target: &Target<'_>) -> bool {
    if target.settings.range.is_none() {
        return false;
    }

    let image = target.asked_image();
    target.identify_version(target.running_image(image.as_ref())).rank.version.is_none()
}

/// Only a registry's tags need the wide comparison: GitHub's releases have publication dates, and a
/// mutable tag has only one candidate.
fn follows_tags(target: &Target<'_>) -> bool {
    matches!(target.settings.repo, Source::Registry(_))
}

/// An image's build date, if it is old enough that Belay must compare it with the running image's.
pub(crate) fn old_build_date(target: &Target<'_>, answer: &ImageAnswer) -> Option<Timestamp> {
    let built = build_date(target, answer)?;
    let is_old = (follows_tags(target) && is_long_before(built, target.now))
        || (is_over_a_day_before(built, target.now) && replaces_tag_without_version(target));
    is_old.then_some(built)
}

/// Whether the pods may run another image than the one that their tag names now.
pub(crate) fn may_have_moved(target: &Target<'_>, container: &ContainerName) -> bool {
    !has_digest(target.asked_image_of(container)) && replaces_tag_without_version(target)
}

/// The running image, pinned to each digest that a pod reports for `container`.
pub(crate) fn images_of_pods(target: &Target<'_>, container: &ContainerName) -> BTreeSet<String> {
    let pods = target.last_seen_pods().iter().filter(|pod| !pod.deleting && !pod.disrupted);
    pods.flat_map(|pod| &pod.containers)
        .filter(|facts| facts.name == *container)
        .filter_map(|facts| facts.digest.as_deref().filter(|digest| is_digest(digest)))
        .map(|digest| format!("{}@{digest}", target.asked_image_of(container)))
        .collect()
}

/// When the newest image was built that `container` runs. The answers about the pods' digests
/// count even after the watch of the pods has ended. The tag's own image stands in if no pod has
/// reported a digest, or if the registry has deleted one.
fn running_build_date(target: &Target<'_>, container: &ContainerName) -> Option<Timestamp> {
    let running = target.asked_image_of(container);
    let pinned = format!("{running}@");
    let of_pods = target.observed.images.iter().filter(|(image, _)| image.starts_with(&pinned));
    let mut answers: Vec<_> = of_pods.filter_map(|(_, answer)| answer.value()).collect();

    if answers.is_empty() || answers.iter().any(|answer| answer.is_gone()) {
        answers.extend(target.observed.images.get(running).and_then(Fact::value));
    }
    answers.into_iter().filter_map(|answer| build_date(target, answer)).max()
}

/// When an image was built, if its date is plausible.
fn build_date(target: &Target<'_>, answer: &ImageAnswer) -> Option<Timestamp> {
    let ImageAnswer::Present { built, .. } = answer else { return None };
    built.filter(|built| is_plausible(*built, target.now))
}
