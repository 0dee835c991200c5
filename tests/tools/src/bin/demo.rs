//! `cargo xtask demo` demonstrates Belay on real components.
//!
//! It verifies every claim against the API server, and fails if one is false.

use std::process::ExitCode;

use belay_tools::demo::{Options, run};
use clap::Parser;

/// Shows what Belay is for, on real components.
#[derive(Parser)]
struct Arguments {
    #[command(flatten)]
    options: Options,
}

#[tokio::main]
async fn main() -> ExitCode {
    match run(Arguments::parse().options).await {
        Ok(code) => code,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}
