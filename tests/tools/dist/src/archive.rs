//! Tar archives in which the same files give the same bytes.

use std::{collections::BTreeMap, io::Write, path::PathBuf};

use anyhow::{Context as _, Result};
use flate2::{Compression, write::GzEncoder};
use tar::{EntryType, Header};

/// Files by path. They belong to root, and everybody can read them.
#[derive(Debug, Default)]
pub struct Archive(BTreeMap<PathBuf, Member>);

/// A file or a folder in an archive.
#[derive(Debug)]
struct Member {
    kind: EntryType,
    mode: u32,
    content: Vec<u8>,
}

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
            let member = Member { kind: EntryType::Directory, mode: 0o755, content: Vec::new() };
            self.0.insert(folder.to_owned(), member);
        }
        self.0.insert(path, Member { kind: EntryType::Regular, mode, content });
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
        for (path, Member { kind, mode, content }) in &self.0 {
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
        let [forward, backward] = [["a/b", "c"], ["c", "a/b"]].map(|paths| {
            let mut archive = Archive::default();
            for path in paths {
                archive.file(path, path);
            }
            archive.pack(Compression::default()).unwrap()
        });
        assert_eq!(forward, backward);
    }
}
