//! Parses the command line, runs a command and returns its exit code.

use std::{
    fs,
    io::{self, IsTerminal as _, Write as _},
    path::Path,
    process::ExitCode,
};

use anyhow::{Context as _, Result};
use belay_clock::Clock;
use belay_engine::replay::{Agreement, Replayed, replay};
use tokio::runtime::{Builder, Runtime};
use tracing_subscriber::EnvFilter;

use crate::{
    cli::{Cli, Command, Explain, LogArguments, LogFormat, Output, ReleasePauses, Replay, Run},
    config::Config,
    exit::Exit,
    explain::explain,
    start,
};

/// Threads for DNS lookups and file reads. A lookup that hangs occupies one.
const MAX_BLOCKING_THREADS: usize = 8;
/// The stack size of each thread, in bytes. It is half of Tokio's default.
const STACK_SIZE: usize = 1 << 20;

pub fn main() -> ExitCode {
    run_command().into()
}

fn run_command() -> Exit {
    let cli = match Cli::parse_from(std::env::args_os()) {
        Ok(cli) => cli,
        Err(error) => return report_usage(&error),
    };

    let result = match cli.command {
        Command::Run(arguments) => match Config::from_arguments(&arguments) {
            Ok(config) => run_operator(&arguments, config),
            Err(error) => return report_usage(&Cli::usage_error("run", error)),
        },
        Command::Explain(arguments) => run_explain(&arguments),
        Command::ReleasePauses(arguments) => run_release_pauses(&arguments),
        Command::Replay(arguments) => return run_replay(&arguments),
    };

    match result {
        Ok(()) => Exit::Done,
        Err(error) => report_failure(&error),
    }
}

fn report_usage(error: &clap::Error) -> Exit {
    // If the output is closed, there is nowhere to report to.
    let _ = error.print();
    if error.use_stderr() { Exit::Usage } else { Exit::Done }
}

fn report_failure(error: &anyhow::Error) -> Exit {
    // If standard error is closed, the exit code still reports the failure.
    let _ = writeln!(io::stderr(), "error: {error:#}");
    Exit::Failed
}

fn run_operator(arguments: &Run, config: Config) -> Result<()> {
    install_logger(&arguments.log);
    install_tls_provider();
    raise_open_file_limit();

    build_runtime()?.block_on(async {
        let stop = stop_signal()?;
        // The operator's future is large, so it is kept off the stack.
        Box::pin(start::run(config, stop)).await
    })
}

fn run_explain(arguments: &Explain) -> Result<()> {
    install_tls_provider();
    let explanation = build_runtime()?.block_on(explain(arguments, Clock::system()))?;
    let text = match arguments.output {
        Output::Table => explanation.to_table(),
        Output::Json => serde_json::to_string_pretty(&explanation)? + "\n",
    };
    print(&text)
}

fn run_release_pauses(arguments: &ReleasePauses) -> Result<()> {
    install_logger(&arguments.log);
    install_tls_provider();

    build_runtime()?.block_on(async {
        let stop = stop_signal()?;
        let mut out = io::stdout();
        tokio::select! {
            result = start::release_pauses(arguments, &mut out) => result,
            () = stop => anyhow::bail!("stopped before all pauses were ended; run it again"),
        }
    })
}

fn run_replay(arguments: &Replay) -> Exit {
    let file = &arguments.file;
    let replayed = replay_file(file).with_context(|| format!("replay {}", file.display()));

    let (summary, exit) = match replayed.and_then(|replayed| print_plan(&replayed)) {
        Ok(Agreement::Same) => ("the same as recorded", Exit::Done),
        Ok(Agreement::NothingRecorded) => ("no plan was recorded", Exit::Done),
        Ok(Agreement::Different) => ("DIFFERENT from what was recorded", Exit::Failed),
        Err(error) => return report_failure(&error),
    };
    // If standard error is closed, the exit code still reports the result.
    let _ = writeln!(io::stderr(), "{summary}");
    exit
}

fn replay_file(file: &Path) -> Result<Replayed> {
    let text = fs::read_to_string(file)?;
    Ok(replay(&text)?)
}

/// Prints the computed plan, and returns how it compares to the recorded one.
fn print_plan(replayed: &Replayed) -> Result<Agreement> {
    print(&(serde_json::to_string_pretty(&replayed.computed)? + "\n"))?;
    Ok(replayed.agreement)
}

fn print(text: &str) -> Result<()> {
    io::stdout().write_all(text.as_bytes()).context("write the result")
}

/// Raises the limit on open files to the hard limit. Each rollout in progress needs two watch
/// connections, and container runtimes set a soft limit of 1,024.
#[cfg(unix)]
fn raise_open_file_limit() {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    if current == maximum {
        return;
    }
    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }) {
        tracing::warn!(%error, current, "could not raise the limit on open files");
    }
}

/// Other systems have no such limit.
#[cfg(not(unix))]
fn raise_open_file_limit() {}

/// Builds a runtime in which all tasks share one thread. The operator mostly waits, and plans one
/// target at a time anyway. More threads would spend CPU time waking each other, and the C library
/// gives each its own heap arena.
fn build_runtime() -> Result<Runtime> {
    Builder::new_current_thread()
        .max_blocking_threads(MAX_BLOCKING_THREADS)
        .thread_stack_size(STACK_SIZE)
        .enable_all()
        .build()
        .context("start the runtime")
}

/// Installs the process-wide TLS provider.
fn install_tls_provider() {
    // An error means that it is already installed. No other provider is compiled in.
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
}

fn install_logger(arguments: &LogArguments) {
    // The filter was validated with the command line.
    let filter =
        EnvFilter::try_new(&arguments.log_filter).unwrap_or_else(|_| EnvFilter::new("info"));
    let subscriber = tracing_subscriber::fmt().with_env_filter(filter).with_writer(io::stderr);

    // An error means that a subscriber is already installed.
    let _ = match arguments.log_format {
        LogFormat::Text => subscriber.with_ansi(io::stderr().is_terminal()).try_init(),
        LogFormat::Json => subscriber.json().flatten_event(true).try_init(),
    };
}

/// Returns a future that completes on SIGTERM or SIGINT.
#[cfg(unix)]
fn stop_signal() -> Result<impl Future<Output = ()>> {
    use tokio::signal::unix::{SignalKind, signal};

    let mut terminate = signal(SignalKind::terminate()).context("wait for SIGTERM")?;
    let mut interrupt = signal(SignalKind::interrupt()).context("wait for SIGINT")?;
    Ok(async move {
        let name = tokio::select! {
            _ = terminate.recv() => "SIGTERM",
            _ = interrupt.recv() => "SIGINT",
        };
        tracing::info!(signal = name, "stopping");
    })
}

/// Returns a future that completes on Ctrl-C.
#[cfg(not(unix))]
#[expect(clippy::unnecessary_wraps, reason = "the version for Unix can fail")]
fn stop_signal() -> Result<impl Future<Output = ()>> {
    Ok(async {
        // Without a console there is no Ctrl-C, so run until killed.
        if tokio::signal::ctrl_c().await.is_err() {
            std::future::pending::<()>().await;
        }
    })
}
