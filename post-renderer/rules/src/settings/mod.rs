//! What `belay`'s options and Helm's command line say about a whole run.
//!
//! There are two ways to keep a live value. To strip a field is to remove it from the manifest, and
//! to preserve it is to write the live value into the manifest.

pub mod accept_image;
mod applier;
pub mod owners;

use belay_api::shell::ClusterFlags;
use belay_ownership::Identity;
use belay_workload::is_helm;

pub use self::applier::Applier;
use self::{
    accept_image::AcceptImage,
    owners::{CONTROLLERS, KeepField},
};

/// How Helm will apply the manifest.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ApplyMode {
    ClientSide,
    ServerSide,
    Unknown,
}

/// The value of `--mode`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// Strip an image if that is safe, and otherwise preserve it.
    Auto,
    /// Preserve an image that an operator owns.
    Preserve,
    /// Strip an image that an operator owns. Refused under client-side apply.
    Strip,
}

/// The settings that apply to all containers of a run.
#[derive(Debug, Clone)]
pub struct Settings {
    /// Only messages depend on this.
    pub applier: Applier,
    /// Whether Helm is part of another program, such as OpenTofu. Only messages depend on this.
    pub is_helm_embedded: bool,
    pub mode: Mode,
    pub apply: ApplyMode,
    /// Whether Helm replaces objects: `--force` in Helm 3, `--force-replace` in Helm 4.
    pub force_replace: bool,
    /// Helm 4's `--force-conflicts`.
    pub force_conflicts: bool,
    /// Whether an object may be deleted or changed before Helm applies it, as by a hook. A stripped
    /// field would then be missing.
    pub objects_may_be_deleted: bool,
    /// `--owner`: the field managers whose images are kept.
    pub image_owners: Vec<String>,
    /// `--keep-owner`: the field managers whose other fields are kept.
    pub keep_owners: Vec<String>,
    /// `--keep-field`: fields that are kept even if the chart changes them.
    pub keep_fields: Vec<KeepField>,
    /// The field manager of the program that runs the post-renderer.
    pub helm_manager: String,
    /// The name of the release being upgraded, if known.
    pub release: Option<String>,
    /// That release's namespace, if known.
    pub release_namespace: Option<String>,
    /// `--accept-repository`: the chart may move a followed image to another repository.
    pub accept_repository: bool,
    pub accept_image: AcceptImage,
    /// Whether Belay follows a workload of the chart after this run.
    pub is_any_followed: bool,
    /// Whether the chart gives its followed containers more than one image.
    pub has_several_images: bool,
    /// Whether Helm runs hooks that the post-renderer never sees, as Helm 3 does.
    pub helm_hides_hooks: bool,
    /// Whether the chart's hooks are those of the last revision, because this run's are hidden.
    pub has_earlier_hooks: bool,
    /// Helm's `--no-hooks`.
    pub no_hooks: bool,
    /// Helm's `--take-ownership`.
    pub take_ownership: bool,
    /// `--offline`: no cluster is read, and nothing is kept.
    pub offline: bool,
    /// What a suggested command needs to reach Helm's cluster, such as `--context=prod`.
    pub cluster_flags: ClusterFlags,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            applier: Applier::Helm,
            is_helm_embedded: false,
            mode: Mode::Auto,
            apply: ApplyMode::Unknown,
            force_replace: false,
            force_conflicts: false,
            objects_may_be_deleted: false,
            image_owners: vec!["belay-operator".to_owned()],
            keep_owners: vec![CONTROLLERS.to_owned()],
            keep_fields: Vec::new(),
            helm_manager: "helm".to_owned(),
            release: None,
            release_namespace: None,
            accept_repository: false,
            accept_image: AcceptImage::No,
            is_any_followed: false,
            has_several_images: false,
            helm_hides_hooks: false,
            has_earlier_hooks: false,
            no_hooks: false,
            take_ownership: false,
            offline: false,
            cluster_flags: ClusterFlags::default(),
        }
    }
}

impl Settings {
    /// Whether Helm may fail on a field that another manager owns.
    pub(crate) fn may_conflict(&self) -> bool {
        self.apply != ApplyMode::ClientSide && !self.force_conflicts
    }

    /// Whether a field that another manager owns would survive being stripped.
    pub(crate) fn may_strip(&self) -> bool {
        self.apply == ApplyMode::ServerSide && !self.force_replace && !self.objects_may_be_deleted
    }

    pub(crate) fn is_helm(&self, owner: &Identity) -> bool {
        self.is_helm_manager(owner.manager())
    }

    /// Whether a field manager is Helm, by one of its usual names or by that of this run.
    pub fn is_helm_manager(&self, manager: &str) -> bool {
        is_helm(manager) || manager == self.helm_manager
    }
}
