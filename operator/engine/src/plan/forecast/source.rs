//! Stands in for GitHub and the registry.
//!
//! A status lists the candidates with their gates, but not their dates and digests. So each
//! candidate gets values with which it meets the gate that the status shows.

use std::collections::BTreeMap;

use belay_api::target::{CandidateStatus, Gate, UpdateStep};
use jiff::{SignedDuration, Timestamp};

use crate::{
    history::{created, first_image, images, is_same_tag, last_activation},
    image::{ImageRef, digest_of, without_digest},
    observed::{Fact, ImageAnswer},
    plan::target_view::Target,
    selection::{ListedVersion, Pin, Versions},
    stored::sightings::Sightings,
    support::time,
    version::suffix,
};

/// The length of `sha256:` and its digits.
const DIGEST_LENGTH: usize = 71;
const COMMIT_LENGTH: usize = 40;

/// Whether a candidate is newer than the running version, and the settings do not rule it out.
pub(super) fn is_update(candidate: &CandidateStatus) -> bool {
    match candidate.known_gate() {
        None | Some(Gate::Outranked) => true,
        Some(gate) => gate.step() > Some(UpdateStep::Policy),
    }
}

/// Whether the registry's answer has stopped a candidate.
pub(super) fn lacks_image(candidate: &CandidateStatus) -> bool {
    candidate.known_gate().and_then(Gate::step) == Some(UpdateStep::Image)
}

/// The versions of the source. `asked_for` is the tag that a person names.
pub(super) fn list_versions(target: &Target<'_>, asked_for: Option<&str>) -> Versions {
    let mut candidates = target.stored_candidates();
    // A mutable tag has one digest. One that is listed before it is chosen, or already on its way.
    if target.settings.repo.mutable_tag().is_some() {
        candidates = candidates.last().map(std::slice::from_ref).unwrap_or_default();
    }

    let mut versions = Versions::from_candidates(candidates, target.now);
    for (position, (listed, candidate)) in (0..).zip(versions.items.iter_mut().zip(candidates)) {
        let is_asked_for = asked_for.is_some_and(|tag| is_same_tag(tag, &candidate.tag));
        // What has ruled it out may be its date or its image. A draft stays out without those.
        listed.draft |= !is_asked_for && stays_ruled_out(target, candidate);

        if let Some(pin) = &listed.pin {
            listed.pin = Some(whole_pin(target, candidate, pin).into());
        } else if !target.settings.repo.is_registry() {
            listed.published = Some(publication_time(target, candidate, position));
            listed.commit = commit_of(target, listed);
        }
    }

    // Without a range, GitHub's latest release is the only candidate that need not be newer.
    let not_newer = candidates
        .iter()
        .find(|candidate| matches!(candidate.known_gate(), Some(Gate::Lower | Gate::Pattern)));
    if let Some(latest) = not_newer {
        versions.latest = Some(latest.tag.clone());
    }
    versions
}

/// A rollback can make an update of the running version, or of a lower one.
fn stays_ruled_out(target: &Target<'_>, candidate: &CandidateStatus) -> bool {
    if candidate.known_gate() != Some(Gate::Lower) {
        return !is_update(candidate);
    }

    let running = target.live_version();
    let has_run = target.release_of(&candidate.tag).and_then(last_activation).is_some();
    !has_run
        && !is_same_tag(&running.tag, &candidate.tag)
        && !target.rank_of_tag(&candidate.tag).is_below(&running.rank)
}

/// Whether any member shows the version at this gate.
fn is_at_gate(target: &Target<'_>, version: &str, gate: Gate) -> bool {
    let of_peers = target.peers.iter().filter_map(|peer| peer.observed.status.as_ref());
    let mut candidates =
        target.stored_status.into_iter().chain(of_peers).flat_map(|status| &status.candidates);
    candidates.any(|candidate| candidate.tag == version && candidate.known_gate() == Some(gate))
}

/// `position` is the candidate's place in the status, which has the best first.
fn publication_time(target: &Target<'_>, candidate: &CandidateStatus, position: i64) -> Timestamp {
    if is_at_gate(target, &candidate.tag, Gate::Age) {
        return candidate.since.as_ref().map_or(target.now, |since| since.0);
    }

    // A block covers only what was published before it. So a version that is not blocked gets the
    // latest time that is old enough, and any other version an early one.
    let age =
        time::signed(target.settings.min_age).saturating_add(SignedDuration::from_nanos(position));
    let latest = time::after_signed(target.now, -age);
    if is_update(candidate) && !is_at_gate(target, &candidate.tag, Gate::Blocked) {
        return latest;
    }
    let stored = target.release_of(&candidate.tag).and_then(|release| created(&release.metadata));
    stored.map_or(Timestamp::UNIX_EPOCH, |stored| stored.min(latest))
}

/// Whether a version may be too young, although no status says so. A block is checked before
/// `min-age`, and only GitHub knows the date.
pub(super) fn may_be_too_young(target: &Target<'_>, candidate: &CandidateStatus) -> bool {
    let min_age = target.settings.min_age;
    let seen = candidate.since.as_ref().map_or(target.now, |since| since.0);
    !target.settings.repo.is_registry()
        && min_age.as_secs() > 0
        && target.now < time::after(seen, min_age)
        && is_at_gate(target, &candidate.tag, Gate::Blocked)
        && target.release_of(&candidate.tag).is_none()
}

/// A commit with which `tag-template` gives the image that the version's Release has, if any.
fn commit_of(target: &Target<'_>, listed: &ListedVersion) -> Option<String> {
    if !target.settings.tag_template.as_ref()?.needs_commit() {
        return None;
    }

    let image = target.release_of(&listed.tag).and_then(first_image);
    let image = image.and_then(|image| image.parse::<ImageRef>().ok());
    let image_tag = image.as_ref().and_then(ImageRef::tag).unwrap_or_default();
    let known = image_tag.split(suffix::SEPARATORS).rfind(|part| suffix::is_commit(part));
    Some(format!("{:a<COMMIT_LENGTH$}", known.unwrap_or_default()))
}

/// A status has only the start of a digest.
fn whole_pin(target: &Target<'_>, candidate: &CandidateStatus, short: &Pin) -> Pin {
    let release = target.release_of(&candidate.tag);
    let recorded = release.and_then(|release| images(release).first()?.digest.clone());
    let digest = recorded
        .or_else(|| sighted_digests(target, &candidate.tag).into_iter().next())
        .unwrap_or_else(|| padded(&short.digest));

    let is_new = is_at_gate(target, &candidate.tag, Gate::Age);
    Pin { digest, since: if is_new { target.now } else { Timestamp::UNIX_EPOCH } }
}

fn padded(start_of_digest: &str) -> String {
    format!("{start_of_digest:0<DIGEST_LENGTH$}")
}

/// The digests from which `min-age` counts.
fn sighted_digests(target: &Target<'_>, version: &str) -> Vec<String> {
    let record = target.observed.target.value().and_then(Option::as_ref);
    let text = record.and_then(|record| record.sightings.as_deref()).unwrap_or_default();
    let mut sightings = Sightings::parse(text).tags.into_iter();
    let sighting = sightings.find(|sighting| sighting.tag == version);
    sighting.map(|sighting| sighting.digests).unwrap_or_default()
}

/// A registry that has every image, unless the status says otherwise.
#[derive(Default)]
pub(super) struct Registry {
    /// By image: the digest that the operator has last seen.
    digests: BTreeMap<String, String>,
    /// By image: the gate at which it has stopped a candidate.
    gates: BTreeMap<String, Option<Gate>>,
}

impl Registry {
    /// With `asks_again`, what the status says about missing images is out of date.
    pub(super) fn new(target: &Target<'_>, asks_again: bool) -> Self {
        let mut registry = Self::default();
        for image in target.releases().flat_map(images) {
            if let Some(digest) = &image.digest {
                registry.digests.insert(without_digest(&image.asked).to_owned(), digest.clone());
            }
        }

        let form = target.tag_form();
        for candidate in target.stored_candidates().iter().filter(|listed| is_update(listed)) {
            let Some(image_tag) = target.image_tag(&form, &candidate.tag) else { continue };
            let intended = target.next_images(&candidate.tag, &image_tag).unwrap_or_default();
            let names = intended.into_iter().map(|intended| intended.image);

            registry.digests.extend(names.clone().zip(sighted_digests(target, &candidate.tag)));
            if lacks_image(candidate) && !asks_again {
                registry.gates.extend(names.map(|image| (image, candidate.known_gate())));
            }
        }
        registry
    }

    pub(super) fn answer(&self, image: &str, now: Timestamp) -> Fact<ImageAnswer> {
        let answer = match self.gates.get(image) {
            Some(Some(Gate::WaitingForImage)) => ImageAnswer::Missing,
            Some(_) => return super::stored::not_read(now),
            None => {
                let known = digest_of(image).or(self.digests.get(image).map(String::as_str));
                ImageAnswer::Present {
                    digest: Some(padded(known.unwrap_or("sha256:"))),
                    missing_platforms: Vec::new(),
                    built: None,
                    details: None,
                }
            }
        };
        Fact::known(answer, now)
    }
}
