//! The container from which tests build the others.

use belay_engine::{annotations::ContainerName, judge::ContainerFacts};

/// A container that has no status yet.
pub(crate) fn new_container(name: ContainerName) -> ContainerFacts {
    ContainerFacts {
        name,
        waiting: None,
        message: None,
        restarts: 0,
        pulled: false,
        digest: None,
        ready: false,
        running: false,
        started: None,
        exit: None,
        has_recovered: false,
        has_liveness_probe: false,
    }
}
