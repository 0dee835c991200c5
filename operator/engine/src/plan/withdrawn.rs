//! Notices that the running release, its tag or its digest has been deleted.

use belay_api::{Release, annotations::ImageCheck, target::Note};

use super::{findings::Findings, registry, target::Target};
use crate::{
    annotations::Source,
    history::{images, open_activation, tag},
    image::ImageRef,
    neighbours::is_rolling,
    observed::{ImageAnswer, SourceAnswer},
};

enum Found {
    /// It exists, or is not Belay's to judge.
    Nothing,
    Unknown,
    Gone(String),
}

pub(super) fn report(target: &Target<'_>, findings: &mut Findings) {
    let Some(active) = target.active.filter(|one| open_activation(one).is_some()) else { return };
    let mut all = vec![on_github(target, active)];
    if target.config.image_check == ImageCheck::Required && !is_rolling(active) {
        all.extend(
            running_images(target, active).iter().map(|it| in_registry(target, it, findings)),
        );
    }
    let gone =
        all.iter().find_map(|one| if let Found::Gone(what) = one { Some(what) } else { None });
    if let Some(what) = gone {
        let message = format!("{what}; to go back: {}", target.command("rollback"));
        findings.note(Note::Withdrawn, message);
    } else if all.iter().any(|one| matches!(one, Found::Unknown)) {
        keep(target, Note::Withdrawn, findings);
    }
}

/// While nobody answers, a note about the running activation stays. So an outage or a restart announces
/// nothing twice.
pub(super) fn keep(target: &Target<'_>, note: Note, findings: &mut Findings) {
    let began = target.active.and_then(open_activation).map(|open| open.start_time.0);
    if let Some(stored) = target.was.note(note)
        && began.is_some_and(|began| stored.since >= began)
    {
        findings.note(note, stored.message);
    }
}

fn on_github(target: &Target<'_>, active: &Release) -> Found {
    let repo = &target.config.repo;
    if repo.is_registry() || !target.is_from_source(active) {
        return Found::Nothing;
    }
    let known = active.status.as_ref().and_then(|status| status.repository_id);
    let is_same_repository = known.is_none_or(|known| Some(known) == target.repository_id());
    let Some(all) = target.versions().filter(|_| is_same_repository) else { return Found::Unknown };
    match all.get(tag(active)) {
        Some(release) if !release.draft => Found::Nothing,
        None if all.truncated => Found::Unknown,
        _ => Found::Gone(format!("GitHub no longer has the release {} of {repo}", tag(active))),
    }
}

/// The tags and pinned digests that the registry once had. Any other image may never have been there.
fn running_images(target: &Target<'_>, active: &Release) -> Vec<String> {
    let was_listed = target.config.repo.is_registry() && target.is_from_source(active);
    let mut all = Vec::new();
    for image in images(active).iter().filter(|image| was_listed || image.digest.is_some()) {
        all.push(image.asked.clone());
        let parsed = image.asked.parse::<ImageRef>().ok();
        // The poll asks for a fixed tag.
        let parsed = parsed.filter(|it| target.config.repo.pinned_version(it).is_none());
        all.extend(parsed.and_then(|it| Some(it.repository().with_tag(it.tag()?))));
    }
    all.sort();
    all.dedup();
    all
}

fn in_registry(target: &Target<'_>, image: &str, findings: &mut Findings) -> Found {
    let Some(interval) = target.settings.windows.running_tag else { return Found::Nothing };
    let repo = &target.config.repo;
    let named = target.versions().and_then(|all| all.pinned());
    if named.is_some_and(|(_, pin)| image.ends_with(&pin.digest)) {
        return Found::Nothing;
    }
    // Some registries answer 404 to those whom they do not let in.
    let has_access = !repo.is_registry() || target.versions().is_some();
    let lost_tag = matches!(repo, Source::FixedTag(..))
        && target.observed.source.value() == Some(&SourceAnswer::NotFound);
    match registry::head(target, image, Some(interval), findings).map(registry::verdict) {
        Some(Ok(ImageAnswer::Missing)) if has_access => {
            Found::Gone(format!("the registry no longer has {image}"))
        }
        Some(Ok(ImageAnswer::Present { .. })) if lost_tag => {
            Found::Gone(format!("the registry no longer has the tag {repo}"))
        }
        Some(Ok(ImageAnswer::Present { .. })) if has_access => Found::Nothing,
        _ => Found::Unknown,
    }
}
