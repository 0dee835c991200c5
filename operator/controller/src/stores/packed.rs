//! Releases as they are kept in memory: compressed JSON, about a tenth of the size of the struct.

use std::sync::Arc;

use belay_api::Release;
use lz4_flex::block::{compress_prepend_size_with_dict, decompress_size_prepended_with_dict};

/// The size limit of the dictionary. A larger one slows every Release down and saves little.
const DICTIONARY: usize = 4 << 10;

pub(super) enum Packed {
    Compressed(Box<[u8]>, Arc<[u8]>),
    /// A Release that would not survive a round trip through JSON.
    Whole(Arc<Release>),
}

/// Compresses Releases. They are much alike, so the longest one so far serves as the dictionary.
#[derive(Default)]
pub(super) struct Packer(Arc<[u8]>);

impl Packer {
    pub(super) fn pack(&mut self, release: &Arc<Release>) -> Packed {
        let json = serde_json::to_vec(&**release).unwrap_or_default();
        if (self.0.len() * 5 / 4..=DICTIONARY).contains(&json.len()) {
            self.0 = json.as_slice().into();
        }
        let packed = Packed::Compressed(
            compress_prepend_size_with_dict(&json, &self.0).as_slice().into(),
            self.0.clone(),
        );
        if packed.unpack().as_ref() == Some(release) {
            packed
        } else {
            Packed::Whole(release.clone())
        }
    }
}

impl Packed {
    /// Never returns `None` for a value from [`Packer::pack`].
    pub(super) fn unpack(&self) -> Option<Arc<Release>> {
        match self {
            Self::Compressed(bytes, dictionary) => {
                let json = decompress_size_prepended_with_dict(bytes, dictionary).ok()?;
                serde_json::from_str(str::from_utf8(&json).ok()?).ok().map(Arc::new)
            }
            Self::Whole(release) => Some(release.clone()),
        }
    }
}
