//! Which release is newer, which target it belongs to, and what counts as a downgrade.

mod generated;
mod schemes;
pub(crate) mod tags;

use belay_api::{
    annotations::AnnotationKey, conditions::find, rollback::InitiatorType, target::Gate,
};
use rstest::rstest;

use crate::case::{Case, Fate, HOUR, at, digest, image};

#[rstest]
#[case("2026.10.0", "2026.09.5", Some(Gate::Lower))]
#[case("2026.10.0", "2027.01.0", None)]
#[case("2026.10.01", "2026.09.30.1", Some(Gate::Lower))]
#[case("2026-10-01", "2026-09-30", Some(Gate::Lower))]
#[case("2026-09-30", "2026-10-01", None)]
#[case("1.1.0", "cli-v3.0.0", Some(Gate::Pattern))]
#[case("1.1.0", "k8s-chart_3.0", Some(Gate::Pattern))]
#[case("1.1.0", "sdk/v3", Some(Gate::Pattern))]
#[case("web-v1.1.0", "cli-v3.0.0", Some(Gate::Pattern))]
#[case("web-v1.1.0", "web-v1.2.0", None)]
#[case("abc1234", "fed4321", None)]
fn the_latest_release_runs_only_if_it_is_a_higher_one_of_this_product(
    #[case] running: &str,
    #[case] latest: &str,
    #[case] gate: Option<Gate>,
) {
    let mut case = Case::bare(running);
    case.publish(running);
    case.publish(latest);
    case.work(HOUR);
    assert_eq!(case.live(), image(if gate.is_some() { running } else { latest }));
    assert_eq!(case.gate(latest), gate.or(Some(Gate::Lower)));
}

#[rstest]
fn a_rollback_to_an_image_without_a_version_stays(
    #[values(":latest", ":main", "", &format!("@{}", digest('c')))] suffix: &str,
    #[values(None, Some("helm"))] manager: Option<&str>,
) {
    let mut case = Case::bare("any");
    let first = format!("ghcr.io/acme/web{suffix}");
    case.workload().containers[0].live.image.clone_from(&first);
    case.annotate(AnnotationKey::Range, "^1");
    case.publish("v1.1.0");
    case.work(300);
    let pin = if suffix.contains('@') { format!("@{}", digest('a')) } else { String::new() };
    assert_eq!(case.live(), image("1.1.0") + &pin);
    if let Some(manager) = manager {
        case.write(manager, false, &first);
    } else {
        case.request_rollback("back", "", InitiatorType::User);
    }
    case.work(HOUR);
    assert_eq!(case.live(), first);
    case.publish("v1.2.0");
    case.work(300);
    assert_eq!(case.live(), image("1.2.0") + &pin);
}

#[rstest]
#[case("1.0.0-r4", "v1.1.0", "{version}-r0", "1.1.0-r0")]
#[case("1.0.0", "v1.1.0+k3s1", "{dashed}", "1.1.0-k3s1")]
#[case("1.0.0", "v1.1.0+b4", "{release}", "1.1.0")]
fn the_status_names_the_template_that_finds_the_image(
    #[case] running: &str,
    #[case] release: &str,
    #[case] template: &str,
    #[case] pushed: &str,
) {
    let mut case = Case::bare(running);
    case.publish(release);
    case.registry.clear();
    case.serve(pushed, 'a');
    case.work(100);
    let message = case.status().candidates[0].message.clone().unwrap();
    assert!(message.contains("belay.dev/tag-template"), "{message}");
    case.annotate(AnnotationKey::TagTemplate, template);
    case.work(100);
    assert_eq!(case.live(), image(pushed));
}

#[rstest]
#[case::published_after_the_rollback(0, true)]
#[case::published_before_it(2 * HOUR, false)]
fn a_rollback_does_not_block_a_later_hotfix(#[case] age: i64, #[case] is_taken: bool) {
    let mut case = Case::moved(HOUR, Some(60));
    case.request_rollback("back", "", InitiatorType::User);
    case.work(HOUR);
    case.publish("v1.0.1");
    case.github().items.last_mut().unwrap().published = Some(at(case.now - age));
    case.work(HOUR);
    let good = image(if is_taken { "1.0.1" } else { "1.0.0" });
    assert_eq!(case.live(), good);
    // A Rollback still goes to the hotfix after the operator has stopped requesting it from GitHub.
    case.publish("v1.2.0");
    case.fate = Fate::Hangs;
    case.work(100);
    assert_eq!(case.live(), image("1.2.0"));
    case.github().items.retain(|release| release.tag != "v1.0.1");
    case.fate = Fate::Succeeds;
    case.work(HOUR);
    assert_eq!(case.live(), good);
}

#[rstest]
#[case::plain("1.0.0", None)]
#[case::in_doubt("1.0.0-4f1c9a2", Some("unclear"))]
fn every_tag_form_but_the_plain_one_gets_a_note(
    #[case] running: &str,
    #[case] expected: Option<&str>,
) {
    let mut case = Case::bare(running);
    case.reconcile_until_idle();
    let note = find(&case.status().conditions, "TagFormDerived");
    assert_eq!(note.map(|note| note.message.as_str()), expected);
}

#[rstest]
#[case::derived(None, true)]
#[case::switched_off(Some("false"), false)]
fn a_pinned_image_keeps_its_variant(#[case] annotation: Option<&str>, #[case] is_pinned: bool) {
    let mut case = Case::bare(&format!("1.0.0-slim@{}", digest('c')));
    if let Some(value) = annotation {
        case.annotate(AnnotationKey::Digest, value);
    }
    case.publish("v1.1.0");
    case.serve("1.1.0-slim", 'b');
    case.work(HOUR);
    let pin = if is_pinned { format!("@{}", digest('b')) } else { String::new() };
    assert_eq!(case.live(), image("1.1.0-slim") + &pin);
    let note = find(&case.status().conditions, "TagFormDerived").unwrap();
    let pin = if is_pinned { ", pinned by digest" } else { "" };
    assert_eq!(note.message, format!("{{version}}-slim{pin}"));
}
