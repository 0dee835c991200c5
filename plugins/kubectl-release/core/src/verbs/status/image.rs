//! The `Image:` lines of `status`: what each followed container runs, and who owns its image.
//!
//! A digest is shown with its *label*, which is the version and commit that its image names, such
//! as `1.4.2, 0b3e8d1`.

use belay_api::{Release, target::ProgressingReason};
use belay_engine::{
    history::open_activation,
    image::{digest_of, split_digest},
    version::VersionId,
};

use super::view::TargetView;
use crate::{
    facts::{
        digest::ImageDigest,
        history,
        live::{self, LiveContainer, LiveWorkload},
        snapshot::Fact,
    },
    print::{Line, Paint},
    verbs::display::{DisplayOptions, field, unknown_value},
};

/// The versions that a rollout goes between.
pub(super) struct VersionChange {
    pub(super) from: String,
    pub(super) to: String,
}

impl TargetView<'_> {
    pub(super) fn image_lines(&self, options: &DisplayOptions) -> Vec<Line> {
        let Some(live) = &self.live else {
            return self.image_from_status(options).into_iter().collect();
        };
        let followed = self.followed_containers();
        if followed.is_empty() {
            return vec![field(
                "Image",
                Line::styled(Paint::Warn, "no container is named to follow"),
            )];
        }

        let left_alone = live.name_containers_beside(&followed);
        let mut lines = Vec::new();
        for (index, container) in followed.into_iter().enumerate() {
            let label = if index == 0 { "Image" } else { "" };
            let image = format!("{}  {}", container.name, self.describe_image(container, options));
            lines.push(options.field_with_detail(label, image, describe_owners(live, container)));
        }
        lines.extend(left_alone.map(|containers| field("Left alone", containers)));
        lines
    }

    /// Shows the image from the ReleaseTarget's status, if the workload cannot be read.
    fn image_from_status(&self, options: &DisplayOptions) -> Option<Line> {
        if matches!(self.snapshot.workload, Fact::Known(_)) {
            return None;
        }

        let current = self.status.current.as_ref()?;
        let image = current.image.as_ref()?;
        // The operator has copied this digest from the Release, which the user may not read either.
        let digest = ImageDigest::new(image, current.digest.as_deref());
        let image = with_digest(image, digest, options);
        let owner = Line::from("owner: ").with(Paint::Warn, "unknown");
        Some(options.field_with_detail("Image", image, owner))
    }

    /// Formats the image with its digest, or as a change of tags.
    fn describe_image(&self, container: &LiveContainer, options: &DisplayOptions) -> String {
        if let Some(VersionChange { from, to }) = self.version_change(container) {
            return format!("{} → {}", self.labelled_version(&from), self.labelled_version(&to));
        }

        let running = container.version();
        if self.summary.progressing.is_none()
            && let Some(wanted) = self.other_wanted_tag(container)
        {
            let wanted = self.labelled_version(wanted);
            return format!("wanted {wanted}, live {}", self.labelled_version(&running));
        }

        let image = &container.image;
        // The version of a mutable tag is its digest, which gets a label.
        if let (name, Some(_)) = split_digest(image)
            && VersionId::from(running.as_str()).is_digest()
        {
            let digest = digest_of(&running).unwrap_or_default();
            let short = format!("{name}@{digest}");
            return self.append_label(&running, if options.is_wide { image } else { &short });
        }

        let release = self.snapshot.active_release();
        let digest = ImageDigest::of_container(&container.name.to_string(), image, release);
        with_digest(image, digest, options)
    }

    /// Returns `version`, followed by its label if it has one.
    fn labelled_version(&self, version: &str) -> String {
        self.append_label(version, version)
    }

    /// Returns `text`, followed by the label of `version` if it has one.
    fn append_label(&self, version: &str, text: &str) -> String {
        let mut releases = self.snapshot.releases.values();
        match releases.find(|release| belay_engine::history::tag(release) == version) {
            Some(release) => history::HistoryEntry::without_rollbacks(release).with_label(text),
            None => text.to_owned(),
        }
    }

    /// Returns the tag that the operator wants, unless the container already has it.
    fn other_wanted_tag(&self, container: &LiveContainer) -> Option<&str> {
        self.status.wanted.as_ref()?.tag.as_deref().filter(|wanted| *wanted != container.version())
    }

    /// Returns the old and the new version of the rollout in progress. It is `None` if there is no
    /// rollout, or if it is unclear which version is the new one.
    pub(super) fn version_change(&self, container: &LiveContainer) -> Option<VersionChange> {
        let progress = self.summary.progressing.as_ref()?.reason;
        let Some(wanted) = self.other_wanted_tag(container) else {
            return Some(VersionChange {
                from: self.tag_before(container)?,
                to: container.version(),
            });
        };

        // The operator changes the image before the status. For a moment, the status therefore
        // still wants the Release that is being left.
        let release = self.status.wanted.as_ref()?.release.as_ref();
        let is_repair = matches!(
            progress,
            Some(ProgressingReason::ImageReverted | ProgressingReason::Restoring)
        );
        let is_status_behind =
            release.is_some() && release == self.status.active.as_ref() && !is_repair;
        if is_status_behind || self.stale_note().is_some() {
            return None;
        }
        Some(VersionChange { from: container.version(), to: wanted.to_owned() })
    }

    /// Returns the container's tag before the rollout. That is the tag of the active Release until
    /// the operator has recorded the rollout, and of the previous Release afterwards.
    fn tag_before(&self, container: &LiveContainer) -> Option<String> {
        let active = self.snapshot.active_release()?;
        if let Some(tag) = self.other_tag_in(active, container) {
            return Some(tag);
        }
        // After the verdict, a rollout changes something other than the version.
        if open_activation(active).is_some_and(|run| run.verdict.is_some()) {
            return None;
        }
        self.other_tag_in(history::previous_release(&self.releases(), active)?, container)
    }

    /// Returns the tag that a Release has for the container, unless the container runs that one.
    fn other_tag_in(&self, release: &Release, container: &LiveContainer) -> Option<String> {
        let name = container.name.to_string();
        let images = &release.status.as_ref()?.images;
        let image = images.iter().find(|image| image.container == name)?;

        let source = self.live.as_ref()?.source(&self.prefix);
        // Admission control may have changed the image, and the container had the result.
        let tag = live::describe_version(
            image.stored.as_deref().unwrap_or(&image.asked),
            source.as_ref(),
        );
        if tag == container.version() { None } else { Some(tag) }
    }
}

fn with_digest(image: &str, digest: Option<ImageDigest<'_>>, options: &DisplayOptions) -> String {
    match digest {
        Some(digest) if options.is_wide => digest.describe_in_full(image),
        Some(digest) => digest.describe(image),
        None => image.to_owned(),
    }
}

fn describe_owners(live: &LiveWorkload, container: &LiveContainer) -> Line {
    let mut line = Line::from("owner: ");
    if !live.has_managed_fields {
        return line.append(unknown_value("the object has no managedFields"));
    }
    if container.owners.is_empty() {
        return line.with(Paint::Warn, "nobody");
    }

    for (index, manager) in container.managers().into_iter().enumerate() {
        if index > 0 {
            line = line.plain(", ");
        }
        line = line.with(Paint::manager(manager), manager);
    }
    if container.is_lent {
        return line.plain(" (Helm owns it for now, so that Helm can undo its last upgrade)");
    }
    line
}
