//! Runs the Helm that started this program once more, and reads what it prints.

use std::{
    io::Read as _,
    path::Path,
    process::{Child, Command, Stdio},
    sync::{Mutex, PoisonError},
    time::Duration,
};

use super::timeout::with_timeout;

/// The time for Helm's help or its version.
const TIMEOUT: Duration = Duration::from_secs(3);

/// A dry run prints the whole chart, and Helm stores that in 1 MiB once it is compressed.
const MAX_BYTES: u64 = 64 << 20;

/// The Helm that is being asked. The watchdog ends the process from another thread, and must not
/// leave that Helm behind.
static RUNNING: Mutex<Option<Child>> = Mutex::new(None);

/// Returns what Helm prints, or `None` if it does not answer in time.
pub fn ask(helm: &Path, arguments: &[&str]) -> Option<String> {
    output_of(Command::new(helm).args(arguments), TIMEOUT)
}

/// Like [`ask`], for a command that takes longer. Helm's standard error is dropped, because it may
/// quote secret values.
pub(super) fn output_of(command: &mut Command, timeout: Duration) -> Option<String> {
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null());
    let mut running = RUNNING.lock().unwrap_or_else(PoisonError::into_inner);
    let output = running.insert(command.spawn().ok()?).stdout.take();
    drop(running);

    let answer = with_timeout(timeout, move || {
        let mut text = String::new();
        output?.take(MAX_BYTES).read_to_string(&mut text).ok()?;
        Some(text)
    });
    stop();

    // There is no text if the thread could not start, timed out, or failed to read.
    let Ok(Some(text)) = answer else { return None };
    text
}

/// Ends the Helm that is being asked, if there is one.
pub(crate) fn stop() {
    let running = RUNNING.lock().unwrap_or_else(PoisonError::into_inner).take();
    if let Some(mut child) = running
        && child.kill().is_ok()
    {
        // The wait only keeps the child from remaining as a zombie, so its result does not matter.
        let _ = child.wait();
    }
}
