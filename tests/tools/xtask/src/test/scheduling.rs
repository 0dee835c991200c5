//! The tests keep dozens of Go programs busy on few cores. By default, those programs interrupt
//! each other so often that switching between them takes a seventh of the processor's time.

use std::{fs, process::Command};

use belay_components::Load;

/// Asks Linux to switch less often between the children that this thread and its new threads start.
/// The tests also pass without these settings, which other systems lack.
pub(super) fn prefer_throughput() {
    // A busy Go program wakes thousands of times a second, unless its sleeps may end 2 ms late.
    let _ = fs::write("/proc/self/timerslack_ns", "2000000");

    // A batch process that wakes up waits for its turn.
    let this_process = std::process::id().to_string();
    let _ = Command::new("chrt").args(["--batch", "--pid", "0", &this_process]).status();
}

/// Keeps the Go programs of a test from looking for work on cores that other programs need.
pub(super) fn limit_go(test: &mut Command) {
    test.env("GOMAXPROCS", Load::of_this_machine().cores_of_a_server.to_string());
}
