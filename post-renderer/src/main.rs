//! `belay` is a post-renderer for Helm 3 and Helm 4 that keeps the image an operator has set.

use std::process::ExitCode;

use belay_post_renderer::{install_plugin, program};

fn main() -> ExitCode {
    belay_connect::build::set_commit(belay_commit::commit!());
    // A statically linked glibc could otherwise crash by loading the modules in `nsswitch.conf`.
    belay_connect::use_built_in_name_lookup();
    if install_plugin::is_requested() { install_plugin::main() } else { program::main() }
}
