//! Approvals and rejections of versions.
//!
//! `plan::approval` reads an [`ApprovalState`] for each version from the Releases, and
//! `selection::approval` has the gates that use it.

mod size;

pub(crate) use self::size::major_version;
pub use self::size::update_size;

/// What the Releases of a target and its group say about one version.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ApprovalState {
    /// Whether Belay has asked for an approval.
    pub is_requested: bool,
    /// The person whose approval is valid.
    pub approved_by: Option<String>,
    /// Whether that approval also holds outside a window.
    pub starts_now: bool,
    /// Why a stored approval does not count.
    pub void_reason: Option<String>,
    pub rejected_by: Option<String>,
    /// Whether the update has already begun: its migration has started, or another member of the
    /// group has moved to this version. The remaining members must then follow.
    pub has_begun: bool,
}
