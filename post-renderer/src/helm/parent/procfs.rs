//! Reads a process from Linux's `/proc`. `sysinfo` would drop empty arguments, as in `helm -n ""`.

use std::{ffi::OsStr, fs, io, os::unix::ffi::OsStrExt as _};

use super::Process;

pub(super) fn read_process(id: u32) -> io::Result<Process> {
    let read = |file| {
        fs::read(format!("/proc/{id}/{file}")).map_err(|cause| {
            io::Error::other(format!("/proc/{id}/{file} could not be read: {cause}"))
        })
    };
    let link = |name| fs::read_link(format!("/proc/{id}/{name}")).ok();
    let stat = read("stat")?;
    let cmdline = read("cmdline")?;

    let arguments = cmdline.split_inclusive(|byte| *byte == 0);
    Ok(Process {
        parent: parse_parent_id(&String::from_utf8_lossy(&stat)),
        // Linux appends this suffix if the file was replaced while the process runs.
        executable: link("exe")
            .map(|path| without_suffix(path.as_os_str().as_bytes(), b" (deleted)").into()),
        arguments: arguments.map(|argument| without_suffix(argument, b"\0").into()).collect(),
        folder: link("cwd"),
    })
}

/// Parses `stat`, which has the form `PID (NAME) STATE PARENT …`. The name may contain spaces and
/// parentheses.
fn parse_parent_id(stat: &str) -> Option<u32> {
    let (_, after_name) = stat.rsplit_once(") ")?;
    after_name.split(' ').nth(1)?.parse().ok()
}

fn without_suffix<'b>(bytes: &'b [u8], suffix: &[u8]) -> &'b OsStr {
    OsStr::from_bytes(bytes.strip_suffix(suffix).unwrap_or(bytes))
}
