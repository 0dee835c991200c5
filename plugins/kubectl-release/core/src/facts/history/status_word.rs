//! The words in the STATUS column of `history`, and their colours.
//!
//! A status is text and not an enum, because a reason that only a newer operator knows is shown
//! too.

use crate::print::Paint;

/// The Release has no condition `Ready` yet.
pub(super) const NEW: &str = "new";
/// It waits for an approval or a time window.
pub(super) const WAITING: &str = "waiting";
pub(super) const REJECTED: &str = "rejected";
pub(super) const MIGRATING: &str = "migrating";
pub(super) const PAUSING: &str = "pausing";
pub(super) const ROLLING: &str = "rolling";
pub(super) const BAKING: &str = "baking";
pub(super) const ACTIVE: &str = "active";
pub(super) const SUPERSEDED: &str = "superseded";
pub(super) const FAILED: &str = "failed";
pub(super) const ROLLED_BACK: &str = "rolled-back";
pub(super) const BLOCKED: &str = "blocked";

pub(super) fn paint(status: &str) -> Paint {
    match status {
        ACTIVE => Paint::Good,
        FAILED | BLOCKED | ROLLED_BACK => Paint::Bad,
        MIGRATING | PAUSING | ROLLING | BAKING => Paint::Warn,
        _ => Paint::Plain,
    }
}
