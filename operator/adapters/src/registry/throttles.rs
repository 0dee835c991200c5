//! Remembers which hosts have throttled Belay, and until when.

use std::{collections::HashMap, sync::Arc};

use jiff::Timestamp;

use super::pace::Pace;

/// A host and a credential's fingerprint. Rate limits apply per account, or per IP address for
/// anonymous requests.
pub(super) type Bucket = (String, Option<[u8; 32]>);

/// The requests that a delay is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Scope {
    All,
    Lists,
    /// GETs of manifests. Docker Hub counts only these, and answers the rest when they are used up.
    Pulls,
}

/// The maximum number of entries.
const MAX_ENTRIES: usize = 10_000;

/// When each throttled host may be called again, and how fast.
#[derive(Debug, Default)]
pub(super) struct Throttles {
    /// Each entry expires within a day.
    until: HashMap<(Bucket, Scope), Timestamp>,
    paces: HashMap<Bucket, Arc<Pace>>,
}

impl Throttles {
    /// Returns the end of the delay, if the host must not be called now.
    pub(super) fn closed(
        &self,
        bucket: &Bucket,
        scope: Scope,
        now: Timestamp,
    ) -> Option<Timestamp> {
        let until = |scope| self.until.get(&(bucket.clone(), scope)).copied();
        until(Scope::All).max(until(scope)).filter(|until| now < *until)
    }

    /// Records a delay.
    pub(super) fn note(&mut self, bucket: Bucket, scope: Scope, until: Timestamp, now: Timestamp) {
        if self.until.len() >= MAX_ENTRIES {
            self.until.retain(|_, until| now < *until);
        }
        if self.until.len() < MAX_ENTRIES {
            let entry = self.until.entry((bucket, scope)).or_insert(until);
            *entry = until.max(*entry);
        }
    }

    /// The pace of a host that has refused a page lately.
    pub(super) fn pace(&self, bucket: &Bucket) -> Option<Arc<Pace>> {
        self.paces.get(bucket).filter(|pace| !pace.is_over()).cloned()
    }

    pub(super) fn start_pace(&mut self, bucket: &Bucket) -> Arc<Pace> {
        if self.paces.len() >= MAX_ENTRIES {
            self.paces.clear();
        }
        self.paces.entry(bucket.clone()).or_insert_with(|| Arc::new(Pace::new())).clone()
    }
}
