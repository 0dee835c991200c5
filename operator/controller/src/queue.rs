//! The work queue. Each key has at most one reconcile at a time.

use std::{
    collections::{BTreeMap, HashMap},
    panic::AssertUnwindSafe,
    sync::{Mutex, PoisonError},
    time::Duration,
};

use futures::{FutureExt as _, StreamExt as _, stream};
use kube::runtime::scheduler::{ScheduleRequest, scheduler};
use tokio::{
    sync::mpsc,
    task::JoinSet,
    time::{Instant, MissedTickBehavior},
};

use crate::key::Key;

/// Longer delays are cut to this, because timers stop while a machine sleeps.
const MAX_REQUEUE: Duration = Duration::from_mins(15);
const PULSE_INTERVAL: Duration = Duration::from_secs(10);
/// Longer than the timeouts of all requests of one reconcile together, because a restart does not
/// help against an API server that is down.
const HUNG_AFTER: Duration = Duration::from_mins(5);

/// Among the keys that are due, a variant that is listed earlier is reconciled first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Priority {
    Rollback,
    /// The target may need a rollback soon.
    Rollout,
    /// A routine reconcile of a target whose Releases are still unpacked. At the end of a long line, they would
    /// have to be unpacked again, which costs more than the reconcile.
    Unpacked,
    Routine,
}

/// The keys that are due, ordered by priority and then by waiting time. kube's scheduler could hold them
/// instead, but it releases keys in no particular order, so busy keys could starve the others.
#[derive(Default)]
struct Line {
    order: BTreeMap<(Priority, u64), Key>,
    places: HashMap<Key, (Priority, u64)>,
    joined: u64,
}

impl Line {
    /// Adds a key. A key that is already waiting keeps its place, unless the new priority is more urgent.
    fn join(&mut self, key: Key, priority: Priority) {
        self.joined += 1;
        let new = (priority, self.joined);
        let place = self.places.entry(key.clone()).or_insert(new);
        self.order.remove(place);
        *place = new.min(*place);
        self.order.insert(*place, key);
    }

    fn take_first(&mut self, busy: &HashMap<Key, Instant>) -> Option<Key> {
        let key = self.order.values().find(|key| !busy.contains_key(key))?;
        self.order.remove(&self.places.remove(key)?)
    }
}

#[derive(Debug, Clone)]
pub(crate) struct Queue(mpsc::UnboundedSender<ScheduleRequest<Key>>);

pub(crate) type Requests = mpsc::UnboundedReceiver<ScheduleRequest<Key>>;

pub(crate) fn channel() -> (Queue, Requests) {
    let (sender, receiver) = mpsc::unbounded_channel();
    (Queue(sender), receiver)
}

impl Queue {
    pub(crate) fn enqueue(&self, key: &Key) {
        self.enqueue_after(key, Duration::ZERO);
    }

    /// If a key is queued several times, it runs at the earliest of those times.
    pub(crate) fn enqueue_after(&self, key: &Key, wait: Duration) {
        let run_at = Instant::now() + wait.min(MAX_REQUEUE);
        // The receiver is gone during shutdown.
        let _ = self.0.send(ScheduleRequest { message: key.clone(), run_at });
    }
}

/// The work loop's sign of life: the start and key of its oldest reconcile, or else the time of its
/// last turn. It is empty until the loop starts.
#[derive(Default)]
pub(crate) struct Pulse(Mutex<Option<(Instant, Option<Key>)>>);

impl Pulse {
    fn beat(&self, busy: &HashMap<Key, Instant>) {
        let oldest = busy.iter().map(|(key, started)| (*started, Some(key.clone()))).min();
        let sign = oldest.unwrap_or((Instant::now(), None));
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(sign);
    }

    /// The error says what hangs.
    pub(crate) fn check(&self) -> Result<(), String> {
        let sign = self.0.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let Some((since, key)) = sign else { return Ok(()) };
        if since.elapsed() < HUNG_AFTER {
            return Ok(());
        }
        let what = match key {
            Some(key) => format!("the reconcile of {key}"),
            None => "the work loop".to_owned(),
        };
        Err(format!("{what} has hung for {} s; restart the operator", since.elapsed().as_secs()))
    }
}

/// Reconciles the queued keys, at most `concurrency` at a time, until `stop`. Then waits for the
/// reconciles that have started.
pub(crate) async fn run<F, P>(
    requests: Requests,
    concurrency: usize,
    pulse: &Pulse,
    stop: impl Future<Output = ()>,
    priority: impl Fn(&Key) -> Priority,
    reconcile: F,
) where
    F: Fn(Key) -> P,
    P: Future<Output = ()> + Send + 'static,
{
    let requests = stream::unfold(requests, |mut requests| async move {
        requests.recv().await.map(|request| (request, requests))
    });
    let mut due = std::pin::pin!(scheduler(requests));
    let mut stop = std::pin::pin!(stop);
    let mut running: JoinSet<Key> = JoinSet::new();
    let mut busy: HashMap<Key, Instant> = HashMap::new();
    let mut beats = tokio::time::interval(PULSE_INTERVAL);
    beats.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut line = Line::default();
    loop {
        while busy.len() < concurrency.max(1)
            && let Some(key) = line.take_first(&busy)
        {
            busy.insert(key.clone(), Instant::now());
            let work = reconcile(key.clone());
            running.spawn(async move {
                // One bad object must not stop the others; the panic itself is on stderr.
                if AssertUnwindSafe(work).catch_unwind().await.is_err() {
                    tracing::error!("the reconcile of {key} panicked; this is a bug in Belay");
                }
                key
            });
        }
        tokio::select! {
            biased;
            () = &mut stop => break,
            _ = beats.tick() => pulse.beat(&busy),
            Some(ended) = running.join_next(), if !running.is_empty() => {
                if let Ok(key) = ended {
                    busy.remove(&key);
                }
            }
            key = due.next() => {
                let Some(key) = key else { break };
                let priority = priority(&key);
                line.join(key, priority);
            }
        }
    }
    while running.join_next().await.is_some() {}
}

#[cfg(test)]
mod tests {
    use std::{
        collections::HashSet,
        sync::{
            Arc,
            atomic::{AtomicUsize, Ordering},
        },
    };

    use tokio::sync::{Semaphore, oneshot};

    use super::*;

    fn key(name: &str) -> Key {
        Key::Target(crate::key::TargetId::new("shop", name))
    }

    /// A queue whose reconciles report their start and then wait for a permit.
    struct Watched {
        begun: mpsc::UnboundedReceiver<Key>,
        go: Arc<Semaphore>,
        concurrency: Arc<AtomicUsize>,
        stop: oneshot::Sender<()>,
        run: tokio::task::JoinHandle<()>,
        queue: Queue,
    }

    fn watched(concurrency: usize) -> Watched {
        let (queue, requests) = channel();
        let (begin, begun) = mpsc::unbounded_channel();
        let (stop, stopped) = oneshot::channel::<()>();
        let (go, running) = (Arc::new(Semaphore::new(0)), Arc::new(AtomicUsize::new(0)));
        let (gate, count) = (go.clone(), running.clone());
        let run = tokio::spawn(async move {
            let stop = async { drop(stopped.await) };
            run(
                requests,
                concurrency,
                &Pulse::default(),
                stop,
                |_| Priority::Routine,
                |key: Key| {
                    let (begin, gate, count) = (begin.clone(), gate.clone(), count.clone());
                    async move {
                        count.fetch_add(1, Ordering::SeqCst);
                        begin.send(key.clone()).unwrap();
                        gate.acquire().await.unwrap().forget();
                        count.fetch_sub(1, Ordering::SeqCst);
                        assert_ne!(key.to_string(), "target shop/bad", "a bug");
                    }
                },
            )
            .await;
        });
        Watched { begun, go, concurrency: running, stop, run, queue }
    }

    #[tokio::test]
    async fn one_workload_has_one_pass_at_a_time() {
        let mut watched = watched(8);
        watched.queue.enqueue(&key("web"));
        assert_eq!(watched.begun.recv().await, Some(key("web")));
        // These two are one, and wait for the first.
        watched.queue.enqueue(&key("web"));
        watched.queue.enqueue(&key("web"));
        watched.queue.enqueue(&key("api"));
        assert_eq!(watched.begun.recv().await, Some(key("api")), "others do not wait");
        watched.go.add_permits(1);
        assert_eq!(watched.begun.recv().await, Some(key("web")));
        watched.go.add_permits(2);
        watched.stop.send(()).unwrap();
        watched.run.await.unwrap();
        assert_eq!(watched.begun.recv().await, None, "it was looked at twice and no more");
    }

    #[tokio::test]
    async fn no_more_passes_run_at_once_than_permitted() {
        let mut watched = watched(2);
        for name in ["a", "b", "c", "d"] {
            watched.queue.enqueue(&key(name));
        }
        for _ in 0..4 {
            watched.begun.recv().await.unwrap();
            assert!(watched.concurrency.load(Ordering::SeqCst) <= 2);
            watched.go.add_permits(1);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn who_asks_again_waits_behind_those_that_have_waited_longer() {
        let mut watched = watched(1);
        watched.queue.enqueue(&key("busy"));
        watched.begun.recv().await.unwrap();
        for number in 0..20 {
            watched.queue.enqueue(&key(&format!("w{number}")));
        }
        let mut seen = HashSet::new();
        for _ in 0..20 {
            // All that have asked are in the line.
            tokio::time::advance(Duration::from_millis(5)).await;
            tokio::time::advance(Duration::from_millis(5)).await;
            watched.go.add_permits(1);
            let begun = watched.begun.recv().await.unwrap();
            watched.queue.enqueue(&begun);
            assert!(seen.insert(begun.clone()), "{begun} had a pass before others");
        }
    }

    #[test]
    fn an_urgent_key_overtakes_those_that_wait() {
        let mut line = Line::default();
        for (name, priority) in [
            ("a", Priority::Routine),
            ("b", Priority::Routine),
            ("c", Priority::Rollout),
            ("d", Priority::Routine),
            ("d", Priority::Rollback),
            ("c", Priority::Routine),
            ("a", Priority::Routine),
        ] {
            line.join(key(name), priority);
        }
        let order: Vec<_> = std::iter::from_fn(|| line.take_first(&HashMap::new())).collect();
        assert_eq!(order, ["d", "c", "a", "b"].map(key));
    }

    #[tokio::test]
    async fn a_pass_that_panics_stops_no_other() {
        let mut watched = watched(1);
        watched.queue.enqueue(&key("bad"));
        watched.begun.recv().await.unwrap();
        watched.queue.enqueue(&key("good"));
        watched.go.add_permits(2);
        assert_eq!(watched.begun.recv().await, Some(key("good")));
    }

    #[tokio::test]
    async fn a_pass_that_has_begun_ends_before_the_queue_does() {
        let mut watched = watched(1);
        watched.queue.enqueue(&key("web"));
        watched.begun.recv().await.unwrap();
        watched.stop.send(()).unwrap();
        watched.go.add_permits(1);
        watched.run.await.unwrap();
        assert_eq!(watched.concurrency.load(Ordering::SeqCst), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn of_two_times_the_earlier_counts() {
        let mut watched = watched(1);
        let begun = Instant::now();
        watched.queue.enqueue_after(&key("web"), Duration::from_mins(1));
        watched.queue.enqueue_after(&key("web"), Duration::from_secs(5));
        watched.begun.recv().await.unwrap();
        assert!(begun.elapsed() < Duration::from_secs(6));
        // A long delay is cut.
        watched.queue.enqueue_after(&key("api"), Duration::from_hours(24));
        watched.go.add_permits(1);
        watched.begun.recv().await.unwrap();
        assert!(begun.elapsed() < MAX_REQUEUE + Duration::from_mins(1));
    }
}
