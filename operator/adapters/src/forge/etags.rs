//! Caches responses with their ETags.
//!
//! An ETag and its value are stored and evicted together, so there is always a value for a 304. The
//! key includes the credential, because GitHub's ETags depend on the token and one credential's
//! responses must not be served to another.

use std::{any::Any, collections::HashMap, sync::Arc, time::Duration};

use belay_clock::after;
use http::{HeaderMap, HeaderName, HeaderValue, header};
use jiff::Timestamp;

use super::Page;

/// How long `Last-Modified` is trusted. It cannot show that an older release became the latest one.
const LAST_MODIFIED_TTL: Duration = Duration::from_hours(2);

/// The validators of a cached response, for conditional requests.
#[derive(Clone)]
pub(crate) struct Validator {
    etag: HeaderValue,
    /// A release's date is preferred to its ETag. The ETag changes with every asset download, and
    /// each change costs a request of the rate limit.
    last_modified: Option<LastModified>,
}

#[derive(Clone)]
struct LastModified {
    date: HeaderValue,
    usable_until: Timestamp,
}

impl Validator {
    /// Extracts the validators of a response, or returns `None` if it has no ETag.
    pub(crate) fn from_response(path: &str, headers: &HeaderMap, now: Timestamp) -> Option<Self> {
        let etag = copy(headers.get(header::ETAG)?)?;

        let is_release = path.contains("/releases/");
        let last_modified = match headers.get(header::LAST_MODIFIED) {
            // A release that changed in the same second as the response may change again unnoticed.
            Some(date) if is_release && headers.get(header::DATE) != Some(date) => {
                Some(LastModified {
                    date: copy(date)?,
                    usable_until: after(now, LAST_MODIFIED_TTL),
                })
            }
            _ => None,
        };
        Some(Self { etag, last_modified })
    }

    /// Returns the header for a conditional request. There is only one, because GitHub ignores the
    /// date if it also gets an ETag.
    pub(crate) fn header(&self, now: Timestamp) -> (HeaderName, HeaderValue) {
        match &self.last_modified {
            Some(LastModified { date, usable_until }) if now < *usable_until => {
                (header::IF_MODIFIED_SINCE, date.clone())
            }
            _ => (header::IF_NONE_MATCH, self.etag.clone()),
        }
    }

    /// Whether the headers of a 304 refer to a different release than the cached one.
    pub(crate) fn is_about_other_release(&self, headers: &HeaderMap) -> bool {
        match (&self.last_modified, headers.get(header::LAST_MODIFIED)) {
            (Some(cached), Some(reported)) => cached.date != reported,
            _ => false,
        }
    }
}

/// A clone of a received header would keep the connection's whole read buffer alive.
fn copy(value: &HeaderValue) -> Option<HeaderValue> {
    HeaderValue::from_bytes(value.as_bytes()).ok()
}

pub(crate) struct CachedPage<T> {
    pub(crate) page: Page<T>,
    pub(crate) validator: Validator,
}

/// A cached response of any type.
struct CacheEntry {
    validator: Validator,
    value: Arc<dyn Any + Send + Sync>,
    has_next: bool,
    /// The value of [`EtagCache::uses`] when the entry was last read or written.
    last_used: u64,
}

#[derive(Clone, PartialEq, Eq, Hash)]
struct CacheKey {
    /// The serial number of the credential, which goes up whenever the credential changes.
    credential: u64,
    path: String,
}

/// A cache of responses. When it is full, it drops the entry that was used least recently.
pub(crate) struct EtagCache {
    entries: HashMap<CacheKey, CacheEntry>,
    capacity: usize,
    /// Counts reads and writes, to order the entries by their last use.
    uses: u64,
}

impl EtagCache {
    pub(crate) fn new(capacity: usize) -> Self {
        Self { entries: HashMap::new(), capacity: capacity.max(1), uses: 0 }
    }

    /// Returns the cached page, if it holds a `T`.
    pub(crate) fn get<T: Send + Sync + 'static>(
        &mut self,
        credential: u64,
        path: &str,
    ) -> Option<CachedPage<T>> {
        self.uses += 1;
        let entry = self.entries.get_mut(&CacheKey { credential, path: path.to_owned() })?;
        entry.last_used = self.uses;

        let page = Page { value: entry.value.clone().downcast().ok()?, has_next: entry.has_next };
        Some(CachedPage { page, validator: entry.validator.clone() })
    }

    /// Drops the entries whose path begins with `prefix`.
    pub(crate) fn forget_with_prefix(&mut self, prefix: &str) {
        self.entries.retain(|key, _| !key.path.starts_with(prefix));
    }

    pub(crate) fn put<T: Send + Sync + 'static>(
        &mut self,
        credential: u64,
        path: &str,
        validator: Validator,
        page: &Page<T>,
    ) {
        self.uses += 1;
        let entry = CacheEntry {
            validator,
            value: page.value.clone(),
            has_next: page.has_next,
            last_used: self.uses,
        };
        self.entries.insert(CacheKey { credential, path: path.to_owned() }, entry);

        while self.entries.len() > self.capacity {
            let oldest = self.entries.iter().min_by_key(|(_, entry)| entry.last_used);
            let Some(key) = oldest.map(|(key, _)| key.clone()) else { break };
            self.entries.remove(&key);
        }
    }

    pub(crate) fn forget(&mut self, credential: u64, path: &str) {
        self.entries.remove(&CacheKey { credential, path: path.to_owned() });
    }

    pub(crate) fn forget_other_credentials(&mut self, credential: u64) {
        self.entries.retain(|key, _| key.credential == credential);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn validator() -> Validator {
        Validator { etag: HeaderValue::from_static("tag"), last_modified: None }
    }

    fn page(value: u32) -> Page<u32> {
        Page { value: Arc::new(value), has_next: false }
    }

    fn value(etags: &mut EtagCache, credential: u64, path: &str) -> Option<u32> {
        Some(*etags.get::<u32>(credential, path)?.page.value)
    }

    #[test]
    fn a_validator_keeps_nothing_of_the_connections_buffer() {
        let buffer = bytes::Bytes::from(vec![b'a'; 100_000]);
        let received = |range| HeaderValue::from_maybe_shared(buffer.slice(range)).unwrap();
        let headers = HeaderMap::from_iter([
            (header::ETAG, received(0..10)),
            (header::LAST_MODIFIED, received(10..30)),
        ]);

        let validator = Validator::from_response("/releases/1", &headers, Timestamp::UNIX_EPOCH);
        assert!(!buffer.is_unique());
        drop(headers);
        assert!(buffer.is_unique());
        assert!(validator.unwrap().last_modified.is_some());
    }

    #[test]
    fn entries_are_kept_apart_by_credential() {
        let mut etags = EtagCache::new(10);
        etags.put(1, "/a", validator(), &page(1));
        assert_eq!(value(&mut etags, 1, "/a"), Some(1));
        assert_eq!(value(&mut etags, 2, "/a"), None);
        etags.put(2, "/a", validator(), &page(2));
        etags.forget_other_credentials(2);
        assert_eq!((value(&mut etags, 1, "/a"), value(&mut etags, 2, "/a")), (None, Some(2)));
    }

    #[test]
    fn the_least_recently_used_entry_is_evicted() {
        let mut etags = EtagCache::new(2);
        for (path, number) in [("/a", 1), ("/b", 2)] {
            etags.put(1, path, validator(), &page(number));
        }
        assert_eq!(value(&mut etags, 1, "/a"), Some(1));
        etags.put(1, "/c", validator(), &page(3));
        let left = ["/a", "/b", "/c"].map(|path| value(&mut etags, 1, path));
        assert_eq!(left, [Some(1), None, Some(3)]);
    }

    #[test]
    fn an_entry_of_another_type_is_not_returned() {
        let mut etags = EtagCache::new(2);
        etags.put(1, "/a", validator(), &page(1));
        assert!(etags.get::<String>(1, "/a").is_none());
    }
}
