//! Which containers of a template get the release's tag.
//!
//! A container keeps its own host and path, so whoever edits only the workload cannot put another image
//! into somebody else's template.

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

/// Returns the containers that change, with their new images. `key` is the full key of the annotation
/// `container`.
///
/// An error is the rest of a sentence whose subject is the template.
pub(super) fn of_release(
    template: &Template,
    tags: Tags<'_>,
    key: &str,
) -> Result<Vec<LiveContainer>, String> {
    let images: Vec<ImageRef> = tags.images.iter().filter_map(|image| image.parse().ok()).collect();
    let containers = template.containers.iter();
    let containers: Vec<_> =
        containers.filter_map(|one| Some((one, one.image.parse::<ImageRef>().ok()?))).collect();
    let followed = |own: &ImageRef| {
        let mirrors = images.iter().filter(|new| new.repository().is_mirror_of(own.repository()));
        mirrors.min_by_key(|new| (new.is_other_variant(own), new.repository() != own.repository()))
    };
    // A chart gives all images of a template the same version. So the tag that a followed image has in the
    // template counts as an earlier version too, however old it is.
    let alike = |own: &ImageRef| followed(own).filter(|new| !new.is_other_variant(own));
    let of_template = containers.iter().filter_map(|(_, own)| own.tag().zip(alike(own)?.tag()));
    let of_template = of_template.filter(|(old, _)| Version::find(old).is_some());
    let earlier: Vec<_> = tags.earlier.iter().copied().chain(of_template).collect();
    let named = template.named.as_deref();
    let named = named.map(|named| listed_containers(named, &template.containers));
    let named = named.transpose().map_err(|error| format!("has an invalid {key}: {error}"))?;

    let (mut updated, mut stale) = (Vec::new(), Vec::new());
    for (container, own) in &containers {
        if named.as_ref().is_some_and(|named| !named.contains(&container.name)) {
            continue;
        }
        let moved = || Some(own.repository().with_tag(&moved(own.tag()?, &earlier)?));
        let image = match followed(own) {
            Some(new) if !new.is_other_variant(own) => like(own, new, new.digest()),
            _ if named.is_some() => moved().or_else(|| {
                like(own, images.first().filter(|new| !new.is_other_variant(own))?, None)
            }),
            other => {
                if other.is_some() || moved().is_some() {
                    stale.push(*container);
                }
                continue;
            }
        };
        let LiveContainer { name, image: old } = container;
        let image = image.ok_or_else(|| {
            format!("has {old} in {name}, from which Belay cannot derive a tag; set it to the running version")
        })?;
        updated.push(LiveContainer { name: name.clone(), image });
    }
    if let Some(LiveContainer { name, image }) = stale.first() {
        let names = updated.iter().chain(stale.iter().copied()).map(|one| one.name.to_string());
        return Err(format!(
            "would still run {image} in {name}; list the containers that get the release's tag on \
             the CronJob, as in {key}: {}",
            names.collect::<Vec<_>>().join(",")
        ));
    }
    if updated.is_empty() {
        let mut followed: Vec<_> = images.iter().map(|one| one.repository().spelled()).collect();
        followed.dedup();
        return Err(format!(
            "has no container with an image of {}; if the migration has an image of its own, name \
             its container in {key} on the CronJob",
            followed.join(" or ")
        ));
    }
    Ok(updated)
}

/// The repository of `own` with the tag of `new`.
fn like(own: &ImageRef, new: &ImageRef, digest: Option<&str>) -> Option<String> {
    let image = own.repository().with_tag(new.tag()?);
    Some(digest.map_or_else(|| image.clone(), |digest| format!("{image}@{digest}")))
}

/// Replaces an earlier version in `tag` with the new one. The version must be the whole tag, or set off by
/// `-` or `_`. If several match, the longest wins.
fn moved(tag: &str, earlier: &[(&str, &str)]) -> Option<String> {
    let replaced = |&(old, new): &(&str, &str)| {
        tag.match_indices(old).find_map(|(at, _)| {
            let (before, after) = (tag.get(..at)?, tag.get(at + old.len()..)?);
            let word = before.strip_suffix('v').unwrap_or(before);
            let is_word = (word.is_empty() || word.ends_with(['-', '_']))
                && (after.is_empty() || after.starts_with(['-', '_']));
            is_word.then(|| (old.len(), format!("{before}{new}{after}")))
        })
    };
    let known = earlier.iter().filter(|(old, _)| !old.is_empty());
    known.filter_map(replaced).max_by_key(|(length, _)| *length).map(|(_, tag)| tag)
}
