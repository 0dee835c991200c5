//! Caches what is worked out from stored objects.

use std::sync::OnceLock;

/// A cached value that is computed from the other fields of its struct, so debug files and
/// comparisons leave it out.
#[derive(Debug)]
pub(super) struct Derived<T>(pub(super) OnceLock<T>);

impl<T> Default for Derived<T> {
    fn default() -> Self {
        Self(OnceLock::new())
    }
}

impl<T> PartialEq for Derived<T> {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}
