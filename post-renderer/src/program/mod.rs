//! The program `belay`. Data flows one way, through the steps that `render` calls: read the
//! cluster, decide, edit the manifests, check the result, and write.

mod check;
pub mod cli;
mod decide;
mod edit;
mod empty;
mod process;
mod read;
mod render;
mod write;

use std::{
    env,
    io::{self, IsTerminal as _, Write as _},
    process::ExitCode,
};

use belay_render_rules::Applier;

pub use self::process::{exit, output::FAILURE_LINE};
use self::{
    cli::{Cli, Fields, Reporting},
    exit::Exit,
    process::{
        error::RunError,
        input, output,
        reporter::Reporter,
        watchdog::{Signals, Watchdog},
    },
};
use crate::{
    helm::{Command, Environment, Invocation, Parent, environment, parent},
    report::Report,
    scan::{self, Manifest},
};

/// Everything that is known before the input is read.
#[derive(Debug)]
pub(crate) struct Context {
    cli: Cli,
    environment: Environment,
    parent: Parent,
    /// Whether OpenTofu or Terraform only makes a plan.
    is_planning: bool,
    reporter: Reporter,
}

impl Context {
    /// Whether Helm is known to install or upgrade with the output, even if only as a dry run.
    fn is_deploying(&self) -> bool {
        let command = self.parent.helm().map(|helm| &helm.command);
        self.parent.embeds_helm() || matches!(command, Some(Command::Install | Command::Upgrade))
    }

    /// Whether Helm is known to write the output to the cluster. Only then does `belay` write too.
    fn is_writing(&self) -> bool {
        let is_dry_run = self.parent.helm().is_some_and(Invocation::is_dry_run);
        self.is_deploying() && !is_dry_run && !self.is_planning
    }

    /// Whether this is `helm template --is-upgrade`, with which helm-diff previews an upgrade. A dry
    /// run of `helm upgrade` is no preview, because it has the upgrade's own flags.
    fn is_preview(&self) -> bool {
        let helm = self.parent.helm();
        !self.cli.explain
            && helm.is_some_and(|helm| helm.command == Command::Template && helm.is_upgrade)
    }

    /// Whether the output goes to kubectl, because nothing shows a Helm. A parent that is hidden
    /// may be one.
    fn is_pipe(&self, manifest: &Manifest<'_>) -> bool {
        matches!(self.parent, Parent::Other { .. })
            && !self.parent.embeds_helm()
            && self.environment.plugin_name.is_none()
            && !read::is_from_helm_4(manifest)
            && !self.cli.explain
    }

    /// Whose user reads the messages.
    fn applier(&self, manifest: &Manifest<'_>) -> Applier {
        if self.is_pipe(manifest) { Applier::Kubectl } else { Applier::Helm }
    }

    /// Whether Helm may roll back by itself if the upgrade fails. A program that embeds Helm does
    /// not show its settings, so `belay` assumes that it does.
    fn may_roll_back_on_failure(&self) -> bool {
        self.parent.helm().is_none_or(|helm| helm.rollback_on_failure)
    }

    /// Whether the output gets `belay`'s signature. Every revision that Helm stores does, so that
    /// the next run and `kubectl release doctor` know that the release uses `belay`. helm-diff's
    /// preview is signed like the upgrade, or it would always show a difference. With
    /// `--fields all`, every run signs, because the next one must know which fields were edited.
    ///
    /// The exception is a run with `--offline` or `--live`, which does not read the cluster and
    /// never signs.
    fn signs(&self) -> bool {
        if self.cli.offline || self.cli.live.is_some() {
            return false;
        }

        let previews_upgrade = self.parent.helm().is_some_and(|helm| helm.is_upgrade);
        self.is_deploying() || previews_upgrade || self.cli.keeps(Fields::All)
    }
}

pub fn main() -> ExitCode {
    let parent_id = parent::id();
    let signals = Signals::catch();
    let environment = environment::read(&|name| env::var(name).ok());
    let parent = parent::detect();
    let under_helm = parent.helm().is_some() || environment.plugin_name.is_some();
    let helm_id = parent.helm().and_then(|helm| helm.process_id);

    let cli = match Cli::parse_from(env::args_os()) {
        Ok(cli) => cli,
        Err(error) => return print_usage(&error, under_helm, helm_id).into(),
    };

    // Nobody types manifests. Standard output stays empty, because a pipe may apply it.
    if io::stdin().is_terminal() && !under_helm {
        let _ = write!(io::stderr(), "{}", Cli::runtime_command().render_help());
        return Exit::Usage.into();
    }

    let reporter = Reporter::new(cli.reporting(), under_helm, helm_id);
    reporter.catch_panics();
    let watchdog = Watchdog::start(cli.timeout, parent_id, signals, reporter.clone());
    let is_planning = parent.embeds_helm() && parent::is_planning();
    let context = Context { cli, environment, parent, is_planning, reporter };

    let mut report = Report::new();
    let result = run(&context, &mut report);
    watchdog.stop();

    if let Err(error) = result {
        let messages = error.to_messages(report.applier);
        context.reporter.fail(report, messages);
        return Exit::Failed.into();
    }

    let text = context.reporter.succeed(&report);
    if context.cli.explain {
        return match output::write(text.as_bytes()) {
            Ok(()) => Exit::Done.into(),
            Err(_) => Exit::Failed.into(),
        };
    }
    // The run has succeeded, and a closed standard error does not change that.
    let _ = io::stderr().write_all(text.as_bytes());
    Exit::Done.into()
}

/// Prints the help, the version, or a usage error.
fn print_usage(error: &clap::Error, under_helm: bool, helm_id: Option<u32>) -> Exit {
    // clap returns `--help` and `--version` as errors that belong on standard output.
    if !error.use_stderr() {
        return if error.print().is_ok() { Exit::Done } else { Exit::Failed };
    }

    // A person reads the output, so no program can mistake it for manifests.
    if !under_helm && io::stdout().is_terminal() {
        return if error.print().is_ok() { Exit::Usage } else { Exit::Failed };
    }

    let text = error.to_string();
    let first_paragraph = text.lines().take_while(|line| !line.is_empty()).map(str::trim);
    let why = first_paragraph.collect::<Vec<_>>().join(" ").replacen("error: ", "", 1);

    let reporter =
        Reporter::new(Reporting::from_rejected_arguments(env::args_os()), under_helm, helm_id);
    let failure = reporter.fail_without_stderr(&Report::new(), vec![why.into()]);
    if failure.has_reached_helm || error.print().is_ok() { Exit::Usage } else { Exit::Failed }
}

fn run(context: &Context, report: &mut Report) -> Result<(), RunError> {
    // Under Helm 3, a wrapper script may redirect the report, so `--explain` is allowed there.
    let is_direct = context.parent.helm().is_some_and(|helm| !helm.is_behind_script);
    if context.cli.explain && (is_direct || context.environment.plugin_name.is_some()) {
        return Err(RunError::ExplainUnderHelm);
    }

    let input = input::read(io::stdin().lock())?;
    report.input.bytes = input.len();
    context.reporter.save_progress(report);
    // Helm applies one object of each document, just as `belay` reads one.
    if context.parent.helm().is_none() && !context.parent.embeds_helm() {
        scan::check_ends(&input)?;
    }
    let manifests = render::render(context, &input, report)?;

    report.succeeded = true;
    if context.cli.explain {
        return Ok(());
    }

    context.reporter.save_progress(report);
    output::write(&manifests).map_err(RunError::Output)
}
