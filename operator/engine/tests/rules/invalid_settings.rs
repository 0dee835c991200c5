//! A mistake in the settings stops updates, but not the safety net.

use belay_api::{annotations::AnnotationKey, rollback::InitiatorType};
use belay_engine::{notification::EventKind, plan::foresee_rollback};
use rstest::rstest;

use crate::{
    act::writes_workload,
    ask::query,
    case::{Case, DAY, Fate, HOUR, at, image},
    news::news,
};

/// Annotations without the prefix.
type Edits<'a> = &'a [(&'a str, &'a str)];

fn edit(case: &mut Case, edits: Edits<'_>) {
    for (name, value) in edits {
        case.annotate(name.parse().unwrap(), value);
    }
}

/// Belay has saved the settings, and is rolling out 1.1.0, which hangs.
fn hanging_with(edits: Edits<'_>) -> Case {
    let mut case = Case::new();
    edit(&mut case, edits);
    case.settle(10);
    case.fate = Fate::Hangs;
    case.publish("v1.1.0");
    case.settle(10);
    assert_eq!(case.live(), image("1.1.0"));
    case.fate = Fate::Succeeds;
    case
}

#[rstest]
#[case::bake(&[], &[("bake", "5 min")], true)]
#[case::range(&[("range", "^1")], &[("range", "one or two")], true)]
#[case::repo(&[], &[("repo", "acme web")], true)]
#[case::container(&[], &[("container", "ap")], true)]
#[case::one_after_the_other(&[], &[("bake", "5 min"), ("deadline", "never")], true)]
#[case::a_valid_change_meanwhile(&[], &[("bake", "5 min"), ("deadline", "100h")], true)]
#[case::on_failure(&[], &[("on-failure", "Stop")], false)]
#[case::stop_from_before(&[("on-failure", "stop")], &[("bake", "5 min")], false)]
#[case::stop_meanwhile(&[], &[("bake", "5 min"), ("on-failure", "stop")], false)]
#[case::observe_meanwhile(&[], &[("bake", "5 min"), ("mode", "observe")], false)]
#[case::mode(&[], &[("mode", "Observe")], false)]
#[case::target(&[], &[("target", "..")], false)]
fn a_failure_is_rolled_back_by_the_last_valid_settings(
    #[case] before: Edits<'_>,
    #[case] typos: Edits<'_>,
    #[case] rolls_back: bool,
) {
    let mut case = hanging_with(before);
    for typo in typos {
        edit(&mut case, &[*typo]);
        case.settle(10);
    }
    case.publish("v1.2.0");

    case.settle(DAY);
    assert_eq!(case.live(), image(if rolls_back { "1.0.0" } else { "1.1.0" }));
    assert_eq!(case.stalled().as_deref(), Some("InvalidConfig"));
    assert!(case.message("Stalled").contains(typos[0].1), "{}", case.message("Stalled"));
    assert_eq!(case.settle(DAY), []);
}

#[test]
fn a_person_can_roll_back_and_updates_go_on_once_the_typo_is_corrected() {
    let mut case = Case::moved(HOUR, Some(HOUR));
    case.settle(10);
    case.annotate(AnnotationKey::Bake, "5 min");
    case.settle(10);
    assert!(query(&mut case).is_some());
    let forecast = foresee_rollback(&case.observed, &case.settings, at(case.now), None, false);
    forecast.unwrap().to.unwrap();

    case.request_rollback("back", "", InitiatorType::User);
    case.publish("v1.2.0");
    case.settle(HOUR);
    assert_eq!(case.live(), image("1.0.0"));

    case.annotate(AnnotationKey::Bake, "5m");
    case.settle(HOUR);
    assert_eq!((case.live(), case.stalled()), (image("1.2.0"), None));
    assert!(!case.workload().annotations["belay.dev/held"].contains("lastValid"));
}

#[rstest]
#[case::a_typo(|case: &mut Case| case.annotate(AnnotationKey::Bake, "5 min"))]
#[case::mode(|case: &mut Case| case.annotate(AnnotationKey::Mode, "Apply"))]
#[case::target(|case: &mut Case| case.annotate(AnnotationKey::Target, ".."))]
#[case::no_settings_that_fit(|case: &mut Case| {
    case.annotate(AnnotationKey::Container, "gone");
    case.strip(AnnotationKey::Held);
    for release in case.releases() {
        let annotations = &mut std::sync::Arc::make_mut(release).metadata.annotations;
        annotations.get_or_insert_default().remove("belay.dev/held");
    }
})]
#[case::an_unreadable_object(|case: &mut Case| {
    case.neighbours().unreadable.push("the Release web-1 cannot be read".to_owned());
})]
fn an_outage_gets_one_alarm_and_one_all_clear(#[case] mistake: fn(&mut Case)) {
    let mut case = Case::moved(HOUR, Some(HOUR));
    case.settle(10);
    mistake(&mut case);
    case.settle(10);
    let kinds = |case: &mut Case| -> Vec<_> {
        news(case, HOUR).into_iter().map(|event| event.kind).collect()
    };

    case.set_available(false);
    assert_eq!(kinds(&mut case), [EventKind::Unavailable]);
    assert!(case.plan().watches_pods);
    case.set_available(true);
    assert_eq!(kinds(&mut case), [EventKind::Available]);
    assert_eq!(case.live(), image("1.1.0"));
}

#[test]
fn a_setting_that_only_the_pod_template_has_stops_updates_until_it_is_copied() {
    let mut case = Case::new();
    case.settle(10);
    case.workload().pod_only_settings.insert("range".to_owned(), ">=1 <2".to_owned());
    case.publish("v1.1.0");
    case.publish("v2.0.0");
    assert!(!writes_workload(&case.settle(HOUR)));
    assert_eq!(
        case.message("NextCommand"),
        "kubectl annotate -n shop deployment/web 'belay.dev/range=>=1 <2'"
    );

    case.annotate(AnnotationKey::Range, ">=1 <2");
    let on_pods = std::mem::take(&mut case.workload().pod_only_settings);
    case.settle(HOUR);
    assert_eq!((case.live(), case.stalled()), (image("1.1.0"), None));

    // A setting that a person removes stays on the pods, also through later edits.
    case.strip(AnnotationKey::Range);
    case.workload().pod_only_settings = on_pods;
    case.settle(HOUR);
    case.annotate(AnnotationKey::Bake, "20s");
    case.settle(HOUR);
    assert_eq!((case.live(), case.stalled()), (image("2.0.0"), None));
}
