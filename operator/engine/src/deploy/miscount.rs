//! Corrects the records in which Belay 0.3.0 took a ticket or a date for the version.
//!
//! The stored record stays as it is. Upgrading Belay must deploy nothing, so such a target gets no
//! update until a person has run `deploy` once more.

use belay_api::Release;

use super::{
    Chosen, OrdinaryTags,
    numbers::{has_form_of, version_in_choice, version_of},
};
use crate::{
    history::{is_named_after_image, tag},
    version::{TagParts, TagPattern, Version},
};

/// Corrects the records of one target. A fix of a fix has inherited the wrong version, so they are
/// corrected in the order in which they were made.
pub(crate) fn correct_miscounts(choices: &mut [(&Release, Chosen)], pattern: &TagPattern) {
    let mut old: Vec<_> =
        choices.iter_mut().filter(|(_, chosen)| chosen.release.is_none()).collect();
    old.sort_by_key(|(_, chosen)| chosen.time);

    let mut corrections: Vec<(Version, String)> = Vec::new();
    for (release, chosen) in old {
        let replaced = version_of(&chosen.blocks_up_to, pattern);
        if let Some((_, right)) =
            corrections.iter().find(|(wrong, _)| Some(wrong) == replaced.as_ref())
        {
            chosen.blocks_up_to = right.as_str().into();
        }

        let Some((wrong, right)) = find_miscount(release, chosen, pattern) else { continue };
        corrections.push((wrong.clone(), right.tag().to_owned()));
        chosen.miscounted_as = Some(wrong);
        chosen.counts_as = Some(right);
    }
}

/// The version that the record has by mistake, and the tags that it should have. It does not name
/// the version that the choice replaced, but `blocks_up_to` is that one or an update of it.
fn find_miscount(
    release: &Release,
    chosen: &Chosen,
    pattern: &TagPattern,
) -> Option<(Version, OrdinaryTags)> {
    let own = tag(release);
    let replaced = chosen.blocks_up_to.as_str();
    let counted = match &chosen.counts_as {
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

    let tags = match (&chosen.counts_as, &right) {
        (Some(tags), Some(right)) => OrdinaryTags::new(tags.as_running(), Some(right)),
        (_, Some(_)) => {
            OrdinaryTags { release_tag: None, image_tag: TagParts::parse(replaced)?.numbers.into() }
        }
        (_, None) => OrdinaryTags { release_tag: None, image_tag: replaced.to_owned() },
    };
    Some((wrong, tags))
}
