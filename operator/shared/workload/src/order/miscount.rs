//! Corrects the records that count a tag as the wrong version.
//!
//! A record without `release` may have a ticket or a date in place of the version. One without
//! `shorterTag` may have a version that is cut down to as many numbers as the running tag had.
//!
//! The stored record stays as it is. Upgrading Belay must deploy nothing, so the operator goes on
//! selecting updates from the wrong version until a person has run `deploy` once more.

use belay_api::Release;

use super::{has_form_of, version_in_choice, version_of};
use crate::{
    release::{is_named_after_image, name, previous_release, tag},
    stored::chosen::{Chosen, OrdinaryRelease, OrdinaryTags},
    version::{TagParts, TagPattern},
};

/// A record that has been corrected.
struct Correction<'r> {
    release: &'r Release,
    wrong: OrdinaryTags,
    right: OrdinaryTags,
}

/// Corrects the records of one target. A fix of a fix has inherited the wrong version, so they are
/// corrected in the order in which they were made.
pub(super) fn correct(records: &mut [(&Release, Chosen)], pattern: &TagPattern) {
    let mut records: Vec<_> = records.iter_mut().collect();
    records.sort_by_key(|(_, chosen)| chosen.time);

    let mut corrections: Vec<Correction<'_>> = Vec::new();
    for (release, chosen) in records {
        let replaced = version_of(&chosen.blocks_up_to, pattern);
        let is_replaced = |earlier: &&Correction<'_>| {
            earlier.right.shorter_tag.is_none()
                && version_of(earlier.wrong.tag(), pattern) == replaced
        };
        if chosen.release.is_none()
            && let Some(earlier) = corrections.iter().find(is_replaced)
        {
            chosen.blocks_up_to = earlier.right.tag().into();
        }

        let right = if let Some(right) = without_ticket(release, chosen, pattern) {
            right
        } else if let Some(right) = with_all_numbers(release, chosen, &corrections, pattern) {
            // The record only says whether the shorter version had been released.
            chosen.release = Some(OrdinaryRelease::Unknown);
            right
        } else {
            continue;
        };

        let stored = chosen.counts_as.replace(right.clone());
        let wrong = stored.unwrap_or_else(|| OrdinaryTags::of_image(tag(release)));
        chosen.miscounted_as = Some(wrong.clone());
        corrections.push(Correction { release, wrong, right });
    }
}

/// The right tags, if the record has a ticket or a date for the version. It does not name
/// the version that the choice replaced, but `blocks_up_to` is that one or an update of it.
fn without_ticket(
    release: &Release,
    chosen: &Chosen,
    pattern: &TagPattern,
) -> Option<OrdinaryTags> {
    let own = tag(release);
    let replaced = chosen.blocks_up_to.as_str();
    let counted = match &chosen.counts_as {
        _ if chosen.release.is_some() => return None,
        Some(tags) => tags.tag(),
        None if is_named_after_image(release) && !has_form_of(own, replaced, pattern) => own,
        None => return None,
    };

    let wrong = version_of(counted, pattern)?;
    let right = version_of(replaced, pattern);
    let has_jumped = right.as_ref().is_none_or(|right| wrong.has_higher_numbers_than(right));
    if !has_jumped || version_in_choice(own, replaced, pattern).is_some() {
        return None;
    }

    Some(match (&chosen.counts_as, &right) {
        (Some(tags), Some(right)) => tags.with_numbers_of(right, own),
        (_, Some(_)) => OrdinaryTags::of_image(TagParts::parse(replaced)?.numbers),
        (_, None) => OrdinaryTags::of_image(replaced),
    })
}

/// The right tags, if the record has fewer numbers than the chosen version. A tag without a version
/// has those of the Release that it replaced.
fn with_all_numbers(
    release: &Release,
    chosen: &Chosen,
    corrections: &[Correction<'_>],
    pattern: &TagPattern,
) -> Option<OrdinaryTags> {
    let stored = chosen.counts_as.as_ref()?;
    if let Some(version) = version_in_choice(tag(release), stored.tag(), pattern) {
        let right = stored.with_numbers_of(&version, tag(release));
        return right.shorter_tag.is_some().then_some(right);
    }

    let previous = previous_release(release)?;
    let earlier = corrections.iter().find(|earlier| name(earlier.release) == previous)?;
    (earlier.wrong == *stored).then(|| earlier.right.clone())
}
