//! Relates Releases and image tags to the published versions.

use std::{borrow::Cow, cmp::Ordering};

use belay_api::{Duration, Release};
use jiff::Timestamp;

use super::Target;
use crate::{
    annotations::Hold,
    history::{is_named_after_image, tag},
    image::ImageRef,
    observed::SourceAnswer,
    selection::{ListedVersion, Pin, RunningImage, RunningVersion, TagForm, Versions},
    version::{Rank, VersionId},
};

/// A version's tag, with the rank by which it is compared.
pub(crate) struct RankedTag {
    pub(crate) tag: String,
    pub(crate) rank: Rank,
}

impl<'a> Target<'a> {
    /// The published versions, if the source has answered. In the mode `manual` there are none.
    pub(crate) fn versions(&self) -> Option<&'a Versions> {
        static NO_VERSIONS: Versions =
            Versions { items: Vec::new(), latest: None, truncated: false };
        if self.settings.is_manual {
            return Some(&NO_VERSIONS);
        }

        match self.observed.source.value()? {
            SourceAnswer::Found { releases, .. } => {
                // If the mutable tag points to a mere rebuild of a Release's image, the plan acts
                // as if it still pointed to that Release.
                Some(self.rebuild.map_or(releases, |rebuild| &rebuild.versions))
            }
            _ => None,
        }
    }

    /// The published versions. While the source is down, these are the ones that the status lists.
    pub(crate) fn last_known_versions(&self) -> Cow<'a, Versions> {
        match self.versions() {
            Some(versions) => Cow::Borrowed(versions),
            None => Cow::Owned(Versions::from_candidates(self.stored_candidates(), self.now)),
        }
    }

    /// How often to check that the registry still has an image. In the mode `manual`, a target at
    /// rest sends no requests.
    pub(crate) fn image_recheck_interval(&self) -> Option<Duration> {
        if self.settings.is_manual {
            return None;
        }
        self.operator.timings.image_recheck_interval
    }

    /// The version that the mutable tag points to, with its digest.
    pub(crate) fn mutable_tag_version(&self) -> Option<(&'a ListedVersion, &'a Pin)> {
        self.versions()?.pinned()
    }

    /// GitHub's numeric ID of the source repository, which tells it from a later one of that name.
    pub(crate) fn repository_id(&self) -> Option<i64> {
        match self.observed.source.value()? {
            SourceAnswer::Found { repository_id, .. } => *repository_id,
            _ => None,
        }
    }

    /// The version with this tag, if the source lists it.
    pub(crate) fn listed_version(&self, tag: &str) -> Option<&'a ListedVersion> {
        self.versions()?.get(tag)
    }

    pub(super) fn published(&self, tag: &str) -> Option<Timestamp> {
        self.listed_version(tag)?.published
    }

    /// What the Release's version is compared by: its number, its publication time or its digest.
    pub(crate) fn rank(&self, release: &Release) -> Rank {
        self.rank_of_tag(tag(release))
    }

    pub(crate) fn rank_of_tag(&self, tag: &str) -> Rank {
        self.order.rank(tag, self.published(tag))
    }

    pub(crate) fn release_name(&self, tag: &str) -> String {
        VersionId::from(tag).release_name(&self.settings.target)
    }

    /// Whether a Release names the repository that the workload follows.
    pub(crate) fn is_from_source(&self, release: &Release) -> bool {
        let mut sources =
            release.config().revisions.iter().filter_map(|revision| revision.source.as_ref());
        sources.any(|source| self.settings.repo.is_named_by(source))
    }

    /// The tags that selection starts from. `image` is the running image as Belay applied it,
    /// before admission, which `asked_image` returns.
    pub(crate) fn running_image<'i>(&'i self, image: Option<&'i ImageRef>) -> RunningImage<'i> {
        if let Some(tags) = self.active.and_then(|active| self.order.counts_as(tag(active))) {
            return tags.into();
        }

        // A Release that was named after its image tag does not tell the release tag.
        let release = self.active.filter(|active| !is_named_after_image(active));
        RunningImage { release_tag: release.map(tag), image_tag: image.and_then(ImageRef::tag) }
    }

    pub(crate) fn identify_version(&self, running: RunningImage<'_>) -> RunningVersion {
        let no_versions = Versions::default();
        RunningVersion::identify(running, self.versions().unwrap_or(&no_versions), &self.settings)
            .with_shorter(self.shorter_tag(running), &self.settings)
    }

    pub(crate) fn shorter_tag(&self, running: RunningImage<'_>) -> Option<&str> {
        self.order.shorter_tag(running.image_tag?)
    }

    /// How an image tag is derived from a release tag, such as `1.2.0-alpine` from `v1.2.0`.
    pub(crate) fn tag_form(&self) -> TagForm {
        let image = self.asked_image();
        self.identify_version(self.running_image(image.as_ref())).form
    }

    /// The image tag that belongs to a release tag.
    pub(crate) fn image_tag(&self, form: &TagForm, tag: &str) -> Option<String> {
        if VersionId::from(tag).is_digest() {
            return self.listed_version(tag)?.pinned_tag();
        }
        let commit = self.listed_version(tag).and_then(|version| version.commit.as_deref());
        form.image_tag(tag, commit, &self.settings.tag_pattern)
    }

    /// The image tag of a release, in the same form as the image tag `running`. Returns `None`
    /// unless `running` is a version of this target, which keeps a sidecar from getting the
    /// application's version.
    pub(super) fn image_tag_like(
        &self,
        running: Option<&str>,
        release_tag: &str,
    ) -> Option<String> {
        let version = self.identify_version(RunningImage { release_tag: None, image_tag: running });
        let is_published = version.tag.is_some_and(|tag| self.listed_version(&tag).is_some());
        let mut own_ranks =
            self.releases().map(|release| self.rank(release)).chain([self.live_version().rank]);
        if !is_published
            && !own_ranks.any(|rank| rank.compare(&version.rank).is_some_and(Ordering::is_eq))
        {
            return None;
        }
        self.image_tag(&version.form, release_tag)
    }

    /// The tag and rank of what runs: from the active Release, or else from the live image.
    pub(crate) fn live_version(&self) -> RankedTag {
        if let Some(active) = self.active {
            return RankedTag { tag: tag(active).to_owned(), rank: self.rank(active) };
        }
        self.version_of_image(self.live_image())
    }

    /// The release tag and rank that match an image. If no release matches, the image's own tag is
    /// used.
    pub(crate) fn version_of_image(&self, image: &str) -> RankedTag {
        let parsed = image.parse::<ImageRef>().ok();
        let image_tag = parsed.as_ref().and_then(ImageRef::tag);
        let pinned = parsed.as_ref().and_then(|image| self.settings.repo.pinned_version(image));
        let version =
            self.identify_version(RunningImage { release_tag: pinned.as_deref(), image_tag });
        let tag = version.tag.unwrap_or_else(|| image_tag.unwrap_or(image).to_owned());
        RankedTag { tag, rank: version.rank.without_commit(&self.settings.tag_pattern) }
    }

    /// Whether a followed container has the bare tag, which is the mutable tag without a digest.
    pub(crate) fn runs_bare_tag(&self) -> bool {
        self.settings
            .containers
            .iter()
            .any(|container| self.settings.repo.is_unpinned(self.live_image_of(container)))
    }

    /// Whether the annotation `hold` names a tag that does not run.
    pub(crate) fn is_held_at_other_version(&self) -> bool {
        let Some(Hold::Tag(held)) = &self.settings.hold else { return false };
        let image = self.live_image().parse::<ImageRef>().ok();
        let is_live = image.as_ref().and_then(ImageRef::tag) == Some(held.as_str());
        !is_live && self.active.is_none_or(|active| tag(active) != held)
    }
}
