//! Groups: several worlds that share a clock and a GitHub repository, and see each other.

use std::collections::BTreeSet;

use belay_api::conditions::find;
use belay_engine::{
    history::{has_failed, images, is_healthy, open_activation, tag},
    observed::Peer,
    plan::{Lookup, Plan, Step},
    workload::WorkloadKind,
};
use rstest::rstest;

use crate::{
    consent::{WINDOW, is_open},
    jobs::Jobs,
    operator::{Crash, Effects},
    scenarios::{image, ready, world},
    world::{REPOSITORY, Rng, World, origin, value_mut},
};

const WEB: usize = 0;
const JOBS: usize = 1;
const REPORT: usize = 2;
const SEQUENCES: u64 = 40;
/// A field manager that Belay does not force.
const FOREIGN: &str = "terraform";

struct Group {
    members: Vec<World>,
    /// The namespace's Jobs. A member has them while it is reconciled.
    jobs: Jobs,
    /// The operator crashes after every write.
    is_crashing: bool,
    /// The targets in the order in which they applied images.
    applied: Vec<String>,
}

fn member(name: &str, kind: WorkloadKind) -> World {
    let mut world = world(&[("target", name), ("group", "shop"), ("fail-fast", "true")]);
    world.annotate("digest", None);
    world.deployment.kind = kind;
    if kind == WorkloadKind::CronJob {
        world.annotate("bake", None);
    }
    world.settings.kinds = WorkloadKind::FOLLOWABLE.into();
    world
}

fn peer(world: &World) -> Peer {
    let wanted = world.target().and_then(|record| record.status.wanted.as_ref()?.release.as_ref());
    let releases = world.releases().filter(|one| {
        Peer::needs(one, &world.settings.prefix) || one.metadata.name.as_ref() == wanted
    });
    Peer {
        workload: world.deployment.facts(),
        status: world.target().map(|record| record.status.clone()),
        releases: releases.cloned().map(Into::into).collect(),
        rollback: Peer::current_rollback(world.rollbacks().iter()).cloned().map(Into::into),
    }
}

fn version(world: &World) -> &str {
    world.image().rsplit(':').next().unwrap()
}

fn condition(world: &World, kind: &str) -> String {
    let condition = find(&world.target().unwrap().status.conditions, kind);
    condition.map(|one| format!("{}: {}", one.reason, one.message)).unwrap_or_default()
}

fn gate(world: &World) -> String {
    let best = &world.target().unwrap().status.candidates[0];
    format!("{}: {}", best.gate.as_ref().unwrap(), best.message.as_ref().unwrap())
}

impl Group {
    /// Two Deployments and a CronJob, healthy on 1.0.0.
    fn new() -> Self {
        Self::with(|_| {})
    }

    fn with(change: impl FnMut(&mut World)) -> Self {
        let mut members = vec![
            member("web", WorkloadKind::Deployment),
            member("jobs", WorkloadKind::Deployment),
            member("report", WorkloadKind::CronJob),
        ];
        members.iter_mut().for_each(change);
        let mut group =
            Self { members, jobs: Jobs::default(), is_crashing: false, applied: Vec::new() };
        group.work(100).unwrap();
        group
    }

    /// The same, with `before` on every member.
    fn migrating() -> Self {
        Self::migrating_with(|_| {})
    }

    fn migrating_with(change: fn(&mut World)) -> Self {
        let mut group = Self::with(|member| {
            change(member);
            member.settings.migrations = true;
            member.annotate("before", Some("migrate"));
        });
        group.jobs.template = vec![image("1.0.0")];
        group
    }

    /// Lets the migration start and end, and the group react.
    fn migrate(&mut self, succeeds: bool) -> Result<(), String> {
        self.work(10)?;
        self.jobs.end(succeeds);
        self.work(200)
    }

    fn publish(&mut self, version: &str) {
        self.members.iter_mut().for_each(|one| one.publish(version, true));
    }

    fn versions(&self) -> Vec<&str> {
        self.members.iter().map(version).collect()
    }

    fn set_time(&mut self, now: i64) {
        self.members.iter_mut().for_each(|one| one.now = now);
    }

    fn reconcile(&mut self, index: usize, crash: Crash) -> Result<(Effects, Plan), String> {
        let peers = self.peers(index).map(peer).collect();
        let own = |one: &World| {
            Some((one.name().to_owned(), one.seen.automation.dry_runs.get(one.name())?.clone()))
        };
        let dry_runs = self.peers(index).chain([&self.members[index]]).filter_map(own).collect();
        value_mut(&mut self.members[index].seen.neighbours).peers = peers;
        self.members[index].seen.automation.dry_runs = dry_runs;
        let (before, started) = (self.members[index].image().to_owned(), self.jobs.started.len());
        std::mem::swap(&mut self.jobs, &mut self.members[index].jobs);
        let (effects, plan) = self.members[index].reconcile(crash)?;
        std::mem::swap(&mut self.jobs, &mut self.members[index].jobs);
        for lookup in plan.lookups.iter().filter(|_| crash == Crash::Never) {
            let Lookup::DryRun { target, intent } = lookup else { continue };
            let other = self.members.iter().position(|one| one.name() == target);
            other
                .filter(|other| *other != index)
                .into_iter()
                .for_each(|other| self.members[other].dry_run(intent));
        }
        if let Some([image, ..]) = self.jobs.started.get(started).map(Vec::as_slice) {
            self.check_writes(index, image)?;
        }
        if self.is_crashing && effects.wrote && self.members[index].seen.refused.is_none() {
            self.members[index].forget();
        }
        if self.members[index].image() != before {
            self.applied.push(self.members[index].annotation("target").unwrap().to_owned());
            let is_pin = self.members[index].named.is_some() && !before.contains('@');
            if !is_pin
                && matches!(&plan.step, Some(Step::Apply(intent)) if intent.attempt.is_none())
            {
                self.check_update(index)?;
            }
        }
        Ok((effects, plan))
    }

    /// The other members of a world's group. A world that has left it has none.
    fn peers(&self, index: usize) -> impl Iterator<Item = &World> {
        let group = self.members[index].annotation("group");
        let others = self.members.iter().enumerate().filter(move |(other, _)| *other != index);
        others
            .map(|(_, other)| other)
            .filter(move |one| group.is_some() && one.annotation("group") == group)
    }

    /// Nothing may begin while a member's write of `image` would be refused.
    fn check_writes(&self, index: usize, image: &str) -> Result<(), String> {
        let behind =
            self.peers(index).chain([&self.members[index]]).filter(|one| one.image() != image);
        let mut refusing = behind.filter(|one| {
            one.unsigned.contains(&origin(image))
                || one.deployment.containers[0].owners.contains_key(FOREIGN)
        });
        refusing.next().map_or(Ok(()), |one| {
            Err(format!("{index} began {image}, which {} cannot take", one.name()))
        })
    }

    /// Lets a member leave the group, or join it again.
    fn toggle_membership(&mut self, index: usize) {
        let joins = self.members[index].annotation("group").is_none();
        let before = Some("migrate").filter(|_| joins && !self.jobs.template.is_empty());
        self.members[index].annotate("group", joins.then_some("shop"));
        self.members[index].annotate("before", before);
    }

    fn lift_refusals(&mut self) {
        for member in &mut self.members {
            member.unsigned.clear();
            if member.deployment.containers[0].owners.remove(FOREIGN).is_some() {
                member.touch(true);
            }
        }
    }

    fn check_update(&self, index: usize) -> Result<(), String> {
        let moved = &self.members[index];
        self.check_writes(index, moved.image())?;
        let migrates = !self.jobs.template.is_empty() && moved.annotation("group").is_some();
        if migrates && !self.jobs.has_succeeded(moved.image()) {
            return Err(format!("{index} moved to {} before its migration", version(moved)));
        }
        for other in self.peers(index) {
            let wrong = |what| Err(format!("{index} moved to {} although {what}", version(moved)));
            let mut releases = other.releases();
            let active = releases.find(|one| open_activation(one).is_some());
            let active = active.filter(|one| images(one)[0].asked == moved.image());
            if !other.registry.contains(&origin(moved.image())) {
                return wrong("a member lacks the image");
            }
            if other.annotation("hold").is_some() {
                return wrong("a member is held");
            }
            if active.is_some_and(has_failed) {
                return wrong("it has failed on a member");
            }
            let is_done = active.map_or(other.image() == moved.image(), |one| {
                is_healthy(one) || other.was_scaled_to_zero
            });
            if moved.deployment.kind == WorkloadKind::CronJob && !is_done {
                return wrong("a member is not healthy on it");
            }
        }
        Ok(())
    }

    /// Runs the operator and Kubernetes for up to `seconds`.
    fn work(&mut self, seconds: i64) -> Result<(), String> {
        let end = self.members[0].now + seconds;
        for _ in 0..2_000 {
            let (mut is_busy, mut wake) = (false, i64::MAX);
            for index in 0..self.members.len() {
                self.members[index].settle();
                let (effects, plan) = self.reconcile(index, Crash::Never)?;
                is_busy |= effects != Effects::default();
                wake = wake.min(plan.wake.map_or(i64::MAX, jiff::Timestamp::as_second));
            }
            if !is_busy {
                self.set_time(wake.min(end));
                if wake > end {
                    return Ok(());
                }
            }
        }
        Err("the group does not come to rest".to_owned())
    }

    fn random_move(&mut self, rng: &mut Rng, next: &mut u32) -> Result<(), String> {
        let index = rng.roll(self.members.len());
        match rng.roll(12) {
            0..=4 => self.jobs.end(rng.roll(4) > 0),
            5 => self.jobs.delete(),
            _ => {}
        }
        match rng.roll(25) {
            20 => self.toggle_membership(JOBS),
            21 => {
                let member = &mut self.members[index];
                member.deployment.containers[0].owners.insert(FOREIGN.to_owned(), member.now);
                member.touch(true);
            }
            22 => {
                let versions = [*next, *next + 1].map(|minor| image(&format!("1.{minor}.0")));
                self.members[index].unsigned.extend(versions);
                // A dry run's answer counts for this long.
                self.set_time(self.members[0].now + 30);
            }
            23 | 24 => self.lift_refusals(),
            0..=5 => {
                (0..=rng.roll(8))
                    .try_for_each(|_| self.reconcile(index, Crash::Never).map(drop))?;
            }
            6 => {
                let crash = *rng.pick(&[Crash::BeforeTheStep, Crash::AfterTheStep]);
                _ = self.reconcile(index, crash)?;
            }
            7 | 8 => self.members[index].settle(),
            9..=11 => self.work(*rng.pick(&[0, 20, 70, 700]))?,
            12 => self.set_time(self.members[0].now + *rng.pick(&[1, 31, 61, 601, 3_700])),
            13..=15 => {
                *next += 1;
                let version = format!("1.{next}.0");
                self.publish(&version);
                match rng.roll(4) {
                    0 => _ = self.members[index].registry.remove(&image(&version)),
                    1 => _ = self.members[rng.roll(2)].crashing.insert(image(&version)),
                    _ => {}
                }
            }
            16 => {
                let name = format!("by-hand-{}", self.members[index].rollbacks().len());
                self.members[index].request_rollback(&name, String::new(), false);
            }
            17 => self.members[index].annotate("hold", Some("true")),
            18 => self.members.iter_mut().for_each(|one| one.annotate("hold", None)),
            _ => self.members[rng.roll(2)].scale_to(*rng.pick(&[0, 2, 2])),
        }
        Ok(())
    }
}

fn run(seed: u64, change: fn(&mut World)) -> Result<(), String> {
    let mut group =
        if seed.is_multiple_of(2) { Group::migrating_with(change) } else { Group::with(change) };
    let (mut rng, mut next) = (Rng::new(seed), 0);
    (0..40).try_for_each(|_| group.random_move(&mut rng, &mut next))?;
    if group.members[JOBS].annotation("group").is_none() {
        group.toggle_membership(JOBS);
    }
    group.lift_refusals();
    for _ in 0..3 {
        group.migrate(true)?;
    }
    group.work(2_000)?;
    let is_split = |group: &Group| group.versions().iter().any(|one| *one != group.versions()[0]);
    if is_split(&group) && group.members.iter().any(|one| ready(one).starts_with('R')) {
        return Err(format!("a member is Ready although the group runs {:?}", group.versions()));
    }
    // Whatever has happened, one good release brings the members together.
    group.members.iter_mut().for_each(|one| one.annotate("hold", None));
    group.set_time(group.members[0].now + 25 * 3_600);
    group.publish("2.0.0");
    for _ in 0..2 {
        group.migrate(true)?;
    }
    group.work(2_000)?;
    if BTreeSet::from_iter(&group.jobs.started).len() < group.jobs.started.len() {
        return Err(format!("a migration ran twice: {:?}", group.jobs.started));
    }
    let is_done = |one: &World| one.image() == one.image_of("2.0.0") && ready(one) == "Ready";
    if !group.members.iter().all(is_done) {
        let states: Vec<_> = group.members.iter().map(|one| condition(one, "Ready")).collect();
        return Err(format!("the group ends on {:?}: {states:?}", group.versions()));
    }
    Ok(())
}

#[rstest]
#[case::releases(|_: &mut World| {})]
#[case::exhaustive_digests(World::follow_fixed_tag)]
fn whatever_happens_a_group_moves_together_and_ends_on_one_version(#[case] change: fn(&mut World)) {
    let count = crate::number("BELAY_MODEL_SEQUENCES").map_or(SEQUENCES, |all| all / 10);
    let first = crate::number("BELAY_MODEL_FIRST").unwrap_or(1);
    let failed = (first..first + count).filter_map(|seed| Some((seed, run(seed, change).err()?)));
    assert_eq!(failed.take(5).collect::<Vec<_>>(), []);
}

#[rstest]
fn a_good_release_reaches_the_cron_job_last(#[values(false, true)] is_crashing: bool) {
    let mut group = Group { is_crashing, ..Group::new() };
    group.publish("1.1.0");
    group.work(30).unwrap();
    assert_eq!(group.versions(), ["1.1.0", "1.1.0", "1.0.0"]);
    assert_eq!(
        gate(&group.members[REPORT]),
        "WaitingForGroup: a CronJob moves last, and web is not healthy on v1.1.0 yet"
    );
    group.work(100).unwrap();
    assert_eq!(group.versions(), ["1.1.0"; 3]);
    assert!(group.members.iter().all(|one| ready(one) == "Ready"));
}

#[rstest]
#[case::no_image(None, "jobs cannot take v1.1.0 yet: the registry does not have")]
#[case::held(Some(("hold", "true")), "jobs is held")]
#[case::observed(Some(("mode", "observe")), "jobs is only observed")]
#[case::invalid(Some(("bake", "soon")), "web has invalid annotations")]
#[case::range(Some(("range", "^1")), "web and jobs are in the group shop, but differ in belay.dev/range")]
#[case::min_age(Some(("min-age", "1m")), "web and jobs are in the group shop, but differ in belay.dev/min-age")]
#[case::approval(Some(("approval", "major")), "web and jobs are in the group shop, but differ in belay.dev/approval")]
#[case::window(Some(("window", "00:00-24:00 UTC")), "web and jobs are in the group shop, but differ in belay.dev/window")]
#[case::typo(Some(("aproval", "all")), "jobs has invalid annotations")]
#[case::repo(Some(("repo", "acme/jobs")), "web and jobs are in the group shop, but differ in belay.dev/repo")]
fn no_member_moves_until_all_can(#[case] annotation: Option<(&str, &str)>, #[case] cause: &str) {
    let mut group = Group::new();
    group.publish("1.1.0");
    let original = group.members[JOBS].deployment.annotations.clone();
    match annotation {
        Some((key, value)) => group.members[JOBS].annotate(key, Some(value)),
        None => _ = group.members[JOBS].registry.remove(&image("1.1.0")),
    }
    group.work(600).unwrap();
    assert_eq!(group.versions(), ["1.0.0"; 3]);
    let gate = gate(&group.members[WEB]);
    assert!(gate.starts_with(&format!("WaitingForGroup: {cause}")), "{gate}");
    for member in &group.members {
        let is_mismatch = condition(member, "Stalled").starts_with("GroupMismatch");
        assert_eq!(is_mismatch, cause.contains("differ"));
    }

    group.members[JOBS].deployment.annotations = original;
    group.members[JOBS].touch(true);
    group.members[JOBS].registry.insert(image("1.1.0"));
    group.work(600).unwrap();
    assert_eq!(group.versions(), ["1.1.0"; 3]);
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Cause {
    Crash,
    Rollback,
    RollbackOfCronJob,
    Undo,
    Helm,
}

#[rstest]
fn when_one_goes_back_all_go_back_and_allow_on_that_one_frees_all(
    #[values(Cause::Crash, Cause::Rollback, Cause::RollbackOfCronJob, Cause::Undo, Cause::Helm)]
    cause: Cause,
    #[values(false, true)] is_crashing: bool,
) {
    let mut group = Group { is_crashing, ..Group::new() };
    let first = if cause == Cause::RollbackOfCronJob { REPORT } else { JOBS };
    if cause == Cause::Crash {
        group.members[JOBS].crashing.insert(image("1.1.0"));
    }
    group.publish("1.1.0");
    group.work(200).unwrap();
    let member = &mut group.members[first];
    match cause {
        Cause::Crash => {}
        Cause::Rollback | Cause::RollbackOfCronJob => {
            member.request_rollback("by-hand", String::new(), false);
        }
        Cause::Undo => {
            member.write_image("kubectl", &image("1.0.0"));
            member.deployment.release = None;
        }
        Cause::Helm => member.write_image("helm", &image("1.0.0")),
    }
    group.work(90_000).unwrap();
    assert_eq!(group.versions(), ["1.0.0"; 3]);
    assert_eq!(ready(&group.members[WEB]), "RolledBack");
    let name = group.members[first].annotation("target").unwrap();
    let [rollback] = group.members[WEB].rollbacks() else { panic!("not exactly one Rollback") };
    assert_eq!(
        rollback.spec.reason,
        format!("{name} of the group shop went back from v1.1.0 to v1.0.0")
    );
    let gate = gate(&group.members[WEB]);
    assert!(gate.starts_with(&format!("WaitingForGroup: {name} refuses v1.1.0: ")), "{gate}");

    group.members[first].crashing.clear();
    group.members[first].annotate("allow", Some("v1.1.0"));
    group.work(300).unwrap();
    assert_eq!(group.versions(), ["1.1.0"; 3]);
    // The old block must not pull a member back that is slower to take the next release.
    group.members[first].annotate("allow", None);
    group.publish("1.2.0");
    group.applied.clear();
    group.work(300).unwrap();
    assert_eq!((group.versions(), group.applied.len()), (vec!["1.2.0"; 3], 3));
}

#[test]
fn a_hotfix_below_a_release_that_failed_on_one_member_reaches_all() {
    let mut group = Group::new();
    group.members.iter_mut().for_each(|one| one.annotate("range", Some(">=1")));
    group.members[JOBS].crashing.insert(image("2.0.0"));
    group.publish("2.0.0");
    group.work(2_000).unwrap();
    assert_eq!(group.versions(), ["1.0.0"; 3]);
    group.publish("1.0.1");
    group.work(2_000).unwrap();
    assert_eq!(group.versions(), ["1.0.1"; 3]);
}

#[rstest]
fn a_group_takes_the_digest_that_was_migrated_and_returns_from_one_that_crashes(
    #[values(false, true)] is_crashing: bool,
) {
    let mut group = Group { is_crashing, ..Group::migrating_with(World::follow_fixed_tag) };
    group.members[JOBS].crashing.insert(image("1.2.0"));
    group.publish("1.1.0");
    group.work(10).unwrap();
    group.publish("1.2.0");
    for _ in 0..2 {
        group.migrate(true).unwrap();
        group.work(2_000).unwrap();
        assert!(group.members.iter().all(|one| one.image() == one.image_of("1.1.0")));
    }
    assert_eq!((group.jobs.started.len(), group.members[JOBS].rollbacks().len()), (2, 1));
}

#[test]
fn members_that_follow_different_repositories_do_not_move() {
    let mut group = Group::with(|member| {
        member.follow_fixed_tag();
        if member.name() == "jobs" {
            member.write_image("helm", "ghcr.io/acme/jobs:main");
        }
    });
    group.publish("1.1.0");
    group.work(600).unwrap();
    assert!(condition(&group.members[JOBS], "Stalled").starts_with("InvalidConfig"));
    assert_eq!(origin(group.members[WEB].image()), image("1.0.0"));
}

#[test]
fn a_group_that_follows_registry_tags_moves_goes_back_and_takes_a_patch() {
    let mut group = Group::with(|member| {
        member.annotate("repo", Some(&format!("oci://{REPOSITORY}")));
        member.annotate("range", Some(">=1"));
        member.github.clear();
        member.publish("1.0.0", true);
    });
    group.members[JOBS].crashing.insert(image("1.2.0"));
    for (published, expected) in [("1.1.0", "1.1.0"), ("1.2.0", "1.1.0"), ("1.1.1", "1.1.1")] {
        group.publish(published);
        group.work(2_000).unwrap();
        assert_eq!(group.versions(), [expected; 3], "after {published}");
    }
}

#[test]
fn a_member_that_stays_on_a_failed_release_keeps_the_group_there() {
    let mut group = Group::new();
    group.members[JOBS].annotate("on-failure", Some("stop"));
    group.members[JOBS].crashing.insert(image("1.1.0"));
    group.publish("1.1.0");
    group.work(2_000).unwrap();
    assert_eq!(group.versions(), ["1.1.0", "1.1.0", "1.0.0"]);
    assert!(group.members.iter().all(|one| !ready(one).starts_with('R')));
}

#[test]
fn a_person_s_rollbacks_do_not_open_the_breakers_of_the_followers() {
    let mut group = Group::new();
    for version in ["1.1.0", "1.2.0", "1.4.0"] {
        group.publish(version);
        group.work(200).unwrap();
        assert_eq!(group.versions(), [version; 3]);
        group.members[JOBS].request_rollback(version, String::new(), false);
        group.work(200).unwrap();
        assert_eq!(group.versions(), ["1.0.0"; 3]);
    }
}

#[test]
fn a_late_member_that_fails_does_not_pull_the_others_below_their_last_version() {
    let mut group = Group::new();
    let mut late = group.members.remove(JOBS);
    group.publish("1.1.0");
    group.work(200).unwrap();
    late.publish("1.1.0", false);
    late.crashing.insert(image("1.2.0"));
    late.now = group.members[0].now;
    group.members.insert(JOBS, late);
    group.work(200).unwrap();
    assert!(
        condition(&group.members[WEB], "Ready").starts_with(
            "Progressing: jobs of the group shop runs v1.0.0, not v1.1.0: the registry does not have"
        ),
        "{}",
        condition(&group.members[WEB], "Ready")
    );
    group.publish("1.2.0");
    group.work(2_000).unwrap();
    assert_eq!(group.versions(), ["1.1.0", "1.0.0", "1.1.0"]);
}

#[test]
fn a_member_without_the_old_release_stalls_and_names_the_cause() {
    let mut group = Group::new();
    group.publish("1.1.0");
    group.work(200).unwrap();
    value_mut(&mut group.members[WEB].seen.releases).retain(|one| tag(one) != "v1.0.0");
    group.members[JOBS].request_rollback("by-hand", String::new(), false);
    group.work(200).unwrap();
    assert_eq!(group.versions(), ["1.1.0", "1.0.0", "1.0.0"]);
    let stalled = condition(&group.members[WEB], "Stalled");
    assert!(stalled.contains("has no usable Release of v1.0.0"), "{stalled}");
}

#[rstest]
#[case::deleted(|group: &mut Group| drop(group.members.remove(JOBS)))]
#[case::scaled_to_zero(|group: &mut Group| group.members[JOBS].scale_to(0))]
fn a_member_that_disappears_in_mid_rollout_does_not_hold_the_others(
    #[case] change: fn(&mut Group),
) {
    let mut group = Group::new();
    group.publish("1.1.0");
    group.work(10).unwrap();
    change(&mut group);
    group.work(200).unwrap();
    assert!(group.versions().iter().all(|one| *one == "1.1.0"), "{:?}", group.versions());

    group.members[WEB].request_rollback("by-hand", String::new(), false);
    group.work(200).unwrap();
    assert!(group.versions().iter().all(|one| *one == "1.0.0"), "{:?}", group.versions());
}

#[test]
fn a_rejected_release_stays_blocked_when_the_member_that_went_back_is_deleted() {
    let mut group = Group::new();
    group.publish("1.1.0");
    group.work(200).unwrap();
    group.members[JOBS].request_rollback("by-hand", String::new(), false);
    group.work(200).unwrap();
    group.members.remove(JOBS);
    group.work(2_000).unwrap();
    assert_eq!(group.versions(), ["1.0.0"; 2]);
    group.members.iter_mut().for_each(|one| one.annotate("allow", Some("v1.1.0")));
    group.work(200).unwrap();
    assert_eq!(group.versions(), ["1.1.0"; 2]);
}

#[test]
fn a_member_that_helm_moved_ahead_shows_and_the_others_follow() {
    let mut group = Group::new();
    group.members[JOBS].registry.insert(image("1.1.0"));
    group.members[JOBS].write_image("helm", &image("1.1.0"));
    group.work(200).unwrap();
    let status = condition(&group.members[WEB], "Ready");
    assert_eq!(status, "Progressing: jobs of the group shop runs 1.1.0, not v1.0.0");
    group.publish("1.1.0");
    group.work(200).unwrap();
    assert_eq!((group.versions(), &*ready(&group.members[WEB])), (vec!["1.1.0"; 3], "Ready"));
}

#[test]
fn a_member_catches_up_when_the_latest_release_has_failed() {
    let mut group = Group::new();
    group.publish("1.1.0");
    group.work(30).unwrap();
    assert_eq!(group.versions(), ["1.1.0", "1.1.0", "1.0.0"]);
    group.members[JOBS].crashing.insert(image("1.2.0"));
    group.publish("1.2.0");
    group.work(2_000).unwrap();
    assert_eq!(group.versions(), ["1.1.0"; 3]);
}

/// What happens while the migration to 1.1.0 is due or running.
#[derive(Debug, Clone, Copy)]
enum Change {
    None,
    /// `jobs` sorts first, and would run the migration.
    FirstMemberJoinsAhead,
    BeforeIsRemoved,
    FirstMemberIsDeleted,
}

#[rstest]
fn a_group_moves_only_after_its_one_migration(
    #[values(
        Change::None,
        Change::FirstMemberJoinsAhead,
        Change::BeforeIsRemoved,
        Change::FirstMemberIsDeleted
    )]
    change: Change,
    #[values(false, true)] succeeds: bool,
    #[values(false, true)] is_crashing: bool,
) {
    let mut group = Group { is_crashing, ..Group::migrating() };
    group.publish("1.1.0");
    if matches!(change, Change::FirstMemberJoinsAhead) {
        let member = &mut group.members[JOBS];
        member.recreate_workload();
        member.write_image("helm", &image("1.1.0"));
        value_mut(&mut member.seen.releases).clear();
    }
    group.work(100).unwrap();
    match change {
        Change::None | Change::FirstMemberJoinsAhead => {}
        Change::BeforeIsRemoved => {
            group.members.iter_mut().for_each(|one| one.annotate("before", None));
        }
        Change::FirstMemberIsDeleted => drop(group.members.remove(JOBS)),
    }
    group.migrate(succeeds).unwrap();
    assert_eq!(group.jobs.started, [[image("1.1.0")]]);
    assert_eq!(version(&group.members[WEB]), if succeeds { "1.1.0" } else { "1.0.0" });
    assert_eq!(gate_names_job(&group.members[WEB]), !succeeds);
}

fn gate_names_job(world: &World) -> bool {
    let best = &world.target().unwrap().status.candidates[0];
    best.message.as_ref().is_some_and(|message| message.contains("Job shop-migrate-"))
}

#[test]
fn the_migration_gets_the_images_of_all_members() {
    let worker = |version| format!("ghcr.io/acme/worker:{version}");
    let mut group = Group::migrating();
    let member = &mut group.members[WEB];
    member.recreate_workload();
    member.write_image("helm", &worker("1.0.0"));
    member.registry.extend([worker("1.0.0"), worker("1.1.0")]);
    value_mut(&mut member.seen.releases).clear();
    group.jobs.template.push(worker("1.0.0"));
    group.work(200).unwrap();
    group.publish("1.1.0");
    group.work(10).unwrap();
    assert_eq!(group.jobs.started, [[image("1.1.0"), worker("1.1.0")]]);
}

#[rstest]
#[case::foreign_owner(true, "terraform owns the image")]
#[case::admission(false, "it is unsigned")]
fn nothing_begins_while_one_member_s_write_would_be_refused(
    #[case] is_owned: bool,
    #[case] cause: &str,
) {
    let mut group = Group::migrating();
    let member = &mut group.members[REPORT];
    if is_owned {
        member.deployment.containers[0].owners.insert(FOREIGN.to_owned(), member.now);
        member.touch(true);
    } else {
        member.unsigned.insert(image("1.1.0"));
    }
    group.publish("1.1.0");
    group.work(600).unwrap();
    assert_eq!((group.versions(), group.jobs.started.len()), (vec!["1.0.0"; 3], 0));
    assert!(condition(&group.members[REPORT], "Stalled").contains(cause));
    assert!([WEB, JOBS].iter().all(|one| gate(&group.members[*one]).contains(cause)));
    group.lift_refusals();
    group.work(400).unwrap();
    group.migrate(true).unwrap();
    assert_eq!(group.versions(), ["1.1.0"; 3]);
}

#[test]
fn a_member_that_moved_before_it_joined_proves_no_migration() {
    let mut group = Group::migrating();
    group.toggle_membership(JOBS);
    group.members[WEB].annotate("hold", Some("true"));
    group.publish("1.1.0");
    group.work(200).unwrap();
    group.toggle_membership(JOBS);
    group.members[WEB].annotate("hold", None);
    group.work(200).unwrap();
    assert_eq!((group.versions(), group.jobs.started.len()), (vec!["1.0.0", "1.1.0", "1.0.0"], 1));
}

#[rstest]
#[case::running(None, "Progressing", "Migrating: the migration's Job shop-migrate-")]
#[case::failed(Some(false), "Stalled", "MigrationFailed: v1.0.0 still runs")]
#[case::rolled_back(
    Some(true),
    "NewerSchema",
    "NewerSchema: v1.0.0 runs on the newer schema of v1.1.0"
)]
fn every_member_tells_the_same_about_the_schema(
    #[case] succeeds: Option<bool>,
    #[case] kind: &str,
    #[case] start: &str,
) {
    let mut group = Group::migrating();
    group.members[WEB].crashing.insert(image("1.1.0"));
    group.publish("1.1.0");
    match succeeds {
        Some(succeeds) => group.migrate(succeeds).unwrap(),
        None => group.work(100).unwrap(),
    }
    let told: BTreeSet<_> = group.members.iter().map(|one| condition(one, kind)).collect();
    assert!(told.len() == 1 && told.iter().all(|one| one.starts_with(start)), "{told:?}");
    assert!(group.members.iter().all(|one| ready(one) != "Ready") || succeeds == Some(true));
}

#[rstest]
fn an_approval_that_reached_half_a_group_moves_nobody(#[values(false, true)] is_crashing: bool) {
    let mut group = Group { is_crashing, ..Group::migrating() };
    group.members.iter_mut().for_each(|one| one.annotate("approval", Some("all")));
    group.publish("1.1.0");
    for index in [WEB, REPORT, JOBS] {
        group.work(600).unwrap();
        assert_eq!((group.versions(), group.jobs.started.len()), (vec!["1.0.0"; 3], 0));
        assert!(group.members.iter().all(|one| ready(one) == "Ready"));
        group.members[index].review(0, Some(false));
    }
    group.migrate(true).unwrap();
    assert!(group.members.iter().all(|one| one.image().contains(":1.1.0@")));
}

/// The window closes during the migration, or before the CronJob, which moves last.
#[rstest]
fn a_group_that_has_begun_finishes_outside_its_window(
    #[values(false, true)] migrates: bool,
    #[values(false, true)] is_crashing: bool,
) {
    let mut group =
        Group { is_crashing, ..if migrates { Group::migrating() } else { Group::new() } };
    group.members.iter_mut().for_each(|one| one.annotate("window", Some(WINDOW)));
    let first = group.members[WEB].now + 60;
    let closes = (first..first + 86_400).find(|now| is_open(now - 1) && !is_open(*now)).unwrap();
    group.set_time(closes - 5);
    group.publish("1.1.0");
    group.work(20).unwrap();
    assert_eq!(group.versions()[REPORT], "1.0.0");
    group.publish("1.2.0");
    group.migrate(true).unwrap();
    assert_eq!(group.versions(), ["1.1.0"; 3]);
    assert!(group.members.iter().all(|one| gate(one).starts_with("Window")));
}
