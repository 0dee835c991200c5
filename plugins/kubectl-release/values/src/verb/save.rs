//! Replaces files so that a crash or a full disk never leaves half of one.

use std::{
    fs,
    io::{self, Write as _},
    path::{Path, PathBuf},
};

use belay_connect::file::decode_text;
use belay_plugin_core::Error;
use tempfile::NamedTempFile;

use crate::facts::ValuesFile;

pub(super) struct FileEdit<'a> {
    pub(super) path: &'a Path,
    pub(super) before: &'a ValuesFile,
    pub(super) after: &'a ValuesFile,
}

/// The new content, in a file beside the one that it will replace.
struct PreparedFile {
    temp_file: NamedTempFile,
    destination: PathBuf,
}

/// Replaces the files. It prepares all of them before it replaces the first.
pub(super) fn replace_all(edits: &[FileEdit<'_>]) -> Result<(), Error> {
    let mut prepared = Vec::new();
    for edit in edits {
        prepared.push(prepare(edit).map_err(|error| write_error(edit, &error))?);
    }

    for (edit, file) in edits.iter().zip(prepared) {
        file.temp_file
            .persist(file.destination)
            .map_err(|failure| write_error(edit, &failure.error))?;
    }
    Ok(())
}

fn write_error(edit: &FileEdit<'_>, error: &io::Error) -> Error {
    Error::other(format!("write the values file {}: {error}", edit.after.name))
}

fn prepare(edit: &FileEdit<'_>) -> io::Result<PreparedFile> {
    // A symbolic link stays, and the file that it points to is replaced.
    let destination = fs::canonicalize(edit.path)?;
    let metadata = fs::metadata(&destination)?;
    if !metadata.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    // A rename would replace even a read-only file, so its mode must be checked here.
    if metadata.permissions().readonly() {
        return Err(io::Error::other("it is read-only; make it writable first"));
    }
    let bytes = fs::read(&destination)?;
    if !decode_text(&bytes).is_ok_and(|text| text == edit.before.text) {
        return Err(io::Error::other("it has changed since it was read; run the command again"));
    }

    let mut temp_file = NamedTempFile::new_in(destination.parent().unwrap_or(&destination))?;
    temp_file.write_all(edit.after.text.as_bytes())?;
    #[cfg(unix)]
    {
        use std::os::unix::fs::{MetadataExt as _, fchown};
        // Only root may give a file away. For others it becomes their own, as with any editor. The
        // group is set by itself, so that it is kept even then.
        let _ = fchown(temp_file.as_file(), None, Some(metadata.gid()));
        let _ = fchown(temp_file.as_file(), Some(metadata.uid()), None);
    }
    temp_file.as_file().set_permissions(metadata.permissions())?;
    temp_file.as_file().sync_all()?;
    Ok(PreparedFile { temp_file, destination })
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use std::os::unix::fs::{PermissionsExt as _, symlink};

    use super::*;

    const OLD: &str = "tag: old\n";
    const NEW: &str = "tag: new\n";

    fn replace(paths: &[&Path]) -> Result<(), Error> {
        let before = &ValuesFile::parse("values.yaml", OLD.as_bytes()).unwrap();
        let after = &ValuesFile::parse("values.yaml", NEW.as_bytes()).unwrap();
        let all: Vec<_> = paths.iter().map(|path| FileEdit { path, before, after }).collect();
        replace_all(&all)
    }

    fn file(path: PathBuf, text: &str, mode: u32) -> PathBuf {
        fs::write(&path, text).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
        path
    }

    #[test]
    fn a_file_keeps_its_mode_and_its_link() {
        let folder = tempfile::tempdir().unwrap();
        let real = file(folder.path().join("real"), OLD, 0o640);
        let link = folder.path().join("link");
        symlink("real", &link).unwrap();

        replace(&[&link]).unwrap();
        assert!(link.is_symlink());
        assert_eq!(fs::read_to_string(&real).unwrap(), NEW);
        assert_eq!(fs::metadata(&real).unwrap().permissions().mode() & 0o777, 0o640);
    }

    #[test]
    fn a_file_in_utf_16_is_written_in_utf_8() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("values.yaml");
        let marked = format!("\u{feff}{OLD}");
        let utf16: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
        fs::write(&path, utf16).unwrap();

        replace(&[&path]).unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), NEW);
    }

    #[rstest::rstest]
    #[case(OLD, 0o444, "read-only")]
    #[case("tag: edited\n", 0o644, "changed since")]
    fn one_file_that_cannot_be_replaced_leaves_all_untouched(
        #[case] text: &str,
        #[case] mode: u32,
        #[case] why: &str,
    ) {
        let folder = tempfile::tempdir().unwrap();
        let first = file(folder.path().join("first"), OLD, 0o644);
        let second = file(folder.path().join("second"), text, mode);

        let error = replace(&[&first, &second]).unwrap_err();
        assert!(error.message.contains(why), "{error}");
        assert_eq!(fs::read_to_string(first).unwrap(), OLD);
        assert_eq!(fs::read_to_string(second).unwrap(), text);
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 2);
    }
}
