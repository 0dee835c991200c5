//! One table of situations, each played with a good and with a bad release.
//!
//! Belay can err in two directions: it blocks a good release for good, or it lets a bad one come
//! back. Every row checks both, so that mending one direction cannot break the other.

use belay_api::reasons::BlockedReason;
use rstest::rstest;

use self::{
    Blocked::{AsksPerson, Ended, Lasts, Never},
    Serves::{Between, New, Old},
};
use crate::{
    kubelet::{Application, LocalFault, Outage, WRONG_SETTING},
    namespace::{HOUR, Namespace},
    rules::block,
    scenarios::world,
    strategy::Strategy::{self, Recreate, RollingUpdate},
    world::{World, at, image, number_of, value_mut},
};

const OLD: &str = "1.0.0";
const BETWEEN: &str = "1.0.1";
const NEW: &str = "1.1.0";
const BAKE: i64 = 120;

const ANY_SIZE: &[i32] = &[1, 2, 10];
const PROBE: &[bool] = &[true];
const NO_PROBE: &[bool] = &[false];
const EITHER: &[bool] = &[true, false];

/// The version whose pods all serve in the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Serves {
    Old,
    Between,
    New,
}

/// The block of the new release in the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Blocked {
    Never,
    Ended,
    Lasts,
    /// The release may not be to blame, but another try could take the workload down.
    AsksPerson,
}

/// The last number counts how often no pod served, whatever the cause.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct End(Serves, Blocked, usize);

/// Each row gives the situation, the workloads that it is played on, and the end for a good and for
/// a bad release.
#[rstest]
#[case::calm(calm, RollingUpdate, ANY_SIZE, PROBE, End(New, Never, 0), End(Old, Lasts, 0))]
#[case::calm(calm, RollingUpdate, ANY_SIZE, NO_PROBE, End(New, Never, 0), End(Old, Lasts, 1))]
#[case::calm(calm, Recreate, ANY_SIZE, EITHER, End(New, Never, 1), End(Old, Lasts, 1))]
#[case::calm_bake(
    calm_bake,
    RollingUpdate,
    ANY_SIZE,
    EITHER,
    End(New, Never, 0),
    End(Old, Lasts, 1)
)]
#[case::calm_bake(calm_bake, Recreate, ANY_SIZE, EITHER, End(New, Never, 1), End(Old, Lasts, 1))]
// A release that has done worse than its predecessor stays blocked, whatever happens later.
#[case::missed_probe(missed_probe, RollingUpdate, &[1], PROBE, End(New, Never, 1), End(Old, Lasts, 1))]
#[case::missed_probe(missed_probe, RollingUpdate, &[2, 10], PROBE, End(New, Never, 0), End(Old, Lasts, 0))]
#[case::missed_probe(missed_probe, Recreate, &[1], PROBE, End(New, Never, 2), End(Old, Lasts, 1))]
#[case::missed_probe(missed_probe, Recreate, &[2, 10], PROBE, End(New, Never, 1), End(Old, Lasts, 1))]
#[case::log_level(
    log_level,
    RollingUpdate,
    ANY_SIZE,
    PROBE,
    End(New, Never, 0),
    End(Old, Lasts, 0)
)]
#[case::log_level(
    log_level,
    RollingUpdate,
    ANY_SIZE,
    NO_PROBE,
    End(New, Never, 0),
    End(Old, Lasts, 1)
)]
#[case::log_level(log_level, Recreate, ANY_SIZE, EITHER, End(New, Never, 1), End(Old, Lasts, 1))]
#[case::later_outage(
    later_outage,
    RollingUpdate,
    ANY_SIZE,
    PROBE,
    End(New, Never, 1),
    End(Old, Lasts, 1)
)]
#[case::later_typo(
    later_typo,
    RollingUpdate,
    ANY_SIZE,
    PROBE,
    End(New, Never, 0),
    End(Old, Lasts, 0)
)]
#[case::later_pull_limit(
    later_pull_limit,
    RollingUpdate,
    ANY_SIZE,
    PROBE,
    End(New, Never, 0),
    End(Old, Lasts, 0)
)]
#[case::old_pods_suffer(
    old_pods_suffer,
    RollingUpdate,
    ANY_SIZE,
    PROBE,
    End(New, Never, 1),
    End(Old, Lasts, 1)
)]
// A failure that both versions share leads to another try.
#[case::failover(failover, RollingUpdate, ANY_SIZE, PROBE, End(New, Ended, 1), End(Old, Lasts, 1))]
#[case::failover(
    failover,
    Recreate,
    ANY_SIZE,
    PROBE,
    End(Old, AsksPerson, 1),
    End(Old, AsksPerson, 1)
)]
#[case::unready_for_minutes(
    unready_for_minutes,
    RollingUpdate,
    ANY_SIZE,
    PROBE,
    End(New, Ended, 1),
    End(Old, Lasts, 1)
)]
#[case::unready_for_minutes(
    unready_for_minutes,
    Recreate,
    ANY_SIZE,
    PROBE,
    End(Old, AsksPerson, 1),
    End(Old, AsksPerson, 1)
)]
#[case::unready_past_the_deadline(
    unready_past_the_deadline,
    RollingUpdate,
    ANY_SIZE,
    PROBE,
    End(New, Ended, 1),
    End(Old, Lasts, 1)
)]
#[case::flapping_database(
    flapping_database,
    RollingUpdate,
    ANY_SIZE,
    PROBE,
    End(New, Ended, 1),
    End(Old, Lasts, 1)
)]
#[case::crashes_briefly(
    crashes_briefly,
    RollingUpdate,
    ANY_SIZE,
    PROBE,
    End(New, Ended, 1),
    End(Old, Lasts, 1)
)]
#[case::crashes_for_minutes(
    crashes_for_minutes,
    RollingUpdate,
    ANY_SIZE,
    PROBE,
    End(New, Ended, 1),
    End(Old, Lasts, 1)
)]
#[case::crashes_for_minutes(
    crashes_for_minutes,
    RollingUpdate,
    ANY_SIZE,
    NO_PROBE,
    End(New, Ended, 1),
    End(Old, Lasts, 2)
)]
#[case::crashes_for_minutes(
    crashes_for_minutes,
    Recreate,
    ANY_SIZE,
    EITHER,
    End(Old, AsksPerson, 1),
    End(Old, AsksPerson, 1)
)]
#[case::crashes_for_hours(
    crashes_for_hours,
    RollingUpdate,
    ANY_SIZE,
    PROBE,
    End(New, Ended, 1),
    End(Old, Lasts, 1)
)]
#[case::outage_in_rollout(
    outage_in_rollout,
    RollingUpdate,
    ANY_SIZE,
    PROBE,
    End(New, Ended, 1),
    End(Old, Lasts, 1)
)]
#[case::outage_in_rollout(
    outage_in_rollout,
    Recreate,
    ANY_SIZE,
    PROBE,
    End(Old, AsksPerson, 1),
    End(Old, AsksPerson, 1)
)]
#[case::typo_in_rollout(
    typo_in_rollout,
    RollingUpdate,
    ANY_SIZE,
    PROBE,
    End(New, Ended, 0),
    End(Old, Lasts, 0)
)]
#[case::sidecar(sidecar, RollingUpdate, ANY_SIZE, PROBE, End(New, Ended, 0), End(Old, Lasts, 0))]
#[case::sidecar(
    sidecar,
    Recreate,
    ANY_SIZE,
    PROBE,
    End(Old, AsksPerson, 1),
    End(Old, AsksPerson, 1)
)]
// An excuse works once.
#[case::outage_at_two_tries(
    outage_at_two_tries,
    RollingUpdate,
    ANY_SIZE,
    PROBE,
    End(Old, AsksPerson, 2),
    End(Old, AsksPerson, 2)
)]
#[case::overload(overload, RollingUpdate, &[2], PROBE, End(New, Never, 0), End(Old, AsksPerson, 2))]
// A sidecar that is only unready is no excuse while the old pods serve.
#[case::probe_on_proxy(
    probe_on_proxy,
    RollingUpdate,
    ANY_SIZE,
    PROBE,
    End(New, Never, 0),
    End(Old, Lasts, 0)
)]
// A version that crashes neither excuses the release nor is a destination for a rollback.
#[case::previous_crashes(
    previous_crashes,
    RollingUpdate,
    ANY_SIZE,
    EITHER,
    End(New, Never, 1),
    End(Old, Lasts, 1)
)]
#[case::previous_crashes(
    previous_crashes,
    Recreate,
    ANY_SIZE,
    EITHER,
    End(New, Never, 1),
    End(Old, Lasts, 1)
)]
// An outage alone does not leave the workload on a version before the previous one.
#[case::release_in_outage(
    release_in_outage,
    RollingUpdate,
    ANY_SIZE,
    PROBE,
    End(New, Ended, 1),
    End(Between, Lasts, 1)
)]
#[case::release_in_outage(
    release_in_outage,
    RollingUpdate,
    ANY_SIZE,
    NO_PROBE,
    End(New, Ended, 1),
    End(Between, Lasts, 2)
)]
#[case::release_in_outage(
    release_in_outage,
    Recreate,
    ANY_SIZE,
    EITHER,
    End(Between, AsksPerson, 1),
    End(Between, AsksPerson, 1)
)]
// A rollback goes to the image that ran, although its tag points to the release by now.
#[case::latest(latest, RollingUpdate, ANY_SIZE, PROBE, End(New, Never, 0), End(Old, Lasts, 0))]
#[case::latest(latest, RollingUpdate, ANY_SIZE, NO_PROBE, End(New, Never, 0), End(Old, Lasts, 1))]
#[case::latest(latest, Recreate, ANY_SIZE, EITHER, End(New, Never, 1), End(Old, Lasts, 1))]
// A failure of a small minority of pods does not decide the verdict.
#[case::busy_node(busy_node, RollingUpdate, &[10], PROBE, End(New, Never, 0), End(Old, Lasts, 1))]
#[case::busy_node(busy_node, Recreate, &[10], PROBE, End(New, Never, 1), End(Old, Lasts, 1))]
#[case::broken_node(broken_node, RollingUpdate, &[10], PROBE, End(New, Ended, 0), End(Old, Lasts, 1))]
// A release that could not start has proved nothing.
#[case::short_pull_limit(
    short_pull_limit,
    RollingUpdate,
    ANY_SIZE,
    PROBE,
    End(New, Ended, 0),
    End(Old, Lasts, 0)
)]
#[case::short_pull_limit(
    short_pull_limit,
    Recreate,
    ANY_SIZE,
    EITHER,
    End(New, Ended, 2),
    End(Old, Lasts, 2)
)]
#[case::long_pull_limit(
    long_pull_limit,
    RollingUpdate,
    ANY_SIZE,
    PROBE,
    End(New, Ended, 0),
    End(Old, Lasts, 0)
)]
#[case::long_pull_limit(
    long_pull_limit,
    Recreate,
    ANY_SIZE,
    EITHER,
    End(Old, AsksPerson, 2),
    End(Old, AsksPerson, 2)
)]
fn a_good_release_arrives_and_a_bad_one_stays_away(
    #[case] situation: fn(&mut Play),
    #[case] strategy: Strategy,
    #[case] sizes: &[i32],
    #[case] probes: &[bool],
    #[case] good: End,
    #[case] bad: End,
) {
    let mut wrong = Vec::new();
    for &replicas in sizes {
        for &has_probe in probes {
            for (is_bad, expected) in [(false, good), (true, bad)] {
                let mut play = Play::new(strategy, replicas, has_probe, is_bad);
                situation(&mut play);
                let end = play.end();
                if end != Some(expected) {
                    wrong.push(format!(
                        "{replicas} pods, probe: {has_probe}, bad: {is_bad}: {end:?}"
                    ));
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

fn calm(play: &mut Play) {
    play.release();
}

fn calm_bake(play: &mut Play) {
    play.reach_bake();
    play.reveal_fault();
}

/// Soon after the verdict, a pod that has served all along is unready for ten seconds.
fn missed_probe(play: &mut Play) {
    play.release();
    play.wait_for_image(OLD, 900);
    play.wait(20);
    play.one_pod_is_unready(10);
}

/// Somebody changes a harmless setting to see why the release crashes.
fn log_level(play: &mut Play) {
    play.release();
    play.wait(25);
    play.set_env(1);
}

/// The release has had five minutes beside the old pods when their database fails.
fn later_outage(play: &mut Play) {
    play.release();
    play.wait(300);
    play.outage(Outage::Crash, 200);
}

/// After those five minutes, a setting breaks every version for half an hour.
fn later_typo(play: &mut Play) {
    play.release();
    play.wait(300);
    play.shop.mistype(0, 1_800).unwrap();
}

/// After those five minutes, somebody restarts the workload, and the image cannot be pulled.
fn later_pull_limit(play: &mut Play) {
    play.release();
    play.wait(300);
    play.set_env(1);
    play.have_outage(LocalFault::PullLimit(image(NEW)), 1_800);
}

/// The old pods are unready from the release's start until a moment after its pods have gone.
fn old_pods_suffer(play: &mut Play) {
    play.release();
    play.web().local_faults.push(LocalFault::Image(image(OLD), Outage::FailProbe));
    play.wait(120);
    // A rolling update keeps the release's pods while no other is ready, so a person removes them.
    while play.web().runs(OLD)
        && let Some(index) = play.web().deployment.pods.iter().position(|pod| pod.runs(&image(NEW)))
    {
        play.web().delete_pod(index);
    }
    play.wait(5);
    play.web().local_faults.pop();
}

/// The database is away for less than a minute of the bake. A bad release fails afterwards.
fn failover(play: &mut Play) {
    play.reach_bake();
    play.outage(Outage::FailProbe, 50);
    play.reveal_fault();
}

fn unready_for_minutes(play: &mut Play) {
    play.reach_bake();
    play.reveal_fault();
    play.outage(Outage::FailProbe, 120);
}

fn unready_past_the_deadline(play: &mut Play) {
    play.reach_bake();
    play.reveal_fault();
    play.outage(Outage::FailProbe, 1_500);
}

/// For half an hour, the pods of every version are unready for 20 seconds in every 40.
fn flapping_database(play: &mut Play) {
    play.reach_bake();
    for _ in 0..45 {
        play.outage(Outage::FailProbe, 20);
        play.wait(20);
    }
    play.reveal_fault();
}

fn crashes_briefly(play: &mut Play) {
    play.reach_bake();
    play.reveal_fault();
    play.outage(Outage::Crash, 45);
}

fn crashes_for_minutes(play: &mut Play) {
    play.reach_bake();
    play.reveal_fault();
    play.outage(Outage::Crash, 150);
}

/// The outage outlasts the pause, and the next try must wait for its end.
fn crashes_for_hours(play: &mut Play) {
    play.reach_bake();
    play.reveal_fault();
    play.outage(Outage::Crash, 8 * HOUR);
    assert_eq!(play.web().rollbacks().len(), 1);
}

fn outage_in_rollout(play: &mut Play) {
    play.release();
    play.outage(Outage::Crash, 200);
}

fn outage_at_two_tries(play: &mut Play) {
    play.release();
    for _ in 0..2 {
        play.wait_for_image(NEW, 12 * HOUR);
        play.outage(Outage::Crash, 200);
    }
}

/// A bad release cannot bear the traffic. Its pods turn unready, and recover without traffic.
fn overload(play: &mut Play) {
    play.web().deployment.application.start_seconds = 20;
    play.shop.publish(NEW);
    play.wait(0);
    if !play.is_bad {
        return;
    }

    for _ in 0..4 {
        play.wait_for_image(NEW, 12 * HOUR);
        play.wait(75);
        play.have_outage(LocalFault::Image(image(NEW), Outage::FailProbe), 45);
    }
}

/// A bad release runs but never answers, so only the proxy in front of it is unready.
fn probe_on_proxy(play: &mut Play) {
    play.web().deployment.application.has_proxy = true;
    if play.is_bad {
        play.web().local_faults.push(LocalFault::Image(image(NEW), Outage::FailProbe));
    }
    play.shop.publish(NEW);
}

/// A setting that breaks every version comes right after the update, and stays past the deadline.
fn typo_in_rollout(play: &mut Play) {
    play.release();
    play.set_env(WRONG_SETTING);
    play.wait(900);
    play.set_env(0);
}

/// For a quarter of an hour, the proxy of every new pod crashes before the application starts.
fn sidecar(play: &mut Play) {
    play.publish();
    let now = play.shop.now();
    play.have_outage(LocalFault::Sidecar { since: now }, 900);
}

/// A version in between has passed its bake and then begun to crash. The release is meant to fix
/// it.
fn previous_crashes(play: &mut Play) {
    play.shop.publish(BETWEEN);
    play.wait(BAKE + 30);
    play.web().local_faults.push(LocalFault::Image(image(BETWEEN), Outage::Crash));
    play.wait(240);
    play.release();
}

/// A version in between is healthy until its database fails. The release comes during that outage.
fn release_in_outage(play: &mut Play) {
    play.shop.publish(BETWEEN);
    play.wait(HOUR);
    play.web().deployment.rollouts.losses = 0;

    play.web().outage = Some(Outage::Crash);
    play.wait(600);
    play.release();
    play.outage(Outage::Crash, 1_800);
}

/// The chart names `latest`. The release was pushed under that tag too before Belay came.
fn latest(play: &mut Play) {
    let web = play.web();
    web.latest = Some(OLD.to_owned());
    web.annotate("hold", Some("true"));
    web.annotate("range", Some("^1"));
    web.recreate_workload();
    web.write_image("helm", &image("latest"));
    web.deployment.pods.clear();
    value_mut(&mut web.observed.releases).clear();
    web.settle();
    play.publish();
    play.wait(HOUR);

    play.web().deployment.rollouts.losses = 0;
    play.web().annotate("hold", None);
}

/// One pod is unready for 40 seconds of the bake. A bad release fails afterwards.
fn busy_node(play: &mut Play) {
    play.reach_bake();
    play.one_pod_is_unready(40);
    play.reveal_fault();
}

/// One pod never becomes ready again.
fn broken_node(play: &mut Play) {
    play.reach_bake();
    play.reveal_fault();
    play.one_pod_is_unready(1_800);
}

fn short_pull_limit(play: &mut Play) {
    play.publish();
    play.have_outage(LocalFault::PullLimit(image(NEW)), 1_800);
}

/// It outlasts four tries.
fn long_pull_limit(play: &mut Play) {
    play.publish();
    play.have_outage(LocalFault::PullLimit(image(NEW)), 10 * HOUR);
}

/// One workload that is healthy on `OLD`.
struct Play {
    shop: Namespace,
    is_bad: bool,
}

impl Play {
    fn new(strategy: Strategy, replicas: i32, has_probe: bool, is_bad: bool) -> Self {
        let mut web = world(&[("bake", &format!("{BAKE}s"))]);
        web.scale_to(replicas);
        web.settle();
        web.deployment.rollouts.strategy = Some(strategy);
        web.deployment.application = Application {
            has_proxy: false,
            has_no_probe: !has_probe,
            start_seconds: 2,
            stop_seconds: 3,
        };

        let mut play =
            Self { shop: Namespace { members: vec![web], ..Namespace::default() }, is_bad };
        play.wait(HOUR);
        play.web().deployment.rollouts.losses = 0;
        play
    }

    fn web(&mut self) -> &mut World {
        &mut self.shop.members[0]
    }

    fn wait(&mut self, seconds: i64) {
        self.shop.work(seconds).unwrap();
    }

    /// Returns in the second in which the workload gets the image, or after `limit`.
    fn wait_for_image(&mut self, version: &str, limit: i64) {
        let end = self.shop.now() + limit;
        while !self.web().runs(version) && self.shop.now() < end {
            let now = self.shop.now();
            let wake = self.web().plan().unwrap().wake.map_or(end, jiff::Timestamp::as_second);
            let next = self.web().next_pod_change().unwrap_or(end).min(wake).min(end);
            self.wait((next - now).max(1));
        }
    }

    /// A bad release crashes at every start.
    fn publish(&mut self) {
        self.reveal_fault();
        self.shop.publish(NEW);
    }

    /// Publishes the release, and lets Belay begin the update.
    fn release(&mut self) {
        self.publish();
        self.wait(0);
        assert!(self.web().runs(NEW));
    }

    /// Plays the update until its pods have served for a while, which those of a bad release do
    /// too.
    fn reach_bake(&mut self) {
        self.shop.publish(NEW);
        self.wait(BAKE / 4);
        assert_eq!(self.web().condition("Progressing"), Some(("True", "Baking")));
    }

    /// From now on, the pods of a bad release crash.
    fn reveal_fault(&mut self) {
        if self.is_bad {
            self.web().local_faults.push(LocalFault::Image(image(NEW), Outage::Crash));
        }
    }

    fn have_outage(&mut self, fault: LocalFault, seconds: i64) {
        self.web().local_faults.insert(0, fault);
        self.wait(seconds);
        self.web().local_faults.remove(0);
    }

    fn outage(&mut self, outage: Outage, seconds: i64) {
        self.shop.have_outage(outage, seconds).unwrap();
    }

    fn one_pod_is_unready(&mut self, seconds: i64) {
        let name = self.web().deployment.pods[0].name.clone();
        self.have_outage(LocalFault::Pod(name), seconds);
    }

    fn set_env(&mut self, env: u32) {
        self.web().deployment.env = env;
        self.web().touch(true);
    }

    /// Leaves the workload alone for two days. Returns `None` unless all its pods serve then.
    fn end(mut self) -> Option<End> {
        self.wait(48 * HOUR);
        let web = self.web();
        let serves = match number_of(&web.deployment.pods.first()?.pulled[0])?.as_str() {
            NEW => New,
            BETWEEN => Between,
            _ => Old,
        };
        let blocked = match block(web.release_of(NEW)?) {
            None => Never,
            Some(block) if !block.is_in_effect_at(at(web.now)) => Ended,
            Some(block) if block.needs_person() => AsksPerson,
            Some(block) if block.reason == BlockedReason::RolloutFailed => Lasts,
            Some(block) => panic!("the tries go on: {block:?}"),
        };
        web.deployment.serves().then_some(End(serves, blocked, web.deployment.rollouts.losses))
    }
}
