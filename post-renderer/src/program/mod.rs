//! The program `belay`: read → scan → one GET per target → decide → splice → verify → write.

mod alert;
mod apply;
mod approval;
pub mod cli;
mod decide;
mod empty;
pub mod exit;
mod exposure;
mod fields;
mod followed;
mod guard;
mod handover;
mod hooks;
mod images;
mod input;
mod newline;
mod observe;
mod output;
mod pod_annotations;
mod record_size;
mod render;
mod replacement;
mod reporter;
mod review;
mod signature;
mod way_back;
mod witness;

use std::{
    env,
    io::{self, Write as _},
    process::ExitCode,
};

use belay_workload::is_helm;
use cli::{Cli, Reporting};
use exit::Exit;
use guard::{Guard, Signals};
use reporter::Reporter;

pub use output::FAILURE_LINE;

use crate::{
    helm::{Command, Environment, Parent, environment, parent},
    report::Report,
};

/// Everything that is known before the input is read.
#[derive(Debug)]
pub(crate) struct Context {
    cli: Cli,
    environment: Environment,
    parent: Parent,
    reporter: Reporter,
}

impl Context {
    /// Whether Helm is known to install or upgrade with the output, be it as a dry run.
    fn is_deploying(&self) -> bool {
        let command = self.parent.helm().map(|helm| &helm.command);
        self.is_embedded() || matches!(command, Some(Command::Install | Command::Upgrade))
    }

    /// Whether the parent is a program that embeds Helm, such as OpenTofu's provider.
    fn is_embedded(&self) -> bool {
        matches!(&self.parent, Parent::Other { program } if is_helm(program))
    }
}

pub fn main() -> ExitCode {
    if let Some(helm_id) = witness::requested() {
        return witness::main(helm_id).into();
    }
    let (parent_id, signals) = (parent::id(), Signals::catch());
    let environment = environment::read(&|name| env::var(name).ok());
    let parent = parent::detect();
    let under_helm = parent.helm().is_some() || environment.plugin_name.is_some();
    let helm_id = parent.helm().and_then(|helm| helm.process_id);
    let cli = match Cli::parse_from(env::args_os()) {
        Ok(cli) => cli,
        Err(error) => return usage(&error, under_helm, helm_id).into(),
    };
    let reporter = Reporter::new(cli.reporting(), under_helm, helm_id);
    reporter.catch_panics();
    let guard = Guard::start(cli.timeout, parent_id, signals, reporter.clone());
    let context = Context { cli, environment, parent, reporter };
    let mut report = Report::new();
    let result = run(&context, &mut report);
    guard.stop();
    if let Err(why) = result {
        context.reporter.fail(report, why);
        return Exit::Failed.into();
    }
    let text = context.reporter.succeed(&report);
    if context.cli.explain {
        return if output::write(text.as_bytes()).is_ok() { Exit::Done } else { Exit::Failed }
            .into();
    }
    let _ = io::stderr().write_all(text.as_bytes());
    Exit::Done.into()
}

/// Prints the help, the version, or a usage error.
fn usage(error: &clap::Error, under_helm: bool, helm_id: Option<u32>) -> Exit {
    let mut exit = Exit::Done;
    if error.use_stderr() {
        let text = error.to_string();
        let summary = text.lines().take_while(|line| !line.is_empty()).map(str::trim);
        let why = summary.collect::<Vec<_>>().join(" ").replacen("error: ", "", 1);
        let reporter = Reporter::new(Reporting::salvage(env::args_os()), under_helm, helm_id);
        if reporter.fail_without_stderr(&Report::new(), why).1 {
            return Exit::Usage;
        }
        exit = Exit::Usage;
    }
    if error.print().is_ok() { exit } else { Exit::Failed }
}

fn run(context: &Context, report: &mut Report) -> Result<(), String> {
    // Under Helm 3, a wrapper script may redirect the report, so `--explain` is allowed there.
    let is_direct = context.parent.helm().is_some_and(|helm| !helm.behind_script);
    if context.cli.explain && (is_direct || context.environment.plugin_name.is_some()) {
        return Err("--explain writes no manifests, and Helm would take the report for them; run \
                    `helm template … | belay --explain --namespace NAME --kube-context NAME`"
            .to_owned());
    }
    let input = input::read(io::stdin().lock())?;
    report.input.bytes = input.len();
    context.reporter.save_progress(report);
    let manifests = render::render(context, &input, report)?;
    if context.cli.strict && !report.alerts.is_empty() {
        return Err(format!(
            "--strict refuses this run, and nothing was changed: {}. To go on all the same, run it \
             once without --strict",
            report.alerts.join(". Also: ")
        ));
    }
    report.succeeded = true;
    if context.cli.explain {
        return Ok(());
    }
    context.reporter.save_progress(report);
    output::write(&manifests)
        .map_err(|error| format!("write the manifests to standard output: {error}"))
}
