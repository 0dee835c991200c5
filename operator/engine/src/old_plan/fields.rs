//! Fields of Releases and Rollbacks, read so that a missing status is an empty one.

use belay_api::{
    Release, Rollback,
    conditions::find,
    release::{Activation, ContainerImage},
    rollback::RollbackStatus,
};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta};

use crate::annotations::ContainerName;

/// The name of the revision in Releases that Belay makes.
pub(super) const APPLICATION: &str = "application";

pub(super) fn name(release: &Release) -> &str {
    release.metadata.name.as_deref().unwrap_or_default()
}

pub(super) fn rollback_name(rollback: &Rollback) -> &str {
    rollback.metadata.name.as_deref().unwrap_or_default()
}

pub(super) fn is_same(one: &Release, other: &Release) -> bool {
    name(one) == name(other)
}

/// The release tag that a Release stands for.
pub(super) fn tag(release: &Release) -> &str {
    let revisions = &release.config().revisions;
    let revision = revisions.iter().find(|one| one.name == APPLICATION).or(revisions.first());
    revision.map(|one| one.id.as_str()).unwrap_or_default()
}

pub(super) fn images(release: &Release) -> &[ContainerImage] {
    release.status.as_ref().map(|status| status.images.as_slice()).unwrap_or_default()
}

pub(super) fn activations(release: &Release) -> &[Activation] {
    release.status.as_ref().map(|status| status.activations.as_slice()).unwrap_or_default()
}

pub(super) fn last_activation(release: &Release) -> Option<&Activation> {
    activations(release).last()
}

pub(super) fn open_activation(release: &Release) -> Option<&Activation> {
    last_activation(release).filter(|one| one.end_time.is_none())
}

/// The image of a container in a Release; where the Release was made before that container was
/// followed, the image of its first one: all followed containers have the same.
pub(super) fn image_for<'r>(
    release: &'r Release,
    container: &ContainerName,
) -> Option<&'r ContainerImage> {
    let text = container.to_string();
    let images = images(release);
    images.iter().find(|one| one.container == text).or(images.first())
}

pub(super) fn condition<'r>(release: &'r Release, kind: &str) -> Option<&'r Condition> {
    find(&release.status.as_ref()?.conditions, kind)
}

pub(super) fn created(metadata: &ObjectMeta) -> Option<Timestamp> {
    metadata.creation_timestamp.as_ref().map(|time| time.0)
}

pub(super) fn has_ended(rollback: &Rollback) -> bool {
    rollback.status.as_ref().is_some_and(RollbackStatus::is_terminal)
}
