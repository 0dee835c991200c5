//! Runs the Helm that started this program once more, to read its help or its version.

use std::{
    io::Read as _,
    path::Path,
    process::{Command, Stdio},
    time::Duration,
};

use super::timeout::with_timeout;

const TIMEOUT: Duration = Duration::from_secs(3);

/// Helm's help for a command takes about 12 KiB.
const MAX_BYTES: u64 = 1 << 20;

/// Returns what Helm prints, or `None` if it does not answer in time.
pub fn ask(helm: &Path, arguments: &[&str]) -> Option<String> {
    let mut command = Command::new(helm);
    command.args(arguments).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null());
    let mut child = command.spawn().ok()?;

    let output = child.stdout.take();
    let answer = with_timeout(TIMEOUT, move || {
        let mut text = String::new();
        output?.take(MAX_BYTES).read_to_string(&mut text).ok()?;
        Some(text)
    });

    if child.kill().is_ok() {
        // The wait only keeps the child from remaining as a zombie, so its result does not matter.
        let _ = child.wait();
    }

    // There is no text if the thread could not start, timed out, or failed to read.
    let Ok(Some(text)) = answer else { return None };
    text
}
