//! Remembers which hosts have throttled Belay, and until when.

use std::collections::HashMap;

use jiff::Timestamp;

/// A host and a credential's fingerprint. Rate limits apply per account, or per IP address for
/// anonymous requests.
type Bucket = (String, Option<[u8; 32]>);

/// The maximum number of entries. Each expires within a day.
const MAX_ENTRIES: usize = 10_000;

/// When each throttled host may be called again.
#[derive(Debug, Default)]
pub(crate) struct Throttles {
    until: HashMap<Bucket, Timestamp>,
}

impl Throttles {
    /// Returns the end of the delay, if the host must not be called now.
    pub(crate) fn closed(
        &self,
        host: &str,
        credential_id: Option<[u8; 32]>,
        now: Timestamp,
    ) -> Option<Timestamp> {
        self.until.get(&(host.to_owned(), credential_id)).copied().filter(|until| now < *until)
    }

    /// Records a delay that a host asked for.
    pub(crate) fn note(
        &mut self,
        host: &str,
        credential_id: Option<[u8; 32]>,
        until: Timestamp,
        now: Timestamp,
    ) {
        if self.until.len() >= MAX_ENTRIES {
            self.until.retain(|_, until| now < *until);
        }
        if self.until.len() < MAX_ENTRIES {
            let entry = self.until.entry((host.to_owned(), credential_id)).or_insert(until);
            *entry = until.max(*entry);
        }
    }
}
