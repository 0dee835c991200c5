//! Shows warnings and failures where people look. Helm 4 hides a post-renderer's standard error,
//! and Helm 3 shows it only after a failure.

use std::{
    fs::File,
    io::{self, IsTerminal as _, Write},
    time::Duration,
};

use belay_render_rules::one_line;

use crate::helm::{stderr, timeout::with_timeout};

/// How long to wait for a reader that has stopped reading.
const WRITE_TIMEOUT: Duration = Duration::from_secs(1);

/// Writes to the standard error of the Helm with this process ID, or else to the terminal. Returns
/// whether the lines reached Helm's standard error.
pub(crate) fn show(helm: Option<u32>, alerts: &[String]) -> bool {
    // A terminal on our own standard error shows the report, which has these lines already.
    if alerts.is_empty() || io::stderr().is_terminal() {
        return false;
    }

    let lines: Vec<_> =
        alerts.iter().map(|alert| format!("belay: {}\n", one_line(alert))).collect();
    let has_arrived = with_timeout(WRITE_TIMEOUT, move || {
        // If Helm's standard error is a file, Helm's next output may overwrite these lines. They
        // then count as lost.
        let has_arrived = helm
            .and_then(stderr::open)
            .is_some_and(|helm| write(helm.file, &lines).is_ok() && !helm.is_overwritten);
        if !has_arrived {
            let device = if cfg!(windows) { "CONOUT$" } else { "/dev/tty" };
            let terminal = File::options().write(true).open(device);
            // Without a terminal, the report is the only place left, and it has these lines.
            let _ = terminal.and_then(|terminal| write(terminal, &lines));
        }
        has_arrived
    });
    matches!(has_arrived, Ok(Some(true)))
}

/// Writes each line with one call, so that other writers to the same pipe do not cut into it.
fn write(mut stream: impl Write, lines: &[String]) -> io::Result<()> {
    lines.iter().try_for_each(|line| stream.write_all(line.as_bytes()))
}
