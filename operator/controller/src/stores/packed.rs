//! Releases as they are kept in memory: compressed JSON, about a tenth of the size of the struct.

use std::sync::Arc;

use belay_api::Release;
use lz4_flex::block::{compress_prepend_size_with_dict, decompress_size_prepended_with_dict};

/// The size limit of the dictionary. A larger one slows every Release down and saves little.
const MAX_DICTIONARY_BYTES: usize = 4 << 10;

pub(super) enum Packed {
    Compressed {
        bytes: Box<[u8]>,
        dictionary: Arc<[u8]>,
    },
    /// A Release that would not survive a round trip through JSON.
    Uncompressed(Arc<Release>),
}

/// Compresses Releases. They are much alike, so the longest one so far serves as the dictionary.
#[derive(Default)]
pub(super) struct Packer {
    dictionary: Arc<[u8]>,
}

impl Packer {
    pub(super) fn pack(&mut self, release: &Arc<Release>) -> Packed {
        let json = serde_json::to_vec(&**release).unwrap_or_default();

        // Every dictionary stays in memory with the Releases that use it, so change it only for one
        // that is a quarter longer.
        let min_length = self.dictionary.len() * 5 / 4;
        if (min_length..=MAX_DICTIONARY_BYTES).contains(&json.len()) {
            self.dictionary = json.as_slice().into();
        }

        let packed = Packed::Compressed {
            bytes: compress_prepend_size_with_dict(&json, &self.dictionary).as_slice().into(),
            dictionary: self.dictionary.clone(),
        };
        if packed.unpack().as_ref() == Some(release) {
            packed
        } else {
            Packed::Uncompressed(release.clone())
        }
    }
}

impl Packed {
    /// Returns the Release. The result is never `None` for a value from [`Packer::pack`].
    pub(super) fn unpack(&self) -> Option<Arc<Release>> {
        match self {
            Self::Compressed { bytes, dictionary } => {
                let json = decompress_size_prepended_with_dict(bytes, dictionary).ok()?;
                let json = str::from_utf8(&json).ok()?;
                serde_json::from_str(json).ok().map(Arc::new)
            }
            Self::Uncompressed(release) => Some(release.clone()),
        }
    }
}
