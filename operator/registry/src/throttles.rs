//! Remembers which hosts have throttled Belay, and until when.
//!
//! A *delay* stops the requests to a host until a given time. A *pace* only spaces them out, after
//! the host has refused one.

use std::{collections::HashMap, sync::Arc};

use jiff::Timestamp;

use super::pace::{HostPace, Tempo};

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

/// The maximum number of delays, and of paces. Tenants choose the hosts, so there must be a limit.
const MAX_ENTRIES: usize = 10_000;

/// When each throttled host may be called again, and how fast.
#[derive(Debug, Default)]
pub(super) struct Throttles {
    /// When each delay ends, which is within a day.
    delays: HashMap<(Bucket, DelayScope), Timestamp>,
    paces: HashMap<(Bucket, DelayScope), Arc<HostPace>>,
}

impl Throttles {
    /// Returns the end of the delay, if the host must not be called now.
    pub(super) fn delayed_until(
        &self,
        bucket: &Bucket,
        scope: DelayScope,
        now: Timestamp,
    ) -> Option<Timestamp> {
        let end_of = |scope| self.delays.get(&(bucket.clone(), scope)).copied();
        let until = end_of(DelayScope::All).max(end_of(scope))?;
        if now < until { Some(until) } else { None }
    }

    /// Records a delay. It never shortens an earlier one.
    pub(super) fn record_delay(
        &mut self,
        bucket: Bucket,
        scope: DelayScope,
        until: Timestamp,
        now: Timestamp,
    ) {
        if self.delays.len() >= MAX_ENTRIES {
            self.delays.retain(|_, until| now < *until);
        }
        if self.delays.len() < MAX_ENTRIES {
            let entry = self.delays.entry((bucket, scope)).or_insert(until);
            *entry = until.max(*entry);
        }
    }

    /// Returns the pace of a host that has recently refused a request.
    pub(super) fn pace(&self, bucket: &Bucket, scope: DelayScope) -> Option<Arc<HostPace>> {
        self.paces.get(&(bucket.clone(), scope)).filter(|pace| !pace.is_over()).cloned()
    }

    /// Returns the pace of a host that has just refused a request, and creates it if necessary.
    pub(super) fn start_pace(
        &mut self,
        bucket: &Bucket,
        scope: DelayScope,
        tempo: Tempo,
    ) -> Arc<HostPace> {
        if self.paces.len() >= MAX_ENTRIES {
            self.paces.clear();
        }
        let pace = self.paces.entry((bucket.clone(), scope));
        pace.or_insert_with(|| Arc::new(HostPace::new(tempo))).clone()
    }
}
