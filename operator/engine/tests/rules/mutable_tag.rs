//! Targets that follow the digest of one tag. A letter stands for a digest.

use belay_api::{
    annotations::AnnotationKey,
    rollback::InitiatorType::User,
    target::{Gate, WaitReason},
};
use belay_engine::{
    history::label,
    judge::{ContainerFacts, PodFacts},
    migration::JobState,
    notification::EventKind,
    observed::{Fact, ImageAnswer, ImageDetails, SourceAnswer},
    selection::{Pin, Versions},
};
use rstest::rstest;

use crate::{
    act::{applies, writes_workload},
    case::{Case, DAY, Fate, HOUR, REPOSITORY, at, digest, image, name_of},
    containers::new_container,
    news::news,
};

pub(crate) fn pinned(letter: char) -> String {
    image(&format!("main@{}", digest(letter)))
}

pub(crate) fn version(letter: char) -> String {
    format!("main@{}", &digest(letter)[..19])
}

impl Case {
    /// Builds a workload whose chart names `main` and whose two pods run `a`, before Belay's first
    /// reconcile.
    pub(crate) fn on_bare_main() -> Self {
        let mut case = Self::bare("main");
        case.annotate(AnnotationKey::Repo, &format!("oci://{}", image("main")));
        case.push('a');
        case.pods_run(&[Some('a'); 2]);
        case
    }

    /// Builds the same workload an hour after Belay has pinned it.
    pub(crate) fn pinned() -> Self {
        let mut case = Self::on_bare_main();
        case.work(HOUR);
        assert_eq!(case.live(), pinned('a'));
        case
    }

    pub(crate) fn push(&mut self, letter: char) {
        self.push_with(letter, ImageDetails::default());
    }

    pub(crate) fn push_with(&mut self, letter: char, details: ImageDetails) {
        let answer = ImageAnswer::Present {
            digest: Some(digest(letter)),
            missing_platforms: Vec::new(),
            built: None,
            details: Some(details.into()),
        };
        self.registry.extend([pinned(letter), image("main")].map(|name| (name, answer.clone())));
        let pin = Pin { digest: digest(letter), since: at(self.now) };
        let answer = SourceAnswer::from_tags(Versions::from_mutable_tag("main", pin));
        self.observed.source = Fact::known(answer, at(self.now));
    }

    /// Pushes and lets an hour pass.
    pub(crate) fn ship(&mut self, letter: char) {
        self.push(letter);
        self.work(HOUR);
    }

    /// Pushes an image whose pods never become ready, and lets Belay return from it.
    pub(crate) fn ship_broken(&mut self, letter: char) {
        self.fate = Fate::Hangs;
        self.push(letter);
        self.work(10);
        assert_eq!(self.live(), pinned(letter));
        self.fate = Fate::Succeeds;
        self.work(HOUR);
    }

    /// The registry gives its last answer again.
    fn poll(&mut self) {
        let answer = self.observed.source.value().unwrap().clone();
        self.observed.source = Fact::known(answer, at(self.now));
        self.work(20);
    }

    pub(crate) fn pods_run(&mut self, letters: &[Option<char>]) {
        let pod = |(number, letter): (usize, &Option<char>)| PodFacts {
            name: format!("web-{number}"),
            ready: true,
            containers: vec![ContainerFacts {
                pulled: true,
                ready: true,
                running: true,
                digest: letter.map(digest),
                ..new_container("app".parse().unwrap())
            }],
            ..PodFacts::default()
        };
        self.observed.pods =
            Fact::known(letters.iter().enumerate().map(pod).collect(), at(self.now));
    }

    /// Drops what the operator holds only in memory.
    pub(crate) fn forget_registry(&mut self) {
        self.observed.images.clear();
        self.observed.digest_checks.clear();
    }

    pub(crate) fn moves(&mut self, seconds: i64) -> Vec<String> {
        applies(&self.work(seconds)).into_iter().map(|(image, _)| image).collect()
    }
}

#[rstest]
#[case::up_to_date('a', "a")]
#[case::the_tag_moved_before_belay_started('b', "ab")]
fn the_first_move_pins_what_the_pods_run(#[case] named: char, #[case] expected: &str) {
    let mut case = Case::on_bare_main();
    case.push(named);
    let mut moves = case.moves(HOUR);
    moves.dedup();
    assert_eq!(moves, expected.chars().map(pinned).collect::<Vec<_>>());
    assert_eq!((case.reason("Ready").unwrap(), case.reason("NotPinned")), ("Ready".into(), None));
    assert_eq!(case.work(30 * DAY), []);
}

#[test]
fn observing_says_what_the_pin_costs() {
    let mut case = Case::on_bare_main();
    case.annotate(AnnotationKey::Mode, "observe");
    assert!(!writes_workload(&case.work(HOUR)));
    assert!(case.message("NotPinned").ends_with("costs one rollout"));
}

#[test]
fn a_pod_that_reports_one_platform_runs_the_index() {
    let mut case = Case::on_bare_main();
    case.push_with(
        'a',
        ImageDetails { index_manifests: vec![digest('1')], ..ImageDetails::default() },
    );
    case.pods_run(&[Some('1'), Some('a')]);
    case.work(HOUR);
    assert_eq!((case.live(), case.releases().len()), (pinned('a'), 1));
}

#[rstest]
#[case::pods_differ(&[Some('a'), Some('b')], "different digests")]
#[case::loaded_into_the_node(&[None], "no digest")]
#[case::deleted(&[Some('9')], "the registry did not have")]
fn an_unknown_digest_is_no_way_back(#[case] pods: &[Option<char>], #[case] cause: &str) {
    let mut case = Case::on_bare_main();
    case.pods_run(pods);
    case.push('b');
    case.fate = Fate::Hangs;
    case.work(HOUR);
    assert_eq!((case.live(), case.rollbacks().len()), (pinned('b'), 0));
    assert!(case.message("NoWayBack").contains(cause), "{:#?}", case.status());
    case.request_rollback("back", &name_of("main"), User);
    assert!(!writes_workload(&case.work(HOUR)));
}

#[test]
fn a_digest_that_fails_stays_blocked_and_the_next_push_deploys() {
    let mut case = Case::pinned();
    case.ship_broken('b');
    case.forget_registry();
    case.push('b');
    case.wait(DAY);
    case.poll();
    assert_eq!((case.live(), case.gate(&version('b'))), (pinned('a'), Some(Gate::Blocked)));
    // The digits of a digest say nothing about its order.
    case.ship('0');
    assert_eq!(case.live(), pinned('0'));
    case.ship('b');
    case.poll();
    assert_eq!(case.live(), pinned('0'));
    case.annotate(AnnotationKey::Allow, &digest('b'));
    case.work(HOUR);
    assert_eq!(case.live(), pinned('b'));
}

#[test]
fn a_rollback_blocks_only_the_digest_that_it_leaves() {
    let mut case = Case::pinned();
    "bc".chars().for_each(|letter| case.ship(letter));
    case.request_rollback("back", &name_of(&version('a')), User);
    case.work(DAY);
    case.poll();
    assert_eq!(case.live(), pinned('a'));
    case.ship('b');
    case.poll();
    assert_eq!((case.live(), case.releases().len()), (pinned('b'), 3));
}

#[test]
fn a_tag_that_returns_to_an_earlier_digest_must_stay_there_for_five_minutes() {
    let mut case = Case::pinned();
    case.ship('b');
    for letter in "ab".chars().cycle().take(20) {
        case.push(letter);
        assert_eq!(case.moves(240), [""; 0]);
        case.poll();
    }
    case.ship('a');
    assert_eq!((case.live(), case.gate(&version('a'))), (pinned('b'), Some(Gate::Age)));
    case.poll();
    assert_eq!((case.live(), case.releases().len()), (pinned('a'), 2));
}

#[test]
fn an_allowed_digest_does_not_wait_for_the_tag_to_stay() {
    let mut case = Case::pinned();
    case.ship('b');
    case.push('a');
    case.annotate(AnnotationKey::Allow, &digest('a'));

    // The missing image keeps the update from starting, so that the status shows why it waits.
    case.registry.remove(&pinned('a'));
    case.work(10);

    let waiting = case.status().waiting.clone().unwrap();
    assert_eq!(waiting.reason.known(), Some(WaitReason::ImageBackoff));
}

#[test]
fn of_three_pushes_during_a_rollout_only_the_last_deploys() {
    let mut case = Case::pinned();
    for letter in "bcde".chars() {
        case.push(letter);
        case.work(10);
    }
    assert_eq!(case.moves(HOUR), [pinned('e')]);
}

#[rstest]
fn a_hold_keeps_its_digest(#[values("true", &digest('a'), &version('a'))] hold: &str) {
    let mut case = Case::pinned();
    case.annotate(AnnotationKey::Hold, hold);
    case.ship('b');
    assert_eq!((case.live(), case.reason("Held").unwrap()), (pinned('a'), "OnHold".into()));
}

#[test]
fn the_digest_that_was_migrated_deploys_although_the_tag_has_left_it() {
    let mut case = Case::pinned();
    case.settings.migrations = true;
    case.annotate(AnnotationKey::Before, "migrate");
    case.push('b');
    case.work(10);
    case.push('c');
    case.work(10);
    for letter in "bc".chars() {
        case.jobs.end(JobState::Succeeded);
        assert_eq!(case.moves(200), [pinned(letter)]);
    }
}

#[rstest]
#[case::helm("helm")]
#[case::a_person("kubectl-edit")]
fn the_bare_tag_is_no_rollback(#[case] manager: &str) {
    let mut case = Case::pinned();
    case.ship('b');
    case.ship_broken('c');
    case.write(manager, false, &image("main"));
    case.work(HOUR);
    assert_eq!(case.block(&version('b')), None);
    assert!(case.live() == pinned('b') || case.stalled().is_some(), "{:#?}", case.status());
    assert_eq!(manager == "helm", case.live() == pinned('b'));
}

#[rstest]
fn a_manifest_that_is_applied_again_gets_its_digest_back_at_once(
    #[values(("helm", false), ("kubectl-client-side-apply", false), ("kubectl", true))] manager: (
        &str,
        bool,
    ),
    #[values((AnnotationKey::Approval, "all"), (AnnotationKey::Hold, "main@sha256:aaaaaaaaaaaa"))]
    gate: (AnnotationKey, &str),
) {
    let mut case = Case::pinned();
    case.annotate(gate.0, gate.1);
    case.ship('b');
    for _ in 0..5 {
        case.write(manager.0, manager.1, &image("main"));
        case.work(2);
        assert_eq!(case.live(), pinned('a'));
        case.work(HOUR);
    }
}

#[test]
fn each_rollback_goes_further_back_and_never_to_a_digest_that_one_has_skipped() {
    let mut case = Case::pinned();
    "bcd".chars().for_each(|letter| case.ship(letter));
    case.request_rollback("first", &name_of(&version('b')), User);
    case.work(HOUR);
    case.ship('e');
    for (name, letter) in [("second", 'b'), ("third", 'a'), ("fourth", 'a')] {
        case.request_rollback(name, "", User);
        case.work(HOUR);
        assert_eq!(case.live(), pinned(letter), "{name}");
    }
}

#[test]
fn pushes_that_wait_do_not_displace_the_history() {
    let mut case = Case::pinned();
    case.limit_releases("4");
    "bc".chars().for_each(|letter| case.ship(letter));
    case.annotate(AnnotationKey::Approval, "all");
    "12345".chars().for_each(|letter| case.ship(letter));
    assert!("abc5".chars().all(|letter| case.has_release(&version(letter))));
    case.request_rollback("forced", &name_of(&version('5')), User).force = true;
    assert!(!writes_workload(&case.work(HOUR)), "a rollback passes no gate");
}

#[test]
fn a_rollback_skips_a_deleted_digest() {
    let mut case = Case::pinned();
    case.ship('b');
    case.ship('c');
    case.registry.remove(&pinned('b'));
    case.request_rollback("back", "", User);
    case.work(HOUR);
    assert_eq!(case.live(), pinned('a'));
}

#[test]
fn the_loss_of_the_last_way_back_is_noted_before_it_is_needed() {
    let mut case = Case::pinned();
    case.check_hourly();
    "bc".chars().for_each(|letter| case.ship(letter));
    for letter in "ab".chars() {
        assert_eq!(case.reason("NoWayBack"), None);
        case.registry.remove(&pinned(letter));
        case.work(2 * HOUR);
    }
    assert!(case.message("NoWayBack").contains(&version('b')));
    case.request_rollback("back", "", User);
    assert!(!writes_workload(&case.work(HOUR)));
}

#[test]
fn old_blocks_keep_no_releases_beyond_the_limit() {
    let mut case = Case::pinned();
    case.limit_releases("3");
    for (bad, good) in "12345".chars().zip("bcdef".chars()) {
        case.ship_broken(bad);
        case.ship(good);
        case.work(DAY);
    }
    case.ship_broken('6');
    case.work(40 * DAY);
    assert!(case.releases().len() <= 4, "{}", case.releases().len());
    assert_eq!((case.live(), case.gate(&version('6'))), (pinned('f'), Some(Gate::Blocked)));
}

#[rstest]
#[case::both("1.4.0", "4f1c9a2", Some("1.4.0"))]
#[case::the_tag_again("main", "4f1c9a2", Some("4f1c9a2"))]
#[case::megabytes(&"1".repeat(3 << 20), "", None)]
#[case::control_characters("1\u{1b}[2J", "a\nb", None)]
fn labels_tell_digests_apart(
    #[case] version_label: &str,
    #[case] revision: &str,
    #[case] expected: Option<&str>,
) {
    let mut case = Case::pinned();
    let [version_label, revision] = [version_label, revision].map(|label| Some(label.to_owned()));
    case.push_with(
        'b',
        ImageDetails { version: version_label, revision, ..ImageDetails::default() },
    );
    let event =
        news(&mut case, HOUR).into_iter().find(|event| event.kind == EventKind::Succeeded).unwrap();
    let shown = label(case.release_mut(&version('b')));
    assert_eq!(shown.as_deref().and_then(|all| all.split([' ', ',']).next()), expected);
    assert_eq!(event.to_label, shown);
    assert!(event.to.unwrap().ends_with(&digest('b')[..19]));
}

#[rstest]
#[case::another_repository("ghcr.io/acme/worker:main")]
#[case::another_tag(&format!("{REPOSITORY}:main-slim"))]
fn containers_with_unrelated_digests_are_refused(#[case] other: &str) {
    let mut case = Case::on_bare_main();
    let mut second = case.workload().containers[0].clone();
    second.live.name = "worker".parse().unwrap();
    second.live.image = other.to_owned();
    case.workload().containers.push(second);
    case.annotate(AnnotationKey::Container, "app, worker");
    assert!(!writes_workload(&case.work(HOUR)));
    assert_eq!(case.stalled().as_deref(), Some("InvalidConfig"));
}

#[rstest]
#[case("range", "^1")]
#[case("tag-pattern", "{version}")]
#[case("tag-template", "{version}")]
#[case("digest", "false")]
#[case("image-check", "skip")]
#[case::a_typo_must_not_deploy("minage", "72h")]
fn settings_that_a_mutable_tag_does_not_support_are_refused(
    #[case] name: &str,
    #[case] value: &str,
) {
    let mut case = Case::on_bare_main();
    case.workload().annotations.insert(format!("belay.dev/{name}"), value.to_owned());
    assert!(!writes_workload(&case.work(HOUR)));
    assert_eq!(case.stalled().as_deref(), Some("InvalidConfig"));
    assert!(case.message("Stalled").contains(name));
}

#[test]
fn after_a_rejected_digest_the_next_push_asks_again() {
    let mut case = Case::pinned();
    case.annotate(AnnotationKey::Approval, "all");
    case.ship('b');
    case.set_on_release(&version('a'), "rejected", &version('b'));
    case.work(HOUR);
    assert_eq!(case.gate(&version('b')), Some(Gate::Blocked));
    case.push('c');
    let kinds: Vec<_> = news(&mut case, HOUR).iter().map(|event| event.kind).collect();
    assert_eq!((kinds, case.live()), (vec![EventKind::Offered], pinned('a')));
    case.approve(&version('c'), false);
    assert_eq!(case.moves(HOUR), [pinned('c')]);

    case.annotate(AnnotationKey::Approval, "major");
    case.ship('d');
    assert_eq!((case.stalled().as_deref(), case.live()), (Some("InvalidConfig"), pinned('c')));
}
