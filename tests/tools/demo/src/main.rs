//! Demonstrates Belay's main job on real components, starting from an empty cluster.
//!
//! The demo explains each step and verifies every claim against the API server. A false claim ends
//! it with an error.

mod acts;
mod analysis;
mod cast;
mod dashboard;
mod existing;
mod files;
mod service;
mod stage;
mod tell;

use std::{path::PathBuf, process::ExitCode, time::Instant};

use anyhow::{Context as _, Result, bail};
use belay_components::{Component, ComponentError, Components, KUBERNETES_VARIABLE};
use clap::Parser;

use self::{
    acts::ACTS,
    existing::{Answer, Existing},
    stage::Stage,
    tell::Summary,
};

/// Shows what Belay is for, on real components.
#[derive(Debug, Clone, Default, Parser)]
struct Options {
    /// Adds KEDA, whose autoscaling Belay pauses around each rollout. Go builds KEDA the first
    /// time.
    #[arg(long)]
    keda: bool,
    /// Adds Argo Rollouts, whose analysis of a metric rolls a release back. Go builds it the first
    /// time.
    #[arg(long, conflicts_with_all = ["kubeconfig", "record"])]
    rollouts: bool,
    /// The version of Kubernetes to start.
    #[arg(long, value_name = "VERSION", env = KUBERNETES_VARIABLE)]
    kubernetes: Option<String>,
    /// Keeps everything running at the end until Ctrl-C, and prints how to connect.
    #[arg(long)]
    keep: bool,
    /// Like --keep, and also starts `kubectl release dashboard` with something to approve.
    #[arg(long)]
    dashboard: bool,
    /// Has no effect. It is accepted for the scripts that pass it.
    #[arg(long, hide = true)]
    fast: bool,
    /// Runs on the cluster of this file's current context, and deletes what it created at the end.
    /// The nodes must be scripted, as in `cargo xtask cluster up`.
    #[arg(long, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
    /// Skips the confirmation before creating objects in that cluster.
    #[arg(long, requires = "kubeconfig")]
    yes: bool,
    /// Records the output in docs/demo.cast.
    #[arg(long, conflicts_with_all = ["keda", "keep", "dashboard", "kubeconfig"])]
    record: bool,
    /// Only compares the output with the recording.
    #[arg(long, requires = "record")]
    check: bool,
}

impl Options {
    fn components(&self) -> Result<Components, ComponentError> {
        Components::for_kubernetes(self.kubernetes.as_deref())
    }

    /// Whether an option asks for something that the demo on example files cannot show.
    fn needs_cluster(&self) -> bool {
        self.keda || self.rollouts || self.keep || self.dashboard || self.kubeconfig.is_some()
    }
}

#[tokio::main]
async fn main() -> ExitCode {
    match run(Options::parse()).await {
        Ok(code) => code,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

/// Runs all acts in order. Stops at the first failed step or false claim.
async fn run(options: Options) -> Result<ExitCode> {
    if options.record {
        cast::record(options.check)?;
        return Ok(ExitCode::SUCCESS);
    }

    let mut needed = Component::CLUSTER.to_vec();
    needed.extend(options.keda.then_some(Component::Keda));
    needed.extend(options.rollouts.then_some(Component::ArgoRollouts));
    match options.components()?.ensure(&needed) {
        Err(ComponentError::NoServers) if !options.needs_cluster() => {
            files::play()?;
            return Ok(ExitCode::SUCCESS);
        }
        provided => provided?,
    }

    let Some(file) = &options.kubeconfig else {
        play(&options, None).await?;
        tell::say("Everything is stopped and removed.");
        last_line(&options);
        return Ok(ExitCode::SUCCESS);
    };

    let existing = Existing::inspect(file, &options).await?;
    match existing.ask(options.yes)? {
        Answer::Yes => {}
        Answer::No => {
            tell::say("Nothing was changed.");
            return Ok(ExitCode::SUCCESS);
        }
        Answer::Nobody => {
            eprintln!(
                "error: refusing to use an existing cluster without confirmation; pass --yes"
            );
            return Ok(ExitCode::from(2));
        }
    }

    play(&options, Some(&existing)).await?;
    last_line(&options);
    Ok(ExitCode::SUCCESS)
}

fn last_line(options: &Options) {
    tell::say(if options.keda {
        "With --keda this included the pause of KEDA's autoscaling."
    } else {
        "`cargo xtask demo --keda` adds the pause of KEDA's autoscaling; it needs Go to build KEDA."
    });
}

/// Runs in a new cluster or an existing one. An existing cluster is cleaned up even after a
/// failure.
async fn play(options: &Options, existing: Option<&Existing>) -> Result<()> {
    let mut stage = None;
    let shown = show(options, existing, &mut stage).await;
    let Some(existing) = existing else { return shown };

    let cleaned = existing.clean().await.context("remove what the demo made in the cluster");
    // The cleanup needed the operators.
    drop(stage);
    match (shown, cleaned) {
        (Err(first), Err(second)) => bail!("{first:#}\nand then: {second:#}"),
        (shown, cleaned) => shown.and(cleaned),
    }
}

async fn show(
    options: &Options,
    existing: Option<&Existing>,
    stage: &mut Option<Stage>,
) -> Result<()> {
    let begun = Instant::now();
    let stage = stage.insert(unless_interrupted(Box::pin(Stage::set(options, existing))).await?);

    let mut summary = Summary::default();
    for act in ACTS.iter().chain(options.rollouts.then_some(&analysis::ACT)) {
        tell::title(act.title);
        let start = Instant::now();
        let outcome = unless_interrupted((act.play)(stage)).await?;
        summary.add(act.title, outcome, start.elapsed());
    }
    summary.print(begun.elapsed());

    let _dashboard = if options.dashboard {
        Some(unless_interrupted(Box::pin(dashboard::start(stage))).await?)
    } else {
        None
    };
    if options.keep || options.dashboard {
        stage.keep().await?;
    }
    Ok(())
}

/// Ctrl-C cancels `work`, but not the cleanup that follows it.
async fn unless_interrupted<T>(work: impl Future<Output = Result<T>>) -> Result<T> {
    tokio::select! {
        done = work => done,
        pressed = tokio::signal::ctrl_c() => {
            pressed.context("listen for Ctrl-C")?;
            bail!("interrupted")
        }
    }
}
