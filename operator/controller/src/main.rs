//! The program `belay-operator`.

use std::process::ExitCode;

fn main() -> ExitCode {
    belay_connect::build::set_commit(belay_commit::commit!());
    belay_connect::use_built_in_name_lookup();
    belay_operator::program::main()
}
