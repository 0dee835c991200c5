//! Notices when the running tag points to another image than at its rollout.

use belay_api::{annotations::ImageCheck, target::Note};

use crate::{
    history::{images, is_healthy},
    observed::ImageAnswer,
    plan::{Lookup, report::Findings, target::Target},
    time,
};

pub(super) fn check(target: &Target<'_>, findings: &mut Findings) {
    let Some(interval) = target.settings.windows.running_tag else { return };
    let healthy = target.active.filter(|active| is_healthy(active));
    let Some(image) = healthy.and_then(|active| images(active).first()) else { return };
    let is_checked =
        target.config.image_check == ImageCheck::Required && !image.asked.contains('@');
    let Some(before) = image.digest.as_ref().filter(|_| is_checked) else { return };
    let answer = target.observed.running_tag.as_ref().filter(|(of, _)| *of == image.asked);
    match answer.map(|(_, answer)| time::after(answer.read(), interval)) {
        Some(due) if target.now < due => findings.wake(due),
        _ => findings.look_up(Lookup::RunningTag(image.asked.clone())),
    }
    let subject = format!("{} named {before} before", image.asked);
    let message = match answer.and_then(|(_, answer)| answer.value()) {
        Some(ImageAnswer::Present { digest: Some(now), .. }) => {
            (now != before).then(|| format!("{subject}, and names {now} now"))
        }
        // While the registry does not answer, the stored note about this image stays.
        _ => target
            .stored_note(Note::TagMoved)
            .map(|note| note.message.clone())
            .filter(|message| message.starts_with(&subject)),
    };
    if let Some(message) = message {
        findings.note(Note::TagMoved, message);
    }
}
