//! The cache folder: its layout, its locks and its free space.

use std::{
    env, fs,
    fs::{File, TryLockError},
    io,
    path::{Path, PathBuf},
};

use data_encoding::HEXLOWER;
use sha2::{Digest, Sha256};

use crate::ComponentError;

/// Peak disk use of a cold build of everything: binaries, Go's build cache, and a reserve.
const COLD_BUILD_SPACE: u64 = 12 << 30;

/// The free space required once Go's build cache exists, since that is most of the total.
const WARM_BUILD_SPACE: u64 = 4 << 30;

/// The folder that all clones share: `$BELAY_CACHE`, or `$XDG_CACHE_HOME/belay`, or
/// `~/.cache/belay`.
#[derive(Debug, Clone)]
pub struct Cache {
    root: PathBuf,
    /// Tests replace this, so that their results do not depend on the machine's disk.
    free_bytes: fn(&Path) -> io::Result<u64>,
}

impl Cache {
    pub fn from_env() -> Result<Self, ComponentError> {
        let var = |name| env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
        let root = var("BELAY_CACHE")
            .or_else(|| var("XDG_CACHE_HOME").map(|dir| dir.join("belay")))
            .or_else(|| var("HOME").map(|dir| dir.join(".cache/belay")))
            .or_else(|| var("LOCALAPPDATA").map(|dir| dir.join("belay-cache")))
            .ok_or(ComponentError::NoCacheFolder)?;
        // Make it absolute, because tests and installers run in other folders.
        let root = std::path::absolute(&root).map_err(ComponentError::cache("find", &root))?;
        Ok(Self::at(root))
    }

    pub fn at(root: impl Into<PathBuf>) -> Self {
        Self { root: root.into(), free_bytes }
    }

    /// A cache that always reports enough free space.
    #[cfg(test)]
    pub(crate) fn roomy(root: &Path) -> Self {
        Self { root: root.to_owned(), free_bytes: |_| Ok(u64::MAX) }
    }

    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Where running test beds keep their data and logs.
    pub fn runs(&self) -> PathBuf {
        self.root.join("run")
    }

    pub(crate) fn go_build(&self) -> PathBuf {
        self.root.join("go-build")
    }

    /// Removes Go's build cache, once no build is using it.
    pub(crate) fn forget_go_build(&self) {
        let folder = self.go_build();
        if folder.is_dir()
            && let Ok(_lock) = self.lock()
        {
            // A failed removal only wastes space.
            let _ = fs::remove_dir_all(folder);
        }
    }

    pub(crate) fn entry(&self, name: &str, key: &str) -> PathBuf {
        self.root.join("components").join(name).join(key)
    }

    /// Takes the lock that serializes builds on this machine. Dropping the file or killing the
    /// process releases it.
    pub(crate) fn lock(&self) -> Result<File, ComponentError> {
        self.lock_of("components")
    }

    /// Locks one part of the cache, and prints a message if it has to wait.
    pub fn lock_of(&self, part: &str) -> Result<File, ComponentError> {
        if let Some(file) = self.try_lock_of(part)? {
            return Ok(file);
        }

        let (file, path) = self.open_lock(part)?;
        eprintln!(
            "{part}: waiting for another run that holds {}; set BELAY_CACHE to run beside it",
            path.display()
        );
        file.lock().map_err(ComponentError::cache("lock", &path))?;
        Ok(file)
    }

    /// Locks one part of the cache, unless somebody else holds that lock.
    pub fn try_lock_of(&self, part: &str) -> Result<Option<File>, ComponentError> {
        let (file, path) = self.open_lock(part)?;
        match file.try_lock() {
            Ok(()) => Ok(Some(file)),
            Err(TryLockError::WouldBlock) => Ok(None),
            Err(TryLockError::Error(source)) => Err(ComponentError::cache("lock", &path)(source)),
        }
    }

    fn open_lock(&self, part: &str) -> Result<(File, PathBuf), ComponentError> {
        create_dir(&self.root)?;
        let path = self.root.join(format!("{part}.lock"));
        let file = File::options().create(true).truncate(false).write(true).open(&path);
        Ok((file.map_err(ComponentError::cache("open", &path))?, path))
    }

    /// Fails early if a long build would run out of space.
    pub(crate) fn require_room(&self) -> Result<(), ComponentError> {
        let has_begun = self.go_build().is_dir();
        self.require(if has_begun { WARM_BUILD_SPACE } else { COLD_BUILD_SPACE })
    }

    pub(crate) fn require(&self, wanted: u64) -> Result<(), ComponentError> {
        let free = (self.free_bytes)(&self.root);
        let free = free.map_err(ComponentError::cache("look at", &self.root))?;
        if free < wanted {
            return Err(ComponentError::CacheFull {
                folder: self.root.clone(),
                why: format!("{} MiB free, {} MiB are needed", free >> 20, wanted >> 20),
            });
        }
        Ok(())
    }
}

#[cfg(unix)]
fn free_bytes(folder: &Path) -> io::Result<u64> {
    let stat = rustix::fs::statvfs(folder)?;
    Ok(stat.f_bavail.saturating_mul(stat.f_frsize))
}

/// On Windows the project only packs releases, which needs no component.
#[cfg(not(unix))]
#[expect(clippy::unnecessary_wraps, reason = "the same signature as on Unix")]
fn free_bytes(_folder: &Path) -> io::Result<u64> {
    Ok(u64::MAX)
}

/// Hashes length-prefixed parts, so that different lists of parts give different keys.
pub(crate) fn digest<'a>(parts: impl IntoIterator<Item = &'a [u8]>) -> String {
    let mut hash = Sha256::new();
    for part in parts {
        hash.update(part.len().to_le_bytes());
        hash.update(part);
    }
    HEXLOWER.encode(&hash.finalize())
}

pub(crate) fn create_dir(path: &Path) -> Result<(), ComponentError> {
    fs::create_dir_all(path).map_err(ComponentError::cache("create", path))
}

pub(crate) fn files_with_extension(
    folder: &Path,
    extension: &str,
) -> Result<Vec<PathBuf>, ComponentError> {
    let entries = fs::read_dir(folder).map_err(ComponentError::cache("list", folder))?;
    let mut files = Vec::new();
    for entry in entries {
        let path = entry.map_err(ComponentError::cache("list", folder))?.path();
        if path.extension().is_some_and(|actual| actual == extension) {
            files.push(path);
        }
    }
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_disk_is_reported_before_the_build() {
        let dir = tempfile::tempdir().unwrap();
        let cache = Cache::at(dir.path());
        cache.require(1).unwrap();
        let refused = cache.require(u64::MAX).unwrap_err().to_string();
        assert!(refused.contains(&dir.path().display().to_string()), "{refused}");
        assert!(refused.contains("is full") && refused.contains("set BELAY_CACHE"), "{refused}");
    }

    #[test]
    fn a_second_process_waits_for_the_lock() {
        let dir = tempfile::tempdir().unwrap();
        let cache = Cache::at(dir.path());
        let held = cache.lock().unwrap();
        let second = File::open(dir.path().join("components.lock")).unwrap();
        assert!(matches!(second.try_lock(), Err(TryLockError::WouldBlock)));
        drop(held);
        // A child that another test has just forked holds the lock until it calls exec.
        second.lock().unwrap();
    }

    #[test]
    fn a_folder_that_cannot_be_made_is_named() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("file");
        fs::write(&file, "").unwrap();
        let refused = Cache::at(file.join("cache")).lock().unwrap_err().to_string();
        assert!(refused.contains("could not create"), "{refused}");
    }
}
