//! One component's folder in the cache. An incomplete one is never used.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use crate::{Cache, Component, ComponentError, cache::create_dir};

/// The folder of one version of a component, with its programs in `bin`.
pub(crate) struct Entry {
    cache: Cache,
    component: Component,
    folder: PathBuf,
}

impl Entry {
    pub(crate) fn new(cache: &Cache, component: Component, key: &str) -> Self {
        Self { cache: cache.clone(), component, folder: cache.entry(component.name(), key) }
    }

    pub(crate) fn is_complete(&self) -> bool {
        self.missing_in(&self.folder).is_none()
    }

    fn missing_in(&self, folder: &Path) -> Option<&'static str> {
        let mut names = self.component.binaries().iter().map(|binary| binary.file_name());
        names.find(|name| !folder.join("bin").join(name).is_file())
    }

    /// Returns the folder. If it is incomplete, `make` builds a replacement inside an empty scratch
    /// folder, and that is renamed into place.
    pub(crate) fn fill(
        self,
        make: impl FnOnce(&Path) -> Result<PathBuf, ComponentError>,
    ) -> Result<PathBuf, ComponentError> {
        if self.is_complete() {
            return Ok(self.folder);
        }

        // Another process may fill it while this one waits for the lock.
        let _lock = self.cache.lock()?;
        if self.is_complete() {
            return Ok(self.folder);
        }

        let scratch = self.folder.with_added_extension("partial");
        // A killed run may have left one behind.
        remove(&scratch)?;
        create_dir(&scratch)?;
        let kept = make(&scratch).and_then(|made| self.keep(&made));
        kept.and(remove(&scratch))?;
        Ok(self.folder)
    }

    fn keep(&self, made: &Path) -> Result<(), ComponentError> {
        if let Some(program) = self.missing_in(made) {
            return Err(ComponentError::Incomplete { component: self.component.name(), program });
        }
        remove(&self.folder)?;
        fs::rename(made, &self.folder)
            .map_err(ComponentError::cache("move into place", &self.folder))
    }
}

fn remove(folder: &Path) -> Result<(), ComponentError> {
    match fs::remove_dir_all(folder) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(ComponentError::cache("remove", folder)(error))
        }
        _ => Ok(()),
    }
}
