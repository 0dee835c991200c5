//! Notices when the running tag no longer points to the digest that it had at its rollout.

use belay_api::{annotations::ImageCheck, target::Note};

use crate::{
    history::{images, is_healthy},
    image::has_digest,
    notes::running_tag_moved,
    observed::{Fact, ImageAnswer},
    plan::{findings::Findings, source::registry, target_view::Target},
};

/// Adds the note `TagMoved` if somebody has pushed another image to the healthy Release's tag.
pub(super) fn check(target: &Target<'_>, findings: &mut Findings) {
    let Some(interval) = target.image_recheck_interval() else { return };
    let healthy = target.active.filter(|active| is_healthy(active));
    let Some(image) = healthy.and_then(|active| images(active).first()) else { return };
    let Some(original) = &image.digest else { return };
    // `asked` is the image as Belay applied it. With a digest, it stays the same wherever its tag
    // points.
    if target.settings.image_check != ImageCheck::Required || has_digest(&image.asked) {
        return;
    }

    let answer = registry::look_up_digest(target, &image.asked, Some(interval), findings);
    let message = match answer.and_then(Fact::value) {
        Some(ImageAnswer::Present { digest: Some(current), .. }) if current == original => None,
        Some(ImageAnswer::Present { digest: Some(current), .. }) => {
            Some(format!("{} pointed to {original} and now points to {current}", image.asked))
        }
        // While the registry does not answer, the stored note about this image stays.
        _ => stored_note(target).map(str::to_owned),
    };
    if let Some(message) = message {
        findings.note(Note::TagMoved, message);
    }
}

/// The stored note `TagMoved`, if it is about the running image. It is not if the image has changed
/// since, or if a candidate's tag has moved.
fn stored_note<'a>(target: &Target<'a>) -> Option<&'a str> {
    let stored = target.stored_status?;
    let note = running_tag_moved(stored)?;
    let is_same_image = stored.current.as_ref()?.image.as_deref() == Some(target.live_image());
    is_same_image.then_some(note.message.as_str())
}
