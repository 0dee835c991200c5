//! Notices when admission accepts an apply, but puts the previous image back into it.
//!
//! Belay accepts that a webhook redirects an image to a mirror, or adds its digest. But if the
//! previous version stays, nothing was updated, and its pods must not pass for the new one's.

use crate::{
    annotations::LiveContainer,
    image::is_satisfied_by,
    intent::Intent,
    observed::{RefusalCause, WorkloadFacts},
};

/// Whether the API server has kept the image from `before` in place of the one that was `asked`.
pub(crate) fn has_kept(asked: &str, before: &str, stored: &str) -> bool {
    stored == before && asked != stored && !is_satisfied_by(asked, stored)
}

/// The refusal that an accepted apply or dry run amounts to, if it has left an image as it was.
/// `stored` are the containers in the API server's answer.
pub fn silent_refusal(
    intent: &Intent,
    before: &WorkloadFacts,
    stored: &[LiveContainer],
) -> Option<RefusalCause> {
    // The Release that runs is expected to give the same images again.
    if intent.is_active {
        return None;
    }

    intent.images.iter().find_map(|asked| {
        let previous = before.image(&asked.container)?;
        let stored = stored.iter().find(|stored| stored.name == asked.container)?;
        has_kept(&asked.image, previous, &stored.image).then(|| RefusalCause::Denied {
            message: format!(
                "a mutating admission webhook or policy puts {previous} back in place of {}",
                asked.image
            ),
        })
    })
}
