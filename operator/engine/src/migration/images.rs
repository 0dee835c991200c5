//! Decides which containers of a migration's template get the release's tag. The template is the
//! suspended CronJob that the annotation `before` names.
//!
//! A migration that ran old code would report success without migrating, so a container that may be
//! outdated stops the Job from being created.
//!
//! A container keeps its own host and path, so whoever edits only the workload cannot put another
//! image into somebody else's template.

use super::MigrationTemplate;
use crate::{
    annotations::{ContainerName, LiveContainer},
    image::ImageRef,
    order::Order,
    version::Version,
    workload::listed_containers,
};

/// What a migration knows about the release that it belongs to.
#[derive(Debug, Clone, Copy)]
pub struct MigrationTags<'a> {
    /// The images that the group will run, the migrating member's first.
    pub images: &'a [&'a str],
    /// The tags by which the template may still name an earlier version.
    pub earlier: &'a [TagChange],
    pub order: &'a Order,
}

impl MigrationTags<'_> {
    /// Whether two images are different variants. The suffix of a chosen tag such as `1.5.0-pr12`
    /// is no variant, so the tag that it counts as decides.
    fn differ_in_variant(self, left: &ImageRef, right: &ImageRef) -> bool {
        left.is_other_variant(right, &Order::default()) && left.is_other_variant(right, self.order)
    }
}

/// A tag of an earlier version, and the release's tag of the same form.
#[derive(Debug, Clone)]
pub struct TagChange {
    /// For example `1.4-alpine`.
    pub old: String,
    /// For example `2.0-alpine`.
    pub new: String,
}

/// Why no Job can be made from a template. Each message is the rest of a sentence whose subject is
/// the template. `key` is the full key of the annotation `container`.
#[derive(Debug, thiserror::Error)]
pub(super) enum TemplateError {
    #[error("has an invalid {key}: {problem}")]
    InvalidList { key: String, problem: String },
    #[error(
        "has {} in {}, from which Belay cannot derive a tag; set it to the running version",
        .0.image,
        .0.name
    )]
    UnknownForm(LiveContainer),
    #[error(
        "would still run {} in {}; list the containers that get the release's tag on the CronJob, \
         as in {key}: {suggested}",
        .container.image,
        .container.name
    )]
    Outdated { container: LiveContainer, key: String, suggested: String },
    #[error(
        "has no container with an image of {repositories}; if the migration has an image of its \
         own, name its container in {key} on the CronJob"
    )]
    NoContainer { repositories: String, key: String },
}

/// A container of the template, with its parsed image.
struct TemplateContainer<'t> {
    container: &'t LiveContainer,
    image: ImageRef,
}

/// Returns the containers that change, with their new images. `key` is the full key of the
/// annotation `container`.
pub(super) fn updated_containers(
    template: &MigrationTemplate,
    tags: MigrationTags<'_>,
    key: &str,
) -> Result<Vec<LiveContainer>, TemplateError> {
    let listed = listed_names(template, key)?;
    let containers = parse_containers(template);
    let new_images: Vec<ImageRef> =
        tags.images.iter().filter_map(|image| image.parse().ok()).collect();
    let mut earlier = tags.earlier.to_vec();
    earlier.extend(containers.iter().filter_map(|old| earlier_tag(&old.image, &new_images, tags)));

    let mut updated = Vec::new();
    let mut outdated = Vec::new();
    for TemplateContainer { container, image: old } in &containers {
        if listed.as_ref().is_some_and(|listed| !listed.contains(&container.name)) {
            continue;
        }

        let image = match counterpart(old, &new_images, tags) {
            Some(new) if !tags.differ_in_variant(new, old) => with_tag_of(old, new, new.digest()),
            _ if listed.is_some() => image_for_listed(old, &new_images, &earlier, tags),
            other_variant => {
                // Nobody has listed this container, so Belay does not guess a tag for it.
                if other_variant.is_some() || with_new_version(old, &earlier).is_some() {
                    outdated.push(*container);
                }
                continue;
            }
        };
        let Some(image) = image else {
            return Err(TemplateError::UnknownForm((*container).clone()));
        };
        updated.push(LiveContainer { name: container.name.clone(), image });
    }

    if let Some(&first) = outdated.first() {
        let names: Vec<_> =
            updated.iter().chain(outdated).map(|container| container.name.to_string()).collect();
        return Err(TemplateError::Outdated {
            container: first.clone(),
            key: key.to_owned(),
            suggested: names.join(","),
        });
    }
    if updated.is_empty() {
        let repositories = describe_repositories(&new_images);
        return Err(TemplateError::NoContainer { repositories, key: key.to_owned() });
    }
    Ok(updated)
}

/// The containers that the template's annotation `container` lists, if it has that annotation.
fn listed_names(
    template: &MigrationTemplate,
    key: &str,
) -> Result<Option<Vec<ContainerName>>, TemplateError> {
    let Some(list) = &template.container_annotation else { return Ok(None) };
    match listed_containers(list, &template.containers) {
        Ok(names) => Ok(Some(names)),
        Err(error) => {
            Err(TemplateError::InvalidList { key: key.to_owned(), problem: error.to_string() })
        }
    }
}

/// Leaves out the containers whose image is not a valid reference.
fn parse_containers(template: &MigrationTemplate) -> Vec<TemplateContainer<'_>> {
    let mut containers = Vec::new();
    for container in &template.containers {
        if let Ok(image) = container.image.parse() {
            containers.push(TemplateContainer { container, image });
        }
    }
    containers
}

fn describe_repositories(images: &[ImageRef]) -> String {
    let mut repositories: Vec<_> =
        images.iter().map(|image| image.repository().spelled()).collect();
    repositories.dedup();
    repositories.join(" or ")
}

/// Returns a further entry for [`MigrationTags::earlier`], if `old` is a followed image with a
/// version.
///
/// A chart gives all images of a template the same version. So the tag that a followed image has in
/// the template counts as an earlier version too, however old it is.
fn earlier_tag(
    old: &ImageRef,
    new_images: &[ImageRef],
    tags: MigrationTags<'_>,
) -> Option<TagChange> {
    let new = counterpart(old, new_images, tags)?;
    let old_tag = old.tag()?;
    if tags.differ_in_variant(new, old) || Version::find(old_tag).is_none() {
        return None;
    }
    Some(TagChange { old: old_tag.to_owned(), new: new.tag()?.to_owned() })
}

/// The release's image from the repository of `old` or a mirror of it. One of the same variant is
/// preferred, and among those, one from the very same repository.
fn counterpart<'i>(
    old: &ImageRef,
    new_images: &'i [ImageRef],
    tags: MigrationTags<'_>,
) -> Option<&'i ImageRef> {
    new_images
        .iter()
        .filter(|new| new.repository().is_mirror_of(old.repository()))
        .min_by_key(|new| (tags.differ_in_variant(new, old), new.repository() != old.repository()))
}

/// The new image of a listed container for whose repository and variant the release has no image.
/// Its tag keeps its form if it has an earlier version. Otherwise it gets the tag of the migrating
/// member's image, or `None` if that is of another variant.
fn image_for_listed(
    old: &ImageRef,
    new_images: &[ImageRef],
    earlier: &[TagChange],
    tags: MigrationTags<'_>,
) -> Option<String> {
    if let Some(image) = with_new_version(old, earlier) {
        return Some(image);
    }

    let new = new_images.first()?;
    if tags.differ_in_variant(new, old) {
        return None;
    }
    // The digest of `new` belongs to another repository.
    with_tag_of(old, new, None)
}

/// The repository of `old` with the tag of `new`.
fn with_tag_of(old: &ImageRef, new: &ImageRef, digest: Option<&str>) -> Option<String> {
    let image = old.repository().with_tag(new.tag()?);
    match digest {
        Some(digest) => Some(format!("{image}@{digest}")),
        None => Some(image),
    }
}

/// Replaces an earlier version in the image's tag with the new one. If several match, the longest
/// wins.
fn with_new_version(image: &ImageRef, earlier: &[TagChange]) -> Option<String> {
    let tag = image.tag()?;
    let (_, new_tag) = earlier
        .iter()
        .filter_map(|TagChange { old, new }| Some((old, replace_version(tag, old, new)?)))
        .max_by_key(|(old, _)| old.len())?;
    Some(image.repository().with_tag(&new_tag))
}

/// Replaces `old` in `tag` if it is the whole tag, or is set off by `-` or `_`. It may follow a
/// `v`.
fn replace_version(tag: &str, old: &str, new: &str) -> Option<String> {
    if old.is_empty() {
        return None;
    }

    for (start, _) in tag.match_indices(old) {
        let before = &tag[..start];
        let after = &tag[start + old.len()..];
        let before_v = before.strip_suffix('v').unwrap_or(before);
        let starts_word = before_v.is_empty() || before_v.ends_with(['-', '_']);
        let ends_word = after.is_empty() || after.starts_with(['-', '_']);
        if starts_word && ends_word {
            return Some(format!("{before}{new}{after}"));
        }
    }
    None
}
