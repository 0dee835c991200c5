//! The parts of a Release that all three programs read. A missing status reads as an empty one.

use belay_api::{
    NamedValue as _, Release,
    conditions::{AVAILABLE, find, is_false},
    release::{Activation, ContainerImage, ReleaseStatus, Revision},
    target::Note,
};

use crate::version::APPLICATION_REVISION;

/// The type of a revision that was recorded from the running image, because no published release
/// matched that image.
pub const FROM_IMAGE: &str = "container_image";

/// Whether the version's own pods were unavailable. If only the pods of another tool's rollout have
/// never come up, nothing speaks against the version.
pub fn has_lost_availability(status: &ReleaseStatus) -> bool {
    let Some(available) = find(&status.conditions, AVAILABLE) else { return false };
    // A stored Release may lack the note, and have these words instead.
    let is_foreign = find(&status.conditions, Note::LostInForeignRollout.as_str()).is_some()
        || available.message.contains("during a rollout that Belay did not begin");
    is_false(available) && !is_foreign
}

pub fn name(release: &Release) -> &str {
    release.metadata.name.as_deref().unwrap_or_default()
}

/// The revision `application`, or else the first revision. A revision is one artifact of a Release,
/// such as an image, a commit or a chart. The operator calls the one that it creates `application`.
pub fn revision(release: &Release) -> Option<&Revision> {
    let revisions = &release.config().revisions;
    revisions.iter().find(|revision| revision.name == APPLICATION_REVISION).or(revisions.first())
}

pub fn tag(release: &Release) -> &str {
    revision(release).map(|revision| revision.id.as_str()).unwrap_or_default()
}

pub fn images(release: &Release) -> &[ContainerImage] {
    release.status.as_ref().map(|status| status.images.as_slice()).unwrap_or_default()
}

/// The image that Belay asked for in the first followed container.
pub fn first_image(release: &Release) -> Option<&str> {
    images(release).first().map(|image| image.asked.as_str())
}

pub fn activations(release: &Release) -> &[Activation] {
    release.status.as_ref().map(|status| status.activations.as_slice()).unwrap_or_default()
}

/// Whether the Release's tag is that of its image, and not that of a release on GitHub.
pub fn is_named_after_image(release: &Release) -> bool {
    let revisions = &release.config().revisions;
    revisions.iter().any(|revision| revision.type_.as_deref() == Some(FROM_IMAGE))
}

pub fn last_activation(release: &Release) -> Option<&Activation> {
    activations(release).last()
}

/// The name of the Release that was active before this one's first run.
pub fn previous_release(release: &Release) -> Option<&str> {
    Some(&release.status.as_ref()?.previous_release.as_ref()?.release_ref.name)
}
