//! Reads a process on macOS and Windows.

use std::{env, ffi::OsString, io};

use sysinfo::{Pid, ProcessRefreshKind, ProcessesToUpdate, System, UpdateKind::Always};

use super::Process;

pub(super) fn read_process(id: u32) -> io::Result<Process> {
    let pid = Pid::from_u32(id);
    let mut system = System::new()
        .map_err(|error| io::Error::other(format!("processes could not be read: {error}")))?;
    let wanted = ProcessRefreshKind::nothing().with_exe(Always).with_cmd(Always).with_cwd(Always);
    let remove_dead = false;
    system.refresh_processes_specifics(ProcessesToUpdate::Some(&[pid]), remove_dead, wanted);
    let process = system
        .process(pid)
        .ok_or_else(|| io::Error::other(format!("process {id} could not be read")))?;

    let is_exact = !cfg!(target_os = "macos") || !ends_in_a_variable(process.cmd());
    Ok(Process {
        parent: process.parent().map(Pid::as_u32),
        executable: process.exe().map(Into::into),
        arguments: if is_exact { process.cmd().to_vec() } else { Vec::new() },
        folder: process.cwd().map(Into::into),
    })
}

/// Whether the last argument is really an environment variable. On macOS, `sysinfo` skips empty
/// arguments and then reads variables to make up the count, which would give flags the wrong
/// values. This process inherited that environment, so it can recognize them.
pub(super) fn ends_in_a_variable(arguments: &[OsString]) -> bool {
    let Some(last) = arguments.last().and_then(|last| last.to_str()) else { return false };
    let Some((name, value)) = last.split_once('=') else { return false };
    env::var_os(name).is_some_and(|inherited| inherited == value)
}
