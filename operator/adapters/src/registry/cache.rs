//! Remembers manifests and image configurations. What a digest names never changes, so no entry
//! expires.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex, PoisonError},
};

use belay_engine::observed::ImageDetails;
use jiff::Timestamp;
use tokio::sync::OnceCell;

use super::{Image, Platform};

const CACHE_SIZE: usize = 4096;

/// An image of an index.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// `None` if the image does not restrict the platform.
    pub platform: Option<Platform>,
    pub digest: String,
}

/// The part of a manifest that is cached.
#[derive(Clone)]
pub(super) enum Manifest {
    Index {
        platforms: Vec<Platform>,
        /// The digest of the member whose date and labels stand for the whole index.
        representative: Option<String>,
        members: Vec<Member>,
        details: ImageDetails,
    },
    Image {
        /// The digest of the image's configuration.
        config: String,
        details: ImageDetails,
    },
    Other {
        is_chart: bool,
    },
}

#[derive(Clone)]
pub(super) struct ImageConfig {
    pub(super) platform: Platform,
    pub(super) built: Option<Timestamp>,
    pub(super) details: ImageDetails,
}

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
    pub(super) fn cell(&self, image: &Image, digest: &str) -> Arc<OnceCell<T>> {
        let mut cache = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if cache.len() >= CACHE_SIZE {
            cache.clear();
        }
        let key = format!("{}/{}@{digest}", image.registry(), image.repository());
        cache.entry(key).or_default().clone()
    }
}
