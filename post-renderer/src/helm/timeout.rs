//! Limits the wait for a call that may block on a pipe to or from Helm.

use std::{io, sync::mpsc, thread, time::Duration};

/// Runs `work` on a thread, and returns its result or `None` after `timeout`. A thread that is
/// still blocked then ends with the process.
///
/// # Errors
///
/// Fails if the thread cannot be started.
pub(crate) fn with_timeout<T: Send + 'static>(
    timeout: Duration,
    work: impl FnOnce() -> T + Send + 'static,
) -> io::Result<Option<T>> {
    let (sender, receiver) = mpsc::channel();
    thread::Builder::new().spawn(move || sender.send(work()))?;
    Ok(receiver.recv_timeout(timeout).ok())
}
