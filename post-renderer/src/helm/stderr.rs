//! Opens Helm's standard error, which a post-renderer does not inherit.

use std::fs::File;

/// Helm's standard error, opened for writing.
#[derive(Debug)]
pub struct Stderr {
    pub file: File,
    /// Whether Helm's next output may overwrite ours. That happens in a file that Helm has not
    /// opened for appending, if its position cannot be shared.
    pub is_overwritten: bool,
}

/// Opens the standard error of the process `helm`. This may block, if that is a named pipe that
/// nobody reads.
#[cfg(target_os = "linux")]
pub fn open(helm: u32) -> Option<Stderr> {
    use std::{fs, os::unix::fs::OpenOptionsExt as _};

    use rustix::fs::OFlags;

    // Standard error is descriptor 2. Its `fdinfo` has the flags that it was opened with, in octal.
    let fdinfo = fs::read_to_string(format!("/proc/{helm}/fdinfo/2")).ok()?;
    let flags = fdinfo.lines().find_map(|line| line.strip_prefix("flags:"))?;
    let flags = OFlags::from_bits_retain(u32::from_str_radix(flags.trim(), 8).ok()?);

    // If Helm was started without a standard error, the number may belong to one of Helm's own
    // files or connections. Those are closed on exec, which an inherited one cannot be.
    if flags.contains(OFlags::CLOEXEC) || !flags.intersects(OFlags::WRONLY | OFlags::RDWR) {
        return None;
    }

    let path = format!("/proc/{helm}/fd/2");
    let has_position = fs::metadata(&path).ok()?.is_file() && !flags.contains(OFlags::APPEND);
    let shared = || share(helm).map(|file| Stderr { file, is_overwritten: false });
    let reopened = || {
        let mut options = File::options();
        let file =
            options.append(true).custom_flags(OFlags::NOCTTY.bits().cast_signed()).open(&path);
        Some(Stderr { file: file.ok()?, is_overwritten: has_position })
    };

    // Reopening a file would lose Helm's position in it, and a socket cannot be reopened at all.
    if has_position { shared().or_else(reopened) } else { reopened().or_else(shared) }
}

/// Duplicates the descriptor itself. This needs the permission to trace Helm, which Ubuntu and most
/// containers deny.
#[cfg(target_os = "linux")]
fn share(helm: u32) -> Option<File> {
    use rustix::process::{Pid, PidfdFlags, PidfdGetfdFlags, pidfd_getfd, pidfd_open};

    // A seccomp filter may kill the process instead of refusing the system call. Mode 0 means that
    // there is none.
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let mut modes = status.lines().filter_map(|line| line.strip_prefix("Seccomp:"));
    if modes.any(|mode| mode.trim() != "0") {
        return None;
    }

    let pid = Pid::from_raw(helm.try_into().ok()?)?;
    let helm = pidfd_open(pid, PidfdFlags::empty()).ok()?;
    pidfd_getfd(helm, 2, PidfdGetfdFlags::empty()).ok().map(File::from)
}

#[cfg(not(target_os = "linux"))]
pub fn open(_: u32) -> Option<Stderr> {
    None
}
