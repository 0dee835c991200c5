//! Tar archives in which the same files give the same bytes.

use std::{collections::BTreeMap, io::Write, path::PathBuf};

use anyhow::{Context as _, Result};
use flate2::{Compression, write::GzEncoder};
use tar::{EntryType, Header};

/// Files that belong to root and that everybody can read: kind, mode and content by path.
#[derive(Debug, Default)]
pub struct Archive(BTreeMap<PathBuf, (EntryType, u32, Vec<u8>)>);

impl Archive {
    /// Adds a plain file.
    pub fn file(&mut self, path: impl Into<PathBuf>, content: impl Into<Vec<u8>>) {
        self.add(path.into(), 0o644, content.into());
    }

    /// Adds an executable file.
    pub fn program(&mut self, path: impl Into<PathBuf>, content: Vec<u8>) {
        self.add(path.into(), 0o755, content);
    }

    fn add(&mut self, path: PathBuf, mode: u32, content: Vec<u8>) {
        for folder in path.ancestors().skip(1).filter(|folder| folder.file_name().is_some()) {
            self.0.insert(folder.to_owned(), (EntryType::Directory, 0o755, Vec::new()));
        }
        self.0.insert(path, (EntryType::Regular, mode, content));
    }

    /// The bytes of the `.tar.gz`.
    pub fn pack(&self, level: Compression) -> Result<Vec<u8>> {
        Ok(self.write(GzEncoder::new(Vec::new(), level))?.finish()?)
    }

    /// The bytes of the `.tar`.
    pub fn tar(&self) -> Result<Vec<u8>> {
        self.write(Vec::new())
    }

    fn write<W: Write>(&self, out: W) -> Result<W> {
        let mut archive = tar::Builder::new(out);
        for (path, (kind, mode, content)) in &self.0 {
            let mut header = Header::new_gnu();
            header.set_entry_type(*kind);
            header.set_mode(*mode);
            header.set_size(content.len().try_into()?);
            header.set_uid(0);
            header.set_gid(0);
            header.set_mtime(0);
            archive
                .append_data(&mut header, path, content.as_slice())
                .with_context(|| format!("pack {}", path.display()))?;
        }
        Ok(archive.into_inner()?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_order_of_adding_does_not_change_the_bytes() {
        let [one, other] = [["a/b", "c"], ["c", "a/b"]].map(|paths| {
            let mut archive = Archive::default();
            for path in paths {
                archive.file(path, path);
            }
            archive.pack(Compression::default()).unwrap()
        });
        assert_eq!(one, other);
    }
}
