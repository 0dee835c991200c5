//! A CI job lets Helm deploy each commit, and undoes the upgrade if Belay finds that it has failed.

use belay_engine::{
    advice::last_problem,
    plan::{HelmForecast, foresee_helm_deploy},
    stored::deploy::RefusalKind,
    workload::WorkloadKind,
};
use rstest::rstest;
use serde_json::json;

use crate::{
    chat::Channel,
    commits::{COMMITS, member},
    events::HELM_RELEASE,
    kubelet::{LocalFault, Outage},
    namespace::{HOUR, Namespace},
    scenarios::ready,
    searches,
    world::{at, image},
};

/// The job has installed the first commit, and has deployed the second.
fn shop_with(commits: [&str; 5], is_group: bool) -> Namespace {
    let names = if is_group { &["web", "jobs"][..] } else { &["web"] };
    let mut shop = Namespace::default();
    for name in names {
        let mut world = member(name, WorkloadKind::Deployment, commits[0]);
        world.deployment.annotations.insert(HELM_RELEASE.to_owned(), "shop".to_owned());
        world.annotate("checked", Some("no-hook"));
        shop.members.push(world);
    }
    shop.annotate("group", is_group.then_some("shop"));
    for commit in commits {
        shop.push_image(commit);
    }

    shop.work(200).unwrap();
    shop.upgrade(commits[0], commits[1]);
    assert_eq!(shop.outcome(), commits[1]);
    shop
}

impl Namespace {
    /// What `belay --accept-image` and Helm write. Helm's last revision has the commit `stored`.
    fn upgrade(&mut self, stored: &str, commit: &str) {
        for world in &mut self.members {
            let mark = json!({
                "images": [image(stored)],
                "accepted": [image(commit)],
                "until": at(world.now + 900),
                "start": { "time": at(world.now), "keeps": [world.image()] },
            });
            world.annotate("helm-upgrade", Some(&mark.to_string()));
        }
        self.helm_writes(commit);
    }

    fn helm_writes(&mut self, commit: &str) {
        self.members.iter_mut().for_each(|world| world.write_image("helm", &image(commit)));
    }

    fn fail_and_undo(&mut self, stored: &str, commit: &str) {
        self.members.iter_mut().for_each(|world| _ = world.crashing.insert(image(commit)));
        self.upgrade(stored, commit);
        assert_eq!(self.outcome(), commit);
        assert_eq!(ready(&self.members[0]), "Stalled");
        self.helm_writes(stored);
    }

    fn forecast(&self, commit: &str) -> HelmForecast {
        let web = &self.members[0];
        foresee_helm_deploy(&web.observed, &web.settings, at(web.now), commit)
    }

    fn roll_back_by_hand(&mut self) -> &str {
        self.members[0].request_rollback("by-hand", String::new(), false);
        self.outcome()
    }
}

#[rstest]
fn a_failed_commit_is_blocked_until_a_person_allows_it(
    #[values(0, searches(1), searches(2))] style: usize,
    #[values(false, true)] is_group: bool,
) {
    let commits @ [first, running, failing, next, _] = COMMITS[style];
    let mut shop = shop_with(commits, is_group);
    shop.fail_and_undo(running, failing);
    assert_eq!(shop.outcome(), running);
    shop.work(48 * HOUR).unwrap();

    let names = shop.members.iter().map(|world| world.name().to_owned()).collect();
    assert_eq!(shop.forecast(failing), HelmForecast::Blocked(names));
    assert_eq!(shop.forecast(next), HelmForecast::Clear);
    let old = shop.forecast(first);
    assert!(
        matches!(&old, HelmForecast::Refused(why) if why.kind == RefusalKind::Lower),
        "{old:?}"
    );

    shop.annotate("allow", Some(failing));
    assert_eq!(shop.outcome(), running);
    assert_eq!(shop.forecast(failing), HelmForecast::Clear);

    shop.members.iter_mut().for_each(|world| world.crashing.clear());
    shop.upgrade(running, failing);
    assert_eq!(shop.outcome(), failing);
    assert_eq!(ready(&shop.members[0]), "Ready");
    assert_eq!(shop.forecast(failing), HelmForecast::Clear);
}

#[rstest]
#[case::mistyped("bake", "soon")]
#[case::not_permitted("image-check", "skip")]
fn a_commit_is_checked_by_the_last_valid_settings(#[case] key: &str, #[case] value: &str) {
    let commits @ [_, running, failing, next, _] = COMMITS[0];
    let mut shop = shop_with(commits, false);
    shop.fail_and_undo(running, failing);
    assert_eq!(shop.outcome(), running);

    shop.members[0].settings.image_check_skip = false;
    shop.annotate(key, Some(value));
    shop.work(60).unwrap();

    assert_eq!(shop.forecast(failing), HelmForecast::Blocked(vec!["web".to_owned()]));
    assert_eq!(shop.forecast(next), HelmForecast::Clear);
}

#[test]
fn a_rollback_passes_over_a_commit_that_helm_has_undone() {
    let commits @ [_, running, undone, next, _] = COMMITS[1];
    let mut shop = shop_with(commits, false);
    shop.upgrade(running, undone);
    assert_eq!(shop.outcome(), undone);
    shop.helm_writes(running);
    assert_eq!(shop.outcome(), running);
    assert_eq!(shop.forecast(undone), HelmForecast::Clear);

    shop.upgrade(running, next);
    assert_eq!(shop.outcome(), next);
    assert_eq!(shop.roll_back_by_hand(), running);
}

#[test]
fn a_request_does_not_wait_for_the_rollout_of_helm() {
    let commits @ [_, running, slow, fix, _] = COMMITS[1];
    let mut shop = shop_with(commits, false);
    shop.annotate("bake", Some("10m"));
    shop.upgrade(running, slow);
    shop.work(10).unwrap();

    let is_forced = false;
    shop.deploy(0, fix, is_forced);
    shop.work(10).unwrap();

    assert_eq!(shop.members[0].image(), image(fix));
}

#[test]
fn a_chat_hears_of_the_failure_and_of_the_return() {
    let commits @ [first, running, failing, ..] = COMMITS[1];
    let mut text = Vec::new();
    for (title, is_group, was_rolled_back) in [
        ("One target", false, false),
        ("A group", true, false),
        ("One target that a person has rolled back", false, true),
        ("A group that a person has rolled back", true, true),
    ] {
        let mut shop = shop_with(commits, is_group);
        shop.annotate("fail-fast", None);
        let before =
            if was_rolled_back { shop.roll_back_by_hand().to_owned() } else { running.to_owned() };
        assert_eq!(before, if was_rolled_back { first } else { running });

        shop.chat = Some(Channel::default());
        shop.fail_and_undo(running, failing);
        assert_eq!(shop.outcome(), before);
        text.push(format!("{title}:\n{}", shop.read_chat()));
    }

    insta::assert_snapshot!(text.join("\n"));
}

#[rstest]
fn a_chat_hears_that_helm_has_undone_a_healthy_commit(#[values(false, true)] is_group: bool) {
    let commits @ [_, running, undone, ..] = COMMITS[1];
    let mut shop = shop_with(commits, is_group);
    shop.chat = Some(Channel::default());
    shop.upgrade(running, undone);
    assert_eq!(shop.outcome(), undone);

    shop.helm_writes(running);
    assert_eq!(shop.outcome(), running);

    let chat = shop.read_chat();
    let [update, undoing] = chat.lines().collect::<Vec<_>>()[..] else { panic!("{chat}") };
    assert!(update.contains("was updated"), "{chat}");
    assert!(undoing.contains(&format!("Helm has undone its upgrade to {undone}")), "{chat}");
}

/// Helm's five minutes end before Belay's deadline. In a group, only the last member fails.
#[rstest]
#[case::crash(|image| LocalFault::Image(image, Outage::Crash), "keeps crashing")]
#[case::never_ready(|image| LocalFault::Image(image, Outage::FailProbe), "not ready")]
#[case::never_starts(LocalFault::PullLimit, "ImagePullBackOff")]
fn the_cause_outlives_an_undo_that_comes_before_the_verdict(
    #[case] fault: fn(String) -> LocalFault,
    #[case] quote: &str,
    #[values(false, true)] is_group: bool,
) {
    let commits @ [_, running, failing, ..] = COMMITS[1];
    let mut shop = shop_with(commits, is_group);
    shop.annotate("fail-fast", None);
    shop.chat = Some(Channel::default());
    shop.members.last_mut().unwrap().local_faults.push(fault(image(failing)));
    shop.upgrade(running, failing);
    shop.work(300).unwrap();

    shop.helm_writes(running);
    assert_eq!(shop.outcome(), running);

    assert_eq!(shop.forecast(failing), HelmForecast::Clear);
    let chat = shop.read_chat();
    let [line] = chat.lines().collect::<Vec<_>>()[..] else { panic!("{chat}") };
    assert!(line.contains(&format!("its upgrade to {failing}")) && line.contains(quote), "{chat}");

    // The problem belongs to that one run.
    shop.members.last_mut().unwrap().local_faults.clear();
    shop.upgrade(running, failing);
    assert_eq!(shop.outcome(), failing);
    let releases = shop.members.last().unwrap().observed.releases.value().unwrap();
    assert_eq!(releases.iter().find_map(|release| last_problem(release)), None);
}
