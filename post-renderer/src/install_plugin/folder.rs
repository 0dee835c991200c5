//! Writes the plugin's folder, which holds `plugin.yaml` and the program.
//!
//! `helm plugin install` is not used: it links to a source folder that would have to remain, and it
//! ignores `HELM_PLUGINS`.

use std::{
    env, fs,
    io::{self, ErrorKind},
    path::{Path, PathBuf},
};

use belay_connect::file::decode_text;

use super::{InstallError, helm::Helm};

const NAME: &str = "belay";
const MANIFEST: &str = "plugin.yaml";

/// The first line of a manifest that belay wrote and may therefore replace.
const MANIFEST_HEADER: &str = "# Written by `belay install-plugin`.\n";

/// Returns a `plugin.yaml` that runs the program from the plugin's folder. An absolute path would
/// not work, because Helm splits the command at spaces.
pub fn manifest() -> String {
    include_str!("../../../plugins/helm/plugin.yaml")
        .split_inclusive('\n')
        .filter(|line| !line.trim_start().starts_with('#'))
        .map(|line| line.replace("command: ", "command: ${HELM_PLUGIN_DIR}/"))
        .collect()
}

/// Creates or updates the plugin, and returns its folder.
pub(super) fn install(helm: &Helm, program: &Path) -> Result<PathBuf, InstallError> {
    let first = helm.plugins.first().ok_or(InstallError::NoPluginFolder)?;
    let earlier = find_installed(helm)?;
    let is_new = earlier.is_none();
    let folder = earlier.unwrap_or_else(|| first.join(NAME));
    let write_error = |cause: io::Error| {
        let advice = match cause.kind() {
            ErrorKind::AlreadyExists => "move it away",
            _ => "set HELM_PLUGINS to a folder that you can write to",
        };
        InstallError::Write { folder: folder.clone(), cause, advice }
    };

    if is_new {
        fs::create_dir_all(first).and_then(|()| fs::create_dir(&folder)).map_err(write_error)?;
    }
    let result = write_files(&folder, program);
    if result.is_err() && is_new {
        // Report the original error, not a failed cleanup.
        let _ = fs::remove_dir_all(&folder);
    }
    result.map_err(write_error)?;
    Ok(folder)
}

/// Finds the folder of an earlier installation. Fails if any folder holds another plugin with this
/// name, because Helm rejects duplicates.
fn find_installed(helm: &Helm) -> Result<Option<PathBuf>, InstallError> {
    let mut own_folder = None;
    for plugins in &helm.plugins {
        let entries = fs::read_dir(plugins).and_then(Iterator::collect::<io::Result<Vec<_>>>);
        for entry in if_present(plugins, entries)?.unwrap_or_default() {
            let file = entry.path().join(MANIFEST);
            let Some(bytes) = if_present(&file, fs::read(&file))? else { continue };
            // Helm cannot load a plugin whose manifest is not text.
            let Ok(text) = decode_text(&bytes) else { continue };
            let plugin = serde_yaml::from_str::<serde_yaml::Value>(&text);
            if text.starts_with(MANIFEST_HEADER) {
                own_folder = Some(entry.path());
            } else if plugin.is_ok_and(|plugin| plugin["name"] == NAME) {
                let helm = helm.program.clone();
                return Err(InstallError::OtherPlugin { folder: entry.path(), helm });
            }
        }
    }
    Ok(own_folder)
}

/// Turns the error for a path that does not exist into `None`.
fn if_present<T>(path: &Path, read: io::Result<T>) -> Result<Option<T>, InstallError> {
    match read {
        Ok(value) => Ok(Some(value)),
        Err(cause) if matches!(cause.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            Ok(None)
        }
        Err(cause) => Err(InstallError::Read { path: path.to_owned(), cause }),
    }
}

/// Puts the program and the manifest into the folder. The manifest comes last, so that Helm never
/// sees an incomplete plugin.
fn write_files(folder: &Path, program: &Path) -> io::Result<()> {
    let link = folder.join(NAME).with_extension(env::consts::EXE_EXTENSION);
    // The program may have been started through this same link.
    let program = program.canonicalize()?;
    if !link.canonicalize().is_ok_and(|target| target == program) {
        #[cfg(unix)]
        replace(&link, |new| std::os::unix::fs::symlink(&program, new))?;
        // Creating symlinks requires a privilege on Windows.
        #[cfg(not(unix))]
        replace(&link, |new| fs::copy(&program, new).map(drop))?;
    }
    replace(&folder.join(MANIFEST), |new| {
        fs::write(new, format!("{MANIFEST_HEADER}{}", manifest()))
    })
}

/// Replaces a file atomically, in case Helm is running.
fn replace(file: &Path, create: impl FnOnce(&Path) -> io::Result<()>) -> io::Result<()> {
    let new = file.with_extension(format!("{}.new", std::process::id()));
    let result = create(&new).and_then(|()| fs::rename(&new, file));
    if result.is_err() {
        // Report the original error, not a failed cleanup.
        let _ = fs::remove_file(&new);
    }
    result
}
