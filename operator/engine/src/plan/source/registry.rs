//! Decides when to ask the registry, and how long its answers hold.
//!
//! Registries limit the rate of requests, so Belay reuses an answer while it can, and asks for a
//! missing image less and less often.

use belay_api::{Duration, Release, Rollback, annotations::ImageCheck};
use jiff::{SignedDuration, Timestamp};

use crate::{
    digests::Digests,
    history::{self, created, is_healthy, is_system, version},
    image::{ImageRef, is_digest},
    observed::{Fact, ImageAnswer},
    plan::{IntendedImage, Lookup, findings::Findings, target::Target},
    time,
};

const MAX_POLL_INTERVAL: SignedDuration = SignedDuration::from_mins(5);
/// The shortest interval of [`head_of_left`].
const FIRST_LOOK_AGAIN: SignedDuration = SignedDuration::from_secs(30);
/// How often to ask again about a tag that is not an image. Somebody may later push an image to a
/// tag that now holds a Helm chart.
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
    let Some((_, pin)) = target.pinned_version() else { return false };
    answer.read() < pin.since && time::whole_second(pin.since) <= target.now
}

fn next_poll(
    target: &Target<'_>,
    answer: &Fact<ImageAnswer>,
    waiting_since: Option<Timestamp>,
) -> Timestamp {
    let first = time::signed(target.settings.windows.image);
    let waited = match waiting_since {
        Some(since) => time::between(since, answer.read()),
        None => MAX_POLL_INTERVAL,
    };
    time::plus(answer.read(), waited.clamp(first, MAX_POLL_INTERVAL.max(first)))
}

/// Keeps asking about a tag that exists, but does not name the awaited image yet.
pub(crate) fn poll(
    target: &Target<'_>,
    image: &str,
    waiting_since: Option<Timestamp>,
    findings: &mut Findings,
) {
    match target.observed.images.get(image).map(|answer| next_poll(target, answer, waiting_since)) {
        Some(due) if target.now < due => findings.wake(due),
        _ => findings.look_up(Lookup::Image(image.to_owned())),
    }
}

/// Like [`head`], for a digest that the tag stopped pointing to at the time `left`. Most registries
/// that delete untagged digests do so within minutes, so Belay asks at once, and then less and less
/// often.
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

/// The registry's last answer about an image's digest. Asks if there is none, and after each
/// `interval`.
pub(crate) fn head<'a>(
    target: &Target<'a>,
    image: &str,
    interval: Option<Duration>,
    findings: &mut Findings,
) -> Option<&'a Fact<ImageAnswer>> {
    let answer = target.observed.heads.get(image);
    match (answer, interval) {
        (Some(_), None) => {}
        (Some(answer), Some(interval)) if target.now < time::after(answer.read(), interval) => {
            findings.wake(time::after(answer.read(), interval));
        }
        _ => findings.look_up(Lookup::Head(image.to_owned())),
    }
    answer
}

/// The answer, if it says whether the image exists. Otherwise the reason why the registry did not
/// say.
pub(crate) fn definite(answer: &Fact<ImageAnswer>) -> Result<&ImageAnswer, &str> {
    match answer.get()? {
        ImageAnswer::Denied { .. } | ImageAnswer::NotAllowed => {
            Err("access to the image is denied")
        }
        ImageAnswer::Throttled { anonymous, .. } => Err(throttled(*anonymous)),
        answer => Ok(answer),
    }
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

/// Whether a Rollback avoids a Release whose images are gone. An automatic one always does. For a
/// fixed tag, a user's Rollback without `force` does too, because registries often delete untagged
/// digests.
pub(crate) fn avoids_gone_images(target: &Target<'_>, rollback: &Rollback) -> bool {
    is_system(rollback) || (target.config.repo.fixed_tag().is_some() && !rollback.spec.force)
}

/// Whether the images of an earlier Release can still be deployed.
pub(crate) enum Recheck {
    /// They can, as these images. If a tag has moved since, the image names the digest that was
    /// healthy instead.
    Deployable(Vec<IntendedImage>),
    Gone,
    /// The registry must be asked for this image first.
    Ask(String),
}

/// Checks a Release's images before a Rollback goes to it. Only answers from after the
/// Rollback's creation count, and a registry outage never stops the Rollback.
pub(crate) fn recheck(target: &Target<'_>, rollback: &Rollback, release: &Release) -> Recheck {
    let mut images = target.images_of(release);
    if target.config.image_check == ImageCheck::Skip {
        return Recheck::Deployable(images);
    }

    for intended in &mut images {
        let Some(answer) = fresh_answer(target, rollback, &intended.image) else {
            return Recheck::Ask(intended.image.clone());
        };
        let (tagged, lacks, details) = match answer.value() {
            Some(answer) if answer.is_gone() && still_serves(target, release) => continue,
            Some(answer) if answer.is_gone() => return Recheck::Gone,
            Some(ImageAnswer::NoImage { .. }) => return Recheck::Gone,
            Some(ImageAnswer::Present {
                digest: Some(digest), missing_platforms, details, ..
            }) => (digest, missing_platforms, details.as_deref()),
            _ => continue,
        };

        let Some(ran) = RanImage::of(target, release, intended) else { continue };
        let is_member = details.is_some_and(|details| details.members.contains(&ran.digest));
        if ran.digest == *tagged || is_member {
            continue;
        }

        let Some(answer) = fresh_answer(target, rollback, &ran.image) else {
            return Recheck::Ask(ran.image);
        };
        let is_usable = matches!(
            answer.value(),
            Some(ImageAnswer::Present { missing_platforms, .. })
                if missing_platforms.iter().all(|platform| lacks.contains(platform))
        );

        // A node may report a digest that the registry never had, or that of its own platform only.
        // That does not show that the tag has moved, unless the tag now names the image that Belay
        // leaves.
        let mut left = target.active.into_iter().flat_map(history::images);
        let has_moved =
            ran.is_from_registry || left.any(|image| image.digest.as_ref() == Some(tagged));
        if has_moved && answer.value().is_some_and(ImageAnswer::is_gone) {
            return Recheck::Gone;
        }
        if has_moved || is_usable {
            intended.image = ran.image;
        }
    }
    Recheck::Deployable(images)
}

/// An answer that is recent enough for this Rollback.
fn fresh_answer<'a>(
    target: &Target<'a>,
    rollback: &Rollback,
    image: &str,
) -> Option<&'a Fact<ImageAnswer>> {
    // The API server's clock may be ahead of the operator's.
    let since = created(&rollback.metadata).map_or(Timestamp::MIN, |time| time.min(target.now));
    let lifetime = target.settings.windows.image_answer.max(Duration::from_secs(1));

    target.observed.images.get(image).filter(|answer| {
        answer.read() >= since
            && !is_from_before_push(target, answer)
            && target.now < time::after(answer.read(), lifetime)
    })
}

/// What a tag named while its Release ran.
struct RanImage {
    /// The repository and the digest.
    image: String,
    digest: String,
    /// Whether the registry gave the digest. Otherwise it is from a pod's status.
    is_from_registry: bool,
}

impl RanImage {
    /// `None` if the image is pinned already, or its digest is unknown.
    fn of(target: &Target<'_>, release: &Release, intended: &IntendedImage) -> Option<Self> {
        let parsed =
            intended.image.parse::<ImageRef>().ok().filter(|image| image.digest().is_none())?;
        let mut recorded =
            history::images(release).iter().filter(|image| image.asked == intended.image);
        let of_registry = recorded.clone().find_map(|image| image.digest.clone());
        let is_from_registry = of_registry.is_some();

        let mut of_pods = Digests::of(release, &target.settings.prefix).ran;
        let digest = of_registry
            .or_else(|| recorded.find_map(|image| of_pods.remove(&image.container)))
            .filter(|digest| is_digest(digest))?;
        Some(Self { image: format!("{}@{digest}", parsed.repository()), digest, is_from_registry })
    }
}

/// Whether pods with a fixed tag's previous digest still run, because the current rollout has not
/// finished. Kubernetes keeps those pods if the pod template returns to that digest, so they need
/// no pull.
fn still_serves(target: &Target<'_>, release: &Release) -> bool {
    let rollout = &target.workload.rollout;
    version(release).is_digest()
        && rollout.available > 0
        && (rollout.replicas > rollout.updated || !rollout.is_observed())
        && target.active.is_some_and(|active| !is_healthy(active))
        && target.is_last_active(release)
}
