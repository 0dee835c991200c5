//! Standard output: the manifests, or a line that no YAML parser accepts.
//!
//! A script such as `cat | belay | cat` loses the exit code. If a failure left the output empty or cut
//! short, Helm would take it for the chart and delete every object that it lacks.

use std::{
    io::{self, Write as _},
    sync::{
        atomic::{AtomicBool, Ordering::SeqCst},
        mpsc,
    },
    thread,
    time::Duration,
};

/// YAML reserves `@`, so no token can start with it.
pub const FAILURE_LINE: &str =
    "@belay failed. This line is not YAML, so that Helm stops. The report of belay says why.\n";

/// The most bytes that are still written after a failure.
const CHUNK: usize = 64 << 10;

/// How long a failure waits for a reader that has stopped reading.
const WRITE_TIMEOUT: Duration = Duration::from_secs(1);

static FAILED: AtomicBool = AtomicBool::new(false);
static IN_A_LINE: AtomicBool = AtomicBool::new(false);

/// Writes the manifests, unless another thread reports a failure meanwhile.
pub(super) fn write(manifests: &[u8]) -> io::Result<()> {
    manifests.chunks(CHUNK).try_for_each(|chunk| {
        let mut stdout = io::stdout().lock();
        if FAILED.load(SeqCst) {
            return Err(io::ErrorKind::Interrupted.into());
        }
        IN_A_LINE.store(true, SeqCst);
        stdout.write_all(chunk).and_then(|()| stdout.flush())?;
        IN_A_LINE.store(!chunk.ends_with(b"\n"), SeqCst);
        Ok(())
    })
}

/// Ends the output with [`FAILURE_LINE`], once.
pub(super) fn write_failure() {
    fn write_line() {
        let mut stdout = io::stdout().lock();
        let start = if IN_A_LINE.load(SeqCst) { "\n" } else { "" };
        // A reader that is gone cannot be misled.
        let _ = write!(stdout, "{start}{FAILURE_LINE}").and_then(|()| stdout.flush());
    }
    if FAILED.swap(true, SeqCst) {
        return;
    }
    grow_pipe();
    let (done, wait) = mpsc::channel::<()>();
    let writer = thread::Builder::new().spawn(move || {
        write_line();
        drop(done);
    });
    match writer {
        Ok(_) => drop(wait.recv_timeout(WRITE_TIMEOUT)),
        Err(_) => write_line(),
    }
}

/// Makes room in a full pipe, so that a slow reader still finds the line after `belay` has exited.
#[cfg(target_os = "linux")]
fn grow_pipe() {
    use rustix::pipe::{fcntl_getpipe_size, fcntl_setpipe_size};
    let _ = fcntl_getpipe_size(io::stdout())
        .and_then(|size| fcntl_setpipe_size(io::stdout(), size + 2 * CHUNK));
}

#[cfg(not(target_os = "linux"))]
fn grow_pipe() {}
