//! Limits how many requests are under way while a person waits.
//!
//! A scan asks for all that it can at once. But over HTTP/1 each request needs a connection, a Mac
//! allows a program only 256 open files, and some registries and proxies serve only a few requests
//! at a time. So a request needs a *place*, and a host has few of them once it was overloaded.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use tokio::sync::Notify;

/// The requests to one host.
const MAX_PER_HOST: usize = 180;
/// The same after the host was overloaded.
const FEW: usize = 16;
/// The connections to all hosts. It leaves a few of 200 for the API server.
const MAX_CONNECTIONS: usize = 196;
/// A host that has not answered yet stops here, so that one which hangs leaves room for the others.
const MAX_BEFORE_ANSWER: usize = 128;
/// How many idle connections the client keeps for a host, and for how many hosts.
pub(super) const IDLE_PER_HOST: usize = 2;
const MAX_IDLE_HOSTS: usize = 48;

#[derive(Default)]
pub(super) struct Places {
    state: Mutex<PlacesState>,
    freed: Notify,
}

#[derive(Default)]
struct PlacesState {
    hosts: HashMap<String, Host>,
    requests: usize,
    /// Those of the requests during which all hosts together have only a few connections.
    careful_requests: usize,
    /// They count by themselves, because they go on if their request gets another connection.
    handshakes: usize,
    was_crowded: bool,
}

#[derive(Default)]
struct Host {
    requests: usize,
    has_answered: bool,
    was_overloaded: bool,
    keeps_connections: bool,
    /// Its requests take their places in the order in which they came.
    queue: Arc<tokio::sync::Mutex<()>>,
}

/// The right to send one request. Dropping it frees the place.
pub(super) struct Place<'a> {
    places: &'a Places,
    host: &'a str,
    is_careful: bool,
    /// Whether the connection may stay open afterwards.
    pub(super) keeps_connection: bool,
}

/// A connection that is being opened.
pub(super) struct Handshake(Arc<Places>);

impl Places {
    /// Waits for a place. A careful request also waits until few others are under way, whatever
    /// their hosts, because a proxy counts them all.
    pub(super) async fn take<'a>(&'a self, host: &'a str, is_careful: bool) -> Place<'a> {
        let queue = self.state().host(host).queue.clone();
        let _first_in_queue = queue.lock().await;
        loop {
            let freed = self.freed.notified();
            if let Some(place) = self.try_take(host, is_careful) {
                return place;
            }
            freed.await;
        }
    }

    fn try_take<'a>(&'a self, name: &'a str, is_careful: bool) -> Option<Place<'a>> {
        let mut state = self.state();
        let idle = state.hosts.len().min(MAX_IDLE_HOSTS) * IDLE_PER_HOST;
        let connections = state.requests + state.handshakes + idle;
        let is_alone = state.requests == 0;
        let must_be_few = is_careful || state.careful_requests > 0;

        let host = state.host(name);
        let max_requests = if host.was_overloaded { FEW } else { MAX_PER_HOST };
        let max_connections = if must_be_few {
            FEW
        } else if host.has_answered || host.requests == 0 {
            MAX_CONNECTIONS
        } else {
            MAX_BEFORE_ANSWER
        };
        if host.requests >= max_requests || (connections >= max_connections && !is_alone) {
            return None;
        }

        let keeps_connection = host.keeps_connections;
        host.requests += 1;
        state.requests += 1;
        state.careful_requests += usize::from(is_careful);
        state.was_crowded |= state.requests > FEW;
        Some(Place { places: self, host: name, is_careful, keeps_connection })
    }

    pub(super) fn begin_handshake(self: &Arc<Self>) -> Handshake {
        self.state().handshakes += 1;
        Handshake(self.clone())
    }

    fn state(&self) -> MutexGuard<'_, PlacesState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl PlacesState {
    fn host(&mut self, name: &str) -> &mut Host {
        let keeps_connections = self.hosts.len() < MAX_IDLE_HOSTS;
        let entry = self.hosts.entry(name.to_owned());
        entry.or_insert_with(|| Host { keeps_connections, ..Host::default() })
    }
}

impl Place<'_> {
    pub(super) fn record_answer(&self) {
        self.places.state().host(self.host).has_answered = true;
    }

    pub(super) fn has_host_answered(&self) -> bool {
        self.places.state().host(self.host).has_answered
    }

    /// Leaves the host only a few places. Returns whether so many requests have been under way that
    /// their number may be the cause.
    pub(super) fn record_overload(&self) -> bool {
        let mut state = self.places.state();
        state.host(self.host).was_overloaded = true;
        state.was_crowded
    }
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        let mut state = self.places.state();
        state.host(self.host).requests -= 1;
        state.requests -= 1;
        state.careful_requests -= usize::from(self.is_careful);
        self.places.freed.notify_waiters();
    }
}

impl Drop for Handshake {
    fn drop(&mut self) {
        self.0.state().handshakes -= 1;
        self.0.freed.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{RegistryError, overload::Retries};

    fn fill<'a>(places: &'a Places, host: &'a str) -> Vec<Place<'a>> {
        std::iter::from_fn(|| places.try_take(host, false)).collect()
    }

    #[test]
    fn a_host_gets_more_places_after_an_answer_and_few_after_an_overload() {
        let places = Places::default();
        fill(&places, "a")[0].record_answer();
        let taken = fill(&places, "a");
        assert_eq!(taken.len(), 180);

        assert!(taken[0].record_overload());
        drop(taken);
        assert_eq!(fill(&places, "a").len(), 16);
    }

    #[test]
    fn a_timeout_leaves_its_host_few_places() {
        let places = Places::default();
        let timeout = Err(RegistryError::Deadline { host: "a".to_owned(), seconds: 30 });
        Retries::default().record(&fill(&places, "a")[0], &timeout, false);

        assert_eq!(fill(&places, "a").len(), 16);
    }

    #[test]
    fn hosts_that_hang_leave_room_for_one_that_answers() {
        let places = Places::default();
        let _hanging = ["a", "b", "c"].map(|host| fill(&places, host));

        fill(&places, "d")[0].record_answer();
        assert!(fill(&places, "d").len() >= 32);
    }

    #[test]
    fn handshakes_and_idle_connections_count_towards_the_200() {
        let places = Arc::new(Places::default());
        let hosts: Vec<_> = (0..100).map(|number| number.to_string()).collect();
        let mut idle = 0;
        for host in &hosts {
            let place = places.try_take(host, false).unwrap();
            place.record_answer();
            idle += usize::from(place.keeps_connection) * IDLE_PER_HOST;
        }

        let handshakes: Vec<_> = (0..30).map(|_| places.begin_handshake()).collect();
        assert_eq!(idle + handshakes.len() + fill(&places, "0").len(), 196);
    }
}
