//! Decides when to ask the registry, and how long its answers hold.
//!
//! Registries limit the rate of requests, so Belay reuses an answer while it can, and asks for a
//! missing image less and less often.

mod recheck;

use belay_api::Duration;
use jiff::{SignedDuration, Timestamp};

pub(crate) use self::recheck::{Recheck, avoids_gone_images, recheck};
use crate::{
    observed::{Fact, ImageAnswer},
    plan::{Lookup, findings::Findings, target_view::Target},
    support::time,
};

const MAX_POLL_INTERVAL: SignedDuration = SignedDuration::from_mins(5);
/// The shortest interval of [`look_up_digest_after_push`].
const MIN_INTERVAL_AFTER_PUSH: SignedDuration = SignedDuration::from_secs(30);
/// How often to ask again about a tag that is not an image. Somebody may later push an image to a
/// tag that now holds a Helm chart.
const NO_IMAGE_INTERVAL: SignedDuration = SignedDuration::from_hours(1);

/// The registry's answer about an image. Starts a lookup if the answer is missing or stale.
pub(crate) fn look_up<'a>(
    target: &Target<'a>,
    image: &str,
    findings: &mut Findings,
) -> Option<&'a Fact<ImageAnswer>> {
    let waiting_since = None;
    look_up_awaited(target, image, waiting_since, findings)
}

/// Like [`look_up`], for an image that may be about to appear. The poll interval for an absent
/// image grows with the time since `waiting_since`. Without that time, it is the longest one.
pub(crate) fn look_up_awaited<'a>(
    target: &Target<'a>,
    image: &str,
    waiting_since: Option<Timestamp>,
    findings: &mut Findings,
) -> Option<&'a Fact<ImageAnswer>> {
    let Some(answer) = target.observed.images.get(image) else {
        findings.look_up(Lookup::Image(image.to_owned()));
        return None;
    };

    let timings = &target.operator.timings;
    let is_present = matches!(answer.value(), Some(ImageAnswer::Present { .. }));
    let stale_at = match answer.value() {
        Some(ImageAnswer::Present { .. }) => {
            time::after(answer.read_time(), timings.image_answer_lifetime)
        }
        Some(ImageAnswer::Throttled { until, .. }) => *until,
        Some(ImageAnswer::NoImage { .. }) => {
            time::after_signed(answer.read_time(), NO_IMAGE_INTERVAL)
        }
        _ => next_poll(target, answer, waiting_since),
    };

    if target.now >= stale_at || (is_present && is_from_before_push(target, answer)) {
        findings.look_up(Lookup::Image(image.to_owned()));
        // An outdated answer is good enough to keep waiting, but not to deploy.
        return if is_present { None } else { Some(answer) };
    }
    // A found image is asked for again only when a plan needs it, so it sets no timer.
    if !is_present {
        findings.wake(stale_at);
    }
    Some(answer)
}

/// Whether the mutable tag has moved since the answer. The registry may have dropped the digest
/// then.
fn is_from_before_push(target: &Target<'_>, answer: &Fact<ImageAnswer>) -> bool {
    let Some((_, pin)) = target.mutable_tag_version() else { return false };
    // If the move seems to lie in the future, every answer would be too old, however often Belay
    // asked again.
    answer.read_time() < pin.since && time::whole_second(pin.since) <= target.now
}

/// When to ask again for an image that is not there yet. The interval equals the time waited so
/// far, so it doubles with each poll until it reaches its maximum.
fn next_poll(
    target: &Target<'_>,
    answer: &Fact<ImageAnswer>,
    waiting_since: Option<Timestamp>,
) -> Timestamp {
    let min_interval = time::signed(target.operator.timings.missing_image_delay);
    let waited = match waiting_since {
        Some(since) => time::between(since, answer.read_time()),
        None => MAX_POLL_INTERVAL,
    };
    time::after_signed(
        answer.read_time(),
        // `clamp` would panic if the configured minimum were above the maximum.
        waited.clamp(min_interval, MAX_POLL_INTERVAL.max(min_interval)),
    )
}

/// Keeps asking about a tag that exists, but does not name the awaited image yet.
pub(crate) fn poll(
    target: &Target<'_>,
    image: &str,
    waiting_since: Option<Timestamp>,
    findings: &mut Findings,
) {
    let answer = target.observed.images.get(image);
    match answer.map(|answer| next_poll(target, answer, waiting_since)) {
        Some(due) if target.now < due => findings.wake(due),
        _ => findings.look_up(Lookup::Image(image.to_owned())),
    }
}

/// Like [`look_up_digest`], for a digest that the tag stopped pointing to at the time `pushed`.
/// Most registries that delete untagged digests do so within minutes, so Belay asks at once, and
/// then less and less often.
pub(crate) fn look_up_digest_after_push<'a>(
    target: &Target<'a>,
    image: &str,
    pushed: Timestamp,
    max_interval: Duration,
    findings: &mut Findings,
) -> Option<&'a Fact<ImageAnswer>> {
    let answer =
        target.observed.digest_checks.get(image).filter(|answer| answer.read_time() >= pushed);
    let Some(answer) = answer else {
        findings.look_up(Lookup::Head(image.to_owned()));
        return None;
    };

    // The short intervals only serve to notice the deletion, so they end once it is known.
    let interval = if answer.value().is_some_and(ImageAnswer::is_gone) {
        max_interval
    } else {
        let half_age = time::between(pushed, answer.read_time()) / 2;
        time::unsigned(half_age.max(MIN_INTERVAL_AFTER_PUSH)).min(max_interval)
    };
    look_up_digest(target, image, Some(interval), findings)
}

/// The registry's last answer about an image's digest. Asks if there is none, and after each
/// `interval`.
pub(crate) fn look_up_digest<'a>(
    target: &Target<'a>,
    image: &str,
    interval: Option<Duration>,
    findings: &mut Findings,
) -> Option<&'a Fact<ImageAnswer>> {
    let Some(answer) = target.observed.digest_checks.get(image) else {
        findings.look_up(Lookup::Head(image.to_owned()));
        return None;
    };

    if let Some(interval) = interval {
        let due = time::after(answer.read_time(), interval);
        if findings.is_due_or_wake(due, target.now) {
            findings.look_up(Lookup::Head(image.to_owned()));
        }
    }
    Some(answer)
}

/// The answer, if it says whether the image exists. Otherwise the reason why the registry did not
/// say.
pub(crate) fn definite_answer(answer: &Fact<ImageAnswer>) -> Result<&ImageAnswer, &str> {
    match answer.get()? {
        ImageAnswer::Denied { .. } | ImageAnswer::NotAllowed => {
            Err("access to the image is denied")
        }
        ImageAnswer::Throttled { is_anonymous, .. } => Err(describe_throttling(*is_anonymous)),
        answer => Ok(answer),
    }
}

pub(crate) fn describe_throttling(anonymous: bool) -> &'static str {
    if anonymous {
        "the registry is rate-limiting anonymous requests; see Belay's value registry.credentials \
         and registry.mirrors"
    } else {
        "the registry is rate-limiting requests"
    }
}

/// The version and revision labels of an image that has been checked. They become the message of
/// the revision in its Release. Only the Releases of a mutable tag record them.
pub(crate) fn labels(target: &Target<'_>, image: &str) -> Option<String> {
    let mutable_tag = target.settings.repo.mutable_tag()?;
    let answer = target.observed.images.get(image)?.value()?;
    answer.details()?.format_labels(mutable_tag)
}
