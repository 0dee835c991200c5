//! Reports the outcome in the report file, on this process's standard error, and on Helm's.

use std::{
    env,
    io::{self, Write as _},
    panic,
    path::PathBuf,
    sync::{Arc, Mutex, PoisonError},
};

use belay_render_rules::{Applier, one_line};

use crate::{
    program::{
        cli::{Format, Reporting},
        process::{alert, output},
    },
    report::{Level, Report, file},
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
    /// The lines of the error, followed by the path of the report.
    error: String,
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
            reporter.fail(reporter.progress(), &[why]);
        }));
    }

    /// Writes the report file, and returns the text to print.
    pub(crate) fn succeed(&self, report: &Report) -> String {
        let text = self.format(report);
        self.save(&text);
        self.alert(&report.shown_problems().lines());
        match report.applier {
            Applier::Helm => text,
            Applier::Kubectl => report.to_summary(),
        }
    }

    /// Reports a failure on all outputs. The error comes last, because Helm 3 shows the end most
    /// visibly.
    pub(crate) fn fail(&self, report: Report, reasons: &[String]) {
        let ReportedFailure { error, has_reached_helm } =
            self.fail_without_stderr(&report, reasons);
        let lines = format!("belay: {}\n", mark_errors(&error).join("\nbelay: "));
        let text = match self.format {
            // Helm 3 prints our standard error too, and would repeat the error.
            Format::Text if has_reached_helm => report.into_settings_text(),
            Format::Text if report.applier == Applier::Kubectl => lines,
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
        reasons: &[String],
    ) -> ReportedFailure {
        if self.writes_manifests {
            output::write_failure();
        }

        let why = reasons.iter().map(|reason| one_line(reason)).collect::<Vec<_>>().join("\n");
        let failed = Report { succeeded: false, error: Some(why.clone()), ..report.clone() };
        let error = match self.save(&self.format(&failed)) {
            Some(path) => why + &format!("; report: {}", one_line(&path.to_string_lossy())),
            None => why + "; no report could be kept",
        };
        let has_reached_helm = self.alert(&mark_errors(&error));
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

fn mark_errors(error: &str) -> Vec<String> {
    error.lines().map(|line| Level::Error.mark(line)).collect()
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
