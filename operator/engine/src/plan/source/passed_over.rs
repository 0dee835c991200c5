//! Skips tags because of what they point to: an artifact that is not a container image, such as a
//! Helm chart, or an image that is far older than the running one.

use std::collections::BTreeMap;

use belay_api::annotations::AnnotationKey;
use jiff::Timestamp;

use crate::{
    annotations::{ContainerName, Source},
    image::ImageRef,
    observed::ImageAnswer,
    plan::target_view::Target,
    selection::{
        ImageFlaw,
        build_date::{is_long_before, is_plausible},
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
    // All versions of a fixed tag have the same tag, so their image tags include the digest.
    let key = match parsed.digest() {
        Some(digest) if target.settings.repo.fixed_tag().is_some() => format!("{tag}@{digest}"),
        _ => tag.to_owned(),
    };
    let flaw = flaw(target, container, tag, answer)?;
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
    let running_answer = target.observed.images.get(target.asked_image_of(container))?.value()?;
    let running_built_at = build_date(target, running_answer)?;
    if !is_long_before(built_at, running_built_at) {
        return None;
    }

    Some(ImageFlaw::Older(format!(
        "its image was built on {}, and is far older than the running one, built on {}; to run it \
         anyway, set {} to {tag}",
        built_at.strftime("%F"),
        running_built_at.strftime("%F"),
        target.operator.prefix.key(AnnotationKey::Allow),
    )))
}

/// An image's build date, if it is old enough that Belay must compare it with the running image's.
/// This applies only to a registry's tags: GitHub's releases have publication dates, and a fixed
/// tag has only one candidate.
pub(crate) fn old_build_date(target: &Target<'_>, answer: &ImageAnswer) -> Option<Timestamp> {
    if !matches!(target.settings.repo, Source::Registry(_)) {
        return None;
    }
    let built = build_date(target, answer)?;
    is_long_before(built, target.now).then_some(built)
}

/// When an image was built, if its date is plausible.
fn build_date(target: &Target<'_>, answer: &ImageAnswer) -> Option<Timestamp> {
    let ImageAnswer::Present { built, .. } = answer else { return None };
    built.filter(|built| is_plausible(*built, target.now))
}
