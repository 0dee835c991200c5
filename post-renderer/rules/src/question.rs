//! The inputs to a decision about an image.

use std::fmt;

use belay_ownership::{Identity, Operation};

use super::{
    accept::AcceptImage,
    owners::{CONTROLLERS, KeepField},
};

/// A container in the manifest, and its live state.
#[derive(Debug, Clone)]
pub struct Question<'a> {
    pub kind: &'a str,
    /// The namespace that Helm applies the object to.
    pub namespace: &'a str,
    pub name: &'a str,
    pub container: &'a str,
    pub role: Role,
    /// The image in the manifest.
    pub chart_image: Option<&'a str>,
    /// Whether the manifest has an `image` key, even an empty one.
    pub has_image: bool,
    /// The manifest's `<prefix>/image` annotation.
    pub chart_annotation: Option<&'a str>,
    pub live: Live,
}

impl Question<'_> {
    /// The image that the container runs, if it exists.
    pub fn live_image(&self) -> Option<&str> {
        let Live::Found(object) = &self.live else { return None };
        Some(&object.container.as_ref()?.image)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    Workload,
    Hook,
}

/// The result of reading the live object. A failed read is `Unknown`, never `NotFound`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Live {
    /// The API server confirmed that the object does not exist.
    NotFound,
    Found(LiveObject),
    /// The manifest has no name to look up.
    Unnamed,
    /// The read failed: 401, 403, 5xx, a timeout, a TLS error, or an invalid response.
    Unknown {
        /// The reason, as part of a sentence.
        why: String,
    },
}

/// The parts of a live object that affect the decision.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LiveObject {
    pub followed: Followed,
    /// The `meta.helm.sh/release-name` annotation.
    pub release_name: Option<String>,
    /// The `meta.helm.sh/release-namespace` annotation.
    pub release_namespace: Option<String>,
    /// The `<prefix>/image` annotation.
    pub image_annotation: Option<String>,
    /// The container with the same name in the same list, if there is one.
    pub container: Option<LiveContainer>,
}

/// Whether Belay follows a container.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Followed {
    /// Belay has updated the workload, and follows the container before and after this upgrade.
    Yes,
    /// `repo` is removed, or an image that Belay has set is no longer among the followed ones.
    Formerly,
    /// Belay has not updated it yet.
    No,
}

impl Followed {
    /// The arguments say whether each annotation is present.
    pub fn of(release: bool, repo: bool) -> Self {
        match (release, repo) {
            (true, true) => Self::Yes,
            (true, false) => Self::Formerly,
            (false, _) => Self::No,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LiveContainer {
    pub image: String,
    /// The field managers that own the image.
    pub owners: Vec<Owner>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Owner {
    pub manager: String,
    pub operation: Operation,
}

impl From<&Identity> for Owner {
    fn from(entry: &Identity) -> Self {
        Self { manager: entry.manager().to_owned(), operation: entry.operation() }
    }
}

impl fmt::Display for Owner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}, {}", self.manager, self.operation)
    }
}

/// How Helm will apply the manifest.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Apply {
    ClientSide,
    ServerSide,
    Unknown,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// Follow the decision table.
    Auto,
    /// Preserve an image that an operator owns.
    Preserve,
    /// Strip an image that an operator owns. Refused under client-side apply.
    Strip,
}

/// The settings that apply to all containers of a run.
#[derive(Debug, Clone)]
pub struct Settings {
    pub mode: Mode,
    pub apply: Apply,
    /// Whether Helm replaces objects: `--force` in Helm 3, `--force-replace` in Helm 4.
    pub force: bool,
    /// Helm 4's `--force-conflicts`.
    pub force_conflicts: bool,
    /// Whether an object may be deleted or changed before Helm applies it, as by a hook. A stripped
    /// field would then be missing.
    pub may_vanish: bool,
    /// `--owner`: the field managers whose images are kept.
    pub owners: Vec<String>,
    /// `--keep-owner`: the field managers whose other fields are kept.
    pub keep_owners: Vec<String>,
    /// `--keep-field`: fields that are kept even if the chart changes them.
    pub keep_fields: Vec<KeepField>,
    /// The field manager of the program that runs the post-renderer.
    pub helm: String,
    /// The name of the release being upgraded, if known.
    pub release: Option<String>,
    /// That release's namespace, if known.
    pub release_namespace: Option<String>,
    pub accept_repository: bool,
    pub accept_image: AcceptImage,
    /// Whether the chart gives its followed containers more than one image.
    pub has_several_images: bool,
    /// Whether Helm runs hooks that the post-renderer never sees, as Helm 3 does.
    pub hides_hooks: bool,
    /// Helm's `--take-ownership`.
    pub take_ownership: bool,
    pub offline: bool,
    /// What a suggested `kubectl` needs to reach Helm's cluster, such as ` --context=prod`.
    pub cluster_flags: String,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            mode: Mode::Auto,
            apply: Apply::Unknown,
            force: false,
            force_conflicts: false,
            may_vanish: false,
            owners: vec!["belay-operator".to_owned()],
            keep_owners: vec![CONTROLLERS.to_owned()],
            keep_fields: Vec::new(),
            helm: "helm".to_owned(),
            release: None,
            release_namespace: None,
            accept_repository: false,
            accept_image: AcceptImage::No,
            has_several_images: false,
            hides_hooks: false,
            take_ownership: false,
            offline: false,
            cluster_flags: String::new(),
        }
    }
}
