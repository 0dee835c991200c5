//! `cargo xtask` runs every task of contributors and CI.

mod cargo;
mod chart_crds;
mod check;
mod cross;
mod dist;
mod downloads;
mod fuzz;
mod generate;
mod soak;
mod test;
mod version;

use std::{
    path::{Path, PathBuf},
    process::ExitCode,
};

use anyhow::{Context as _, Result};
use belay_components::{Component, ComponentError, KUBERNETES_VARIABLE};
use clap::{Parser, Subcommand, ValueEnum as _};

use crate::cargo::{Cargo, Profile};

/// How many sequences `cargo xtask model` runs.
const MODEL_SEQUENCES: u64 = 20_000;

/// Tasks of this repository.
#[derive(Debug, Parser)]
#[command(name = "xtask", bin_name = "cargo xtask", version, about)]
struct Arguments {
    #[command(subcommand)]
    task: Task,
    /// The Kubernetes to run against: 1.31 to 1.34 prebuilt (default 1.34), or 1.37, also called
    /// `source`, for which Go builds all servers and the newest Helms.
    #[arg(long, global = true, value_name = "VERSION", env = KUBERNETES_VARIABLE)]
    kubernetes: Option<String>,
}

#[derive(Debug, Subcommand)]
enum Task {
    /// Runs the unit tests and the smoke tests, or other groups, and prints the time of each
    /// executable.
    Test(test::Selection),
    /// Runs .ci/run: the static checks, the default tests, and the first tier of the others.
    Ci,
    /// Static checks alone: format, lints, layers, dependencies, generated files, links.
    Check,
    /// Checks the dependencies for security advisories. Needs the network.
    Advisories,
    /// Type-checks the command-line programs for macOS and Windows.
    Cross,
    /// The archiver of `cross`.
    #[command(hide = true)]
    EmptyArchive {
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Runs 20,000 sequences of the operator's model, with the engine optimised.
    Model {
        /// Draws seeds that no earlier run had, instead of the first 20,000.
        #[arg(long)]
        new_seeds: bool,
    },
    /// Long random searches: histories of Helm releases, fuzzing, and the operator's model.
    Soak {
        /// How long, in minutes; in any case until the operator's model has run 2 million
        /// sequences.
        #[arg(long, default_value_t = 60)]
        minutes: u64,
        /// Instead, rolls out 1,000 releases over 20 targets with KEDA, while killing the operator
        /// every 5 to 30 seconds.
        #[arg(long, conflicts_with = "minutes")]
        kills: bool,
    },
    /// A control plane to work with: `up`, `down`, `status`.
    #[command(disable_help_flag = true)]
    Cluster {
        /// Passed on; see `cargo xtask cluster help`.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Publishes a release on the scripted GitHub of `cluster up`.
    #[command(disable_help_flag = true)]
    Github {
        /// Passed on; see `cargo xtask github help`.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Demonstrates Belay on real components, explains each step, and cleans up.
    Demo {
        /// `--keda` adds the pause of autoscaling, `--rollouts` a rollback by a metric (both need
        /// Go), `--keep` leaves all up until Ctrl-C, `--dashboard` does that and starts the
        /// dashboard, `--kubeconfig FILE` plays on an existing cluster (and asks first, but with
        /// `--yes`), `--record` writes docs/demo.cast.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Writes generated files, or checks that they are current.
    Generate {
        /// Only compares.
        #[arg(long)]
        check: bool,
    },
    /// Measures figures in a release build.
    Bench {
        /// Only figures whose name starts with this; several prefixes are separated by commas.
        #[arg(long)]
        only: Option<String>,
        /// Prints one JSON document and nothing else on standard output.
        #[arg(long)]
        json: bool,
    },
    /// Makes the packages: the operator's image, archives of the programs, charts, plugins,
    /// checksums.
    Dist(dist::Options),
    /// Fuzzes a target. Needs cargo-fuzz and a C++ compiler.
    Fuzz {
        /// `ownership`, `post-renderer` or `all`.
        name: String,
        /// How long, for each.
        #[arg(long, default_value_t = 60)]
        seconds: u64,
        /// The seed of the random mutations.
        #[arg(long)]
        seed: Option<u64>,
    },
    /// Recomputes the plan in a file saved from the operator's /debug/targets/NAMESPACE/NAME,
    /// prints it, and compares it with the recorded plan.
    Replay {
        /// The saved response.
        file: PathBuf,
    },
    /// Runs the rollout scenarios on a real control plane, and records them for the tests to
    /// replay.
    RecordRollouts {
        /// Only scenarios whose name starts with this.
        #[arg(long)]
        only: Option<String>,
        /// Writes the files here, instead of over those that the tests replay.
        #[arg(long)]
        out: Option<PathBuf>,
    },
    /// Installs or builds every component that is not in the cache yet.
    Components {
        /// Only those that these groups of tests need.
        #[arg(long, value_enum, value_delimiter = ',')]
        group: Vec<test::Group>,
    },
}

fn main() -> ExitCode {
    match run(Arguments::parse()) {
        Ok(code) => code,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run(Arguments { task, kubernetes }: Arguments) -> Result<ExitCode> {
    let root = root()?;
    let cargo = Cargo::new(&root, kubernetes)?;
    match task {
        Task::Test(selection) => test::run(&cargo, &selection),
        Task::Ci => cargo::hand_over(cargo.child(root.join(".ci/run"))),
        Task::Check => check::run(&cargo),
        Task::Advisories => check::advisories(&cargo),
        Task::Cross => cross::run(&cargo),
        Task::EmptyArchive { arguments } => cross::empty_archive(&arguments),
        Task::Model { new_seeds } => {
            let first = if new_seeds { soak::fresh_seed()? } else { 1 };
            cargo.model(first, MODEL_SEQUENCES)?;
            Ok(ExitCode::SUCCESS)
        }
        Task::Soak { kills: true, .. } => cargo.kills(),
        Task::Soak { minutes, .. } => soak::run(&cargo, minutes),
        Task::Cluster { arguments } => cargo.testbed("cluster", &arguments),
        Task::Github { arguments } => cargo.testbed("github", &arguments),
        Task::Demo { arguments } => demo(&cargo, &arguments),
        Task::Generate { check: true } => generate::run(&cargo, generate::Mode::Check),
        Task::Generate { check: false } => generate::run(&cargo, generate::Mode::Write),
        Task::Bench { only, json } => cargo.bench(only.as_deref(), json),
        Task::Dist(options) => dist::run(&cargo, options),
        Task::Fuzz { name, seconds, seed } => {
            fuzz::run(&cargo, &name, seconds, seed).map(|()| ExitCode::SUCCESS)
        }
        Task::Replay { file } => cargo.replay(&file),
        Task::RecordRollouts { only, out } => {
            cargo.record_rollouts(only.as_deref(), out.as_deref())
        }
        Task::Components { group } => {
            let groups = if group.is_empty() { test::Group::value_variants() } else { &group };
            test::provide(&cargo, groups).map(|()| ExitCode::SUCCESS)
        }
    }
}

fn demo(cargo: &Cargo, arguments: &[String]) -> Result<ExitCode> {
    eprintln!("On two cores, the first demo takes 5 to 10 minutes, and a later one about 1.");
    match cargo.components().to_build(&Component::CLUSTER) {
        Ok(missing) if missing.is_empty() => {}
        Ok(_) => eprintln!("Go must also build the servers once, which takes about 20 minutes."),
        Err(error @ ComponentError::NoServers) => {
            eprintln!("note: the demo will show only the post-renderer, because {error}");
        }
        Err(error) => return Err(error.into()),
    }

    let compile = || cargo.program("demo", Profile::Debug);
    let mut demo = downloads::during(cargo, &Component::CLUSTER, compile)?;
    demo.args(arguments);
    cargo::hand_over(demo)
}

/// The top of the work tree.
fn root() -> Result<PathBuf> {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .ancestors()
        .nth(3)
        .map(Path::to_owned)
        .context("tests/tools/xtask is not in a work tree")
}
