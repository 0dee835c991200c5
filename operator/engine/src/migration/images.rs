//! Decides which containers of a migration's template get the release's tag.
//!
//! A migration that ran old code would report success without migrating, so a container that may be
//! outdated stops the Job from being created.
//!
//! A container keeps its own host and path, so whoever edits only the workload cannot put another
//! image into somebody else's template.

use super::Template;
use crate::{
    annotations::LiveContainer, image::ImageRef, version::Version, workload::listed_containers,
};

/// What a migration knows about the release that it belongs to.
#[derive(Debug, Clone, Copy, Default)]
pub struct Tags<'a> {
    /// The images that the group will run, the migrating member's first.
    pub images: &'a [&'a str],
    /// Tags of earlier versions, each with the release's tag of the same form.
    pub earlier: &'a [(&'a str, &'a str)],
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

/// Returns the containers that change, with their new images. `key` is the full key of the
/// annotation `container`.
pub(super) fn of_release(
    template: &Template,
    tags: Tags<'_>,
    key: &str,
) -> Result<Vec<LiveContainer>, TemplateError> {
    let images: Vec<ImageRef> = tags.images.iter().filter_map(|image| image.parse().ok()).collect();
    let containers: Vec<_> = template
        .containers
        .iter()
        .filter_map(|container| Some((container, container.image.parse::<ImageRef>().ok()?)))
        .collect();
    let named = template
        .named
        .as_deref()
        .map(|named| listed_containers(named, &template.containers))
        .transpose()
        .map_err(|error| TemplateError::InvalidList {
            key: key.to_owned(),
            problem: error.to_string(),
        })?;

    // A chart gives all images of a template the same version. So the tag that a followed image has
    // in the template counts as an earlier version too, however old it is.
    let mut earlier = tags.earlier.to_vec();
    for (_, own) in &containers {
        if let Some(new) = counterpart(own, &images)
            && !new.is_other_variant(own)
            && let (Some(old_tag), Some(new_tag)) = (own.tag(), new.tag())
            && Version::find(old_tag).is_some()
        {
            earlier.push((old_tag, new_tag));
        }
    }

    let mut updated = Vec::new();
    let mut outdated = Vec::new();
    for (container, own) in &containers {
        if named.as_ref().is_some_and(|named| !named.contains(&container.name)) {
            continue;
        }

        let renumbered =
            || Some(own.repository().with_tag(&replace_version(own.tag()?, &earlier)?));
        let image = match counterpart(own, &images) {
            Some(new) if !new.is_other_variant(own) => with_tag_of(own, new, new.digest()),
            _ if named.is_some() => renumbered().or_else(|| {
                with_tag_of(own, images.first().filter(|new| !new.is_other_variant(own))?, None)
            }),
            other_variant => {
                if other_variant.is_some() || renumbered().is_some() {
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
        let mut repositories: Vec<_> =
            images.iter().map(|image| image.repository().spelled()).collect();
        repositories.dedup();
        return Err(TemplateError::NoContainer {
            repositories: repositories.join(" or "),
            key: key.to_owned(),
        });
    }
    Ok(updated)
}

/// The release's image from the repository of `own` or a mirror of it, preferably of the same
/// variant.
fn counterpart<'i>(own: &ImageRef, images: &'i [ImageRef]) -> Option<&'i ImageRef> {
    let mirrors = images.iter().filter(|new| new.repository().is_mirror_of(own.repository()));
    mirrors.min_by_key(|new| (new.is_other_variant(own), new.repository() != own.repository()))
}

/// The repository of `own` with the tag of `new`.
fn with_tag_of(own: &ImageRef, new: &ImageRef, digest: Option<&str>) -> Option<String> {
    let image = own.repository().with_tag(new.tag()?);
    Some(match digest {
        Some(digest) => format!("{image}@{digest}"),
        None => image,
    })
}

/// Replaces an earlier version in `tag` with the new one. The version must be the whole tag, or set
/// off by `-` or `_`. If several match, the longest wins.
fn replace_version(tag: &str, earlier: &[(&str, &str)]) -> Option<String> {
    let replaced = |&(old, new): &(&str, &str)| {
        tag.match_indices(old).find_map(|(start, _)| {
            let before = tag.get(..start)?;
            let after = tag.get(start + old.len()..)?;
            let word = before.strip_suffix('v').unwrap_or(before);
            let is_word = (word.is_empty() || word.ends_with(['-', '_']))
                && (after.is_empty() || after.starts_with(['-', '_']));
            is_word.then(|| (old.len(), format!("{before}{new}{after}")))
        })
    };
    let known = earlier.iter().filter(|(old, _)| !old.is_empty());
    known.filter_map(replaced).max_by_key(|(length, _)| *length).map(|(_, tag)| tag)
}
