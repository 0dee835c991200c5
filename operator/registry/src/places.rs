//! Limits how many requests are under way while a person waits.
//!
//! A scan asks for all that it can at once. But over HTTP/1 each request needs a connection, a Mac
//! allows a program only 256 open files, and some registries and proxies serve only a few requests
//! at a time. So a request needs a *place*, and a host has few of them once it was overloaded.
//!
//! A handshake costs more than the request itself, and most answers raise the next request at once.
//! So a host's connections stay open for a moment, and count towards the limit meanwhile.

use std::{
    collections::{HashMap, VecDeque},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use tokio::{
    sync::Notify,
    time::{Instant, timeout},
};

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
/// How long a connection for [`Reuse::Brief`] may be idle. Other hosts may have to wait that long.
pub(super) const BRIEF_IDLE_TIME: Duration = Duration::from_millis(100);
/// When such a connection is closed for sure. The client looks for them only once in that time.
const BRIEF_CLOSING_TIME: Duration = Duration::from_millis(250);

/// What becomes of a request's connection afterwards.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reuse {
    /// It may stay open as one of the host's few idle connections.
    Lasting,
    /// It stays open for a request that follows at once.
    Brief,
    Never,
}

#[derive(Default)]
pub(super) struct Places {
    has_brief_pool: bool,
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
    /// The idle connections of [`Reuse::Brief`], oldest first.
    idle: VecDeque<IdleConnection>,
    was_crowded: bool,
}

struct IdleConnection {
    host: String,
    since: Instant,
}

#[derive(Default)]
struct Host {
    requests: usize,
    /// Those of the requests that have [`Reuse::Lasting`].
    lasting_requests: usize,
    /// If so, all its requests share one lasting connection.
    speaks_http2: bool,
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
    pub(super) reuse: Reuse,
}

/// A connection that is being opened.
pub(super) struct Handshake(Arc<Places>);

impl Places {
    /// Without a brief pool, no request gets [`Reuse::Brief`].
    pub(super) fn new(has_brief_pool: bool) -> Self {
        Self { has_brief_pool, ..Self::default() }
    }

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
            // Nothing announces that an idle connection has been closed.
            if self.state().idle.is_empty() {
                freed.await;
            } else {
                _ = timeout(BRIEF_IDLE_TIME, freed).await;
            }
        }
    }

    fn try_take<'a>(&'a self, name: &'a str, is_careful: bool) -> Option<Place<'a>> {
        let mut state = self.state();
        let lasting = state.hosts.len().min(MAX_IDLE_HOSTS) * IDLE_PER_HOST;
        let reuse = self.choose_reuse(state.host(name));
        state.forget_closed_connections();
        let reused = if reuse == Reuse::Brief {
            state.idle.iter().rposition(|idle| idle.host == name)
        } else {
            None
        };

        let idle = lasting + state.idle.len() - usize::from(reused.is_some());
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

        host.requests += 1;
        host.lasting_requests += usize::from(reuse == Reuse::Lasting);
        if let Some(index) = reused {
            state.idle.remove(index);
        }
        state.requests += 1;
        state.careful_requests += usize::from(is_careful);
        state.was_crowded |= state.requests > FEW;
        Some(Place { places: self, host: name, is_careful, reuse })
    }

    fn choose_reuse(&self, host: &Host) -> Reuse {
        let needs_more = !host.speaks_http2 && host.lasting_requests >= IDLE_PER_HOST;
        if !host.keeps_connections {
            Reuse::Never
        } else if needs_more && self.has_brief_pool {
            Reuse::Brief
        } else {
            Reuse::Lasting
        }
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

    fn forget_closed_connections(&mut self) {
        while self.idle.front().is_some_and(|idle| idle.since.elapsed() >= BRIEF_CLOSING_TIME) {
            self.idle.pop_front();
        }
    }
}

impl Place<'_> {
    pub(super) fn record_answer(&self) {
        self.places.state().host(self.host).has_answered = true;
    }

    pub(super) fn record_http2(&self) {
        self.places.state().host(self.host).speaks_http2 = true;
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
        let host = state.host(self.host);
        host.requests -= 1;
        host.lasting_requests -= usize::from(self.reuse == Reuse::Lasting);
        if self.reuse == Reuse::Brief && !host.speaks_http2 {
            let idle = IdleConnection { host: self.host.to_owned(), since: Instant::now() };
            state.idle.push_back(idle);
        }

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

    #[tokio::test(start_paused = true)]
    async fn idle_connections_serve_their_own_host_and_delay_another_until_they_are_closed() {
        let places = Places::new(true);
        for host in ["a", "b"] {
            places.try_take(host, false).unwrap().record_answer();
        }
        drop(fill(&places, "a"));
        let again = fill(&places, "a");
        let brief = again.iter().filter(|place| place.reuse == Reuse::Brief).count();
        assert_eq!((again.len(), brief), (180, 178));
        drop(again);

        let others = fill(&places, "b");
        assert_eq!(others.len(), 196 - 178 - 2 * IDLE_PER_HOST);
        let start = Instant::now();
        let _further = places.take("b", false).await;
        assert!((BRIEF_CLOSING_TIME..2 * BRIEF_CLOSING_TIME).contains(&start.elapsed()));
    }

    #[test]
    fn a_host_that_speaks_http2_keeps_its_one_connection() {
        let places = Places::new(true);
        fill(&places, "a")[0].record_http2();

        assert!(fill(&places, "a").iter().all(|place| place.reuse == Reuse::Lasting));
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
            idle += usize::from(place.reuse == Reuse::Lasting) * IDLE_PER_HOST;
        }

        let handshakes: Vec<_> = (0..30).map(|_| places.begin_handshake()).collect();
        assert_eq!(idle + handshakes.len() + fill(&places, "0").len(), 196);
    }
}
