//! Interrupts paused rollouts at every step: the operator crashes, KEDA goes down, or someone
//! removes the pause or the ScaledObject. The result must be that of an uninterrupted run, and no
//! pause may remain.

use belay_engine::plan::Plan;
use rstest::rstest;

use crate::{
    keda::ScaledObject,
    namespace::HOUR,
    operator::{Crash, Effects},
    scenarios::{ready, verdict, work, world},
    world::{Person, World, image},
};

const FAILS: &str = "1.4.7";
const MAX_STEPS: usize = 3_000;

/// Returns its argument. It only adds `exhaustive` to the test's name, as
/// `belay_testkit::exhaustive` does.
const fn exhaustive<T>(value: T) -> T {
    value
}

/// A scenario on a workload that KEDA scales.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Story {
    /// 1.1.0 is rolled out.
    Roll,
    /// 1.4.7 gets stuck and is rolled back.
    Stuck,
    /// A user undoes 1.4.7 in mid-rollout.
    Undo,
    /// A user creates a Rollback in mid-rollout.
    Rollback,
}

/// An interruption at one step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Cut {
    Crash(Crash),
    /// KEDA goes down, and comes back in the end.
    KedaDown,
    /// KEDA goes down for at least half a minute.
    KedaRestarts,
    Stripped,
    StrippedOfAll,
    Deleted,
    MadeAnew,
    PointedElsewhere,
    /// The annotation of the workload names another ScaledObject.
    NamedOtherwise,
    /// A user applies the same pause, and so co-owns it. With `Paused`, the user sets a separate
    /// one.
    Shared,
    Paused,
}

fn begin(story: Story, mode: Option<&str>) -> World {
    let mut world = world(&[]);
    world.keda.objects = vec![ScaledObject::new("web", 1), ScaledObject::new("other", 2)];
    world.annotate("scaledobject", Some("web"));
    world.annotate("pause", mode);
    work(&mut world, 100);
    let version = if story == Story::Roll { "1.1.0" } else { FAILS };
    world.publish(version, true);
    world
}

/// Advances everything but the operator by one step.
fn tick(world: &mut World) -> bool {
    let mut moved = world.controller_observes();
    moved |= world.controller_acts();
    moved |= world.kubelet();
    moved |= world.count();
    if moved {
        world.touch(false);
    }
    world.keda_acts() || moved
}

fn cut_in(world: &mut World, cut: Cut) {
    world.version += 1;
    let version = world.version;
    let object = world.object_mut("web");
    match cut {
        Cut::Crash(_) => {}
        Cut::KedaDown | Cut::KedaRestarts => world.keda.is_down = true,
        Cut::Stripped | Cut::StrippedOfAll => {
            if let Some(object) = object {
                object.keys.clear();
                if cut == Cut::StrippedOfAll {
                    object.claim = None;
                }
                object.changed(version);
            }
        }
        Cut::Deleted => world.keda.objects.clear(),
        Cut::MadeAnew => world.keda.objects = vec![ScaledObject::new("web", 7)],
        Cut::PointedElsewhere => {
            if let Some(object) = object {
                object.scales = "api";
                object.changed(version);
            }
        }
        Cut::NamedOtherwise => {
            world.annotate("scaledobject", Some("other"));
            world.observed.scaler = None;
        }
        Cut::Shared | Cut::Paused => {
            if let Some(object) = object {
                for key in &mut object.keys {
                    key.is_owned_by_others = true;
                }
                if cut == Cut::Paused {
                    object.keys.push(belay_engine::observed::PauseKey {
                        kind: belay_engine::observed::PauseKind::Replicas,
                        value: "2".to_owned(),
                        is_ours: false,
                        is_owned_by_others: true,
                    });
                }
                object.changed(version);
            }
        }
    }
}

/// A scenario on its way. A copy can go on differently, without repeating the steps so far.
#[derive(Clone)]
struct Run {
    world: World,
    story: Story,
    end: i64,
    has_person_acted: bool,
    keda_returns: i64,
}

impl Run {
    fn new(world: World, story: Story, seconds: i64) -> Self {
        let end = world.now + seconds;
        Self { world, story, end, has_person_acted: false, keda_returns: i64::MAX }
    }

    /// Plays one reconcile. Returns whether the scenario goes on.
    fn step(&mut self, cut: Option<Cut>) -> Result<bool, String> {
        let world = &mut self.world;
        let moved = tick(world);
        if !self.has_person_acted && is_active(world, FAILS) {
            self.has_person_acted = true;
            person_acts(world, self.story);
        }
        if let Some(cut) = cut {
            cut_in(world, cut);
            if cut == Cut::KedaRestarts {
                self.keda_returns = world.now + 40;
            }
        }

        let is_keda_back =
            world.now >= self.keda_returns && std::mem::take(&mut world.keda.is_down);
        let crash = match cut {
            Some(Cut::Crash(crash)) => crash,
            _ => Crash::Never,
        };
        let (effects, plan) = world.reconcile(crash)?;
        if moved || is_keda_back || effects != Effects::default() || cut.is_some() {
            return Ok(true);
        }

        let wake = next(&plan, world.now, self.keda_returns).filter(|wake| *wake <= self.end);
        world.now = wake.unwrap_or(world.now);
        Ok(wake.is_some())
    }

    /// Plays the rest, with an optional interruption at the next reconcile.
    fn finish(mut self, mut cut: Option<Cut>) -> Result<World, String> {
        for _ in 0..MAX_STEPS {
            if !self.step(cut.take())? {
                return Ok(self.world);
            }
        }
        Err("it does not end".to_owned())
    }
}

/// Plays a scenario without an interruption, and returns its state before each reconcile.
fn every_moment(story: Story, mode: Option<&str>, seconds: i64) -> Vec<Run> {
    let mut run = Run::new(begin(story, mode), story, seconds);
    let mut moments = vec![run.clone()];
    while run.step(None).unwrap() {
        assert!(moments.len() < MAX_STEPS, "it does not end");
        moments.push(run.clone());
    }

    check_outcome(&run.world, story).unwrap();
    assert!(run.world.coverage.contains_key("step ClaimPause"));
    moments
}

/// Whether the operator has recorded this version as active.
fn is_active(world: &World, version: &str) -> bool {
    let tag = format!("v{version}");
    let is_of = |release: &&belay_api::Release| release.config().revisions[0].id == tag;
    let release = world.releases().find(is_of);
    let status = release.and_then(|release| release.status.as_ref());
    status.is_some_and(|status| status.activations.last().is_some_and(|run| run.end_time.is_none()))
}

fn next(plan: &Plan, now: i64, back: i64) -> Option<i64> {
    let wake = plan.wake.map(|wake| wake.as_second().max(now + 1));
    [wake, (back > now && back < i64::MAX).then_some(back)].into_iter().flatten().min()
}

fn person_acts(world: &mut World, story: Story) {
    match story {
        Story::Roll | Story::Stuck => {}
        Story::Undo => {
            let name =
                world.releases().find(|release| release.config().revisions[0].id == "v1.0.0");
            let name = name.and_then(|release| release.metadata.name.clone());
            world.write_image("kubectl", &image("1.0.0"));
            world.deployment.release = name;
            world.deployment.release_by = ["kubectl".to_owned()].into();
            world.by_person = Some(Person::Undo);
        }
        Story::Rollback => world.request_rollback("web-by-hand", String::new(), false),
    }
}

/// Checks the final state, which no interruption may change.
fn check_outcome(world: &World, story: Story) -> Result<(), String> {
    let wanted = if story == Story::Roll { "1.1.0" } else { "1.0.0" };
    if world.image() != image(wanted) {
        return Err(format!("{} runs", world.image()));
    }
    let ready = ready(world);
    let verdict = verdict(world, &format!("v{wanted}"));
    if !["Ready", "RolledBack"].contains(&ready.as_str())
        || verdict != Some(belay_api::release::Verdict::Healthy)
    {
        return Err(format!("{ready}, {verdict:?}: {:?}", world.target()));
    }
    world.check_rest()?;
    for object in &world.keda.objects {
        let is_held = object.keys.iter().any(|key| key.is_ours) || object.claim.is_some();
        let is_theirs = object.keys.iter().any(|key| key.is_owned_by_others);
        let is_free = object.hpa.is_some_and(|hpa| !hpa.is_disabled) && object.loop_runs;
        if is_held || !(is_free || is_theirs) {
            return Err(format!("autoscaling does not go on: {object:?}"));
        }
    }
    Ok(())
}

#[rstest]
fn a_rollout_that_is_interrupted_anywhere_ends_the_same_and_leaves_no_pause(
    #[values(Story::Roll, Story::Stuck, Story::Undo, Story::Rollback)] story: Story,
    #[values(None, exhaustive(Some("scale-in")), exhaustive(Some("full")))] mode: Option<&str>,
    #[values(
        Cut::Crash(Crash::BeforeTheStep),
        Cut::Crash(Crash::AfterTheStep),
        Cut::KedaRestarts,
        Cut::Stripped,
        Cut::StrippedOfAll,
        Cut::MadeAnew,
        Cut::NamedOtherwise,
        Cut::Shared,
        Cut::Paused
    )]
    cut: Cut,
) {
    for (at, run) in every_moment(story, mode, 2 * HOUR).into_iter().enumerate() {
        let end = run.finish(Some(cut)).and_then(|world| check_outcome(&world, story));
        assert_eq!(end, Ok(()), "{story:?} {mode:?} {cut:?} at {at}");
    }
}

/// If scale-in can no longer be paused, the rollout continues unless the `pause` annotation is set.
#[rstest]
fn without_keda_an_update_continues_by_default_and_a_rollback_always_does(
    #[values(Story::Roll, exhaustive(Story::Stuck), exhaustive(Story::Undo), Story::Rollback)]
    story: Story,
    #[values(Cut::KedaDown, Cut::Deleted, Cut::PointedElsewhere)] cut: Cut,
    #[values(None, Some("scale-in"))] mode: Option<&str>,
) {
    for (at, run) in every_moment(story, mode, HOUR / 4).into_iter().enumerate() {
        let mut world = run.finish(Some(cut)).unwrap();
        let waits = world.coverage.contains_key("Progressing CouldNotFreeze");
        assert!(mode.is_some() || !waits, "{story:?} {cut:?} at {at}");
        // Undo the interruption: KEDA or the ScaledObject comes back.
        world.keda.is_down = false;
        match world.object_mut("web") {
            Some(object) if object.scales != "web" => {
                object.scales = "web";
                world.version += 1;
                let version = world.version;
                world.object_mut("web").unwrap().changed(version);
            }
            Some(_) => {}
            None => world.keda.objects = vec![ScaledObject::new("web", 9)],
        }
        let end = Run::new(world, story, 2 * HOUR)
            .finish(None)
            .and_then(|world| check_outcome(&world, story));
        assert_eq!(end, Ok(()), "{story:?} {mode:?} {cut:?} at {at}");
    }
}
