//! Writes the manifests to standard output or, on failure, a line that no YAML parser accepts.
//!
//! A script such as `cat | belay | cat` loses the exit code. If a failure left the output empty or
//! truncated, Helm would accept it and delete every object missing from it.

use std::{
    io::{self, Write as _},
    sync::atomic::{AtomicBool, Ordering::SeqCst},
    time::Duration,
};

use crate::helm::timeout::with_timeout;

/// YAML reserves `@`, so no token can start with it.
pub const FAILURE_LINE: &str =
    "@belay failed. This line is not YAML, so that Helm stops. The report of belay says why.\n";

/// At most this many more bytes of the manifests are written after a failure.
const CHUNK_BYTES: usize = 64 << 10;

/// How long to wait for a stalled reader to accept the failure line.
const WRITE_TIMEOUT: Duration = Duration::from_secs(1);

static FAILED: AtomicBool = AtomicBool::new(false);

/// Whether the output so far may end in the middle of a line.
static IN_A_LINE: AtomicBool = AtomicBool::new(false);

/// Writes the manifests, unless another thread reports a failure meanwhile.
pub(crate) fn write(manifests: &[u8]) -> io::Result<()> {
    for chunk in manifests.chunks(CHUNK_BYTES) {
        let mut stdout = io::stdout().lock();
        if FAILED.load(SeqCst) {
            return Err(io::ErrorKind::Interrupted.into());
        }

        IN_A_LINE.store(true, SeqCst);
        stdout.write_all(chunk)?;
        stdout.flush()?;
        IN_A_LINE.store(!chunk.ends_with(b"\n"), SeqCst);
    }
    Ok(())
}

/// Ends the output with [`FAILURE_LINE`]. Later calls do nothing.
pub(crate) fn write_failure() {
    if FAILED.swap(true, SeqCst) {
        return;
    }

    grow_pipe();
    // If no thread can be started, the line is written without a time limit.
    if with_timeout(WRITE_TIMEOUT, write_failure_line).is_err() {
        write_failure_line();
    }
}

fn write_failure_line() {
    let mut stdout = io::stdout().lock();
    let start = if IN_A_LINE.load(SeqCst) { "\n" } else { "" };
    // Ignore errors: a reader that has exited cannot be misled.
    let _ = write!(stdout, "{start}{FAILURE_LINE}").and_then(|()| stdout.flush());
}

/// Enlarges a full pipe, so that a slow reader still gets the line after `belay` exits.
#[cfg(target_os = "linux")]
fn grow_pipe() {
    use rustix::pipe::{fcntl_getpipe_size, fcntl_setpipe_size};
    // The pipe needs room for the chunk that `write` may be blocked on, and then for the line.
    // If the output is not a pipe, or cannot grow, the line is written all the same.
    let _ = fcntl_getpipe_size(io::stdout())
        .and_then(|size| fcntl_setpipe_size(io::stdout(), size + 2 * CHUNK_BYTES));
}

#[cfg(not(target_os = "linux"))]
fn grow_pipe() {}
