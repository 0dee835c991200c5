//! Fixed scenarios of a bad day: outages, wrong settings, crash loops, and slow pods.

use belay_api::{conditions::find, release::Verdict};
use belay_engine::history::{condition, has_ended};
use rstest::rstest;

use crate::{
    kubelet::{Application, Outage, WRONG_SETTING},
    namespace::{HOUR, Namespace},
    rules::block,
    scenarios::{ready, verdict, world},
    world::{World, image},
};

const PROBED: Application =
    Application { has_proxy: false, has_no_probe: false, start_seconds: 0, stop_seconds: 0 };
const NO_PROBE: Application = Application { has_proxy: false, has_no_probe: true, ..PROBED };

impl Namespace {
    /// 1.0.0 is proven, and the update to `version` began ten seconds ago.
    fn updating(version: &str, application: Application) -> Self {
        let mut shop = Self { members: vec![world(&[("bake", "5m")])], ..Self::default() };
        shop.work(HOUR).unwrap();
        shop.web().deployment.application = application;
        shop.publish(version);
        shop.work(10).unwrap();
        assert_eq!(shop.web().image(), image(version));
        shop
    }

    /// 1.0.0 and 1.1.0 are proven.
    fn updated(application: Application) -> Self {
        let mut shop = Self::updating("1.1.0", application);
        shop.expect_after(HOUR, "1.1.0", "Ready");
        shop
    }

    /// 1.0.0 is pinned, and the digest of 1.1.0 waits because of this annotation.
    fn with_waiting_digest(key: &str, value: &str) -> Self {
        let mut web = world(&[(key, value)]);
        web.follow_mutable_tag();
        let mut shop = Self { members: vec![web], ..Self::default() };
        shop.work(HOUR).unwrap();
        shop.publish("1.1.0");
        shop.work(20).unwrap();
        shop
    }

    fn web(&mut self) -> &mut World {
        &mut self.members[0]
    }

    #[track_caller]
    fn expect_after(&mut self, seconds: i64, version: &str, state: &str) {
        self.work(seconds).unwrap();
        let web = self.web();
        assert_eq!((web.image(), &*ready(web)), (&*image(version), state), "{:#?}", web.target());
    }

    fn condition_of(&mut self, version: &str, kind: &str) -> String {
        let found = condition(self.web().release_of(version).unwrap(), kind).unwrap();
        format!("{}/{}: {}", found.status, found.reason, found.message)
    }

    fn keep_wrong_setting(&mut self) {
        self.web().deployment.env = WRONG_SETTING;
        self.web().touch(true);
    }
}

#[rstest]
#[case::crashes(PROBED, Outage::Crash, 120)]
#[case::crashes_that_end_before_the_verdict(PROBED, Outage::Crash, 45)]
#[case::crashes_without_a_probe(NO_PROBE, Outage::Crash, 150)]
#[case::failing_probes(PROBED, Outage::FailProbe, 120)]
#[case::failing_probes_past_the_deadline(PROBED, Outage::FailProbe, 1_500)]
fn an_outage_during_the_bake_leaves_no_damage(
    #[case] application: Application,
    #[case] outage: Outage,
    #[case] seconds: i64,
) {
    let mut shop = Namespace::updating("1.1.0", Application { start_seconds: 2, ..application });
    shop.have_outage(outage, seconds).unwrap();
    shop.expect_after(60, "1.0.0", "RolledBack");
    assert_eq!(block(shop.web().release_of("1.0.0").unwrap()), None);
    let blocked = shop.condition_of("1.1.0", "Blocked");
    assert!(
        blocked.starts_with("True/BlockedTemporarily: rolled back to v1.0.0; v1.0.0 failed too"),
        "{blocked}"
    );
    shop.expect_after(2 * HOUR, "1.1.0", "Ready");
}

#[rstest]
fn a_bad_image_is_blocked_for_good(
    #[values(PROBED, NO_PROBE, Application { start_seconds: 80, ..PROBED })]
    application: Application,
) {
    let mut shop = Namespace::updating("1.1.5", application);
    shop.expect_after(5 * HOUR, "1.0.0", "RolledBack");
    assert_eq!(shop.web().rollbacks().len(), 1);
}

#[rstest]
#[case::its_own_pods_serve(PROBED, 90, None)]
#[case::nobody_corrects_it_in_time(PROBED, 2_000, Some("False/TemplateChanged"))]
#[case::its_own_pods_are_replaced(NO_PROBE, 90, Some("False/PreviousFailedToo"))]
fn a_wrong_setting_during_the_bake_is_not_the_releases_fault(
    #[case] application: Application,
    #[case] seconds: i64,
    #[case] excuse: Option<&str>,
) {
    let mut shop = Namespace::updating("1.1.0", Application { stop_seconds: 2, ..application });
    shop.mistype(0, seconds).unwrap();
    if let Some(excuse) = excuse {
        let at_fault = shop.condition_of("1.1.0", "AtFault");
        assert!(at_fault.starts_with(excuse), "{at_fault}");
    }
    shop.expect_after(2 * HOUR, "1.1.0", "Ready");
    assert_eq!(shop.web().rollbacks().len(), usize::from(excuse.is_some()));
}

#[rstest]
fn a_crash_loop_after_the_bake_is_never_ready(
    #[values(PROBED, NO_PROBE)] application: Application,
) {
    let mut shop = Namespace::updated(application);
    shop.web().outage = Some(Outage::Crash);
    shop.work(30).unwrap();
    for _ in 0..100 {
        shop.web().forget_memory();
        shop.expect_after(2, "1.1.0", "Failed");
    }
    assert!(shop.condition_of("1.1.0", "Available").starts_with("False"));
    shop.web().outage = None;
    shop.expect_after(31, "1.1.0", "Ready");
    assert!(!shop.web().watches_pods);
}

#[rstest]
#[case::slow(200, "Ready", "True")]
#[case::past_the_deadline(900, "Failed", "False")]
fn a_pod_that_starts_after_zero_replicas_has_not_failed(
    #[case] start_seconds: i64,
    #[case] state: &str,
    #[case] available: &str,
) {
    let mut shop = Namespace::updated(PROBED);
    shop.web().deployment.application.start_seconds = start_seconds;
    shop.web().scale_to(0);
    shop.work(HOUR).unwrap();
    shop.web().scale_to(2);
    shop.expect_after(150, "1.1.0", "Progressing");
    assert!(shop.condition_of("1.1.0", "Available").starts_with("True"));
    shop.expect_after(500, "1.1.0", state);
    assert!(shop.condition_of("1.1.0", "Available").starts_with(available));
}

#[test]
fn a_version_that_never_started_is_not_said_to_run() {
    let mut shop = Namespace::updated(PROBED);
    shop.web().scale_to(0);
    shop.publish("1.2.0");
    shop.expect_after(60, "1.2.0", "Ready");
    let ready = find(&shop.web().target().unwrap().status.conditions, "Ready").unwrap();
    assert_eq!(ready.message, "v1.2.0 is in place; there are no replicas");
}

#[rstest]
#[case::until_they_are_gone(100, 400)]
#[case::at_most_for_the_deadline(800, 900)]
fn the_bake_waits_for_the_old_pods(#[case] stop_seconds: i64, #[case] healthy_after: i64) {
    let mut shop = Namespace::updating("1.1.0", Application { stop_seconds, ..PROBED });
    shop.expect_after(healthy_after - 11, "1.1.0", "Progressing");
    shop.expect_after(1, "1.1.0", "Ready");
}

#[test]
fn a_rollback_to_a_proven_version_does_not_wait_for_the_bake() {
    let mut shop = Namespace::updated(Application { stop_seconds: 100, ..PROBED });
    shop.annotate("bake", Some("45m"));
    shop.web().request_rollback("back", String::new(), false);
    shop.expect_after(30, "1.0.0", "Ready");
    assert!(has_ended(&shop.web().rollbacks()[0]));
}

#[rstest]
#[case::update_that_crashes(Namespace::updating("1.1.5", PROBED), false)]
#[case::update_that_cannot_pull(Namespace::updating("1.1.3", PROBED), false)]
#[case::another_tools_rollout(Namespace::updated(PROBED), true)]
#[case::first_install(Namespace { members: vec![World::new(3, false)], ..Namespace::default() }, true)]
fn a_newer_version_does_not_wait_for_failing_pods(
    #[case] mut shop: Namespace,
    #[case] is_mistyped: bool,
) {
    if is_mistyped {
        shop.keep_wrong_setting();
    }
    shop.work(5).unwrap();
    assert_ne!(ready(shop.web()), "Ready");
    shop.publish("1.2.0");
    shop.expect_after(5, "1.2.0", "Progressing");
}

#[test]
fn a_run_without_a_verdict_leaves_the_way_back() {
    let mut shop = Namespace::updated(PROBED);
    shop.web().recreate_workload();
    shop.expect_after(HOUR, "1.1.0", "Ready");
    assert_eq!(verdict(shop.web(), "v1.0.0"), Some(Verdict::Superseded));
    shop.web().request_rollback("back", String::new(), false);
    shop.expect_after(30, "1.0.0", "Ready");
}

#[test]
fn a_release_without_an_image_gives_way_to_a_later_latest() {
    let mut shop = Namespace::updated(PROBED);
    shop.web().publish("8.0.0", false);
    shop.work(60).unwrap();
    shop.publish("1.1.1");
    shop.expect_after(5, "1.1.1", "Progressing");
}

#[test]
fn a_digest_is_checked_again_once_its_tag_has_moved() {
    let mut shop = Namespace::with_waiting_digest("approval", "all");
    shop.web().cleanup.drops_old_digests = true;
    shop.rebuild();
    shop.work(20).unwrap();
    shop.approve(0, 0, false);
    shop.work(0).unwrap();
    let web = shop.web();
    assert!(web.image().ends_with(&web.mutable_tag.as_ref().unwrap().digest), "{}", web.image());
}

#[test]
fn a_rejection_holds_for_a_rebuild_that_comes_before_the_next_reconcile() {
    let mut shop = Namespace::with_waiting_digest("min-age", "10m");
    shop.reject(0, 0);
    shop.rebuild();
    shop.work(HOUR).unwrap();
    assert!(shop.web().runs("1.0.0"));
}

#[test]
fn a_policy_acts_although_people_go_on_changing_the_template() {
    let mut shop = Namespace::updated(PROBED);
    shop.fight_outage(0, Outage::Crash).unwrap();
    assert!(shop.web().coverage.contains_key("a policy acts after its wait"));
}
