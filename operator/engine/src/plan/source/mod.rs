//! What the plan knows about a target's source: GitHub's releases, a registry's tags, or one
//! mutable tag.

pub(super) mod moved;
pub(super) mod mutable_tag;
pub(super) mod passed_over;
pub(super) mod poll_failure;
pub(super) mod rebuild;
pub(super) mod registry;
pub(super) mod sightings;
pub(super) mod withdrawn;
