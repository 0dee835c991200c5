//! What the stores remember of each watch, so that `arrivals` can tell a late answer from an early
//! one.

use std::collections::HashMap;

use super::version::Version;
use crate::key::NamespacedName;

/// How far the watch of one kind has come.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Progress {
    pub(super) mark: Version,
    /// The uids that an answer has removed, until the watch reports their deletion too.
    pub(super) removed: HashMap<String, Since>,
    /// While a list is running, the stored objects that it has not shown yet. Otherwise `None`.
    pub(super) unlisted: Option<HashMap<NamespacedName, Since>>,
}

/// When the stores have learned something.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Since {
    /// Before the running list was requested, so the list knows better.
    BeforeList,
    Later,
}
