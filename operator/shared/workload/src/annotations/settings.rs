//! A target's settings, which are its annotations after parsing.

use belay_api::{
    Duration, TargetName,
    annotations::{AnnotationKey, Approval, ImageCheck, Mode, OnFailure, PauseMode},
};

use super::{Adopt, AnnotationProblem, Migrator, Source, Windows};
use crate::{
    ContainerName,
    image::Repository,
    version::{Range, TagPattern, TagTemplate},
};

/// A target's parsed annotations, with defaults applied. Most fields have the name of their
/// annotation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TargetSettings {
    /// Where the versions come from.
    pub repo: Source,
    /// The image repository. If absent, Belay uses the one it last applied, or else the live one.
    pub image: Option<Repository>,
    /// The containers to update. The image of the first one gives the running version.
    pub containers: Vec<ContainerName>,
    /// Containers that use the same image repository but are not updated.
    pub left_out: Vec<ContainerName>,
    pub target: TargetName,
    /// The ScaledObject to pause.
    pub scaled_object: Option<String>,
    /// Selects the tags that count, and finds the version in them.
    pub tag_pattern: TagPattern,
    /// Whether `tag-pattern` is set, which requires listing releases.
    pub has_tag_pattern: bool,
    /// If absent, Belay keeps the form of the running tag.
    pub tag_template: Option<TagTemplate>,
    /// If absent, Belay follows GitHub's latest release.
    pub range: Option<Range>,
    /// Whether prereleases within `range` count too.
    pub prereleases: bool,
    /// The minimum time since a release was published, or since Belay first saw an image.
    pub min_age: Duration,
    /// Whether to append the digest to the tag. It is also `Some(true)` without the annotation, if
    /// another setting needs the digest. If it is `None`, Belay appends one if the running image
    /// has one.
    pub digest: Option<bool>,
    pub image_check: ImageCheck,
    /// How the ScaledObject is paused. It is `None` if the annotation is not set.
    pub pause: Option<PauseMode>,
    /// How long a rollout may go without progress.
    pub deadline: Duration,
    /// How long the new pods must stay available.
    pub bake: Duration,
    /// Whether a rollout fails early even while the workload stays available.
    pub fail_fast: bool,
    pub on_failure: OnFailure,
    /// The mode `manual` counts as `Apply` here.
    pub mode: Mode,
    /// Whether Belay looks for no versions, and only deploys those that `deploy` names.
    pub is_manual: bool,
    pub hold: Option<Hold>,
    /// Whether the namespace is frozen. Unlike `hold`, a freeze lets an update finish that has
    /// already begun.
    pub is_frozen: bool,
    pub approval: Option<Approval>,
    pub window: Option<Windows>,
    /// Problems with the annotations that concern only updates, such as `approval` and `window`,
    /// and the unknown annotations. They stop updates, but not rollbacks.
    pub gate_problems: Vec<AnnotationProblem>,
    /// The tag of a blocked Release that may be tried once more.
    pub allow: Option<String>,
    /// The field managers whose images Belay may overwrite.
    pub take_over: Vec<String>,
    pub adopt: Option<Adopt>,
    /// The group that the workload moves with.
    pub group: Option<String>,
    /// The suspended CronJob that is the template of the migration.
    pub before: Option<String>,
    /// Who runs the migration, if this workload's own settings say so.
    pub migrator: Option<Migrator>,
    /// Whether the team has said that Helm runs without `belay`.
    pub has_no_post_renderer: bool,
}

impl TargetSettings {
    /// Drops the settings that choose a version or its hour. The mode `manual` has no use for them,
    /// but they may stay on the workload for a return to the mode `apply`.
    pub(super) fn drop_selection(&mut self) {
        self.range = None;
        self.prereleases = false;
        self.min_age = Duration::default();
        self.approval = None;
        self.window = None;
    }

    /// Whether two members of a group agree on one of the
    /// [`AGREED_SETTINGS`](super::AGREED_SETTINGS). They may differ in any other.
    pub fn agrees_with(&self, other: &Self, key: AnnotationKey) -> bool {
        match key {
            AnnotationKey::Repo => self.repo == other.repo,
            AnnotationKey::Mode => self.is_manual == other.is_manual,
            AnnotationKey::Range => self.range == other.range,
            AnnotationKey::Prereleases => self.prereleases == other.prereleases,
            AnnotationKey::TagPattern => self.tag_pattern == other.tag_pattern,
            AnnotationKey::MinAge => self.min_age == other.min_age,
            AnnotationKey::Approval => self.approval == other.approval,
            AnnotationKey::Window => self.window == other.window,
            _ => true,
        }
    }

    /// Whether an update may be stored as a Release long before it starts. That happens while it
    /// waits for an approval or a window.
    pub fn may_have_waiting_releases(&self) -> bool {
        self.approval.is_some() || self.window.is_some()
    }

    /// Whether a person has stopped the updates of this target, or of its whole namespace.
    pub fn is_held(&self) -> bool {
        self.hold.is_some() || self.is_frozen
    }

    /// Whether releases must be listed, because GitHub's latest release is not enough.
    pub fn needs_release_list(&self) -> bool {
        self.range.is_some() || self.has_tag_pattern
    }
}

/// Whether this value of the annotation `hold` stops updates. Every value does, except `false`.
pub fn stops_updates(hold: &str) -> bool {
    hold != "false"
}

/// The `hold` annotation, with which a person stops updates.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Hold {
    /// The target stays at the version that is running.
    Running,
    /// The target stays at this release tag or image tag.
    Tag(String),
}

impl Hold {
    /// The annotation's value.
    pub fn as_str(&self) -> &str {
        match self {
            Self::Running => "true",
            Self::Tag(tag) => tag,
        }
    }
}
