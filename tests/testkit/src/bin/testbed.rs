//! `testbed`: a control plane to work with, and a scripted GitHub to publish releases on.
//!
//! `cargo xtask cluster …` runs it. It is a separate binary so that xtask stays small.

use std::process::ExitCode;

use belay_testkit::{dev_cluster, github::command::GithubCommand};
use clap::{Parser, Subcommand};

/// Runs and queries a test bed.
#[derive(Debug, Parser)]
#[command(name = "testbed", bin_name = "cargo xtask")]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// A control plane that outlives the command.
    #[command(subcommand)]
    Cluster(dev_cluster::ClusterCommand),
    /// The scripted GitHub.
    #[command(subcommand)]
    Github(GithubCommand),
    /// Starts one component, prints process IDs, and waits to be killed, to test the clean-up.
    #[command(hide = true)]
    Hold,
}

fn main() -> ExitCode {
    let result = match Arguments::parse().command {
        Command::Cluster(command) => dev_cluster::run(command),
        Command::Github(command) => belay_testkit::github::command::run(command),
        Command::Hold => dev_cluster::hold(),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}
