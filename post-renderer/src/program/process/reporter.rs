//! Reports the outcome in the report file, on this process's standard error, and on Helm's.

use std::{
    env,
    io::{self, Write as _},
    panic,
    path::PathBuf,
    sync::{Arc, Mutex, PoisonError},
};

use belay_render_rules::{message::Message, one_line};

use crate::{
    program::{
        cli::{Format, Reporting},
        process::{alert, output},
    },
    report::{Failure, Report, file},
};

/// Tells the user how the run ended. Clones share the progress, so any thread can report a failure.
#[derive(Debug, Clone)]
pub(crate) struct Reporter {
    log_file: Option<PathBuf>,
    format: Format,
    /// False only for `--explain` outside Helm, where nothing treats the output as manifests.
    writes_manifests: bool,
    quiet: bool,
    /// The process ID of the Helm that started this program, if it is known.
    helm_id: Option<u32>,
    progress: Arc<Mutex<Report>>,
}

/// A failure that has been reported everywhere but on this process's standard error.
pub(crate) struct ReportedFailure {
    error: Failure,
    /// Whether the error is on Helm's standard error.
    pub(crate) has_reached_helm: bool,
}

impl Reporter {
    pub(crate) fn new(options: Reporting, under_helm: bool, helm_id: Option<u32>) -> Self {
        let given = options.log_file.filter(|path| !path.as_os_str().is_empty());
        Self {
            log_file: given
                .or_else(|| file::default_path(|name| env::var_os(name).map(Into::into))),
            format: options.format,
            writes_manifests: under_helm || !options.explain,
            quiet: options.quiet,
            helm_id,
            progress: Arc::default(),
        }
    }

    /// Saves the report so far, in case the run is aborted while it waits.
    pub(crate) fn save_progress(&self, report: &Report) {
        self.progress.lock().unwrap_or_else(PoisonError::into_inner).clone_from(report);
    }

    pub(crate) fn progress(&self) -> Report {
        self.progress.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Reports a panic like any other failure. Only the exit code differs.
    pub(crate) fn catch_panics(&self) {
        let reporter = self.clone();
        let default_hook = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            default_hook(info);
            let location = info.location().map(|line| format!(" at {line}")).unwrap_or_default();
            let why = format!("an internal error{location}; please report it as a bug");
            reporter.fail(reporter.progress(), vec![why.into()]);
        }));
    }

    /// Writes the report file, and returns the text to print.
    pub(crate) fn succeed(&self, report: &Report) -> String {
        let text = self.format(report);
        self.save(&text);
        self.alert(&report.problems.lines());
        if report.is_brief { report.to_summary() } else { text }
    }

    /// Reports a failure on all outputs. The error comes last, because Helm 3 shows the end most
    /// visibly.
    pub(crate) fn fail(&self, report: Report, messages: Vec<Message>) {
        let ReportedFailure { error, has_reached_helm } =
            self.fail_without_stderr(&report, messages);
        let lines = format!("belay: {}\n", error.lines().join("\nbelay: "));
        let text = match self.format {
            // Helm 3 prints our standard error too, and would repeat the error.
            Format::Text if has_reached_helm => report.into_settings_text(),
            Format::Text if report.is_brief => lines,
            Format::Text => Report { succeeded: false, ..report }.to_text() + &lines,
            Format::Json => Report { succeeded: false, error: Some(error), ..report }.to_json(),
        };
        // There is nowhere left to report that this failed.
        let _ = io::stderr().write_all(text.as_bytes());
    }

    /// Reports a failure everywhere but on this process's standard error.
    pub(crate) fn fail_without_stderr(
        &self,
        report: &Report,
        messages: Vec<Message>,
    ) -> ReportedFailure {
        if self.writes_manifests {
            output::write_failure();
        }

        let mut error = Failure { messages, place_of_report: None };
        let failed = Report { succeeded: false, error: Some(error.clone()), ..report.clone() };
        // The path has a line of its own, because the line before it may end with a command.
        error.place_of_report = Some(match self.save(&self.format(&failed)) {
            Some(path) => format!("report: {}", one_line(&path.to_string_lossy())),
            None => "no report could be kept".to_owned(),
        });

        let has_reached_helm = self.alert(&error.lines());
        ReportedFailure { error, has_reached_helm }
    }

    /// Writes the report file, and returns its path if that worked.
    fn save(&self, text: &str) -> Option<&PathBuf> {
        let path = self.log_file.as_ref()?;
        file::write(path, text).ok()?;
        Some(path)
    }

    fn format(&self, report: &Report) -> String {
        match self.format {
            Format::Text => report.to_text(),
            Format::Json => report.to_json(),
        }
    }

    /// Shows the lines where people look. Returns whether they reached Helm's standard error.
    fn alert(&self, lines: &[String]) -> bool {
        !self.quiet && alert::show(self.helm_id, lines)
    }
}

#[cfg(test)]
mod tests {
    use std::{fs, process::Command};

    use super::*;

    /// No input makes `belay` panic, so this test starts itself as a child process and panics
    /// there.
    #[test]
    fn a_panic_ends_the_output_with_the_failure_line() {
        const LOG_FILE: &str = "PANIC_TEST_LOG_FILE";
        if let Some(log_file) = env::var_os(LOG_FILE) {
            let log_file = Some(log_file.into());
            let options = Reporting { log_file, format: Format::Text, explain: false, quiet: true };
            Reporter::new(options, false, None).catch_panics();
            output::write(b"kind: Cut").unwrap();
            panic!("on purpose");
        }

        let log_file = tempfile::NamedTempFile::new().unwrap();
        let mut child = Command::new(env::current_exe().unwrap());
        let result = child.arg("a_panic_ends_the_output").env(LOG_FILE, log_file.path()).output();
        let stdout = String::from_utf8(result.unwrap().stdout).unwrap();
        assert!(stdout.contains(&format!("kind: Cut\n{}", output::FAILURE_LINE)), "{stdout}");
        assert!(fs::read_to_string(log_file).unwrap().starts_with("error: an internal error at "));
    }
}
