//! The process's standard streams, terminal, environment and clock, in a form that tests can
//! replace.

use std::{
    fmt,
    io::{self, BufRead, BufReader, IsTerminal as _, Read as _, Write},
    sync::{Arc, Mutex, PoisonError},
};

pub use belay_connect::Environment;
use jiff::Timestamp;

use crate::print::{Line, Style};

/// Which standard streams are terminals, and the terminal's size.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Terminal {
    pub stdin_is_tty: bool,
    pub stdout_is_tty: bool,
    pub stderr_is_tty: bool,
    /// The number of columns, or `None` without a terminal.
    pub width: Option<u16>,
    /// The number of rows.
    pub height: Option<u16>,
}

#[derive(Debug, Clone, Copy)]
pub struct ScreenSize {
    pub columns: usize,
    pub rows: usize,
}

/// The size that is assumed if the terminal does not report one.
const DEFAULT_SIZE: ScreenSize = ScreenSize { columns: 80, rows: 24 };

/// The streams, terminal, environment and clock through which the plugin does all its input and
/// output.
pub struct Console {
    stdin: Box<dyn BufRead + Send>,
    stdout: Box<dyn Write + Send>,
    stderr: Box<dyn Write + Send>,
    pub terminal: Terminal,
    /// The environment variables at startup.
    pub environment: Environment,
    /// Replaces the system clock in tests.
    fixed_time: Option<Timestamp>,
    /// The style of standard output.
    pub style: Style,
    /// The style of standard error.
    pub error_style: Style,
}

impl fmt::Debug for Console {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Console").field("terminal", &self.terminal).finish_non_exhaustive()
    }
}

/// The output of a run, for tests and the dashboard.
#[derive(Debug, Clone, Default)]
pub struct Captured {
    pub stdout: Stream,
    pub stderr: Stream,
}

/// A shared output buffer.
#[derive(Debug, Clone, Default)]
pub struct Stream(Arc<Mutex<Vec<u8>>>);

impl Stream {
    /// Returns everything written so far.
    pub fn text(&self) -> String {
        let bytes = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        String::from_utf8_lossy(&bytes).into_owned()
    }
}

impl Write for Stream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Console {
    /// Uses the process's own streams, environment and clock.
    pub fn from_process() -> Self {
        let size = terminal_size::terminal_size();
        let terminal = Terminal {
            stdin_is_tty: io::stdin().is_terminal(),
            stdout_is_tty: io::stdout().is_terminal(),
            stderr_is_tty: io::stderr().is_terminal(),
            width: size.map(|(width, _)| width.0),
            height: size.map(|(_, height)| height.0),
        };
        let environment = std::env::vars_os()
            .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
            .collect();

        Self {
            stdin: Box::new(BufReader::new(io::stdin())),
            stdout: Box::new(io::BufWriter::new(io::stdout())),
            stderr: Box::new(io::stderr()),
            terminal,
            environment,
            fixed_time: None,
            style: Style::default(),
            error_style: Style::default(),
        }
    }

    /// Uses in-memory streams and a fixed clock, for tests and the dashboard.
    pub fn captured(
        now: Timestamp,
        terminal: Terminal,
        environment: Environment,
        stdin: &str,
    ) -> (Self, Captured) {
        let captured = Captured::default();
        let console = Self {
            stdin: Box::new(io::Cursor::new(stdin.to_owned())),
            stdout: Box::new(captured.stdout.clone()),
            stderr: Box::new(captured.stderr.clone()),
            terminal,
            environment,
            fixed_time: Some(now),
            style: Style::default(),
            error_style: Style::default(),
        };
        (console, captured)
    }

    pub fn now(&self) -> Timestamp {
        self.fixed_time.unwrap_or_else(Timestamp::now)
    }

    /// Returns the terminal's size now, which may have changed since the start.
    pub fn current_size(&self) -> ScreenSize {
        // Captured output has a fixed clock, and must not depend on the real terminal either.
        let is_captured = self.fixed_time.is_some();
        if !is_captured && let Some((width, height)) = terminal_size::terminal_size() {
            return ScreenSize { columns: width.0.into(), rows: height.0.into() };
        }

        ScreenSize {
            columns: self.terminal.width.map_or(DEFAULT_SIZE.columns, usize::from),
            rows: self.terminal.height.map_or(DEFAULT_SIZE.rows, usize::from),
        }
    }

    /// Returns the terminal's width, if standard output goes to a terminal.
    pub fn columns(&self) -> Option<usize> {
        if self.terminal.stdout_is_tty { self.terminal.width.map(usize::from) } else { None }
    }

    /// Returns an environment variable, unless it is unset or empty.
    pub fn variable(&self, name: &str) -> Option<&str> {
        self.environment.get(name).map(String::as_str).filter(|value| !value.is_empty())
    }

    /// Prints a line of the result on standard output.
    pub fn print_line(&mut self, line: impl Into<Line>) -> io::Result<()> {
        let text = self.render(&line.into(), self.style, self.terminal.stdout_is_tty);
        writeln!(self.stdout, "{text}")
    }

    pub fn print_lines(
        &mut self,
        lines: impl IntoIterator<Item = impl Into<Line>>,
    ) -> io::Result<()> {
        lines.into_iter().try_for_each(|line| self.print_line(line))
    }

    /// Prints a warning, hint or note on standard error.
    pub fn print_note(&mut self, line: impl Into<Line>) -> io::Result<()> {
        self.stdout.flush()?;
        let text = self.render(
            &line.into().with_hanging_indent(2),
            self.error_style,
            self.terminal.stderr_is_tty,
        );
        writeln!(self.stderr, "{text}")
    }

    pub fn print_notes(
        &mut self,
        lines: impl IntoIterator<Item = impl Into<Line>>,
    ) -> io::Result<()> {
        lines.into_iter().try_for_each(|line| self.print_note(line))
    }

    /// Replaces the last line of a terminal's standard error. Logs and pipes get nothing.
    pub fn show_progress(&mut self, text: &str) {
        if self.terminal.stderr_is_tty {
            // The work goes on even if its progress cannot be shown.
            write!(self.stderr, "\r\x1b[K{text}").and_then(|()| self.stderr.flush()).ok();
        }
    }

    /// Renders a line. It wraps only on a terminal, so that logs and pipes get whole lines.
    fn render(&self, line: &Line, style: Style, is_terminal: bool) -> String {
        match self.terminal.width {
            Some(columns) if is_terminal => {
                let lines = line.wrapped(style, columns.into());
                lines.iter().map(|line| line.render(style)).collect::<Vec<_>>().join("\n")
            }
            _ => line.render(style),
        }
    }

    /// Prompts on standard error and reads a line from standard input. Returns `None` at end of
    /// input. The caller must check that both are terminals.
    pub fn ask(&mut self, question: impl Into<Line>) -> io::Result<Option<String>> {
        self.stdout.flush()?;
        let text = question.into().render(self.error_style);
        write!(self.stderr, "{text}")?;
        self.stderr.flush()?;

        let mut answer = String::new();
        if self.stdin.read_line(&mut answer)? == 0 {
            return Ok(None);
        }
        Ok(Some(answer.trim_end_matches(['\r', '\n']).to_owned()))
    }

    /// Reads all of standard input, and fails if it exceeds `limit` bytes.
    pub fn read_stdin(&mut self, limit: u64) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        // Reading one byte more than the limit shows whether the input is too long.
        self.stdin.by_ref().take(limit + 1).read_to_end(&mut bytes)?;
        if u64::try_from(bytes.len()).is_ok_and(|length| length > limit) {
            return Err(io::Error::other(format!("it is longer than {limit} bytes")));
        }
        Ok(bytes)
    }

    /// Writes text to standard output without sanitizing or colouring it.
    pub fn write_raw(&mut self, text: &str) -> io::Result<()> {
        self.stdout.write_all(text.as_bytes())
    }

    pub fn flush(&mut self) -> io::Result<()> {
        self.stdout.flush()?;
        self.stderr.flush()
    }
}
