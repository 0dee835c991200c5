//! Recognises a registry that is merely busy, while a person waits.
//!
//! Not every registry answers 429 to a request too many. Some answer 503, some hang up, and some
//! queue the request until it times out. Such a host gets fewer requests at a time, and the request
//! is repeated, so that the scan's own haste costs it no answer.

use http::{StatusCode, Version};

use super::{RegistryError, places::Place, reply::Reply};

/// How often a request is repeated that may have failed because too many were under way.
const MAX_CROWDED_RETRIES: u32 = 2;

/// How often one request has been repeated.
#[derive(Default)]
pub(super) struct Retries {
    in_crowd: u32,
    has_timed_out: bool,
}

impl Retries {
    pub(super) fn was_turned_away(&self) -> bool {
        self.in_crowd > 0
    }

    /// Records how a request has ended that no rate limit has refused, and returns whether to
    /// repeat it. A login is repeated only if its password cannot have arrived.
    pub(super) fn record(
        &mut self,
        place: &Place<'_>,
        result: &Result<Reply, RegistryError>,
        is_login: bool,
    ) -> bool {
        match result {
            Ok(reply) if reply.status == StatusCode::SERVICE_UNAVAILABLE => {
                self.record_turned_away(place)
            }
            Ok(reply) => {
                place.record_answer();
                if reply.version == Version::HTTP_2 {
                    place.record_http2();
                }
                false
            }
            Err(RegistryError::Deadline { .. }) => self.record_timeout(place) && !is_login,
            Err(RegistryError::Transport { source, .. }) => {
                let may_repeat = source.is_connect() || !is_login;
                if source.is_timeout() {
                    self.record_timeout(place) && may_repeat
                } else {
                    may_repeat && self.record_turned_away(place)
                }
            }
            Err(_) => false,
        }
    }

    fn record_turned_away(&mut self, place: &Place<'_>) -> bool {
        let is_repeated = place.record_overload() && self.in_crowd < MAX_CROWDED_RETRIES;
        self.in_crowd += u32::from(is_repeated);
        is_repeated
    }

    /// A host that has answered nothing is probably down, and a second wait would be in vain.
    fn record_timeout(&mut self, place: &Place<'_>) -> bool {
        place.record_overload();
        let is_first = !self.has_timed_out;
        self.has_timed_out = true;
        is_first && place.has_host_answered()
    }
}
