//! Which releases the operator requests from GitHub.

use std::collections::BTreeSet;

use belay_api::{annotations::AnnotationKey, release::Verdict};
use belay_engine::selection::{ReleaseQuery, SourceQuery};
use rstest::rstest;

use crate::case::{Case, DAY, HOUR, at, image};

pub(crate) fn ask(case: &mut Case) -> Option<ReleaseQuery> {
    match query(case)? {
        SourceQuery::Releases(query) => Some(query),
        SourceQuery::Tags(query) => panic!("{query:?}"),
    }
}

pub(crate) fn query(case: &mut Case) -> Option<SourceQuery> {
    let releases = case.releases().clone();
    let workload = case.workload().clone();
    let github = case.github().clone();
    let latest = |_: &_| github.get(github.latest.as_ref()?).cloned();
    SourceQuery::for_workload(
        &workload,
        releases.iter().map(|release| &**release),
        &case.settings,
        latest,
        at(case.now),
    )
}

fn tags(case: &mut Case) -> Vec<String> {
    ask(case).unwrap().wanted.tags.into_iter().collect()
}

#[rstest]
#[case::plain(&[], true, false)]
#[case::range(&[("range", "^1")], false, true)]
#[case::pattern(&[("tag-pattern", "v{version}")], false, true)]
fn pages_are_listed_where_a_range_or_a_pattern_is_written(
    #[case] annotations: &[(&str, &str)],
    #[case] latest: bool,
    #[case] list: bool,
) {
    let mut case = Case::new();
    for (name, value) in annotations {
        case.annotate(name.parse().unwrap(), value);
    }
    let ask = ask(&mut case).unwrap();
    assert_eq!(
        (ask.repo.as_str(), ask.wanted.needs_latest, ask.wanted.needs_all_pages),
        ("acme/web", latest, list)
    );
    assert_eq!(ask.wanted.tags.is_empty(), list);
}

#[rstest]
#[case::up_to_date("v1.1.0", "48h", false)]
#[case::higher("v1.2.0", "0s", false)]
#[case::old_enough("v1.2.0", "30m", false)]
#[case::too_young("v1.2.0", "48h", true)]
#[case::backport("v1.0.1", "0s", true)]
#[case::other_product("chart-4.0.0", "0s", true)]
fn recent_releases_are_listed_only_if_the_latest_is_not_enough(
    #[case] latest: &str,
    #[case] min_age: &str,
    #[case] expected: bool,
) {
    let mut case = Case::moved(HOUR, Some(60));
    case.annotate(AnnotationKey::MinAge, min_age);
    case.publish(latest);
    let wants = ask(&mut case).unwrap().wanted;
    assert_eq!(
        (wants.needs_first_page, wants.needs_all_pages, wants.needs_commits),
        (expected, false, false)
    );
}

#[test]
fn an_unfollowed_or_misconfigured_workload_causes_no_query() {
    let mut case = Case::new();
    case.annotate(AnnotationKey::Bake, "soon");
    assert_eq!(ask(&mut case), None);
    case.strip(AnnotationKey::Bake);
    case.strip(AnnotationKey::Repo);
    assert_eq!(ask(&mut case), None);
}

#[test]
fn the_release_that_runs_is_asked_for() {
    assert_eq!(tags(&mut Case::moved(HOUR, Some(60))), ["v1.1.0"]);
}

#[test]
fn after_a_foreign_change_the_last_release_and_the_possibly_live_ones_are_asked_for() {
    let mut case = Case::moved(HOUR, Some(60));
    case.write("kubectl-edit", false, &image("0.9.0"));
    // The request is the same before and after the end of the activation is recorded.
    assert_eq!(tags(&mut case), ["0.9.0", "v0.9.0", "v1.1.0"]);
    case.reconcile_until_idle();
    assert_eq!(tags(&mut case), ["0.9.0", "v0.9.0", "v1.1.0"]);
}

#[rstest]
#[case::default("{version}", "v?{version}", "1.2.3", &["1.2.3", "v1.2.3"])]
#[case::template("{version}-alpine", "v?{version}", "1.2.3-alpine", &["1.2.3", "v1.2.3"])]
#[case::whole_tag("{tag}", "v?{version}", "v1.2.3", &["v1.2.3"])]
#[case::build_metadata("{version}", "v?{version}", "1.2.3_4", &[
    "1.2.3+4", "1.2.3_4", "v1.2.3+4", "v1.2.3_4",
])]
#[case::not_made_by_the_template("{version}-alpine", "v?{version}", "1.2.3", &[])]
#[case::two_in_braces("{tag}-{version}", "v?{version}", "v1-1", &[])]
#[case::no_version("{version}", "v?{version}", "edge", &["edge"])]
fn an_image_is_traced_back_to_the_releases_that_could_have_made_it(
    #[case] template: &str,
    #[case] pattern: &str,
    #[case] image_tag: &str,
    #[case] expected: &[&str],
) {
    let pattern = pattern.parse().unwrap();
    let template = template.parse().unwrap();
    let found = belay_engine::version::possible_tags(image_tag, &pattern, &template);
    let expected: BTreeSet<_> = expected.iter().map(|text| (*text).to_owned()).collect();
    assert_eq!(found, expected);
}

#[rstest]
#[case("web/v?{version}", &["web/1.2.3", "web/v1.2.3"])]
#[case("{version}-x?y?", &["1.2.3-", "1.2.3-x", "1.2.3-xy", "1.2.3-y"])]
fn a_pattern_is_read_backwards_too(#[case] pattern: &str, #[case] expected: &[&str]) {
    let pattern = pattern.parse().unwrap();
    let template = "{version}".parse().unwrap();
    let found = belay_engine::version::possible_tags("1.2.3", &pattern, &template);
    assert_eq!(found.into_iter().collect::<Vec<_>>(), expected);
}

#[test]
fn an_image_that_runs_by_digest_has_no_tag_to_ask_for() {
    let mut case = Case::bare("1.0.0");
    let digest = format!("ghcr.io/acme/web@sha256:{}", "a".repeat(64));
    case.workload().containers[0].live.image = digest;
    assert_eq!(tags(&mut case), [] as [&str; 0]);
}

#[test]
fn releases_of_others_and_of_images_are_not_asked_for() {
    let mut case = Case::new();
    case.has_run("v7.7.7", -9 * DAY, Some(-8 * DAY), Some(Verdict::Healthy));
    case.release_mut("v7.7.7").spec.config.target_name = "api".to_owned();
    assert_eq!(tags(&mut case), ["v1.0.0"]);
    case.release_mut("v1.0.0").spec.config.revisions[0].source =
        Some("ghcr.io/acme/web".to_owned());
    // Only the live image is known, not the tag of its release.
    assert_eq!(tags(&mut case), ["1.0.0", "v1.0.0"]);
}

#[test]
fn a_hostile_history_keeps_the_query_small() {
    let mut case = Case::new();
    for number in 0..100 {
        case.has_run(&format!("v3.{number}.0"), -9 * DAY, Some(-8 * DAY), Some(Verdict::Healthy));
    }
    case.write("kubectl-edit", false, &image("0.9.0"));
    assert!(tags(&mut case).len() <= 5);
}
