//! How the operator reports that it is working without something it normally uses.

use belay_api::{
    annotations::AnnotationKey,
    target::ForgeBudget::{self, Exhausted, Low},
};
use belay_engine::observed::{Fact, SourceAnswer};
use rstest::rstest;

use crate::case::{Case, at};

#[test]
fn pods_that_are_listed_instead_of_watched_are_noted_while_that_is_so() {
    let mut case = Case::new();
    let why = "the operator has no right to watch pods, and lists them every 10 s".to_owned();
    case.observed.limitations.pod_polling_reason = Some(why.clone());
    case.reconcile_until_idle();
    assert_eq!(case.condition("PodsListed"), Some(("PodsListed".to_owned(), why)));
    assert_eq!(case.reason("Ready").as_deref(), Some("Ready"), "it hinders nothing");
    case.observed.limitations.pod_polling_reason = None;
    case.reconcile_until_idle();
    assert_eq!(case.condition("PodsListed"), None);
}

#[rstest]
#[case::images_are_checked("required", true)]
#[case::they_are_not("skip", false)]
fn platforms_that_nobody_checks_are_noted_where_images_are_checked(
    #[case] check: &str,
    #[case] is_noted: bool,
) {
    let mut case = Case::new();
    case.settings.image_check_skip = true;
    case.annotate(AnnotationKey::ImageCheck, check);
    case.reconcile_until_idle();
    assert_eq!(case.condition("PlatformsNotChecked"), None);
    case.observed.limitations.cannot_read_nodes = true;
    case.reconcile_until_idle();
    assert_eq!(case.condition("PlatformsNotChecked").is_some(), is_noted);
}

#[test]
fn what_is_left_of_githubs_limit_is_shown_in_one_word() {
    let budget = |case: &mut Case| case.status().forge.clone().unwrap().budget.known();
    let mut case = Case::new();
    assert_eq!(budget(&mut case), Some(ForgeBudget::Ok));
    let Fact::Known { value: SourceAnswer::Found { is_quota_low, .. }, .. } =
        &mut case.observed.source
    else {
        panic!("GitHub's answer is not known")
    };
    *is_quota_low = true;
    case.reconcile_until_idle();
    assert_eq!(budget(&mut case), Some(Low));
    let until = at(case.now + 60);
    case.observed.source = Fact::known(SourceAnswer::Throttled { until }, at(case.now));
    case.reconcile_until_idle();
    assert_eq!(budget(&mut case), Some(Exhausted));
}
