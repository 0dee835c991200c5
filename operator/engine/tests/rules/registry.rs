//! How the registry's response for a candidate's image is handled.

use belay_api::{
    annotations::AnnotationKey,
    target::{Gate, WaitReason},
};
use belay_engine::{
    history::images,
    observed::{Fact, ImageAnswer},
    plan::Lookup,
};
use rstest::rstest;

use crate::{
    act::{applies, writes_workload},
    case::{Case, HOUR, at, digest, image},
};

fn waiting(case: &mut Case) -> Option<WaitReason> {
    case.status().waiting.clone()?.reason.known()
}

fn lacking(platforms: &[&str]) -> ImageAnswer {
    ImageAnswer::Present {
        digest: Some(digest('a')),
        missing_platforms: platforms.iter().map(|platform| (*platform).to_owned()).collect(),
        built: None,
        details: None,
    }
}

fn denied(secret: Option<&str>) -> ImageAnswer {
    ImageAnswer::Denied { secret: secret.map(ToOwned::to_owned) }
}

#[rstest]
#[case::missing(
    ImageAnswer::Missing,
    Gate::WaitingForImage,
    "does not have ghcr.io/acme/web:1.1.0",
    None,
    Some(WaitReason::ImageBackoff)
)]
#[case::denied_with_a_secret(
    denied(Some("pull")),
    Gate::RegistryDenied,
    "with the pull secret pull",
    None,
    None
)]
#[case::denied_without(denied(None), Gate::RegistryDenied, "without a pull secret", None, None)]
#[case::not_allowed(
    ImageAnswer::NotAllowed,
    Gate::RegistryDenied,
    "is not permitted; Belay's value allowHosts",
    Some("NotAllowed"),
    None
)]
#[case::throttled(
    ImageAnswer::Throttled { until: at(1_800_000_500), is_anonymous: true },
    Gate::RegistryUnavailable,
    "rate-limiting anonymous requests; see Belay's value registry.credentials",
    None,
    Some(WaitReason::RegistryThrottled)
)]
#[case::lacks_platforms(
    lacking(&["linux/arm64"]),
    Gate::PlatformMissing,
    "lacks linux/arm64",
    None,
    None
)]
fn each_registry_answer_gives_its_gate(
    #[case] answer: ImageAnswer,
    #[case] gate: Gate,
    #[case] message: &str,
    #[case] stalled: Option<&str>,
    #[case] wait: Option<WaitReason>,
) {
    let mut case = Case::new();
    case.publish("v1.1.0");
    case.registry.insert(image("1.1.0"), answer);
    let steps = case.reconcile_until_idle();
    assert_eq!(steps, []);
    assert_eq!(case.gate("v1.1.0"), Some(gate));
    let shown = case.status().candidates[0].message.clone().unwrap();
    assert!(shown.contains(message), "{shown}");
    assert_eq!((case.stalled().as_deref(), waiting(&mut case)), (stalled, wait));
    // The running Release is unaffected.
    if stalled.is_none() {
        assert_eq!(case.reason("Ready").as_deref(), Some("Ready"));
    }
}

#[test]
fn a_registry_that_cannot_be_reached_is_a_gate_and_is_asked_again() {
    let mut case = Case::new();
    case.publish("v1.1.0");
    let unknown = Fact::Unknown { reason: "connection refused".to_owned(), read: at(case.now) };
    case.observed.images.insert(image("1.1.0"), unknown);
    assert_eq!(case.plan().lookups, []);
    case.reconcile();
    assert_eq!(case.gate("v1.1.0"), Some(Gate::RegistryUnavailable));
    case.wait(300);
    assert_eq!(case.plan().lookups, [Lookup::Image(image("1.1.0"))]);
    assert!(writes_workload(&case.work(1)));
}

#[test]
fn a_missing_image_is_asked_for_after_15_seconds_and_then_more_slowly_up_to_5_minutes() {
    let mut case = Case::new();
    case.publish("v1.1.0");
    case.registry.remove(&image("1.1.0"));
    let mut times = Vec::new();
    let end = case.now + 2 * HOUR;
    while case.now < end {
        case.reconcile_until_idle();
        let read = case.observed.images[&image("1.1.0")].read_time().as_second();
        if times.last() != Some(&read) {
            times.push(read);
        }
        case.now = case.plan().wake.unwrap().as_second();
    }
    let waits: Vec<_> = times.windows(2).map(|pair| pair[1] - pair[0]).collect();
    assert_eq!(waits[0], 15);
    assert!(waits.is_sorted() && waits.iter().all(|wait| (15..=300).contains(wait)), "{waits:?}");
    assert_eq!(waits.last(), Some(&300));
}

#[test]
fn a_host_is_not_asked_before_the_time_it_named() {
    let mut case = Case::new();
    case.publish("v1.1.0");
    let until = case.now + 500;
    case.registry
        .insert(image("1.1.0"), ImageAnswer::Throttled { until: at(until), is_anonymous: false });
    case.reconcile_until_idle();
    assert_eq!(case.plan().wake, Some(at(until)));
    case.now = until - 1;
    assert_eq!(case.plan().lookups, []);
    case.now = until;
    assert_eq!(case.plan().lookups, [Lookup::Image(image("1.1.0"))]);
}

#[test]
fn an_old_registry_answer_does_not_permit_an_update() {
    let mut case = Case::new();
    case.publish("v1.1.0");
    let answer = case.registry[&image("1.1.0")].clone();
    case.observed.images.insert(image("1.1.0"), Fact::known(answer, at(case.now - 301)));
    let decided = case.plan();
    assert_eq!((decided.step, decided.lookups), (None, vec![Lookup::Image(image("1.1.0"))]));
}

#[test]
fn only_the_one_candidate_is_asked_for() {
    let mut case = Case::new();
    case.annotate(AnnotationKey::Range, "^1");
    for tag in ["v1.1.0", "v1.2.0", "v1.3.0"] {
        case.publish(tag);
    }
    let mut asked = Vec::new();
    for _ in 0..10 {
        asked.extend(case.reconcile().0.lookups);
    }
    assert_eq!(asked, [Lookup::Image(image("1.3.0"))]);
}

#[test]
fn with_a_range_a_missing_image_yields_after_an_hour_and_is_looked_at_again() {
    let mut case = Case::new();
    case.annotate(AnnotationKey::Range, "^1");
    case.publish("v1.1.0");
    case.publish("v1.2.0");
    case.registry.remove(&image("1.2.0"));
    assert!(!writes_workload(&case.work(HOUR - 1)));
    let steps = case.work(300);
    assert_eq!(applies(&steps), [(image("1.1.0"), false)]);
    case.work(HOUR);
    assert_eq!(case.gate("v1.2.0"), Some(Gate::WaitingForImage));
    case.serve("1.2.0", 'a');
    assert_eq!(applies(&case.work(300)), [(image("1.2.0"), false)]);
}

#[test]
fn a_missing_image_yields_only_to_a_version_above_the_running_one() {
    let mut case = Case::new();
    case.annotate(AnnotationKey::Range, "^1");
    case.publish("v0.9.0");
    case.publish("v1.2.0");
    case.registry.remove(&image("1.2.0"));
    assert!(!writes_workload(&case.work(5 * HOUR)));
    assert_eq!(case.gate("v0.9.0"), Some(Gate::Range));
}

#[test]
fn without_a_range_nothing_takes_the_place_of_the_latest() {
    let mut case = Case::new();
    case.publish("v1.1.0");
    case.publish("v1.2.0");
    case.registry.remove(&image("1.2.0"));
    assert!(!writes_workload(&case.work(5 * HOUR)));
    assert_eq!(case.gate("v1.2.0"), Some(Gate::WaitingForImage));
}

#[test]
fn a_tag_that_names_another_image_than_before_is_not_applied() {
    let mut case = Case::moved(3 * HOUR, Some(60));
    case.undo("v1.0.0");
    case.work(100);
    case.serve("1.1.0", 'b');
    case.annotate(AnnotationKey::Allow, "v1.1.0");
    assert!(!writes_workload(&case.work(HOUR)));
    assert_eq!(case.gate("v1.1.0"), Some(Gate::TagMoved));
    assert!(case.message("TagMoved").contains(&digest('b')));
}

#[test]
fn the_registry_is_not_asked_if_the_image_check_is_off() {
    let mut case = Case::new();
    case.settings.image_check_skip = true;
    case.annotate(AnnotationKey::ImageCheck, "skip");
    case.publish("v1.1.0");
    case.registry.clear();
    assert_eq!(applies(&case.work(100)), [(image("1.1.0"), false)]);
    assert!(case.observed.images.is_empty());
}

#[rstest]
#[case::same_tag("{version}", "1.1.0", Some(digest('b')))]
#[case::another_variant("{version}-slim", "1.1.0-slim", None)]
fn without_the_image_check_a_release_keeps_only_the_digest_of_the_same_tag(
    #[case] template: &str,
    #[case] image_tag: &str,
    #[case] expected_digest: Option<String>,
) {
    let mut case = Case::new();
    case.settings.image_check_skip = true;
    case.annotate(AnnotationKey::Approval, "all");
    case.publish("v1.1.0");
    case.serve("1.1.0", 'b');
    case.work(100);

    case.annotate(AnnotationKey::ImageCheck, "skip");
    case.annotate(AnnotationKey::TagTemplate, template);
    case.strip(AnnotationKey::Approval);
    case.work(100);

    let recorded = &images(case.release_mut("v1.1.0"))[0];
    assert_eq!(recorded.asked, image(image_tag));
    assert_eq!(recorded.digest, expected_digest);
}

#[test]
fn no_digest_is_written_unless_it_is_asked_for() {
    let mut case = Case::new();
    case.annotate(AnnotationKey::Digest, "true");
    case.publish("v1.1.0");
    let answer = ImageAnswer::Present {
        digest: None,
        missing_platforms: Vec::new(),
        built: None,
        details: None,
    };
    case.registry.insert(image("1.1.0"), answer);
    assert!(!writes_workload(&case.work(100)));
    assert_eq!(case.gate("v1.1.0"), Some(Gate::RegistryUnavailable));
}

#[test]
fn a_platform_that_the_running_image_lacks_too_is_no_reason_to_wait() {
    let mut case = Case::new();
    case.publish("v1.1.0");
    case.registry.insert(image("1.0.0"), lacking(&["windows/amd64"]));
    case.registry.insert(image("1.1.0"), lacking(&["linux/arm64", "windows/amd64"]));
    assert!(!writes_workload(&case.work(HOUR)));
    case.registry.insert(image("1.1.0"), lacking(&["windows/amd64"]));
    assert!(writes_workload(&case.work(300)));
}

#[test]
fn a_running_tag_that_moves_is_noted_until_it_moves_back() {
    let mut case = Case::new();
    case.settings = belay_engine::settings::Settings::default();
    for (served, is_noted) in
        [(Some('a'), false), (Some('b'), true), (None, true), (Some('a'), false)]
    {
        case.registry.clear();
        if let Some(letter) = served {
            case.serve("1.0.0", letter);
        }
        assert_eq!(case.work(HOUR), []);
        assert_eq!(case.message("TagMoved").contains(&digest('b')), is_noted);
    }
}

#[test]
fn the_chat_hears_once_that_the_running_tag_has_moved() {
    let mut case = Case::new();
    case.settings = belay_engine::settings::Settings::default();
    let mut events = Vec::new();
    for served in [Some('a'), Some('b'), None, Some('b'), Some('c')] {
        case.registry.clear();
        if let Some(letter) = served {
            case.serve("1.0.0", letter);
        }
        events.extend(crate::news::news(&mut case, HOUR));
    }

    // While the registry lacks the tag, the version is also announced as withdrawn.
    events.retain(|event| event.kind != belay_engine::notification::EventKind::Withdrawn);
    assert_eq!(crate::news::brief(&events), ["TagMoved v1.0.0 -"]);
    let cause = events[0].cause.as_deref().unwrap();
    assert!(cause.starts_with("new pods may run") && cause.contains(&digest('b')), "{cause}");
    assert!(events[0].advice.as_deref().unwrap().starts_with("publish a new release"));
}
