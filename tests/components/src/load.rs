//! How much the tests run at once. More load makes them no faster, and lets real servers miss
//! their timeouts. The test runner and the test bed both take their limits from here.

use std::{num::NonZero, thread};

/// The limits for one machine.
#[derive(Debug, Clone, Copy)]
pub struct Load {
    /// Test executables, if they start at most one control plane between them. There is one more
    /// than there are cores, because some only wait.
    pub light_executables: usize,
    /// Test executables that each start control planes.
    pub heavy_executables: usize,
    /// The tests of one executable that need servers. They mostly wait, so they may outnumber the
    /// cores.
    pub tests: usize,
    /// Control planes that belong to a single test, in all executables together.
    pub private_clusters: usize,
    /// Cores that one server may use at once.
    pub cores_of_a_server: usize,
    /// Cases that one test plays side by side, and that keep a core busy with Helm.
    pub busy_cases: usize,
    /// Cases that one test plays side by side, and that mostly wait for the operator.
    pub waiting_cases: usize,
}

impl Load {
    pub fn of_this_machine() -> Self {
        // Beyond this, the API server that the tests share is the limit.
        const MOST_CORES: usize = 8;
        let cores = thread::available_parallelism().map_or(1, NonZero::get).min(MOST_CORES);

        Self {
            light_executables: cores + 1,
            heavy_executables: cores.min(2),
            tests: 2 * cores + 1,
            private_clusters: cores + 1,
            cores_of_a_server: cores.div_ceil(2),
            busy_cases: cores,
            waiting_cases: 4 * cores,
        }
    }
}
