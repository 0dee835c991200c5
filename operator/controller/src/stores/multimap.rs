//! A secondary index.

use std::{collections::HashMap, hash::Hash};

/// Maps a key to a sorted set. Most sets have one element, so they are vectors and not trees.
pub(super) struct MultiMap<K, V>(HashMap<K, Vec<V>>);

impl<K, V> Default for MultiMap<K, V> {
    fn default() -> Self {
        Self(HashMap::new())
    }
}

impl<K: Eq + Hash, V: Ord> MultiMap<K, V> {
    pub(super) fn insert(&mut self, key: K, value: V) {
        let values = self.0.entry(key).or_insert_with(|| Vec::with_capacity(1));
        if let Err(index) = values.binary_search(&value) {
            values.insert(index, value);
        }
    }

    pub(super) fn remove(&mut self, key: &K, value: &V) {
        let Some(values) = self.0.get_mut(key) else { return };
        values.retain(|other| other != value);
        if values.is_empty() {
            self.0.remove(key);
        }
    }

    pub(super) fn get(&self, key: &K) -> std::slice::Iter<'_, V> {
        self.0.get(key).map(Vec::as_slice).unwrap_or_default().iter()
    }
}
