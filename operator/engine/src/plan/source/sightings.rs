//! Measures the age of a registry's tags, for `min-age`.
//!
//! Whoever pushes an image chooses its date, so the age counts from when Belay first saw the tag
//! with that digest. The ReleaseTarget's annotation `sightings` keeps those times. If the
//! annotation is lost, every age starts again from zero.

use std::{borrow::Cow, collections::BTreeMap};

use belay_api::{
    Duration, Release, limits,
    target::{Gate, Note},
};
use jiff::Timestamp;

use super::registry;
use crate::{
    history::{activations, images, is_first_pin, tag, version},
    observed::{Fact, ImageAnswer},
    plan::{IntendedImage, Step, approval, findings::Findings, target_view::Target},
    selection::{ListedVersion, MAX_ELIGIBLE, Selection, Versions},
    stored::sightings::{MAX_DIGESTS, Sighting, Sightings},
    support::{text, time},
};

/// The status gets a note once a mutable tag has moved on from this many digests in a row before
/// they reached `min-age`.
const MAX_EARLY_MOVES: u32 = 3;
/// How often Belay asks again for the digest of a listed tag, until the registry gives one.
const RETRY_INTERVAL: Duration = Duration::from_secs(300);

/// Why a tag has no sighting now.
enum NoSighting {
    /// The registry has not answered yet.
    Pending,
    /// The registry does not have the image.
    Gone(String),
    /// The registry could not be read.
    ReadFailed(String),
}

fn measures_age(target: &Target<'_>) -> bool {
    target.settings.repo.is_registry() && target.settings.min_age.as_secs() > 0
}

fn read_stored(target: &Target<'_>) -> Sightings {
    if !measures_age(target) {
        return Sightings::default();
    }

    let record = target.observed.target.value().and_then(Option::as_ref);
    let text = record.and_then(|record| record.sightings.as_deref());
    text.map(Sightings::parse).unwrap_or_default()
}

impl Sightings {
    /// The stored sightings, brought up to date: a deleted tag is dropped, and the age of a tag
    /// that points to another digest starts again.
    pub(in crate::plan) fn load(target: &Target<'_>) -> Self {
        let Self { tags: stored, mut early_moves } = read_stored(target);
        let mut tags = Vec::new();

        for old in stored {
            let is_old_enough = target.now >= time::after(old.since, target.settings.min_age);
            if is_old_enough {
                early_moves = 0;
            }

            match current_sighting(target, &old.tag) {
                Ok(new) if new.digests != old.digests => {
                    // The answer may have been read before the stored time, and another digest must
                    // never make a tag older.
                    tags.push(Sighting { since: new.since.max(old.since), ..new });
                }
                Ok(_) | Err(NoSighting::Pending | NoSighting::ReadFailed(_)) => tags.push(old),
                Err(NoSighting::Gone(_)) => {
                    if !is_old_enough && target.settings.repo.mutable_tag().is_some() {
                        early_moves = early_moves.saturating_add(1);
                    }
                }
            }
        }
        Self { tags, early_moves }
    }

    /// Adds back the tags that are still waiting for `min-age`, but that newer tags have pushed out
    /// of the shortlist, which keeps only the highest [`MAX_ELIGIBLE`]. Otherwise no tag of a busy
    /// repository would ever become old enough.
    pub(in crate::plan) fn with_waiting_tags<'v>(
        &self,
        target: &Target<'_>,
        listed: &'v Versions,
    ) -> Cow<'v, Versions> {
        let mut versions = Cow::Borrowed(listed);
        let mut unlisted =
            self.tags.iter().filter(|sighting| listed.get(&sighting.tag).is_none()).peekable();
        if unlisted.peek().is_none() {
            return versions;
        }

        let ranks: Vec<_> =
            listed.items.iter().map(|version| target.rank_of_tag(&version.tag)).collect();
        for Sighting { tag, .. } in unlisted {
            let rank = target.rank_of_tag(tag);
            // Only a shortlist that is full of tags which rank no lower can have pushed this one
            // out.
            if ranks.iter().filter(|other| !other.is_below(&rank)).count() >= MAX_ELIGIBLE {
                let version =
                    ListedVersion { tag: tag.as_str().into(), ..ListedVersion::default() };
                versions.to_mut().items.push(version);
            }
        }
        versions
    }

    /// Since when each tag counts as seen. A version that need not wait for `min-age` gets the
    /// earliest possible time.
    pub(in crate::plan) fn times(&self, target: &Target<'_>) -> BTreeMap<String, Timestamp> {
        let seen = self.tags.iter().map(|sighting| (sighting.tag.clone(), sighting.since));
        seen.chain(exempt_versions(target).map(|tag| (tag.to_owned(), Timestamp::MIN))).collect()
    }

    /// Keeps the sightings of tags that are still possible updates, adds new ones, and stores the
    /// result.
    pub(in crate::plan) fn record(
        mut self,
        target: &Target<'_>,
        selection: &mut Selection,
        findings: &mut Findings,
    ) {
        if !measures_age(target) {
            return;
        }

        let mut waiting = selection.updates.clone();
        let exempt: Vec<_> = exempt_versions(target).collect();
        waiting.retain(|tag| !exempt.contains(&tag.as_str()));
        self.tags.retain(|sighting| waiting.contains(&sighting.tag));
        self.add_new(target, &waiting, selection, findings);

        // Reconcile when a digest is old enough, even one that another gate holds back, because
        // that resets `early_moves`.
        if self.early_moves > 0 {
            for sighting in &self.tags {
                findings.wake(time::after(sighting.since, target.settings.min_age));
            }
        }

        if let Some(record) = target.observed.target.value().and_then(Option::as_ref)
            && self != read_stored(target)
        {
            let value = self.to_annotation();
            findings.write_when_idle(Step::RecordSightings { uid: record.uid.clone(), value });
        }
    }

    /// Keeps asking for the digests of the `waiting` tags, and adds those that have no sighting
    /// yet.
    fn add_new(
        &mut self,
        target: &Target<'_>,
        waiting: &[String],
        selection: &mut Selection,
        findings: &mut Findings,
    ) {
        let used: usize = self.tags.iter().map(|sighting| sighting.digests.len()).sum();
        let mut room = MAX_DIGESTS.saturating_sub(used);
        let mut new = Vec::new();
        let mut is_complete = true;

        for tag in waiting {
            let images = images_of(target, tag);
            let is_new = self.tags.iter().all(|sighting| sighting.tag != *tag);
            if is_new && room < images.len() {
                let message =
                    "too many tags are waiting; its age starts to count when there is room";
                set_gate(selection, tag, Gate::Age, message.to_owned());
                continue;
            }

            poll_digests(target, &images, findings);
            if !is_new {
                continue;
            }

            room -= images.len();
            match current_sighting(target, tag) {
                Ok(sighting) => new.push(sighting),
                Err(NoSighting::Pending) => is_complete = false,
                Err(NoSighting::Gone(why)) => set_gate(selection, tag, Gate::WaitingForImage, why),
                Err(NoSighting::ReadFailed(why)) => {
                    set_gate(selection, tag, Gate::RegistryUnavailable, why);
                }
            }
        }

        // Wait until the registry has answered for every new tag, so that all are stored in one
        // write.
        if is_complete {
            self.tags.extend(new);
        }
    }
}

/// The versions that need not wait for `min-age`: their digest has run on this target, or the
/// update to it has already begun. A first pin does not count, because that digest passed no gate.
fn exempt_versions<'t>(target: &'t Target<'_>) -> impl Iterator<Item = &'t str> {
    target.releases().filter(|release| measures_age(target) && is_exempt(target, release)).map(tag)
}

fn is_exempt(target: &Target<'_>, release: &Release) -> bool {
    let has_run = !activations(release).is_empty() && !is_first_pin(release);
    if has_run && images(release).iter().all(|image| image.digest.is_some()) {
        return true;
    }
    // A mutable tag may move on during an update, and the age of its earlier digest is then no
    // longer tracked. Any other tag keeps its age, and so needs no exemption.
    version(release).is_digest() && approval::has_begun(target, release)
}

/// The images whose digests must be looked up. There are none for a mutable tag, because polling
/// the source already returns its digest.
fn images_of(target: &Target<'_>, tag: &str) -> Vec<String> {
    if target.settings.repo.mutable_tag().is_some() {
        return Vec::new();
    }
    // A registry's versions are named by their image tags, so the two tags are the same.
    let images = target.next_images(tag, tag).unwrap_or_default();
    images.into_iter().map(|intended| intended.image).collect()
}

/// Keeps asking the registry for the digests of these images.
fn poll_digests(target: &Target<'_>, images: &[String], findings: &mut Findings) {
    for image in images {
        let answer = target.observed.digest_checks.get(image).and_then(Fact::value);
        let is_present = matches!(answer, Some(ImageAnswer::Present { .. }));
        let interval = if is_present {
            target.operator.timings.image_recheck_interval
        } else {
            Some(RETRY_INTERVAL)
        };
        registry::look_up_digest(target, image, interval, findings);
    }
}

/// The digests that a tag points to, according to the registry's answers so far. The sighting
/// counts from the latest of those answers.
fn current_sighting(target: &Target<'_>, tag: &str) -> Result<Sighting, NoSighting> {
    let mut sighting = Sighting { tag: tag.to_owned(), digests: Vec::new(), since: Timestamp::MIN };
    if target.settings.repo.mutable_tag().is_some() {
        let Some(pin) = target.listed_version(tag).and_then(|version| version.pin.as_ref()) else {
            // The mutable tag has moved on. No candidate has this digest, so it needs no message.
            return Err(NoSighting::Gone(String::new()));
        };
        return Ok(Sighting { digests: vec![pin.digest.clone()], since: pin.since, ..sighting });
    }

    // A registry's versions are named by their image tags, so the two tags are the same.
    let images =
        target.next_images(tag, tag).map_err(|error| NoSighting::ReadFailed(error.message))?;
    for IntendedImage { image, .. } in images {
        let answer = latest_answer(target, &image).ok_or(NoSighting::Pending)?;
        let definite = registry::definite_answer(answer)
            .map_err(|why| NoSighting::ReadFailed(why.to_owned()))?;
        let ImageAnswer::Present { digest: Some(digest), .. } = definite else {
            return Err(NoSighting::Gone(format!("the registry does not have {image}")));
        };

        sighting.digests.push(digest.clone());
        sighting.since = sighting.since.max(answer.read_time());
    }
    Ok(sighting)
}

/// The registry's newest answer about an image. An answer that the image check would still use for
/// an update takes precedence, so that the digest that is deployed is always the one whose age was
/// measured.
fn latest_answer<'a>(target: &Target<'a>, image: &str) -> Option<&'a Fact<ImageAnswer>> {
    let checked = target.observed.images.get(image);
    if let Some(answer) = checked
        && matches!(answer.value(), Some(ImageAnswer::Present { .. }))
        && target.now
            < time::after(answer.read_time(), target.operator.timings.image_answer_lifetime)
    {
        return checked;
    }
    target
        .observed
        .digest_checks
        .get(image)
        .into_iter()
        .chain(checked)
        .max_by_key(|answer| answer.read_time())
}

/// Says why a candidate's age has not started to count, in place of its wait for `min-age`.
fn set_gate(selection: &mut Selection, tag: &str, gate: Gate, message: String) {
    let too_young = selection
        .candidates
        .iter_mut()
        .find(|candidate| candidate.tag == tag && candidate.gate == Some(Gate::Age));
    if let Some(candidate) = too_young {
        candidate.gate = Some(gate);
        candidate.message = text::clipped(message, limits::ITEM_MESSAGE);
    }
}

/// Adds a note if a mutable tag keeps moving before any of its digests reaches `min-age`.
pub(crate) fn report(target: &Target<'_>, findings: &mut Findings) {
    let Sightings { tags, early_moves } = read_stored(target);
    // Only a possible update has a sighting, so the note ends when no update is left.
    if early_moves >= MAX_EARLY_MOVES && !tags.is_empty() {
        let message = format!(
            "the tag moved {MAX_EARLY_MOVES} or more times in a row, each within {}; nothing will \
             deploy until it stays unchanged for that long",
            target.settings.min_age
        );
        findings.note(Note::NeverOldEnough, message);
    }
}
