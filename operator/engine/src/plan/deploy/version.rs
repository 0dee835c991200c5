//! Finds the version that a person means by a tag, and relates it to the running one.

use crate::{
    deploy::{OrdinaryTags, Refusal},
    history::{first_image, images, tag, version},
    image::{ImageRef, is_tag},
    plan::target_view::Target,
    selection::{Candidate, ListedVersion, RunningImage},
    version::{Rank, Version, VersionId},
};

pub(super) fn candidate(target: &Target<'_>, version: &str, image_tag: &str) -> Candidate {
    Candidate {
        tag: version.into(),
        rank: target.rank_of_tag(version),
        image_tag: image_tag.to_owned(),
        gate: None,
        message: String::new(),
    }
}

/// `typed` is the tag of a release or of an image, or a digest.
pub(super) fn resolve(target: &Target<'_>, typed: &str) -> Result<Candidate, Refusal> {
    if let Some(fixed_tag) = target.settings.repo.fixed_tag() {
        return resolve_digest(target, fixed_tag, typed).ok_or_else(|| {
            Refusal::other(format!(
                "it follows the tag {fixed_tag}, so name a whole digest, as sha256:…"
            ))
        });
    }

    let form = target.tag_form();
    let is_github = !target.settings.repo.is_registry();
    let listed = target.versions().into_iter().flat_map(|versions| &versions.items);
    let known = listed.filter(|listed| !listed.draft).map(|listed| listed.tag.as_str());
    let known: Vec<_> =
        known.filter_map(|tag| Some((tag, target.image_tag(&form, tag)?))).collect();

    let by_release = known.iter().find(|(tag, _)| *tag == typed);
    let by_image = known.iter().find(|(_, image_tag)| image_tag == typed);
    let without_v = known.iter().find(|(tag, _)| is_github && tag.strip_prefix('v') == Some(typed));
    if let Some((tag, image_tag)) = by_release.or(by_image).or(without_v) {
        return Ok(candidate(target, tag, image_tag));
    }

    // The release may be newer than the last poll.
    let is_like_release = is_github && typed.starts_with('v') && Version::parse(typed).is_some();
    if is_like_release && let Some(image_tag) = target.image_tag(&form, typed) {
        return Ok(candidate(target, typed, &image_tag));
    }

    if !is_tag(typed) {
        return Err(Refusal::other(format!(
            "{typed} is neither a release nor the tag of an image"
        )));
    }
    if let Some(member) = member_with_other_variant(target) {
        return Err(Refusal::other(format!(
            "{member} runs another variant of the image, so name a release instead of an image's tag"
        )));
    }
    Ok(candidate(target, typed, typed))
}

fn resolve_digest(target: &Target<'_>, fixed_tag: &str, typed: &str) -> Option<Candidate> {
    let current = target.fixed_tag_version().map(|(listed, pin)| (listed.tag.clone(), &pin.digest));
    let recorded = target
        .releases()
        .filter_map(|release| Some((version(release), images(release).first()?.digest.as_ref()?)));
    let known = current
        .into_iter()
        .chain(recorded)
        .find(|(version, _)| version.matches_typed_digest(typed));

    let digest = if let Some((_, digest)) = known {
        digest.clone()
    } else {
        let image: ImageRef = format!("image@{}", typed.rsplit('@').next()?).parse().ok()?;
        image.digest()?.to_owned()
    };
    Some(candidate(
        target,
        &VersionId::pinned(fixed_tag, &digest)?,
        &format!("{fixed_tag}@{digest}"),
    ))
}

/// A member that runs the same version under another image tag.
fn member_with_other_variant<'a>(target: &Target<'a>) -> Option<&'a str> {
    let own = target.asked_image()?;
    let running = tag(target.active?);
    let differs =
        |image: &str| image.parse::<ImageRef>().is_ok_and(|image| image.tag() != own.tag());
    let mut peers = target.peers.iter().filter(|peer| peer.runs(running));
    Some(peers.find(|peer| peer.active.and_then(first_image).is_some_and(differs))?.name)
}

/// The version in a tag, even if the tag does not match the target's pattern.
fn version_in(target: &Target<'_>, tag: &str) -> Option<Version> {
    let pattern = &target.settings.tag_pattern;
    let version = Version::find(pattern.version_of(tag).unwrap_or(tag))?;
    if version.is_only_a_commit(pattern) { None } else { Some(version) }
}

/// The version that this target or another member runs, if the candidate is lower. Only the numbers
/// count. Digests have no order, so one is lower if it has led to the running one.
pub(super) fn running_above(target: &Target<'_>, candidate: &Candidate) -> Option<String> {
    let live = target.live_version().tag;
    if candidate.tag.is_digest() {
        let has_led_here = target.lineage().iter().any(|release| tag(release) == candidate.tag);
        return (has_led_here && live != candidate.tag).then_some(live);
    }

    let named = version_in(target, &candidate.tag)?;
    let own =
        (live.as_str(), target.active.map_or(live.as_str(), |active| target.ordinary_tag(active)));
    let peers = target.peers.iter().filter_map(|peer| peer.active);
    let mut running =
        [own].into_iter().chain(peers.map(|active| (tag(active), target.ordinary_tag(active))));
    let (higher, _) = running.find(|(_, ordinary)| {
        version_in(target, ordinary).is_some_and(|running| {
            is_of_same_product(&named, &running) && running.has_higher_numbers_than(&named)
        })
    })?;
    Some(higher.to_owned())
}

/// `pr-123` is not a version of the application, while `hotfix-1.4.2` is.
fn is_of_same_product(named: &Version, running: &Version) -> bool {
    named.product() == running.product() || named.number(1) > 0 || named.number(2) > 0
}

/// Whether the candidate's tags are of the kind that the target follows.
pub(super) fn is_of_followed_kind(target: &Target<'_>, candidate: &Candidate) -> bool {
    let image = target.asked_image();
    let running = target.identify_version(target.running_image(image.as_ref()));
    let unlisted = ListedVersion { tag: candidate.tag.clone(), ..ListedVersion::default() };
    let listed = target.listed_version(&candidate.tag).unwrap_or(&unlisted);

    // Without a release, only the image's tag would show the form of later tags.
    let release_tag = target.listed_version(&candidate.tag).map(|listed| listed.tag.as_str());
    let afterwards = target
        .identify_version(RunningImage { release_tag, image_tag: Some(&candidate.image_tag) });

    candidate.tag.is_digest()
        || (running.is_like(listed, &target.settings)
            && afterwards.form.template() == running.form.template()
            && (afterwards.rank.version.is_some() || running.rank.version.is_none())
            && target.image_tag(&running.form, &candidate.tag).as_ref()
                == Some(&candidate.image_tag))
}

/// The tags that the candidate will count as, unless its own can stand for themselves.
pub(super) fn ordinary_tags(target: &Target<'_>, candidate: &Candidate) -> Option<OrdinaryTags> {
    let running = target.live_version().rank;
    let rank = Rank::from_undated_tag(&candidate.tag, &target.settings.tag_pattern);
    if is_of_followed_kind(target, candidate) && !rank.is_below(&running) {
        return None;
    }

    let named = version_in(target, &candidate.tag).filter(|named| {
        running
            .version
            .as_ref()
            .map_or(named.product().is_empty(), |running| is_of_same_product(named, running))
    });
    let image = target.asked_image();
    Some(OrdinaryTags::new(target.running_image(image.as_ref()), named.as_ref()))
}
