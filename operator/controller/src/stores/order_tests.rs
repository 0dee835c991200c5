//! Plays every order in which answers, events and lists about one name can reach the real stores.
//!
//! The list comes in steps, as it does with pages: it is requested, the server answers it, the page
//! with the name arrives, and the last page arrives. Answers may arrive between any two of these.

use std::collections::{HashSet, VecDeque};

use belay_adapters::cluster::{AnalysisRun, ScaledObject};
use belay_connect::not_found::Requested;
use belay_engine::workload::WorkloadObject;
use rstest::rstest;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::{
    progress::Progress,
    tests::{DEPLOYMENT, id, listing_stores},
    *,
};

/// The one name. It has the form of a Release's.
const NAME: &str = "web-1";

/// One state of the object.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct State {
    uid: u8,
    version: u8,
    /// Whether the stores keep it. They drop a workload that has no annotations.
    is_followed: bool,
}

/// What reaches the operator.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Arrival {
    Written(State),
    Read(State),
    Gone {
        uid: u8,
    },
    /// A webhook's 404 about another object, as the answer to a write of this uid.
    False404 {
        uid: u8,
    },
    ListRequested,
    Listed {
        state: State,
        list: u8,
    },
    ListEnded {
        list: u8,
    },
    Changed(State),
    Deleted(State),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Watch {
    /// The server has yet to answer the list.
    Listing,
    Running,
    /// The server was restored, and the next thing that the watch does is to list.
    Expired,
}

/// The server, and everything that is on its way to the operator.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct World {
    object: Option<State>,
    revision: u8,
    last_uid: u8,
    watch: Watch,
    /// The pages and events that the watch will deliver, in order.
    stream: VecDeque<Arrival>,
    /// The answers on their way. They arrive in any order, or never.
    answers: Vec<Arrival>,
    /// The answer to one of the operator's writes that has arrived last.
    written: Option<State>,
    was_restored: bool,
    /// How many more requests, changes, lists and restores may happen.
    budget: u8,
}

/// The object in the backup, and at the start.
const FIRST: State = State { uid: 1, version: 1, is_followed: true };

impl World {
    fn new(budget: u8, watch: Watch) -> Self {
        Self {
            object: Some(FIRST),
            revision: 1,
            last_uid: 1,
            watch,
            stream: VecDeque::new(),
            answers: Vec::new(),
            written: None,
            was_restored: false,
            budget,
        }
    }

    fn is_at_rest(&self) -> bool {
        self.watch == Watch::Running && self.stream.is_empty() && self.answers.is_empty()
    }

    /// Creates or changes the object.
    fn write(&mut self, is_followed: bool) -> State {
        if self.object.is_none() {
            self.last_uid += 1;
        }
        let uid = self.object.map_or(self.last_uid, |object| object.uid);
        self.revision += 1;

        let state = State { uid, version: self.revision, is_followed };
        self.object = Some(state);
        self.report(Arrival::Changed(state));
        state
    }

    fn delete(&mut self, object: State) {
        self.revision += 1;
        self.object = None;
        self.report(Arrival::Deleted(State { version: self.revision, ..object }));
    }

    fn report(&mut self, event: Arrival) {
        if self.watch == Watch::Running {
            self.stream.push_back(event);
        }
    }

    fn restore(&mut self, revision: u8) {
        self.object = Some(FIRST);
        self.revision = revision;
        self.watch = Watch::Expired;
        self.was_restored = true;
    }

    /// Everything that can happen next, each with what reaches the operator at that moment.
    fn successors(&self, kind: Kind, cached_uid: Option<u8>) -> Vec<Successor> {
        let mut successors = Vec::new();
        let mut add = |cost: u8, name, change: &dyn Fn(&mut Self) -> Option<Arrival>| {
            let Some(budget) = self.budget.checked_sub(cost) else { return };
            let mut world = Self { budget, ..self.clone() };
            let arrival = change(&mut world);
            successors.push(Successor { name, world, arrival });
        };
        let answer = |world: &mut Self, answer| {
            world.answers.push(answer);
            None
        };

        // Somebody else's change is the same as one of the operator's whose answer is lost.
        add(1, "write or create", &|world| {
            let written = world.write(true);
            answer(world, Arrival::Written(written))
        });
        if let Some(object) = self.object {
            add(1, "read", &|world| answer(world, Arrival::Read(object)));
            add(1, "delete", &|world| {
                world.delete(object);
                let is_operators = cached_uid == Some(object.uid);
                world.answers.extend(is_operators.then_some(Arrival::Gone { uid: object.uid }));
                None
            });
        }
        if kind == DEPLOYMENT {
            add(1, "unfollow", &|world| {
                world.write(false);
                None
            });
        }
        if let Some(uid) = cached_uid
            && self.object.is_none_or(|object| object.uid != uid)
        {
            add(1, "404", &|world| answer(world, Arrival::Gone { uid }));
        }
        if let Some(uid) = cached_uid {
            add(1, "false 404", &|_| Some(Arrival::False404 { uid }));
        }

        add(1, "restore and raise the revision", &|world| {
            world.restore(world.revision + 1);
            None
        });
        add(1, "restore", &|world| {
            world.restore(FIRST.version);
            None
        });

        // A restore stops the API server, so no answer from before it outlasts the watch's backoff.
        let is_expired = self.watch == Watch::Expired;
        if !is_expired || self.answers.is_empty() {
            add(u8::from(!is_expired), "request a list", &|world| {
                world.watch = Watch::Listing;
                world.stream.clear();
                Some(Arrival::ListRequested)
            });
        }
        if self.watch == Watch::Listing {
            add(0, "answer the list", &|world| {
                let list = world.revision;
                world.stream.extend(world.object.map(|state| Arrival::Listed { state, list }));
                world.stream.push_back(Arrival::ListEnded { list });
                world.watch = Watch::Running;
                None
            });
        }

        if !self.stream.is_empty() {
            add(0, "the watch delivers", &|world| world.stream.pop_front());
        }
        for index in 0..self.answers.len() {
            add(0, "an answer arrives", &|world| {
                let arrival = world.answers.remove(index);
                if let Arrival::Written(state) = arrival {
                    world.written = Some(state);
                }
                Some(arrival)
            });
            add(0, "an answer is lost", &|world| {
                world.answers.remove(index);
                None
            });
        }
        successors
    }

    /// What is wrong if the stores have `cached` now.
    fn fault(&self, cached: Option<State>) -> Option<&'static str> {
        if self.is_at_rest() && cached != self.object.filter(|object| object.is_followed) {
            return Some("the stores differ from the server");
        }

        let is_own_write = self.written.is_some() && self.written == self.object;
        if is_own_write && !self.was_restored && cached != self.object {
            return Some("the operator does not see its own write");
        }
        None
    }
}

struct Successor {
    name: &'static str,
    world: World,
    arrival: Option<Arrival>,
}

fn object(kind: Kind, state: State) -> Object {
    fn parsed<T: DeserializeOwned + Into<Object>>(object: Value) -> Object {
        serde_json::from_value::<T>(object).unwrap().into()
    }

    let mut metadata = json!({
        "name": NAME, "namespace": "shop", "uid": state.uid.to_string(),
        "resourceVersion": state.version.to_string(),
    });
    match kind {
        Kind::Workload(kind) => {
            if state.is_followed {
                metadata["annotations"] = json!({ "belay.dev/repo": "acme/web" });
            }
            let metadata = serde_json::from_value(metadata).unwrap();
            WorkloadObject::from_parts(kind, metadata, &json!({})).into()
        }
        Kind::Release => parsed::<Release>(json!({
            "metadata": metadata, "config": { "targetName": "web", "revisions": [] },
        })),
        Kind::Rollback => parsed::<Rollback>(json!({
            "metadata": metadata,
            "spec": {
                "toReleaseRef": { "target": "web" }, "reason": "because",
                "initiatedBy": { "principal": "alice", "type": "user" },
            },
        })),
        Kind::ReleaseTarget => parsed::<ReleaseTarget>(json!({ "metadata": metadata })),
        Kind::Policy => parsed::<AutomatedRollbackPolicy>(json!({
            "metadata": metadata, "spec": { "targetName": "web", "enabled": true },
        })),
        Kind::AnalysisRun => {
            let label = belay_engine::analysis::activation_label(&AnnotationPrefix::default());
            metadata["labels"] = json!({ label: "1" });
            metadata["ownerReferences"] =
                json!([{ "apiVersion": "", "kind": "Release", "name": NAME, "uid": "r" }]);
            parsed::<AnalysisRun>(json!({ "metadata": metadata }))
        }
        Kind::ScaledObject => parsed::<ScaledObject>(json!({ "metadata": metadata })),
        Kind::Node => unreachable!("the operator neither writes nor reads a node"),
    }
}

type Rule = fn(&Stores, Kind, Arrival);

/// The operator's rule.
fn deliver(stores: &Stores, kind: Kind, arrival: Arrival) {
    match arrival {
        Arrival::Written(state) | Arrival::Read(state) => {
            stores.accept(Answer::Object(object(kind, state)));
        }
        Arrival::Gone { uid } => {
            stores.accept(Answer::Gone { kind, id: id(NAME), uid: uid.to_string() });
        }
        Arrival::False404 { uid } => {
            let details = json!({ "kind": "configmaps", "name": NAME });
            let status = json!({ "reason": "NotFound", "details": details });
            let resource = format!("{kind}s").to_lowercase();
            let requested =
                Requested { namespace: Some("shop"), resource: &resource, name: Some(NAME) };
            if requested.find_missing(&serde_json::from_value(status).unwrap()).is_some() {
                deliver(stores, kind, Arrival::Gone { uid });
            }
        }
        Arrival::ListRequested => stores.follow(kind, Watched::ListRequested),
        Arrival::Listed { state, list } => {
            stores.follow(kind, Watched::Listed(object(kind, state), &list.to_string()));
        }
        Arrival::ListEnded { list } => stores.follow(kind, Watched::ListEnded(&list.to_string())),
        Arrival::Changed(state) => stores.follow(kind, Watched::Changed(object(kind, state))),
        Arrival::Deleted(state) => {
            stores.follow(kind, Watched::Deleted(object(kind, state).metadata()));
        }
    }
}

/// The obvious rule: whatever arrives counts, unless a newer version of the same uid is stored.
fn deliver_without_mark(stores: &Stores, kind: Kind, arrival: Arrival) {
    match arrival {
        Arrival::Written(state)
        | Arrival::Read(state)
        | Arrival::Listed { state, .. }
        | Arrival::Changed(state) => {
            let is_outdated = cached(stores, kind)
                .is_some_and(|stored| stored.uid == state.uid && stored.version >= state.version);
            if !is_outdated {
                stores.put(object(kind, state));
            }
        }
        Arrival::Gone { .. } | Arrival::Deleted(_) => stores.remove(kind, &id(NAME)),
        Arrival::False404 { .. } | Arrival::ListRequested | Arrival::ListEnded { .. } => {}
    }
}

fn cached(stores: &Stores, kind: Kind) -> Option<State> {
    let revision = stores.revision(kind, &id(NAME))?;
    let is_version = |number: &u8| revision == Revision::new(&revision.uid, &number.to_string());
    let version = (1..=u8::MAX).find(is_version).unwrap();
    Some(State { uid: revision.uid.parse().unwrap(), version, is_followed: true })
}

/// All that the stores know about the name.
#[derive(Clone, PartialEq)]
struct Known {
    cached: Option<State>,
    progress: Progress,
}

/// Runs the real stores. Many orders pass through the same states, so each step is computed once.
struct Player {
    kind: Kind,
    rule: Rule,
    states: Vec<Known>,
    steps: HashMap<(usize, Arrival), usize>,
}

impl Player {
    /// Returns the index of the state after an arrival.
    fn step(&mut self, from: usize, arrival: Arrival) -> usize {
        if let Some(to) = self.steps.get(&(from, arrival)) {
            return *to;
        }

        let kind = self.kind;
        let before = self.states[from].clone();
        let stores = listing_stores(Box::new(|_, _| {}));
        if let Some(state) = before.cached {
            stores.put(object(kind, state));
        }
        stores.with_progress(kind, |progress| *progress = before.progress);

        (self.rule)(&stores, kind, arrival);

        let progress = stores.with_progress(kind, |progress| progress.clone());
        let after = Known { cached: cached(&stores, kind), progress };
        let to = self.states.iter().position(|known| *known == after).unwrap_or_else(|| {
            self.states.push(after);
            self.states.len() - 1
        });
        self.steps.insert((from, arrival), to);
        to
    }
}

/// One order, up to some point.
struct Play {
    world: World,
    known: usize,
    steps: Vec<(&'static str, Option<Arrival>)>,
}

/// Returns how many states at rest there are, or else the shortest order that ends in a fault.
fn play_every_order(kind: Kind, rule: Rule, budget: u8) -> Result<usize, String> {
    let empty = Known { cached: None, progress: Progress::default() };
    let mut player = Player { kind, rule, states: vec![empty], steps: HashMap::new() };
    // The operator has just started, so everything can also happen during its first list.
    let known = player.step(0, Arrival::ListRequested);
    let start = Play { world: World::new(budget, Watch::Listing), known, steps: Vec::new() };

    let mut plays = VecDeque::from([start]);
    let mut seen = HashSet::new();
    let mut at_rest = 0;
    while let Some(play) = plays.pop_front() {
        let cached = player.states[play.known].cached;
        if let Some(fault) = play.world.fault(cached) {
            return Err(format!("{fault}: they have {cached:?} after {:?}", play.steps));
        }
        at_rest += usize::from(play.world.is_at_rest());

        for next in play.world.successors(kind, cached.map(|cached| cached.uid)) {
            let known = next.arrival.map_or(play.known, |arrival| player.step(play.known, arrival));
            if seen.insert((next.world.clone(), known)) {
                let steps = [play.steps.as_slice(), &[(next.name, next.arrival)]].concat();
                plays.push_back(Play { world: next.world, known, steps });
            }
        }
    }
    Ok(at_rest)
}

#[rstest]
#[case::release(Kind::Release, 4)]
#[case::workload(DEPLOYMENT, 4)]
#[case::rollback(Kind::Rollback, 3)]
#[case::release_target(Kind::ReleaseTarget, 3)]
#[case::policy(Kind::Policy, 3)]
#[case::analysis_run(Kind::AnalysisRun, 3)]
#[case::scaled_object(Kind::ScaledObject, 3)]
fn the_stores_equal_the_server_once_all_has_arrived(#[case] kind: Kind, #[case] changes: u8) {
    let states_at_rest = play_every_order(kind, deliver, changes).unwrap();
    assert!(states_at_rest > 100, "{states_at_rest}");
}

/// This shows that the search can fail.
#[test]
fn without_the_mark_a_late_answer_brings_a_deleted_object_back() {
    let fault = play_every_order(Kind::Release, deliver_without_mark, 3).unwrap_err();
    assert!(fault.starts_with("the stores differ from the server: they have Some"), "{fault}");
}

#[test]
fn if_every_404_counted_a_false_one_would_remove_a_live_object() {
    let believe = |stores: &Stores, kind, arrival| match arrival {
        Arrival::False404 { uid } => deliver(stores, kind, Arrival::Gone { uid }),
        _ => deliver(stores, kind, arrival),
    };
    let fault = play_every_order(DEPLOYMENT, believe, 3).unwrap_err();
    assert!(fault.contains("they have None") && fault.contains("false 404"), "{fault}");
}

#[rstest]
#[case::a_lagging_event(&[Arrival::Changed(State { version: 2, ..FIRST })])]
#[case::a_late_read(&[Arrival::Read(State { version: 2, ..FIRST })])]
#[case::a_late_read_during_a_list(
    &[Arrival::ListRequested, Arrival::Read(State { version: 2, ..FIRST })]
)]
fn nothing_older_brings_back_what_the_operator_has_deleted(#[case] arrivals: &[Arrival]) {
    let stores = listing_stores(Box::new(|_, _| {}));
    for arrival in
        [Arrival::Changed(FIRST), Arrival::Gone { uid: FIRST.uid }].iter().chain(arrivals)
    {
        deliver(&stores, Kind::Release, *arrival);
    }
    assert_eq!(cached(&stores, Kind::Release), None);
}

#[test]
fn a_deletion_is_forgotten_once_the_watch_has_reported_it() {
    let deleted = Arrival::Deleted(State { version: 2, ..FIRST });
    let progress_after = |arrivals: &[Arrival]| {
        let stores = listing_stores(Box::new(|_, _| {}));
        for arrival in [Arrival::Changed(FIRST)].iter().chain(arrivals) {
            deliver(&stores, Kind::Release, *arrival);
        }
        stores.with_progress(Kind::Release, |progress| progress.clone())
    };

    let gone = Arrival::Gone { uid: FIRST.uid };
    let without_answer = progress_after(&[deleted]);
    assert_eq!(progress_after(&[gone, deleted]), without_answer);
    assert_eq!(progress_after(&[deleted, gone]), without_answer);
    let listed = [gone, Arrival::ListRequested, Arrival::ListEnded { list: 2 }];
    assert_eq!(progress_after(&listed), without_answer);
}
