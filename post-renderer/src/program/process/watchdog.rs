//! Aborts the run on a signal, at the timeout, or when the parent exits. Helm waits for a
//! post-renderer indefinitely, and leaves it running if Helm itself is killed.

use std::{
    ffi::c_int,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
        mpsc,
    },
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use signal_hook::{consts::signal, low_level};

use crate::{
    helm::{ask, parent},
    program::process::{exit::Exit, reporter::Reporter},
    report::Report,
};

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// These end the run with [`Exit::Failed`].
const STOP_SIGNALS: [c_int; 2] = [signal::SIGINT, signal::SIGTERM];

/// These kill the process as usual, after the failure is reported.
#[cfg(unix)]
const FATAL_SIGNALS: &[c_int] = &[
    signal::SIGHUP,
    signal::SIGQUIT,
    signal::SIGUSR1,
    signal::SIGUSR2,
    signal::SIGALRM,
    signal::SIGXCPU,
];
#[cfg(not(unix))]
const FATAL_SIGNALS: &[c_int] = &[];

/// The number of the last signal that arrived, or 0 if none has.
#[derive(Debug, Default)]
pub(crate) struct Signals(Arc<AtomicUsize>);

impl Signals {
    pub(crate) fn catch() -> Self {
        let signals = Self::default();
        for &signal in FATAL_SIGNALS.iter().chain(&STOP_SIGNALS) {
            let number = usize::try_from(signal).unwrap_or_default();
            // If registration fails, the signal still terminates the process.
            let _ = signal_hook::flag::register_usize(signal, Arc::clone(&signals.0), number);
        }
        signals
    }

    fn last(&self) -> Option<c_int> {
        self.0.load(Ordering::Relaxed).try_into().ok().filter(|&signal| signal != 0)
    }
}

/// A thread that can exit the process, since the main thread may block forever on a read or write.
#[derive(Debug)]
pub(crate) struct Watchdog {
    /// Dropping this tells the thread to stop.
    running: mpsc::Sender<()>,
    thread: JoinHandle<()>,
}

impl Watchdog {
    pub(crate) fn start(
        timeout: Duration,
        parent_id: Option<u32>,
        signals: Signals,
        reporter: Reporter,
    ) -> Self {
        let start = Instant::now();
        let (running, stopped) = mpsc::channel();
        let thread = thread::spawn(move || {
            while stopped.recv_timeout(POLL_INTERVAL) == Err(mpsc::RecvTimeoutError::Timeout) {
                let signal = signals.last();
                let why = if let Some(signal) = signal {
                    format!("ended by {}", low_level::signal_name(signal).unwrap_or("a signal"))
                } else if parent::id() != parent_id {
                    "ended, since the process that started it is gone".to_owned()
                } else if start.elapsed() >= timeout {
                    let waiting = waiting_for(reporter.progress());
                    format!("not done within {timeout:?}{waiting}; allow more with --timeout")
                } else {
                    continue;
                };
                abort(&reporter, &why, signal);
            }
        });
        Self { running, thread }
    }

    /// Stops the thread. If that is already ending the process, this never returns, so that only
    /// one thread reports the outcome.
    pub(crate) fn stop(self) {
        drop(self.running);
        // If the thread has panicked, the panic hook has reported that.
        let _ = self.thread.join();
    }
}

/// Says what the run was waiting for, as the rest of the message about the timeout.
fn waiting_for(progress: Report) -> String {
    match progress {
        // `succeeded` is set just before the manifests are written to standard output.
        Report { succeeded: true, .. } => ": standard output is not read to its end".to_owned(),
        Report { server: Some(server), .. } => format!(": {} has not answered", server.value),
        Report { input, .. } if input.bytes == 0 => ": standard input has not ended".to_owned(),
        _ => String::new(),
    }
}

#[expect(clippy::exit, reason = "the other thread may be blocked in a read or a write for ever")]
fn abort(reporter: &Reporter, why: &str, signal: Option<c_int>) -> ! {
    ask::stop();

    let progress = reporter.progress();
    // A run that has got as far as `succeeded` was writing its output.
    let written =
        if progress.succeeded { "the output is incomplete" } else { "nothing was written" };
    reporter.fail(progress, vec![format!("{why}; {written}").into()]);

    if let Some(signal) = signal.filter(|signal| FATAL_SIGNALS.contains(signal)) {
        // This ends the process. If it cannot, the exit below does.
        let _ = low_level::emulate_default_handler(signal);
    }
    std::process::exit(Exit::Failed.code().into())
}
