//! When to ask the registry, and how long its answers hold.

use belay_api::{Duration, Release, Rollback, annotations::ImageCheck};
use jiff::{SignedDuration, Timestamp};

use crate::{
    history::{created, is_healthy, is_same, is_system, version},
    image::ImageRef,
    observed::{Fact, ImageAnswer},
    plan::{IntendedImage, Lookup, findings::Findings, target::Target},
    selection::Versions,
    time,
};

const MAX_POLL_INTERVAL: SignedDuration = SignedDuration::from_mins(5);
const FIRST_LOOK_AGAIN: SignedDuration = SignedDuration::from_secs(30);
/// How often to ask again about a tag that is not an image. Somebody may later push an image to a tag
/// that now holds a Helm chart.
const NO_IMAGE_INTERVAL: SignedDuration = SignedDuration::from_hours(1);

/// The registry's answer about an image. Starts a lookup if the answer is missing or stale.
///
/// The poll interval for an absent image grows with the time since `waiting_since`.
pub(crate) fn lookup<'a>(
    target: &Target<'a>,
    image: &str,
    waiting_since: Option<Timestamp>,
    findings: &mut Findings,
) -> Option<&'a Fact<ImageAnswer>> {
    let Some(answer) = target.observed.images.get(image) else {
        findings.look_up(Lookup::Image(image.to_owned()));
        return None;
    };
    let windows = &target.settings.windows;
    let is_present = matches!(answer.value(), Some(ImageAnswer::Present { .. }));
    let stale_at = match answer.value() {
        Some(ImageAnswer::Present { .. }) => time::after(answer.read(), windows.image_answer),
        Some(ImageAnswer::Throttled { until, .. }) => *until,
        Some(ImageAnswer::NoImage { .. }) => time::plus(answer.read(), NO_IMAGE_INTERVAL),
        _ => next_poll(target, answer, waiting_since),
    };
    if target.now >= stale_at || (is_present && is_from_before_push(target, answer)) {
        findings.look_up(Lookup::Image(image.to_owned()));
        return (!is_present).then_some(answer);
    }
    if !is_present {
        findings.wake(stale_at);
    }
    Some(answer)
}

/// Whether the fixed tag has moved since the answer. The registry may have dropped the digest then.
fn is_from_before_push(target: &Target<'_>, answer: &Fact<ImageAnswer>) -> bool {
    let Some((_, pin)) = target.versions().and_then(Versions::pinned) else { return false };
    answer.read() < pin.since && time::whole_second(pin.since) <= target.now
}

fn next_poll(
    target: &Target<'_>,
    answer: &Fact<ImageAnswer>,
    waiting_since: Option<Timestamp>,
) -> Timestamp {
    let first = time::signed(target.settings.windows.image);
    let waited = waiting_since.map_or(MAX_POLL_INTERVAL, |at| time::between(at, answer.read()));
    time::plus(answer.read(), waited.clamp(first, MAX_POLL_INTERVAL.max(first)))
}

/// Keeps asking about a tag that exists, but does not name the awaited image yet.
pub(crate) fn poll(
    target: &Target<'_>,
    image: &str,
    waiting_since: Option<Timestamp>,
    findings: &mut Findings,
) {
    match target.observed.images.get(image).map(|it| next_poll(target, it, waiting_since)) {
        Some(due) if target.now < due => findings.wake(due),
        _ => findings.look_up(Lookup::Image(image.to_owned())),
    }
}

/// Like [`head`], for a digest that the tag stopped pointing to at the time `left`. Most registries that
/// delete untagged digests do so within minutes, so Belay asks at once, and then less and less often.
pub(crate) fn head_of_left<'a>(
    target: &Target<'a>,
    image: &str,
    left: Timestamp,
    longest: Duration,
    findings: &mut Findings,
) -> Option<&'a Fact<ImageAnswer>> {
    let Some(answer) = target.observed.heads.get(image).filter(|answer| answer.read() >= left)
    else {
        findings.look_up(Lookup::Head(image.to_owned()));
        return None;
    };
    let half = (time::between(left, answer.read()) / 2).max(FIRST_LOOK_AGAIN);
    let interval = Duration::from_secs(half.as_secs().try_into().unwrap_or_default());
    let is_gone = answer.value().is_some_and(ImageAnswer::is_gone);
    head(target, image, Some(if is_gone { longest } else { interval.min(longest) }), findings)
}

/// The registry's last answer about an image's digest. Asks if there is none, and after each `interval`.
pub(crate) fn head<'a>(
    target: &Target<'a>,
    image: &str,
    interval: Option<Duration>,
    findings: &mut Findings,
) -> Option<&'a Fact<ImageAnswer>> {
    let answer = target.observed.heads.get(image);
    match answer.map(|answer| interval.map(|interval| time::after(answer.read(), interval))) {
        Some(None) => {}
        Some(Some(due)) if target.now < due => findings.wake(due),
        _ => findings.look_up(Lookup::Head(image.to_owned())),
    }
    answer
}

/// The answer, if it says whether the image exists. Otherwise the reason why the registry did not say.
pub(crate) fn verdict(answer: &Fact<ImageAnswer>) -> Result<&ImageAnswer, String> {
    let why = match answer.get() {
        Ok(ImageAnswer::Denied { .. } | ImageAnswer::NotAllowed) => "access to the image is denied",
        Ok(ImageAnswer::Throttled { anonymous, .. }) => throttled(*anonymous),
        Ok(answer) => return Ok(answer),
        Err(why) => why,
    };
    Err(why.to_owned())
}

pub(crate) fn throttled(anonymous: bool) -> &'static str {
    if anonymous {
        "the registry is rate-limiting anonymous requests; see the chart's registry.credentials \
         and registry.mirrors"
    } else {
        "the registry is rate-limiting requests"
    }
}

/// The labels of an image that has been checked.
pub(crate) fn labels(target: &Target<'_>, image: &str) -> Option<String> {
    target.observed.images.get(image)?.value()?.details()?.labels(target.config.repo.fixed_tag()?)
}

/// Whether Belay checks the destination's images in the registry before a Rollback. It always does for
/// an automatic Rollback. For a fixed tag it also does for a user's Rollback without `force`, because
/// registries often delete untagged digests.
pub(crate) fn needs_recheck(target: &Target<'_>, rollback: &Rollback) -> bool {
    is_system(rollback) || (target.config.repo.fixed_tag().is_some() && !rollback.spec.force)
}

/// Whether the images of an earlier Release can still be deployed.
pub(crate) enum Recheck {
    /// They can, as these images. If a tag has moved since, the image names the digest that was healthy
    /// instead.
    Deployable(Vec<IntendedImage>),
    Gone,
    /// The registry must be asked for this image first.
    Ask(String),
}

/// Checks a Release's images before a Rollback goes to it. Only answers from after the
/// Rollback's creation count, and a registry outage never stops the Rollback.
pub(crate) fn recheck(target: &Target<'_>, rollback: &Rollback, release: &Release) -> Recheck {
    // The API server's clock may be ahead of ours.
    let since = created(&rollback.metadata).map_or(Timestamp::MIN, |time| time.min(target.now));
    let lifetime = target.settings.windows.image_answer.max(Duration::from_secs(1));
    let fresh = |image: &str| {
        target.observed.images.get(image).filter(|answer| {
            answer.read() >= since
                && !is_from_before_push(target, answer)
                && target.now < time::after(answer.read(), lifetime)
        })
    };
    let mut images = target.images_of(release);
    for one in images.iter_mut().filter(|_| target.config.image_check != ImageCheck::Skip) {
        let Some(image) = target.image_in(release, target.leader(&one.container)) else { continue };
        let Some(answer) = fresh(&one.image) else { return Recheck::Ask(one.image.clone()) };
        if answer.value().is_some_and(ImageAnswer::is_gone) {
            if still_serves(target, release) {
                continue;
            }
            return Recheck::Gone;
        }
        let healthy = match (answer.value(), &image.digest) {
            (Some(ImageAnswer::NoImage { .. }), _) => return Recheck::Gone,
            (Some(ImageAnswer::Present { digest: Some(now), .. }), Some(then))
                if now != then && !one.image.contains('@') =>
            {
                then
            }
            _ => continue,
        };
        let Ok(parsed) = image.asked.parse::<ImageRef>() else { continue };
        let pinned = format!("{}@{healthy}", parsed.repository());
        match fresh(&pinned).map(Fact::value) {
            None => return Recheck::Ask(pinned),
            Some(Some(answer)) if answer.is_gone() => return Recheck::Gone,
            Some(_) => one.image = pinned,
        }
    }
    Recheck::Deployable(images)
}

/// Whether pods with a fixed tag's previous digest still run, because the current rollout has not finished.
/// Kubernetes keeps those pods if the pod template returns to that digest, so they need no pull.
fn still_serves(target: &Target<'_>, release: &Release) -> bool {
    let rollout = &target.workload.rollout;
    version(release).is_digest()
        && rollout.available > 0
        && (rollout.replicas > rollout.updated || rollout.observed_generation < rollout.generation)
        && target.active.is_some_and(|active| !is_healthy(active))
        && target.last_active().is_some_and(|last| is_same(last, release))
}
