//! Chooses the version of a target that may go into Git.
//!
//! A rebuilt cluster starts whatever Git says, with no earlier version to roll back to. So Git gets
//! the version that ran most recently among those that have been healthy, and gets none while that
//! version is failing.

use belay_api::{
    NamedValue as _, Release,
    conditions::find,
    target::{Note, TargetStatus},
};
use belay_engine::{annotations::ContainerName, history};
use belay_plugin_core::facts::{chart_values::slot::HealthyVersion, live::shorten_image};

/// Why a target has no version for Git.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum Unhealthy {
    #[error("none of its versions has become healthy yet")]
    Unproven,
    #[error("{0} was healthy once, but has been failing since")]
    Failing(String),
    #[error("its Release {0} does not name the image of each container")]
    NoImage(String),
}

/// Returns the Release whose images may go into Git.
pub(super) fn choose_release<'r>(
    status: &TargetStatus,
    releases: impl Iterator<Item = &'r Release>,
) -> Result<&'r Release, Unhealthy> {
    let is_active = |release: &Release| status.active.as_deref() == Some(history::name(release));

    let proven = releases.filter(|release| history::is_proven(release));
    let allowed = proven.filter(|release| is_active(release) || !is_blocked(release, status));
    // The active Release wins. Among the others, the one that started last wins, and of two that
    // started in the same second, the one that ended last.
    let latest = allowed.max_by_key(|release| {
        let activation = history::last_activation(release);
        let started = activation.map(|activation| activation.start_time.0);
        let ended = activation.and_then(|activation| Some(activation.end_time.as_ref()?.0));
        (is_active(release), started, ended)
    });
    let latest = latest.ok_or(Unhealthy::Unproven)?;

    // The target's note describes the pods that run now, so it counts only against the active
    // Release. An earlier Release has its own record of whether it was crashing.
    let is_failing_now = latest.status.as_ref().is_some_and(history::has_lost_availability)
        || find(&status.conditions, Note::CrashLoop.as_str()).is_some();
    let has_failed = history::must_roll_back(latest) || history::was_crashing(latest);
    if has_failed || (is_active(latest) && is_failing_now) {
        let image = history::first_image(latest).map_or(history::tag(latest), shorten_image);
        return Err(Unhealthy::Failing(image.to_owned()));
    }
    Ok(latest)
}

fn is_blocked(release: &Release, status: &TargetStatus) -> bool {
    status.blocked.iter().any(|block| block.from == history::tag(release))
}

/// The image as Belay applied it. A webhook may have changed it afterwards, and would do so again.
pub(super) fn container_version(
    release: &Release,
    container: &ContainerName,
) -> Result<HealthyVersion, Unhealthy> {
    let name = container.to_string();
    let recorded = history::images(release).iter().find(|image| image.container == name);
    let image = recorded.and_then(|image| image.asked.parse().ok());
    let image = image.ok_or_else(|| Unhealthy::NoImage(history::name(release).to_owned()))?;
    Ok(HealthyVersion { image, is_mutable_tag: history::version(release).is_digest() })
}

/// Whether a container's live image is one of the Release's images, before or after admission.
pub(super) fn has_image(release: &Release, live_image: &str) -> bool {
    let mut images = history::images(release).iter();
    images.any(|image| image.asked == live_image || image.stored.as_deref() == Some(live_image))
}
