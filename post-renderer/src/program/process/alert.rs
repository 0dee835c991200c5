//! Shows warnings and failures where people look. Helm 4 hides a post-renderer's standard error, and
//! Helm 3 shows it only after a failure.

use std::{
    fs::File,
    io::{self, IsTerminal as _, Write},
    sync::mpsc,
    thread,
    time::Duration,
};

use belay_render_rules::one_line;

use crate::helm::stderr;

/// How long to wait for a reader that has stopped reading.
const WRITE_TIMEOUT: Duration = Duration::from_secs(1);

/// Writes to the standard error of the Helm with this process ID, or else to the terminal. Returns
/// whether the lines reached Helm's standard error.
pub(crate) fn show(helm: Option<u32>, alerts: &[String]) -> bool {
    if alerts.is_empty() || io::stderr().is_terminal() {
        return false;
    }
    let lines: Vec<_> = alerts.iter().map(|it| format!("belay: {}\n", one_line(it))).collect();
    let (done, wait) = mpsc::channel();
    // A thread that blocks ends with the process.
    let _ = thread::Builder::new().spawn(move || {
        let has_arrived = helm
            .and_then(stderr::open)
            .is_some_and(|helm| write(helm.file, &lines).is_ok() && !helm.is_overwritten);
        if !has_arrived {
            let device = if cfg!(windows) { "CONOUT$" } else { "/dev/tty" };
            let _ = File::options().write(true).open(device).and_then(|it| write(it, &lines));
        }
        let _ = done.send(has_arrived);
    });
    wait.recv_timeout(WRITE_TIMEOUT).unwrap_or_default()
}

/// One call for each line, so that other writers to a pipe do not cut into it.
fn write(mut to: impl Write, lines: &[String]) -> io::Result<()> {
    lines.iter().try_for_each(|line| to.write_all(line.as_bytes()))
}
