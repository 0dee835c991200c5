//! The rules of a run, its simulated process, and its trace.

use std::{
    collections::HashMap,
    fmt,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use bytes::Bytes;
use http::Request;
use tokio::sync::watch;

use super::{
    Call, CallId, Calls, Fault, FaultLayer, Nth, Outcome, Rule, Trace,
    call::pairs,
    layer::{self, Protocol},
};

/// The faults to inject into a run, and the trace of its calls. Clones share their state.
///
/// Rules may be added at any time. Each rule counts all matching calls, across clients and
/// processes, even those that another rule decides. The first rule whose count is reached decides.
#[derive(Clone)]
pub struct FaultPlan {
    shared: Arc<SharedPlan>,
}

struct SharedPlan {
    state: Mutex<PlanState>,
    /// The last process that has ended. Only updated with the state locked, so that no call gets
    /// through after a crash.
    ended: watch::Sender<u64>,
}

struct PlanState {
    /// Each rule, with the number of calls that have matched it.
    rules: Vec<(Rule, u32)>,
    /// The calls to count, and how many more the server may accept before the process ends.
    countdown: Option<(Calls, u32)>,
    aliases: Vec<(String, String)>,
    body_limit: Option<usize>,
    seen: HashMap<CallId, u32>,
    calls: Vec<Call>,
    process: u64,
}

impl Default for FaultPlan {
    fn default() -> Self {
        Self::new()
    }
}

impl FaultPlan {
    pub fn new() -> Self {
        let state = PlanState {
            rules: Vec::new(),
            countdown: None,
            aliases: Vec::new(),
            body_limit: None,
            seen: HashMap::new(),
            calls: Vec::new(),
            process: 1,
        };
        Self {
            shared: Arc::new(SharedPlan { state: Mutex::new(state), ended: watch::Sender::new(0) }),
        }
    }

    pub fn inject(&self, calls: Calls, nth: Nth, fault: Fault) {
        self.lock().rules.push((Rule { calls, nth, fault }, 0));
    }

    /// Ends the process once the server has accepted `count` more of these calls. Unlike a rule,
    /// this ignores calls that the server rejects.
    pub fn crash_after_taken(&self, calls: Calls, count: u32) {
        self.lock().countdown = Some((calls, count));
    }

    /// Removes all rules: from now on every call goes through.
    pub fn clear(&self) {
        self.lock().rules.clear();
    }

    pub fn rules(&self) -> Vec<Rule> {
        self.lock().rules.iter().map(|(rule, _)| rule.clone()).collect()
    }

    /// Shows `real` as `shown` wherever it is part of a namespace, name, host or path.
    ///
    /// Use this for names that differ between runs, such as a test's namespace or a loopback port.
    /// Rules and traces then only see `shown`.
    pub fn alias(&self, real: &str, shown: &str) {
        if !real.is_empty() {
            self.lock().aliases.push((real.to_owned(), shown.to_owned()));
        }
    }

    /// Keeps the first `limit` bytes of each request's body in the trace.
    pub fn keep_bodies(&self, limit: usize) {
        self.lock().body_limit = Some(limit);
    }

    pub fn trace(&self) -> Trace {
        Trace { calls: self.lock().calls.clone() }
    }

    /// Inspects the calls so far without copying them. New calls block meanwhile.
    pub fn look<T>(&self, look: impl FnOnce(&[Call]) -> T) -> T {
        look(&self.lock().calls)
    }

    /// The layer for a client of the API server.
    pub fn kubernetes(&self) -> FaultLayer {
        self.layer(Protocol::Kubernetes { prefix: String::new() })
    }

    /// The layer for a client of any other server.
    pub fn http(&self) -> FaultLayer {
        self.layer(Protocol::Http)
    }

    pub(crate) fn layer(&self, protocol: Protocol) -> FaultLayer {
        let process = self.lock().process;
        FaultLayer::new(SimulatedProcess { plan: self.clone(), number: process }, protocol)
    }

    /// Waits until the current process has crashed. Returns at once if it already has.
    pub async fn crashed(&self) {
        let process = self.lock().process;
        SimulatedProcess { plan: self.clone(), number: process }.ended().await;
    }

    pub fn has_crashed(&self) -> bool {
        let state = self.lock();
        *self.shared.ended.borrow() >= state.process
    }

    /// Ends the current process, as a crash between two calls does.
    pub fn crash(&self) {
        let state = self.lock();
        self.shared.end(state.process);
    }

    /// Begins the next process, ending the current one if it has not crashed.
    ///
    /// Clients created from now on belong to the new process, and older ones stay silent. Rule
    /// counts and the trace continue.
    pub fn restart(&self) {
        let mut state = self.lock();
        self.shared.end(state.process);
        state.process += 1;
    }

    fn lock(&self) -> MutexGuard<'_, PlanState> {
        self.shared.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl SharedPlan {
    /// The caller must hold the state's lock.
    fn end(&self, process: u64) {
        self.ended.send_if_modified(|ended| {
            let has_changed = process > *ended;
            *ended = process.max(*ended);
            has_changed
        });
    }
}

impl PlanState {
    fn decide(&mut self, id: &CallId) -> Fault {
        let mut fault = None;
        for (rule, count) in &mut self.rules {
            if rule.calls.contains(id) {
                *count = count.saturating_add(1);
                if fault.is_none() && rule.nth.includes(*count) {
                    fault = Some(rule.fault.clone());
                }
            }
        }
        fault.unwrap_or(Fault::Pass)
    }
}

/// One simulated process of a plan. A crash or a restart ends it.
#[derive(Clone)]
pub(crate) struct SimulatedProcess {
    plan: FaultPlan,
    number: u64,
}

impl SimulatedProcess {
    /// Whether the process has ended.
    pub(crate) fn is_over(&self) -> bool {
        *self.plan.shared.ended.borrow() >= self.number
    }

    /// Waits until the process has ended.
    pub(crate) async fn ended(&self) {
        let mut ended = self.plan.shared.ended.subscribe();
        // The plan owns the sender, so this cannot fail.
        let _ = ended.wait_for(|ended| *ended >= self.number).await;
    }

    /// Awaits `future`, but drops it and stays pending forever if the process ends first, as a real
    /// process's connections would.
    pub(crate) async fn outlive<F: Future>(&self, future: F) -> F::Output {
        let result = tokio::select! {
            biased;
            () = self.ended() => None,
            result = future => Some(result),
        };
        match result {
            Some(result) => result,
            None => std::future::pending().await,
        }
    }

    pub(crate) fn crash(&self) {
        let _state = self.plan.lock();
        self.plan.shared.end(self.number);
    }

    /// Records a call and chooses its fault. Returns `None` if the process has already ended.
    pub(crate) fn admit<B: 'static>(
        &self,
        protocol: &Protocol,
        request: &Request<B>,
    ) -> Option<(Fault, TraceEntry)> {
        let mut state = self.plan.lock();
        if self.is_over() {
            return None;
        }

        let mut id = protocol.identify(request);
        for (real, shown) in &state.aliases {
            id.replace(real, shown);
        }
        let count = state.seen.entry(id.clone()).or_default();
        *count = count.saturating_add(1);
        id.nth = *count;

        let fault = state.decide(&id);
        let body = state.body_limit.and_then(|limit| {
            let body = layer::peek(request.body())?;
            Some(Bytes::copy_from_slice(body.get(..limit).unwrap_or(&body)))
        });

        let index = state.calls.len();
        state.calls.push(Call {
            id,
            process: self.number,
            query: pairs(request),
            body,
            fault: if fault == Fault::Pass { None } else { Some(fault.clone()) },
            outcome: if fault.sends() { Outcome::InFlight } else { Outcome::NotSent },
        });
        if fault == Fault::CrashBefore {
            self.plan.shared.end(self.number);
        }
        Some((fault, TraceEntry { plan: self.plan.clone(), index }))
    }
}

/// The place of a call in the trace.
pub(crate) struct TraceEntry {
    plan: FaultPlan,
    index: usize,
}

impl TraceEntry {
    /// Records the outcome. Later calls do nothing.
    pub(crate) fn close(&self, outcome: Outcome) {
        let state = &mut *self.plan.lock();
        if let Some(call) = state.calls.get_mut(self.index)
            && call.outcome == Outcome::InFlight
        {
            call.outcome = outcome;
            if let Some((calls, left @ 1..)) = &mut state.countdown
                && call.is_taken()
                && calls.contains(&call.id)
            {
                *left -= 1;
                if *left == 0 {
                    call.fault = Some(Fault::CrashAfter);
                    self.plan.shared.end(call.process);
                }
            }
        }
    }
}

impl Drop for TraceEntry {
    fn drop(&mut self) {
        self.close(Outcome::Dropped);
    }
}

/// Returns one plan for each combination of a call in `trace` and a fault, ordered by call.
///
/// Calls are matched by identity, not position, so independent tasks may interleave differently
/// than in the reference run. Filter the trace first to get fewer plans
/// (`plans_for(&trace.writes(), …)`). If `plan.trace().faults()` is empty after a run, the fault
/// never triggered. A trace has no aliases, so set them on each plan.
pub fn plans_for(trace: &Trace, faults: &[Fault]) -> Vec<FaultPlan> {
    let mut plans = Vec::new();
    for call in trace.calls() {
        for fault in faults {
            let plan = FaultPlan::new();
            plan.inject(Calls::same_as(&call.id), Nth::Only(call.id.nth), fault.clone());
            plans.push(plan);
        }
    }
    plans
}

/// Displays the rules.
impl fmt::Display for FaultPlan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rules: Vec<String> = self.rules().iter().map(Rule::to_string).collect();
        if rules.is_empty() {
            return f.write_str("no faults");
        }
        f.write_str(&rules.join("; "))
    }
}

impl fmt::Debug for FaultPlan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "FaultPlan({self})")
    }
}
