//! Finds the version that a person means by a tag, and relates it to the running one.

use belay_api::Release;

use crate::{
    history::{first_image, images, last_activation, tag, version},
    image::{ImageRef, is_tag},
    image::{digest_of, is_digest},
    order::{has_form_of, starts_with_version, version_in_choice, version_of},
    plan::target_view::{Member, Target},
    selection::{Candidate, ListedVersion, RunningImage},
    stored::deploy::{Refusal, RefusalKind},
    version::{Version, VersionId, is_plain},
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
    if let Some(mutable_tag) = target.settings.repo.mutable_tag() {
        return resolve_digest(target, mutable_tag, typed).ok_or_else(|| {
            Refusal::other(format!(
                "it follows the tag {mutable_tag}, so name a whole digest, as sha256:…"
            ))
        });
    }

    let form = target.tag_form();
    let is_github = !target.settings.repo.is_registry();
    let versions = target.last_known_versions();
    let known =
        versions.items.iter().filter(|listed| !listed.draft).map(|listed| listed.tag.as_str());
    let running = running_ordinary_tag(target);
    let has_derived_form = is_github && target.settings.tag_template.is_none();
    let image_tag_of = |tag: &str| {
        // The suffix of `517-repair-checkout` says nothing about the tags of releases.
        if has_derived_form && ends_odd_tag(target, tag, &running) {
            return Some(tag.trim_start_matches('v').to_owned());
        }
        target.image_tag(&form, tag)
    };
    let known: Vec<_> = known.filter_map(|tag| Some((tag, image_tag_of(tag)?))).collect();

    let by_release = known.iter().find(|(tag, _)| *tag == typed);
    let by_image = known.iter().find(|(_, image_tag)| image_tag == typed);
    let without_v = known.iter().find(|(tag, _)| is_github && tag.strip_prefix('v') == Some(typed));
    if let Some((tag, image_tag)) = by_release.or(by_image).or(without_v) {
        return Ok(candidate(target, tag, image_tag));
    }

    // The release may be newer than the last poll.
    let is_like_release = is_github && typed.starts_with('v') && Version::parse(typed).is_some();
    if is_like_release && let Some(image_tag) = target.image_tag(&form, typed) {
        let version = recorded_version(target, &image_tag).unwrap_or(typed);
        return Ok(candidate(target, version, &image_tag));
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
    Ok(candidate(target, recorded_version(target, typed).unwrap_or(typed), typed))
}

/// The version under which an image has a Release already. Its history and its block are there, so
/// it must not get a second name.
fn recorded_version<'a>(target: &Target<'a>, image_tag: &str) -> Option<&'a str> {
    let has_tag =
        |image: &str| image.parse::<ImageRef>().is_ok_and(|image| image.tag() == Some(image_tag));
    let of_peers = target.peers.iter().flat_map(Member::releases);
    let release = target.releases().chain(of_peers).find(|release| {
        let is_tried = target.has_run(release) || target.block(release).is_some();
        is_tried && first_image(release).is_some_and(has_tag) && !version(release).is_digest()
    })?;
    Some(tag(release))
}

fn resolve_digest(target: &Target<'_>, mutable_tag: &str, typed: &str) -> Option<Candidate> {
    let current =
        target.mutable_tag_version().map(|(listed, pin)| (listed.tag.clone(), &pin.digest));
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
        let digest = digest_of(typed).unwrap_or(typed);
        is_digest(digest).then(|| digest.to_owned())?
    };
    Some(candidate(
        target,
        &VersionId::pinned(mutable_tag, &digest)?,
        &format!("{mutable_tag}@{digest}"),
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

/// The running version's tag, or the one that it counts as.
pub(super) fn running_ordinary_tag(target: &Target<'_>) -> String {
    match target.active {
        Some(active) => target.ordinary_tag(active).to_owned(),
        None => target.live_version().tag,
    }
}

/// The version in a tag that is to replace the tag `running`, if it has one.
pub(super) fn version_in(target: &Target<'_>, tag: &str, running: &str) -> Option<Version> {
    let pattern = &target.settings.tag_pattern;
    // A project on GitHub may follow `v1.9` with `v2`.
    let is_release = !target.settings.repo.is_registry()
        && target.listed_version(tag).is_some_and(|listed| !listed.prerelease);
    let own = Version::parse(tag).filter(|version| is_release && !version.has_suffix());
    own.or_else(|| version_in_choice(tag, running, pattern))
}

/// Whether `named` is a version that the target follows, while `running` only has a ticket's number
/// or a date. Such a tag can come from a chart's values, without a record of what it counts as.
pub(super) fn ends_odd_tag(target: &Target<'_>, named: &str, running: &str) -> bool {
    let settings = &target.settings;
    let pattern = &settings.tag_pattern;
    let is_followed = |tag: &str| {
        let is_listed = target.listed_version(tag).is_some();
        let Some(range) = &settings.range else { return is_listed };
        version_of(tag, pattern).is_some_and(|version| range.contains(&version))
    };
    // An open range such as `>=1` also contains 517.
    let has_likes = || {
        let mut listed = target.versions().into_iter().flat_map(|versions| &versions.items);
        listed.any(|other| other.tag != running && has_form_of(&other.tag, running, pattern))
    };

    (is_plain(named) || (!settings.is_manual && starts_with_version(named, pattern)))
        && version_in(target, named, running).is_some()
        && version_of(running, pattern).is_some()
        && version_in_choice(running, named, pattern).is_none()
        && (settings.is_manual || (is_followed(named) && !(is_followed(running) && has_likes())))
}

/// Whether the tag `named` has lower numbers than the tag `other`.
pub(super) fn is_lower(target: &Target<'_>, named: &str, other: &str) -> bool {
    let Some(version) = version_in(target, named, other) else { return false };
    let other_version = version_of(other, &target.settings.tag_pattern);
    other_version.is_some_and(|other| other.has_higher_numbers_than(&version))
        && !ends_odd_tag(target, named, other)
}

/// Refuses a candidate to which only a rollback leads.
pub(super) fn check_order(target: &Target<'_>, candidate: &Candidate) -> Result<(), Refusal> {
    let tag = &candidate.tag;
    let why = if let Some(running) = running_above(target, candidate) {
        format!("{tag} comes before {running}, which runs")
    } else if let Some(later) = commit_that_followed(target, candidate) {
        format!("{tag} has run here, and {later} has followed it")
    } else {
        return Ok(());
    };
    Err(Refusal::new(RefusalKind::Lower, format!("{why}; only a rollback goes back")))
}

/// In the mode `manual`, the last commit that was deployed after the candidate. This finds a
/// candidate that a rollback has skipped. One that it has left is blocked, and may be tried again.
fn commit_that_followed<'a>(target: &Target<'a>, candidate: &Candidate) -> Option<&'a str> {
    let release = target.release_of(&candidate.tag)?;
    let has_run = |release: &Release| last_activation(release).is_some();
    if !target.settings.is_manual
        || !has_run(release)
        || target.live_version().tag == candidate.tag
        || target.is_blocked_in_group(release)
    {
        return None;
    }

    let later = target.releases().filter(|other| {
        has_run(other)
            && !candidate.rank.is_above(&target.rank(other))
            && target.is_earlier_commit(release, other)
    });
    later.max_by(|left, right| target.by_age(left, right)).map(tag)
}

/// The version that this target or another member runs, if the candidate comes before it. Of a
/// version, only the numbers count.
pub(super) fn running_above(target: &Target<'_>, candidate: &Candidate) -> Option<String> {
    let live = target.live_version().tag;

    // Digests have no order, and in the mode `manual` an old CI job must not deploy its commit
    // again. So these come before the running version if they have led to it.
    if (candidate.tag.is_digest() || target.settings.is_manual) && live != candidate.tag {
        let has_led_here = |release: &&Release| {
            tag(release) == candidate.tag
                && !candidate.rank.is_above(&target.live_version().rank)
                && !target.active.is_some_and(|active| target.is_earlier_commit(active, release))
        };
        if target.lineage().iter().any(has_led_here) {
            return Some(live);
        }
    }
    if candidate.tag.is_digest() {
        return None;
    }

    if is_lower(target, &candidate.tag, &running_ordinary_tag(target)) {
        return Some(live);
    }
    let mut peers = target.peers.iter().filter_map(|peer| peer.active);
    let higher =
        peers.find(|active| is_lower(target, &candidate.tag, target.ordinary_tag(active)))?;
    Some(tag(higher).to_owned())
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

    // Selection trusts whatever GitHub calls a release. A tag that a person makes up must prove
    // more, because `517-fix` looks like a build of version 517.
    let pattern = &target.settings.tag_pattern;
    let running_tag = running_ordinary_tag(target);
    let is_release = release_tag.is_some() && !listed.prerelease;
    let has_ordinary_numbers = if version_of(&candidate.tag, pattern).is_none() {
        version_of(&running_tag, pattern).is_none()
    } else {
        target.settings.repo.is_registry()
            || has_form_of(&candidate.tag, &running_tag, pattern)
            || (is_release && version_in(target, &candidate.tag, &running_tag).is_some())
    };

    candidate.tag.is_digest()
        || (has_ordinary_numbers
            && running.is_like(listed, &target.settings)
            && afterwards.form.template() == running.form.template()
            && (afterwards.rank.version.is_some() || running.rank.version.is_none())
            && target.image_tag(&running.form, &candidate.tag).as_ref()
                == Some(&candidate.image_tag))
}
