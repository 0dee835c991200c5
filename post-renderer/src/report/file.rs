//! Saves the last run's report to a file, because Helm hides what a post-renderer prints.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

/// Returns the report's path when `--log-file` is not set: under `$XDG_STATE_HOME` or
/// `~/.local/state`, or `%LOCALAPPDATA%` on Windows. `None` if those variables are unset.
pub fn default_path(variable: impl Fn(&str) -> Option<PathBuf>) -> Option<PathBuf> {
    let absolute = |name| variable(name).filter(|path| path.is_absolute());
    let state = if cfg!(windows) {
        variable("LOCALAPPDATA")
    } else {
        // The XDG specification says to ignore a relative path.
        absolute("XDG_STATE_HOME").or_else(|| Some(absolute("HOME")?.join(".local/state")))
    };
    Some(state?.join("belay").join("last-run.log"))
}

/// Replaces the report with a file that only its owner can read. A concurrent reader sees a
/// complete report or, briefly, none. Neither holds if `path` is a symbolic link or a special file.
///
/// An error here must not fail the run.
pub fn write(path: &Path, text: &str) -> io::Result<()> {
    if let Ok(metadata) = fs::symlink_metadata(path) {
        if is_pipe_or_stdout(path) {
            return Err(io::Error::other("it is a pipe, or standard output"));
        }
        // Write through a symbolic link, or to a special file such as a terminal, instead of
        // replacing it.
        if !metadata.is_file() {
            return fs::write(path, text);
        }
    } else if let Some(folder) = path.parent().filter(|folder| !folder.as_os_str().is_empty()) {
        fs::create_dir_all(folder)?;
    }

    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(format!(".{}", std::process::id()));
    let temporary = path.with_file_name(name);
    let written = write_private(&temporary, text).and_then(|()| {
        // Some file systems flush a file that is renamed over another, which would take as long as
        // the rest of the run.
        let _ = fs::remove_file(path);
        fs::rename(&temporary, path)
    });
    if written.is_err() {
        // Clean up, but report the original error.
        let _ = fs::remove_file(&temporary);
    }
    written
}

/// Whether writing to `path` would mix the report into the manifests, or block on a pipe.
#[cfg(unix)]
fn is_pipe_or_stdout(path: &Path) -> bool {
    use std::os::{
        fd::AsFd as _,
        unix::fs::{FileTypeExt as _, MetadataExt as _},
    };
    let Ok(file) = fs::metadata(path) else { return false };
    let stdout = io::stdout().as_fd().try_clone_to_owned().map(fs::File::from);
    let stdout = stdout.and_then(|stdout| stdout.metadata());
    file.file_type().is_fifo()
        || stdout.is_ok_and(|stdout| (stdout.dev(), stdout.ino()) == (file.dev(), file.ino()))
}

#[cfg(not(unix))]
fn is_pipe_or_stdout(_: &Path) -> bool {
    false
}

fn write_private(path: &Path, text: &str) -> io::Result<()> {
    let mut options = fs::OpenOptions::new();
    options.write(true).create_new(true);
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    let mut file = match options.open(path) {
        // In a folder that others can write to, the name may be somebody else's symbolic link,
        // which must not be followed.
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
            fs::remove_file(path)?;
            options.open(path)?
        }
        opened => opened?,
    };
    io::Write::write_all(&mut file, text.as_bytes())
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case::xdg(Some("/state"), Some("/users/u"), Some("/state/belay/last-run.log"))]
    #[case::home(None, Some("/users/u"), Some("/users/u/.local/state/belay/last-run.log"))]
    #[case::relative(
        Some("state"),
        Some("/users/u"),
        Some("/users/u/.local/state/belay/last-run.log")
    )]
    #[case::nothing(None, None, None)]
    fn the_default_path_is_in_the_state_folder(
        #[case] xdg: Option<&str>,
        #[case] home: Option<&str>,
        #[case] expected: Option<&str>,
    ) {
        let variable = |name: &str| match name {
            "XDG_STATE_HOME" => xdg.map(PathBuf::from),
            "HOME" => home.map(PathBuf::from),
            _ => None,
        };
        assert_eq!(default_path(variable), expected.map(PathBuf::from));
    }

    #[test]
    fn a_report_replaces_the_one_before_and_is_private() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("deep/er/last-run.log");
        write(&path, "first, and longer\n").unwrap();
        write(&path, "second\n").unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "second\n");
        assert_eq!(fs::read_dir(path.parent().unwrap()).unwrap().count(), 1);
        #[cfg(unix)]
        {
            use std::os::unix::fs::PermissionsExt as _;
            assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        }
    }

    #[test]
    fn a_folder_that_cannot_be_made_is_an_error_and_leaves_nothing() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("file");
        fs::write(&file, "").unwrap();
        write(&file.join("belay/last-run.log"), "text").unwrap_err();
    }
}
