//! Lets a reconcile ask the watch of a kind for a new list.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use tokio::{sync::Notify, time::Instant};

use crate::stores::Kind;

/// A list can be large, and many targets may ask for it.
const MIN_INTERVAL: Duration = Duration::from_mins(1);

#[derive(Default)]
pub(crate) struct ListRequests(Mutex<HashMap<Kind, Arc<Notify>>>);

impl ListRequests {
    /// Asks for a list. A request during a list or too soon after the last one is dropped, because
    /// a write that is still refused asks again.
    pub(crate) fn request(&self, kind: Kind) {
        self.of_kind(kind).notify_waiters();
    }

    pub(crate) fn listener(&self, kind: Kind) -> ListListener {
        ListListener { requests: self.of_kind(kind), last_granted: None }
    }

    fn of_kind(&self, kind: Kind) -> Arc<Notify> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).entry(kind).or_default().clone()
    }
}

/// The end at which the watch of one kind waits.
pub(crate) struct ListListener {
    requests: Arc<Notify>,
    last_granted: Option<Instant>,
}

impl ListListener {
    /// Waits for a request that is at least `MIN_INTERVAL` after the last one that it returned for.
    pub(crate) async fn next(&mut self) {
        loop {
            self.requests.notified().await;
            if self.last_granted.is_none_or(|last| last.elapsed() >= MIN_INTERVAL) {
                self.last_granted = Some(Instant::now());
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures::FutureExt as _;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_kind_is_listed_at_most_once_a_minute() {
        let requests = ListRequests::default();
        let mut listener = requests.listener(Kind::Release);

        for (seconds_later, kind, is_granted) in [
            (0, Kind::Rollback, false),
            (0, Kind::Release, true),
            (59, Kind::Release, false),
            (1, Kind::Release, true),
        ] {
            tokio::time::advance(Duration::from_secs(seconds_later)).await;
            let mut next = pin!(listener.next());
            assert!(next.as_mut().now_or_never().is_none());

            requests.request(kind);
            assert_eq!(next.now_or_never().is_some(), is_granted, "{kind} {seconds_later}");
        }
    }
}
