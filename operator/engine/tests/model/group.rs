//! Fixed scenarios of a group.

use std::collections::BTreeSet;

use belay_api::conditions::find;
use belay_engine::{history::tag, workload::WorkloadKind};
use rstest::rstest;

use crate::{
    kubelet::Outage,
    namespace::Namespace as Group,
    promises::{FOREIGN, WINDOW, is_open},
    scenarios::{ready, world},
    searches,
    strategy::Strategy,
    world::{World, image, origin, value_mut},
};

const WEB: usize = 0;
const JOBS: usize = 1;
const REPORT: usize = 2;

fn member(name: &str, kind: WorkloadKind) -> World {
    let mut world = world(&[("target", name), ("group", "shop"), ("fail-fast", "true")]);
    world.deployment.kind = kind;
    if kind == WorkloadKind::CronJob {
        world.annotate("bake", None);
    }
    world.settings.kinds = WorkloadKind::FOLLOWABLE.into();
    world
}

fn version(world: &World) -> &str {
    world.image().rsplit(':').next().unwrap()
}

fn condition(world: &World, kind: &str) -> String {
    let condition = find(&world.target().unwrap().status.conditions, kind);
    condition
        .map(|condition| format!("{}: {}", condition.reason, condition.message))
        .unwrap_or_default()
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

    pub(crate) fn with(change: impl FnMut(&mut World)) -> Self {
        Self::of(&["web", "jobs"], &["report"], change)
    }

    /// The same, with a second worker and a second CronJob.
    pub(crate) fn with_twins(change: impl FnMut(&mut World)) -> Self {
        Self::of(&["web", "jobs", "mails"], &["report", "sweep"], change)
    }

    fn of(deployments: &[&str], cron_jobs: &[&str], change: impl FnMut(&mut World)) -> Self {
        let deployments = deployments.iter().map(|name| member(name, WorkloadKind::Deployment));
        let cron_jobs = cron_jobs.iter().map(|name| member(name, WorkloadKind::CronJob));
        let mut members: Vec<_> = deployments.chain(cron_jobs).collect();
        members.iter_mut().for_each(change);
        let mut group = Self { members, ..Self::default() };
        group.work(100).unwrap();
        group
    }

    /// The same, with `before` on every member.
    fn migrating() -> Self {
        Self::migrating_with(|_| {})
    }

    pub(crate) fn migrating_with(change: fn(&mut World)) -> Self {
        let mut group = Self::with(|member| {
            change(member);
            member.settings.migrations = true;
            member.annotate("before", Some("migrate"));
        });
        group.jobs.template = vec![image("1.0.0")];
        group
    }

    /// Lets the migration start and end, and the group react.
    pub(crate) fn migrate(&mut self, succeeds: bool) -> Result<(), String> {
        self.work(10)?;
        self.end_jobs(succeeds);
        self.work(200).map(drop)
    }

    pub(crate) fn versions(&self) -> Vec<&str> {
        self.members.iter().map(version).collect()
    }

    /// Lets a member leave the group, or join it again.
    fn toggle_membership(&mut self, index: usize) {
        let joins = self.members[index].annotation("group").is_none();
        let before = if joins && !self.jobs.template.is_empty() { Some("migrate") } else { None };
        self.members[index].annotate("group", joins.then_some("shop"));
        self.members[index].annotate("before", before);
    }
}

#[rstest]
fn a_good_release_reaches_the_cron_job_last(#[values(false, searches(true))] is_crashing: bool) {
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
    for member in &group.members {
        assert_eq!(ready(member), "Ready", "{}", condition(member, "Ready"));
    }
}

#[rstest]
fn a_fix_overtakes_a_crash_of_any_member(#[values(WEB, JOBS)] crashing: usize) {
    let mut group = Group::with(|member| member.annotate("fail-fast", None));
    group.members[crashing].crashing.insert(image("1.1.0"));
    group.publish("1.1.0");
    group.work(60).unwrap();
    assert_eq!(group.versions(), ["1.1.0", "1.1.0", "1.0.0"]);

    group.publish("1.1.1");
    group.work(30).unwrap();
    assert_eq!(group.versions(), ["1.1.1", "1.1.1", "1.0.0"]);
    group.work(100).unwrap();
    assert_eq!(group.versions(), ["1.1.1"; 3]);
}

#[test]
fn a_persons_rollback_that_is_denied_keeps_trying_until_the_group_is_one_again() {
    let mut group = Group::new();
    group.publish("1.1.0");
    group.work(200).unwrap();

    group.members[JOBS].unsigned.insert(image("1.0.0"));
    group.members[JOBS].request_rollback("back", String::new(), false);
    group.work(300).unwrap();
    assert_eq!(group.versions(), ["1.0.0", "1.1.0", "1.0.0"]);
    let stall = condition(&group.members[JOBS], "Stalled");
    assert!(stall.ends_with("keeps trying: it is unsigned"), "{stall}");

    group.members[JOBS].unsigned.clear();
    group.work(300).unwrap();
    assert_eq!(group.versions(), ["1.0.0"; 3]);
}

#[rstest]
#[case::no_image(None, "jobs cannot take v1.1.0 yet: the registry does not have")]
#[case::held(Some(("hold", "true")), "jobs is held")]
#[case::observed(Some(("mode", "observe")), "jobs is only observed")]
#[case::invalid(Some(("bake", "soon")), "jobs has invalid annotations")]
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

    if let Some((key, _)) = annotation {
        group.members[JOBS].annotate(key, None);
    }
    group.members[JOBS].deployment.annotations.extend(original);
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
fn all_members_follow_a_rollback_and_allow_on_the_first_frees_them_all(
    #[values(Cause::Crash, Cause::Rollback, Cause::RollbackOfCronJob, Cause::Undo, Cause::Helm)]
    cause: Cause,
    #[values(false, searches(true))] is_crashing: bool,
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
fn every_other_member_names_the_one_that_fails_before_its_verdict() {
    let mut group = Group::with(|member| {
        member.annotate("fail-fast", None);
        member.deployment.rollouts.strategy = Some(Strategy::RollingUpdate);
    });
    group.members[JOBS].crashing.insert(image("1.1.0"));
    group.publish("1.1.0");
    group.work(200).unwrap();

    for (member, kind) in [(WEB, "MemberFails"), (REPORT, "MemberFails"), (WEB, "Ready")] {
        let said = condition(&group.members[member], kind);
        assert!(said.contains("jobs of the group shop has a problem: pod "), "{said}");
    }

    group.work(900).unwrap();
    assert_eq!(condition(&group.members[WEB], "MemberFails"), "");
}

#[test]
fn a_hotfix_below_a_release_that_failed_on_one_member_reaches_all() {
    let mut group = Group::new();
    group.members.iter_mut().for_each(|member| member.annotate("range", Some(">=1")));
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
    #[values(false, searches(true))] is_crashing: bool,
) {
    let mut group = Group { is_crashing, ..Group::migrating_with(World::follow_mutable_tag) };
    group.members[JOBS].crashing.insert(image("1.2.0"));
    group.publish("1.1.0");
    group.work(10).unwrap();
    group.publish("1.2.0");
    for _ in 0..2 {
        group.migrate(true).unwrap();
        group.work(2_000).unwrap();
        assert!(group.members.iter().all(|member| member.image() == member.image_of("1.1.0")));
    }
    assert_eq!((group.jobs.started.len(), group.members[JOBS].rollbacks().len()), (2, 1));
}

#[test]
fn members_that_follow_different_repositories_do_not_move() {
    let mut group = Group::with(|member| {
        member.follow_mutable_tag();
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
    let mut group = Group::with(World::follow_tags);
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
    assert!(group.members.iter().all(|member| !ready(member).starts_with('R')));
}

#[test]
fn a_reinstall_does_not_bring_back_a_version_that_has_failed_on_one_member() {
    let mut group = Group::new();
    group.members[JOBS].annotate("on-failure", Some("stop"));
    group.members[JOBS].crashing.insert(image("1.1.0"));
    group.publish("1.1.0");
    group.work(2_000).unwrap();

    group.members.iter_mut().for_each(World::recreate_workload);
    group.work(2_000).unwrap();

    assert_eq!(group.versions(), ["1.0.0"; 3]);
}

#[test]
fn manual_rollbacks_do_not_open_the_breakers_of_the_followers() {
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

/// Only one member has the allow, and the person rolls another one back.
#[rstest]
fn an_allow_that_has_passed_the_breaker_does_not_undo_a_later_rollback(
    #[values(false, searches(true))] is_crashing: bool,
) {
    let mut group = Group { is_crashing, ..Group::new() };
    let first = group.members[WEB].target().unwrap().status.active.clone().unwrap();
    for version in ["1.0.1", "1.0.2"] {
        group.members[JOBS].crashing.insert(image(version));
        group.publish(version);
        group.work(900).unwrap();
    }
    group.publish("1.1.0");
    group.work(200).unwrap();
    assert_eq!(group.versions(), ["1.0.0"; 3]);

    group.resume(JOBS, Some("1.1.0"));
    group.work(300).unwrap();
    assert_eq!(group.versions(), ["1.1.0"; 3]);
    group.publish("1.2.0");
    group.work(300).unwrap();
    assert_eq!(group.versions(), ["1.2.0"; 3]);

    group.members[WEB].request_rollback("by-hand", first, false);
    group.work(90_000).unwrap();
    assert_eq!(group.versions(), ["1.0.0"; 3]);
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
            "Stalled: jobs of the group shop runs v1.0.0, not v1.1.0: the registry does not have"
        ),
        "{}",
        condition(&group.members[WEB], "Ready")
    );
    group.publish("1.2.0");
    group.work(2_000).unwrap();
    assert_eq!(group.versions(), ["1.1.0", "1.0.0", "1.1.0"]);
}

#[rstest]
#[case::its_image_exists(true, "1.0.0")]
#[case::it_was_never_built(false, "1.1.0")]
fn a_member_without_the_old_release_follows_if_it_can(#[case] exists: bool, #[case] ends_on: &str) {
    let mut group = Group::new();
    group.publish("1.1.0");
    group.work(200).unwrap();
    value_mut(&mut group.members[WEB].observed.releases).retain(|release| tag(release) != "v1.0.0");
    group.members[WEB].registry.retain(|stored| exists || *stored != image("1.0.0"));
    group.members[JOBS].request_rollback("by-hand", String::new(), false);
    group.work(200).unwrap();
    assert_eq!(group.versions(), [ends_on, "1.0.0", "1.0.0"]);
    let stalled = condition(&group.members[WEB], "Stalled");
    assert_eq!(stalled.contains("does not have the image of v1.0.0"), !exists, "{stalled}");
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
    assert!(group.versions().iter().all(|version| *version == "1.1.0"), "{:?}", group.versions());

    group.members[WEB].request_rollback("by-hand", String::new(), false);
    group.work(200).unwrap();
    assert!(group.versions().iter().all(|version| *version == "1.0.0"), "{:?}", group.versions());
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
    group.members.iter_mut().for_each(|member| member.annotate("allow", Some("v1.1.0")));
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
    assert_eq!(status, "Stalled: jobs of the group shop runs 1.1.0, not v1.0.0");
    group.publish("1.1.0");
    group.work(200).unwrap();
    assert_eq!((group.versions(), &*ready(&group.members[WEB])), (vec!["1.1.0"; 3], "Ready"));
}

#[rstest]
fn a_group_records_what_helm_deploys_before_github_lists_it(
    #[values(None, Some("1.0.0"), Some("1.1.0"))] joins_with: Option<&str>,
    #[values(false, true)] does_last_fail: bool,
) {
    let mut group = Group::new();
    for member in &mut group.members {
        member.registry.insert(image("1.1.0"));
        member.write_image("helm", &image("1.1.0"));
    }
    group.work(200).unwrap();
    for member in &group.members {
        assert_eq!(ready(member), "Ready", "{}", condition(member, "Ready"));
    }

    group.publish("1.1.0");
    if let Some(version) = joins_with {
        group.gain_member();
        group.members.last_mut().unwrap().write_image("helm", &image(version));
    }
    group.work(200).unwrap();
    for member in &group.members {
        assert_eq!(ready(member), "Ready", "{}", condition(member, "Ready"));
    }

    let last =
        group.members.iter().rposition(|member| member.deployment.kind != WorkloadKind::CronJob);
    let failing = if does_last_fail { last.unwrap() } else { WEB };
    group.members[failing].crashing.insert(image("1.2.0"));
    group.publish("1.2.0");
    group.work(2_000).unwrap();
    assert!(group.all_run("1.1.0"), "{:?}", group.versions());
    for member in &group.members {
        assert_eq!(condition(member, "Stalled"), "", "{}", member.name());
    }
    group.members[WEB].request_rollback("by-hand", String::new(), false);
    group.work(200).unwrap();
    assert!(group.all_run("1.0.0"), "{:?}", group.versions());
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
    #[values(false, searches(true))] is_crashing: bool,
) {
    let mut group = Group { is_crashing, ..Group::migrating() };
    group.publish("1.1.0");
    if matches!(change, Change::FirstMemberJoinsAhead) {
        let member = &mut group.members[JOBS];
        member.recreate_workload();
        member.write_image("helm", &image("1.1.0"));
        value_mut(&mut member.observed.releases).clear();
    }
    group.work(100).unwrap();
    match change {
        Change::None | Change::FirstMemberJoinsAhead => {}
        Change::BeforeIsRemoved => {
            group.members.iter_mut().for_each(|member| member.annotate("before", None));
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
    value_mut(&mut member.observed.releases).clear();
    group.jobs.template.push(worker("1.0.0"));
    group.work(200).unwrap();
    group.publish("1.1.0");
    group.work(10).unwrap();
    assert_eq!(group.jobs.started, [[image("1.1.0"), worker("1.1.0")]]);
}

#[rstest]
#[case::foreign_owner(true, "terraform owns the image")]
#[case::admission(false, "it is unsigned")]
fn no_member_starts_while_the_write_of_any_would_be_refused(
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
    assert!([WEB, JOBS].iter().all(|index| gate(&group.members[*index]).contains(cause)));
    group.lift_refusals();
    group.work(400).unwrap();
    group.migrate(true).unwrap();
    assert_eq!(group.versions(), ["1.1.0"; 3]);
}

/// Each case lists the members that admission refuses a version to.
#[rstest]
#[case::a_deployment(&[(WEB, "1.2.0")], "1.1.0")]
#[case::the_cron_job(&[(REPORT, "1.2.0")], "1.1.0")]
#[case::all(&[(WEB, "1.2.0"), (JOBS, "1.2.0"), (REPORT, "1.2.0")], "1.1.0")]
#[case::two_versions(&[(JOBS, "1.2.0"), (WEB, "1.1.0")], "1.0.1")]
#[case::every_version(&[(JOBS, "1.2.0"), (WEB, "1.1.0"), (REPORT, "1.0.1")], "1.0.0")]
fn a_group_takes_the_highest_version_that_admission_accepts_for_all(
    #[case] unsigned: &[(usize, &str)],
    #[case] expected: &str,
    #[values(false, true)] migrates: bool,
) {
    let mut group = if migrates { Group::migrating() } else { Group::new() };
    group.annotate("range", Some("^1"));
    for (index, version) in unsigned {
        group.members[*index].unsigned.insert(image(version));
    }
    for version in ["1.0.1", "1.1.0", "1.2.0"] {
        group.publish(version);
    }

    group.work(10).unwrap();
    group.end_jobs(true);
    group.work(10).unwrap();
    assert_eq!(group.versions(), [expected, expected, "1.0.0"]);
    group.work(600).unwrap();
    assert_eq!(group.versions(), [expected; 3]);
    assert_eq!(group.jobs.started.len(), usize::from(migrates && expected != "1.0.0"));

    group.lift_refusals();
    group.work(400).unwrap();
    group.migrate(true).unwrap();
    assert_eq!(group.versions(), ["1.2.0"; 3]);
}

#[test]
fn an_outage_alone_does_not_leave_a_group_two_versions_back() {
    let mut group = Group::new();
    group.publish("1.1.0");
    group.work(3_600).unwrap();

    group.members.iter_mut().for_each(|member| member.outage = Some(Outage::Crash));
    group.work(600).unwrap();
    group.publish("1.2.0");
    group.have_outage(Outage::Crash, 1_500).unwrap();
    group.work(600).unwrap();
    assert_eq!(group.versions(), ["1.1.0"; 3]);

    group.work(3 * 3_600).unwrap();
    assert_eq!(group.versions(), ["1.2.0"; 3]);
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
        None => _ = group.work(100).unwrap(),
    }
    let told: BTreeSet<_> = group.members.iter().map(|member| condition(member, kind)).collect();
    assert!(told.len() == 1 && told.iter().all(|text| text.starts_with(start)), "{told:?}");
    assert!(group.members.iter().all(|member| ready(member) != "Ready") || succeeds == Some(true));
}

#[rstest]
fn an_approval_that_reached_half_a_group_moves_nobody(
    #[values(false, searches(true))] is_crashing: bool,
) {
    let mut group = Group { is_crashing, ..Group::migrating() };
    group.members.iter_mut().for_each(|member| member.annotate("approval", Some("all")));
    group.publish("1.1.0");
    for index in [WEB, REPORT, JOBS] {
        group.work(600).unwrap();
        assert_eq!((group.versions(), group.jobs.started.len()), (vec!["1.0.0"; 3], 0));
        for member in &group.members {
            assert_eq!(ready(member), "Ready", "{}", condition(member, "Ready"));
        }
        let names = ["web", "jobs", "report"].map(str::to_owned);
        group.members[index].approve("1.1.0", false, &names);
    }
    group.migrate(true).unwrap();
    assert!(group.members.iter().all(|member| member.image().contains(":1.1.0@")));
}

/// The window closes during the migration, or before the CronJob, which moves last.
#[rstest]
fn a_group_that_has_begun_finishes_outside_its_window(
    #[values(false, true)] migrates: bool,
    #[values(false, searches(true))] is_crashing: bool,
) {
    let mut group =
        Group { is_crashing, ..if migrates { Group::migrating() } else { Group::new() } };
    group.members.iter_mut().for_each(|member| member.annotate("window", Some(WINDOW)));
    let first = group.members[WEB].now + 60;
    let closes = (first..first + 86_400).find(|now| is_open(now - 1) && !is_open(*now)).unwrap();
    group.set_time(closes - 5);
    group.publish("1.1.0");
    group.work(20).unwrap();
    assert_eq!(group.versions()[REPORT], "1.0.0");
    group.publish("1.2.0");
    group.migrate(true).unwrap();
    assert_eq!(group.versions(), ["1.1.0"; 3]);
    assert!(group.members.iter().all(|member| gate(member).starts_with("Window")));
}

/// Healthy on the third of three digests, while a fourth waits for its approval.
fn waiting_group() -> Group {
    let mut group = Group::with(World::follow_mutable_tag);
    for version in ["1.1.0", "1.2.0"] {
        group.publish(version);
        group.work(200).unwrap();
    }
    group.annotate("approval", Some("all"));
    group.publish("1.4.0");
    group.work(10).unwrap();
    group
}

impl Group {
    fn gain_member(&mut self) {
        let mut new = member("mailer", WorkloadKind::Deployment);
        new.deployment.pods.clear();
        if self.members[WEB].mutable_tag.is_some() {
            new.follow_mutable_tag();
        }
        new.install_beside(&self.members[WEB]);
        self.members.push(new);
    }

    fn all_run(&self, version: &str) -> bool {
        self.members.iter().all(|member| member.runs(version))
    }
}

#[rstest]
fn a_new_member_joins_its_group_and_goes_back_with_it(
    #[values(None, Some("1.0.0"))] on_its_node: Option<&str>,
    #[values(false, searches(true))] is_crashing: bool,
) {
    let mut group = Group { is_crashing, ..waiting_group() };
    group.members[WEB].cached = on_its_node.map(str::to_owned);
    group.gain_member();
    group.work(0).unwrap();
    assert!(group.all_run("1.2.0"));
    for (first, version) in [(WEB, "1.1.0"), (JOBS, "1.0.0")] {
        group.work(200).unwrap();
        group.members[first].request_rollback("by-hand", String::new(), false);
        group.work(200).unwrap();
        assert!(group.all_run(version), "{version}");
    }
}

#[test]
fn an_approval_covers_a_member_that_joins_while_the_group_is_held() {
    let mut group = waiting_group();
    group.members[WEB].annotate("hold", Some("true"));
    group.approve(WEB, 0, false);
    group.gain_member();
    group.work(200).unwrap();
    group.members[WEB].annotate("hold", None);
    group.work(200).unwrap();
    assert!(group.all_run("1.4.0"));
}

#[test]
fn a_rejection_holds_for_a_member_that_joins_later() {
    let mut group = Group::new();
    group.annotate("range", Some("^1"));
    group.annotate("hold", Some("true"));
    group.publish("1.1.0");
    group.publish("1.2.0");
    group.work(10).unwrap();
    group.reject(WEB, 0);
    group.gain_member();
    group.annotate("hold", None);
    group.work(400).unwrap();
    assert!(group.all_run("1.1.0"));
}

#[rstest]
#[case::alone(1, WEB)]
#[case::the_same_member(3, WEB)]
#[case::another_member(3, JOBS)]
fn a_push_completes_a_failed_rollback_and_the_next_goes_further_back(
    #[case] members: usize,
    #[case] next: usize,
) {
    let mut group = Group::with(World::follow_mutable_tag);
    group.members.truncate(members);
    for version in ["1.1.0", "1.2.0", "1.3.0"] {
        group.publish(version);
        group.work(400).unwrap();
    }
    group.members.iter_mut().for_each(|member| member.delete_image("1.1.0"));
    let dropped = group.members[WEB].release_of("1.1.0").unwrap().metadata.name.clone();
    group.members[WEB].request_rollback("first", dropped.unwrap(), false);
    group.work(400).unwrap();
    assert!(group.all_run("1.3.0"));
    group.publish("1.1.0");
    group.work(2_000).unwrap();
    assert!(group.all_run("1.1.0"));
    group.members[next].request_rollback("second", String::new(), false);
    group.work(400).unwrap();
    assert!(group.all_run("1.0.0"), "{:?}", group.versions());
}

#[test]
fn a_freeze_lets_the_group_finish_and_go_back_and_starts_nothing() {
    let mut group = Group::migrating();
    group.publish("1.1.0");
    group.work(10).unwrap();
    group.is_frozen = true;
    group.migrate(true).unwrap();
    assert!(group.all_run("1.1.0"));
    group.publish("1.2.0");
    group.members[JOBS].request_rollback("by-hand", String::new(), false);
    group.work(2_000).unwrap();
    assert!(group.all_run("1.0.0") && group.jobs.started.len() == 1);
    assert_eq!(gate(&group.members[WEB]), "Hold: a person holds the namespace");
}

#[test]
fn a_restart_in_a_split_group_gets_its_whole_deadline() {
    let mut group = Group::new();
    group.members[JOBS].annotate("hold", Some("true"));
    group.members[JOBS].registry.insert(image("1.1.0"));
    group.members[JOBS].write_image("helm", &image("1.1.0"));
    group.work(2_000).unwrap();
    let web = &mut group.members[WEB];
    // Its new pods find no node, and Kubernetes reports no progress for a StatefulSet.
    web.has_no_room = true;
    web.deployment.reports_progress = false;
    web.deployment.env += 1;
    web.touch(true);
    group.work(599).unwrap();
    assert_eq!(condition(&group.members[WEB], "Stalled"), "");
    group.work(1).unwrap();
    assert!(condition(&group.members[WEB], "Stalled").starts_with("Broken"));
}
