//! Remembers which hosts have throttled Belay, and until when.

use std::{collections::HashMap, sync::Arc};

use jiff::Timestamp;

use super::pace::Pace;

/// A host and a credential's fingerprint. Rate limits apply per account, or per IP address for
/// anonymous requests.
pub(super) type Bucket = (String, Option<[u8; 32]>);

/// The maximum number of entries.
const MAX_ENTRIES: usize = 10_000;

/// When each throttled host may be called again, and how fast.
#[derive(Debug, Default)]
pub(super) struct Throttles {
    /// With whether the delay is only for lists. Each entry expires within a day.
    until: HashMap<(Bucket, bool), Timestamp>,
    paces: HashMap<Bucket, Arc<Pace>>,
}

impl Throttles {
    /// Returns the end of the delay, if the host must not be called now.
    pub(super) fn closed(
        &self,
        bucket: &Bucket,
        is_list: bool,
        now: Timestamp,
    ) -> Option<Timestamp> {
        let until = |only_lists| self.until.get(&(bucket.clone(), only_lists)).copied();
        until(false).max(until(is_list)).filter(|until| now < *until)
    }

    /// Records a delay.
    pub(super) fn note(
        &mut self,
        bucket: Bucket,
        only_lists: bool,
        until: Timestamp,
        now: Timestamp,
    ) {
        if self.until.len() >= MAX_ENTRIES {
            self.until.retain(|_, until| now < *until);
        }
        if self.until.len() < MAX_ENTRIES {
            let entry = self.until.entry((bucket, only_lists)).or_insert(until);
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
