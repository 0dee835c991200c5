//! Remembers manifests and image configurations. What a digest names never changes, so no entry
//! expires.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex, PoisonError},
};

use tokio::sync::OnceCell;

use super::{
    Image,
    manifest::{ImageConfig, Manifest},
};

/// The number of entries at which a cache is emptied.
const CACHE_SIZE: usize = 4096;

#[derive(Default)]
pub(super) struct ContentCache {
    pub(super) manifests: DigestCache<Manifest>,
    pub(super) configs: DigestCache<ImageConfig>,
}

/// Caches values by `REGISTRY/REPOSITORY@DIGEST`. Concurrent readers of a value share one request.
pub(super) struct DigestCache<T>(Mutex<HashMap<String, Arc<OnceCell<T>>>>);

impl<T> Default for DigestCache<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T> DigestCache<T> {
    /// Returns the cell for a digest, which is empty until the first reader has filled it.
    pub(super) fn cell(&self, image: &Image, digest: &str) -> Arc<OnceCell<T>> {
        let mut cache = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if cache.len() >= CACHE_SIZE {
            cache.clear();
        }
        let key = format!("{}/{}@{digest}", image.registry(), image.repository());
        cache.entry(key).or_default().clone()
    }
}
