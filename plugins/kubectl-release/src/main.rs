//! `kubectl release`: see the library.

use std::process::ExitCode;

fn main() -> ExitCode {
    belay_connect::build::set_commit(belay_commit::commit!());
    belay_connect::use_built_in_name_lookup();
    kubectl_release::main()
}
