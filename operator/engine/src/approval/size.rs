//! Classifies an update as a major, minor or patch update, for the annotation `approval`.

use belay_api::annotations::Approval;

use crate::version::{Rank, Version};

/// The numbers that identify a major version, up to the first that is not 0: `[2, 0, 0]` for 2.3.1,
/// but `[0, 3, 0]` for 0.3.1, because before 1.0 each minor version may break compatibility.
pub(crate) fn major_version(version: &Version) -> [u64; 3] {
    match [version.number(0), version.number(1), version.number(2)] {
        [0, 0, patch] => [0, 0, patch],
        [0, minor, _] => [0, minor, 0],
        [major, _, _] => [major, 0, 0],
    }
}

/// The least strict value of `approval` that holds this update back. For a patch, that is `all`.
pub fn update_size(next: &Rank, running: &Rank) -> Approval {
    match next.comparable_versions(running) {
        Some((next, running)) if major_version(next) != major_version(running) => Approval::Major,
        Some((next, running)) if next.is_same_minor_as(running) => Approval::All,
        Some(_) => Approval::Minor,
        // If the versions cannot be compared, the update may be of any size, so it gets the
        // strictest treatment.
        None => Approval::Major,
    }
}
