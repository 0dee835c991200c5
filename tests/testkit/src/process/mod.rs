//! Processes that never outlive the test that started them.
//!
//! A [`Run`] is one folder and one process group. The group's leader is the supervisor, a small
//! shell that reads from a pipe that only the owner holds open. However the owner ends (return,
//! panic, `exit`, SIGKILL), the pipe closes. The supervisor then kills the registered processes,
//! keeps the logs, and removes the folder. If the supervisor is killed too, the next run finds the
//! unlocked folder and does the same: see [`stale`].

mod ports;
mod stale;
mod supervisor;

use std::{
    fs::{self, File},
    io::Write as _,
    os::unix::process::CommandExt as _,
    path::{Path, PathBuf},
    process::{Child, Command, ExitStatus, Stdio},
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

use belay_components::Cache;

use crate::{TestbedError, wait};
pub use ports::{free_port, require_port};
use supervisor::Supervisor;

/// The environment variable that identifies a run's processes during cleanup.
pub(crate) const RUN_VARIABLE: &str = "BELAY_TESTBED_RUN";

/// A folder with data and logs of one test bed, and the processes that use it.
#[derive(Debug)]
pub struct Run {
    folder: PathBuf,
    logs: PathBuf,
    supervisor: Supervisor,
    // Never read. Releasing the lock tells the next run that the owner is gone.
    _owner: File,
}

/// One started component. Dropping it stops it.
#[derive(Debug)]
pub struct Process {
    name: String,
    /// Kept so that the process can be started again.
    command: Mutex<Command>,
    child: Mutex<Child>,
    log: PathBuf,
    supervisor: Supervisor,
}

impl Run {
    /// Creates a run in `cache`, after cleaning up after killed runs.
    pub fn start(cache: &Cache, name: &str) -> Result<Self, TestbedError> {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let runs = cache.runs();
        fs::create_dir_all(&runs).map_err(TestbedError::file("create", &runs))?;
        let kept_logs = cache.root().join("logs");
        stale::clear(&runs, &kept_logs);

        let id = format!("{name}-{}-{}", std::process::id(), NEXT.fetch_add(1, Ordering::Relaxed));
        let folder = runs.join(&id);
        let logs = folder.join("logs");
        let owner = stale::claim(&folder)?;
        fs::create_dir_all(&logs).map_err(TestbedError::file("create", &logs))?;
        let supervisor = Supervisor::start(&folder, &kept_logs.join(&id))?;
        Ok(Self { folder, logs, supervisor, _owner: owner })
    }

    /// The run's folder, which is removed soon after the run ends.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// Where the logs are while the run lives.
    pub fn logs(&self) -> &Path {
        &self.logs
    }

    /// The process id of the supervisor: for tests that kill it too.
    pub fn supervisor_id(&self) -> u32 {
        self.supervisor.id()
    }

    /// Starts a program in the run's process group with both outputs in one log file.
    pub fn spawn(&self, name: &str, mut command: Command) -> Result<Process, TestbedError> {
        let log = self.logs.join(format!("{name}.log"));
        let output = File::options()
            .create(true)
            .append(true)
            .open(&log)
            .map_err(TestbedError::file("create", &log))?;
        let copy = output.try_clone().map_err(TestbedError::file("open", &log))?;

        command
            .env(RUN_VARIABLE, &self.folder)
            .stdin(Stdio::null())
            .stdout(output)
            .stderr(copy)
            .process_group(self.supervisor.group());
        let child = self.spawn_child(name, &mut command)?;

        Ok(Process {
            name: name.to_owned(),
            command: Mutex::new(command),
            child: Mutex::new(child),
            log,
            supervisor: self.supervisor.clone(),
        })
    }

    /// Starts a process that was killed again, with the same arguments and the same log.
    pub(crate) fn spawn_again(&self, process: &Process) -> Result<(), TestbedError> {
        let mut command = process.command.lock().unwrap_or_else(PoisonError::into_inner);
        *process.child() = self.spawn_child(&process.name, &mut command)?;
        Ok(())
    }

    fn spawn_child(&self, name: &str, command: &mut Command) -> Result<Child, TestbedError> {
        let program = PathBuf::from(command.get_program());
        let child = command.spawn().map_err(|source| TestbedError::Start {
            name: name.to_owned(),
            program,
            source,
        })?;

        self.supervisor.add(child.id());
        stale::record(&self.folder, child.id());
        Ok(child)
    }
}

impl Process {
    pub fn name(&self) -> &str {
        &self.name
    }

    pub fn id(&self) -> u32 {
        self.child().id()
    }

    pub fn log(&self) -> &Path {
        &self.log
    }

    /// Polls `check` until it succeeds. Fails immediately if the process exits.
    pub async fn ready<F>(
        &self,
        within: Duration,
        mut check: impl FnMut() -> F,
    ) -> Result<(), TestbedError>
    where
        F: Future<Output = Result<(), String>>,
    {
        let mut attempts = wait::Attempts::within(within);
        loop {
            let last = match check().await {
                Ok(()) => return Ok(()),
                Err(last) => last,
            };
            if let Some(status) = self.ended() {
                return Err(TestbedError::Died {
                    name: self.name.clone(),
                    status: status.to_string(),
                    tail: self.log_tail(),
                    log: self.log.clone(),
                });
            }
            if !attempts.another().await {
                let name = self.name.clone();
                return Err(TestbedError::NotReady { name, within, last, log: self.log.clone() });
            }
        }
    }

    /// Its exit status, if it has ended.
    pub fn ended(&self) -> Option<ExitStatus> {
        self.child().try_wait().ok().flatten()
    }

    /// Kills it (SIGKILL) and waits for its end.
    pub fn kill(&self) {
        let mut child = self.child();
        // An error means that it has ended already.
        let _ = child.kill();
        let _ = child.wait();
        self.supervisor.remove(child.id());
    }

    fn child(&self) -> std::sync::MutexGuard<'_, Child> {
        self.child.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn log_tail(&self) -> String {
        let text = fs::read(&self.log).unwrap_or_default();
        let text = String::from_utf8_lossy(&text);
        let lines: Vec<_> = text.lines().collect();
        lines[lines.len().saturating_sub(12)..].join("\n")
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Writes a file of the run, readable by its owner alone.
pub(crate) fn write_private(path: &Path, text: &str) -> Result<(), TestbedError> {
    use std::os::unix::fs::OpenOptionsExt as _;
    File::options()
        .create(true)
        .truncate(true)
        .write(true)
        .mode(0o600)
        .open(path)
        .and_then(|mut file| file.write_all(text.as_bytes()))
        .map_err(TestbedError::file("write", path))
}
