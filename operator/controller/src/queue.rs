//! The work queue. Each key has at most one reconcile at a time.
//!
//! When the operator starts, thousands of keys are due at once, and a rollback must not wait behind
//! them. Keys that are due therefore run by their [`Priority`], and then in the order of their
//! arrival.
//!
//! Targets that roll out are due again after each of their writes. If the API server is slow, they
//! would take every turn, and a new workload would wait until all rollouts have ended. So some
//! turns go to the key that has waited longest.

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

use crate::{admin::Hung, key::Key};

/// Longer delays are cut to this, because timers stop while a machine sleeps.
const MAX_REQUEUE: Duration = Duration::from_mins(15);
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(10);
/// A reconcile counts as hung after this time. It is longer than the timeouts of all its requests
/// together, because a restart does not help against an API server that is down.
const HUNG_AFTER: Duration = Duration::from_mins(5);
/// One in this many turns goes to the key that has waited longest. With more such turns, the
/// operator would work on more targets at a time than the stores keep unpacked.
const FAIR_TURN_INTERVAL: u32 = 16;

/// Among the keys that are due, a variant that is listed earlier is reconciled first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Priority {
    /// The target or its group has a Rollback that has not ended.
    Rollback,
    /// The target may need a rollback soon.
    Rollout,
    /// A routine reconcile of a target whose Releases are still unpacked. The store keeps Releases
    /// compressed, apart from those of the targets that were reconciled last. After a long wait
    /// they would have to be unpacked again, which costs more than the reconcile.
    Unpacked,
    Routine,
}

/// The keys that are due, ordered by priority and then by waiting time. kube's scheduler could hold
/// them instead, but it releases keys in no particular order, so busy keys could starve the others.
#[derive(Default)]
struct DueKeys {
    /// The keys in the order in which they run.
    order: BTreeMap<Position, Key>,
    /// Finds a key's entry in `order`.
    positions: HashMap<Key, Position>,
    /// How many keys have been added so far.
    arrivals: u64,
    /// How many keys have been taken since the last turn of the one that had waited longest.
    turns_by_priority: u32,
}

/// A key's place among those that are due. The fields are compared in this order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Position {
    priority: Priority,
    /// Counts up with each key that is added.
    arrival: u64,
}

impl DueKeys {
    /// Adds a key. A key that is already waiting keeps its place, unless the new priority is more
    /// urgent.
    fn add(&mut self, key: Key, priority: Priority) {
        self.arrivals += 1;
        let new = Position { priority, arrival: self.arrivals };
        let position = self.positions.entry(key.clone()).or_insert(new);

        self.order.remove(position);
        *position = new.min(*position);
        self.order.insert(*position, key);
    }

    /// Removes and returns the key whose turn it is, among those that are not being reconciled.
    fn take_next(&mut self, busy: &HashMap<Key, Instant>) -> Option<Key> {
        let free = self.order.iter().filter(|(_, key)| !busy.contains_key(key));
        let mut free = free.map(|(position, _)| *position).peekable();
        let most_urgent = *free.peek()?;

        self.turns_by_priority = self.turns_by_priority.saturating_add(1);
        let is_fair_turn = self.turns_by_priority >= FAIR_TURN_INTERVAL;
        // A Rollback gives way to nothing.
        let position = if is_fair_turn && most_urgent.priority != Priority::Rollback {
            self.turns_by_priority = 0;
            free.min_by_key(|position| position.arrival)?
        } else {
            most_urgent
        };

        let key = self.order.remove(&position)?;
        self.positions.remove(&key);
        Some(key)
    }
}

#[derive(Debug, Clone)]
pub(crate) struct Queue(mpsc::UnboundedSender<ScheduleRequest<Key>>);

pub(crate) type ScheduleRequests = mpsc::UnboundedReceiver<ScheduleRequest<Key>>;

pub(crate) fn channel() -> (Queue, ScheduleRequests) {
    let (sender, receiver) = mpsc::unbounded_channel();
    (Queue(sender), receiver)
}

impl Queue {
    pub(crate) fn enqueue(&self, key: &Key) {
        self.enqueue_after(key, Duration::ZERO);
    }

    /// Queues a key after a delay. A key that is queued several times runs at the earliest time.
    pub(crate) fn enqueue_after(&self, key: &Key, wait: Duration) {
        let run_at = Instant::now() + wait.min(MAX_REQUEUE);
        // The receiver is gone during shutdown.
        let _ = self.0.send(ScheduleRequest { message: key.clone(), run_at });
    }
}

/// Shows whether the work loop still makes progress. It is empty until the loop starts.
#[derive(Default)]
pub(crate) struct Heartbeat(Mutex<Option<Beat>>);

/// What the work loop was doing when it last reported. An older beat sorts first.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Beat {
    /// When the oldest running reconcile started. If none runs, this is the time of the beat.
    since: Instant,
    /// The key of that reconcile.
    key: Option<Key>,
}

impl Heartbeat {
    fn beat(&self, busy: &HashMap<Key, Instant>) {
        let running =
            busy.iter().map(|(key, started)| Beat { since: *started, key: Some(key.clone()) });
        let beat = running.min().unwrap_or(Beat { since: Instant::now(), key: None });
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(beat);
    }

    /// Fails if a reconcile or the work loop itself hangs.
    pub(crate) fn check(&self) -> Result<(), Hung> {
        let beat = self.0.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let Some(Beat { since, key }) = beat else { return Ok(()) };
        if since.elapsed() < HUNG_AFTER {
            return Ok(());
        }

        let subject = match key {
            Some(key) => format!("the reconcile of {key}"),
            None => "the work loop".to_owned(),
        };
        Err(Hung { subject, duration: since.elapsed() })
    }
}

/// Reconciles the queued keys, at most `concurrency` at a time, until `stop`. Then waits for the
/// reconciles that have started.
pub(crate) async fn run<F, P>(
    requests: ScheduleRequests,
    concurrency: usize,
    heartbeat: &Heartbeat,
    stop: impl Future<Output = ()>,
    priority: impl Fn(&Key) -> Priority,
    reconcile: F,
) where
    F: Fn(Key) -> P,
    P: Future<Output = ()> + Send + 'static,
{
    // kube's scheduler holds each request until it is due, and takes the requests as a stream.
    let requests = stream::unfold(requests, |mut requests| async move {
        requests.recv().await.map(|request| (request, requests))
    });
    let mut scheduled = std::pin::pin!(scheduler(requests));
    let mut stop = std::pin::pin!(stop);

    let mut running: JoinSet<Key> = JoinSet::new();
    // The keys that are being reconciled, and when each reconcile started.
    let mut busy: HashMap<Key, Instant> = HashMap::new();

    let mut beats = tokio::time::interval(HEARTBEAT_INTERVAL);
    beats.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut due_keys = DueKeys::default();

    loop {
        while busy.len() < concurrency.max(1)
            && let Some(key) = due_keys.take_next(&busy)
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
            _ = beats.tick() => heartbeat.beat(&busy),
            Some(ended) = running.join_next(), if !running.is_empty() => {
                if let Ok(key) = ended {
                    busy.remove(&key);
                }
            }
            key = scheduled.next() => {
                let Some(key) = key else { break };
                let priority = priority(&key);
                due_keys.add(key, priority);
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
    struct TestQueue {
        started: mpsc::UnboundedReceiver<Key>,
        permits: Arc<Semaphore>,
        concurrency: Arc<AtomicUsize>,
        stop: oneshot::Sender<()>,
        run: tokio::task::JoinHandle<()>,
        queue: Queue,
    }

    fn test_queue(concurrency: usize) -> TestQueue {
        let (queue, requests) = channel();
        let (report_start, started) = mpsc::unbounded_channel();
        let (stop, stopped) = oneshot::channel::<()>();
        let permits = Arc::new(Semaphore::new(0));
        let running = Arc::new(AtomicUsize::new(0));
        let shared_permits = permits.clone();
        let shared_running = running.clone();
        let run = tokio::spawn(async move {
            let stop = async { drop(stopped.await) };
            run(
                requests,
                concurrency,
                &Heartbeat::default(),
                stop,
                |_| Priority::Routine,
                |key: Key| {
                    let report_start = report_start.clone();
                    let permits = shared_permits.clone();
                    let running = shared_running.clone();
                    async move {
                        running.fetch_add(1, Ordering::SeqCst);
                        report_start.send(key.clone()).unwrap();
                        permits.acquire().await.unwrap().forget();
                        running.fetch_sub(1, Ordering::SeqCst);
                        assert_ne!(key.to_string(), "target shop/bad", "a bug");
                    }
                },
            )
            .await;
        });
        TestQueue { started, permits, concurrency: running, stop, run, queue }
    }

    #[tokio::test]
    async fn a_key_has_one_reconcile_at_a_time() {
        let mut test_queue = test_queue(8);
        test_queue.queue.enqueue(&key("web"));
        assert_eq!(test_queue.started.recv().await, Some(key("web")));
        // These two requests are merged, and wait for the running reconcile.
        test_queue.queue.enqueue(&key("web"));
        test_queue.queue.enqueue(&key("web"));
        test_queue.queue.enqueue(&key("api"));
        assert_eq!(test_queue.started.recv().await, Some(key("api")), "others do not wait");

        test_queue.permits.add_permits(1);
        assert_eq!(test_queue.started.recv().await, Some(key("web")));

        test_queue.permits.add_permits(2);
        test_queue.stop.send(()).unwrap();
        test_queue.run.await.unwrap();
        assert_eq!(test_queue.started.recv().await, None, "it was looked at twice and no more");
    }

    #[tokio::test]
    async fn no_more_reconciles_run_at_once_than_permitted() {
        let mut test_queue = test_queue(2);
        for name in ["a", "b", "c", "d"] {
            test_queue.queue.enqueue(&key(name));
        }
        for _ in 0..4 {
            test_queue.started.recv().await.unwrap();
            assert!(test_queue.concurrency.load(Ordering::SeqCst) <= 2);
            test_queue.permits.add_permits(1);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_key_that_is_queued_again_waits_behind_the_others() {
        let mut test_queue = test_queue(1);
        test_queue.queue.enqueue(&key("busy"));
        test_queue.started.recv().await.unwrap();
        for number in 0..20 {
            test_queue.queue.enqueue(&key(&format!("w{number}")));
        }
        let mut seen = HashSet::new();
        for _ in 0..20 {
            // Let the scheduler release all keys that are due.
            tokio::time::advance(Duration::from_millis(5)).await;
            tokio::time::advance(Duration::from_millis(5)).await;
            test_queue.permits.add_permits(1);
            let started = test_queue.started.recv().await.unwrap();
            test_queue.queue.enqueue(&started);
            assert!(seen.insert(started.clone()), "{started} had a pass before others");
        }
    }

    #[test]
    fn an_urgent_key_overtakes_those_that_wait() {
        let mut due_keys = DueKeys::default();
        for (name, priority) in [
            ("a", Priority::Routine),
            ("b", Priority::Routine),
            ("c", Priority::Rollout),
            ("d", Priority::Routine),
            ("d", Priority::Rollback),
            ("c", Priority::Routine),
            ("a", Priority::Routine),
        ] {
            due_keys.add(key(name), priority);
        }
        let order: Vec<_> = std::iter::from_fn(|| due_keys.take_next(&HashMap::new())).collect();
        assert_eq!(order, ["d", "c", "a", "b"].map(key));
    }

    #[test]
    fn only_rollbacks_can_keep_a_routine_key_from_its_turn() {
        for (priority, expected_turn) in [
            (Priority::Unpacked, Some(2 * FAIR_TURN_INTERVAL)),
            (Priority::Rollout, Some(2 * FAIR_TURN_INTERVAL)),
            (Priority::Rollback, None),
        ] {
            let mut due_keys = DueKeys::default();
            for number in 0..30 {
                due_keys.add(key(&format!("busy-{number}")), priority);
            }
            due_keys.add(key("new"), Priority::Routine);

            let turn = (1..1_000).find(|_| {
                let next = due_keys.take_next(&HashMap::new()).unwrap();
                due_keys.add(next.clone(), priority);
                next == key("new")
            });
            assert_eq!(turn, expected_turn, "{priority:?}");
        }
    }

    #[tokio::test]
    async fn a_reconcile_that_panics_does_not_stop_the_queue() {
        let mut test_queue = test_queue(1);
        test_queue.queue.enqueue(&key("bad"));
        test_queue.started.recv().await.unwrap();
        test_queue.queue.enqueue(&key("good"));
        test_queue.permits.add_permits(2);
        assert_eq!(test_queue.started.recv().await, Some(key("good")));
    }

    #[tokio::test]
    async fn the_queue_waits_for_running_reconciles_when_it_stops() {
        let mut test_queue = test_queue(1);
        test_queue.queue.enqueue(&key("web"));
        test_queue.started.recv().await.unwrap();
        test_queue.stop.send(()).unwrap();
        test_queue.permits.add_permits(1);
        test_queue.run.await.unwrap();
        assert_eq!(test_queue.concurrency.load(Ordering::SeqCst), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn a_key_that_is_queued_twice_runs_at_the_earlier_time() {
        let mut test_queue = test_queue(1);
        let start = Instant::now();
        test_queue.queue.enqueue_after(&key("web"), Duration::from_mins(1));
        test_queue.queue.enqueue_after(&key("web"), Duration::from_secs(5));

        test_queue.started.recv().await.unwrap();
        assert!(start.elapsed() < Duration::from_secs(6));
        // A long delay is cut.
        test_queue.queue.enqueue_after(&key("api"), Duration::from_hours(24));
        test_queue.permits.add_permits(1);
        test_queue.started.recv().await.unwrap();
        assert!(start.elapsed() < MAX_REQUEUE + Duration::from_mins(1));
    }
}
