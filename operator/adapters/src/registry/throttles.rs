//! Remembers which hosts have throttled Belay, and until when.

use std::{collections::HashMap, sync::Arc};

use jiff::Timestamp;

use super::pace::HostPace;

/// The requests that share a rate limit. A host counts them for each account, or for each IP
/// address if they are anonymous.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Bucket {
    pub(super) host: String,
    /// The fingerprint of the credential.
    pub(super) credential_id: Option<[u8; 32]>,
}

/// The requests that a delay is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum DelayScope {
    All,
    Lists,
    /// GETs of manifests. Docker Hub counts only these, and still serves other requests when they
    /// are used up.
    Pulls,
}

/// The maximum number of entries.
const MAX_ENTRIES: usize = 10_000;

/// When each throttled host may be called again, and how fast.
#[derive(Debug, Default)]
pub(super) struct Throttles {
    /// Each entry expires within a day.
    until: HashMap<(Bucket, DelayScope), Timestamp>,
    paces: HashMap<Bucket, Arc<HostPace>>,
}

impl Throttles {
    /// Returns the end of the delay, if the host must not be called now.
    pub(super) fn closed_until(
        &self,
        bucket: &Bucket,
        scope: DelayScope,
        now: Timestamp,
    ) -> Option<Timestamp> {
        let until = |scope| self.until.get(&(bucket.clone(), scope)).copied();
        until(DelayScope::All).max(until(scope)).filter(|until| now < *until)
    }

    /// Records a delay.
    pub(super) fn delay(
        &mut self,
        bucket: Bucket,
        scope: DelayScope,
        until: Timestamp,
        now: Timestamp,
    ) {
        if self.until.len() >= MAX_ENTRIES {
            self.until.retain(|_, until| now < *until);
        }
        if self.until.len() < MAX_ENTRIES {
            let entry = self.until.entry((bucket, scope)).or_insert(until);
            *entry = until.max(*entry);
        }
    }

    /// Returns the pace of a host that has recently refused a page.
    pub(super) fn pace(&self, bucket: &Bucket) -> Option<Arc<HostPace>> {
        self.paces.get(bucket).filter(|pace| !pace.is_over()).cloned()
    }

    pub(super) fn start_pace(&mut self, bucket: &Bucket) -> Arc<HostPace> {
        if self.paces.len() >= MAX_ENTRIES {
            self.paces.clear();
        }
        self.paces.entry(bucket.clone()).or_insert_with(|| Arc::new(HostPace::new())).clone()
    }
}
