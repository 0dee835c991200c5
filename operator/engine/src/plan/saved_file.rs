//! Saves the images that a file had in the last pipe through `belay`.
//!
//! An apply without `belay` removes the annotation `piped`. That is just when Belay needs it, to
//! tell a forgotten pipe from a file that somebody has edited to go back.

use belay_api::annotations::AnnotationKey;

use super::{Step, common::objects::annotate_release, target_view::Target};
use crate::stored::piped::Piped;

/// A Release might have no room for more. A pod has far fewer images.
const MAX_SAVED_BYTES: usize = 8 * 1024;

/// The write that brings the copy up to date. It stays on its Release until that is deleted, so
/// that an update costs no write.
pub(super) fn next_write(target: &Target<'_>) -> Option<Step> {
    let images = target.piped()?.images;
    let text = Piped { images, ..Piped::default() }.to_annotation();
    let holder = match target.saved_file() {
        Some((_, saved)) if saved == text => return None,
        Some((holder, _)) => holder,
        None => target.active?,
    };
    (text.len() <= MAX_SAVED_BYTES).then(|| annotate_release(holder, AnnotationKey::Piped, text))
}
