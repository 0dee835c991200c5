//! Targets that follow a registry's tags.

use belay_api::{annotations::TargetAnnotation, conditions::find, rollback::InitiatorType};
use belay_engine::{
    observed::{Fact, SourceAnswer},
    selection::{Query, Shortlist},
};
use rstest::rstest;

use crate::{
    ask::query,
    case::{Case, HOUR, at, image, name_of},
};

/// Tags that most repositories have besides their releases.
const STRAY: &str = "latest main 9999 20260101 2026-01-01 2026.01.01 2026.1 48151623 20260101.1.0 9 9.9 \
                     pr-123 sha-0a1b2c3 9.9.9-0a1b2c3 9.9.9-rc.1";

fn following(running: &str, annotations: &[(&str, &str)]) -> Case {
    let mut case = Case::bare(running);
    case.annotate(TargetAnnotation::Repo, "oci://ghcr.io/acme/web");
    for (name, value) in annotations {
        case.annotate(name.parse().unwrap(), value);
    }
    case
}

/// Runs Belay with the shortlist that it requests.
fn list(case: &mut Case, tags: &str) {
    let signature = format!("sha256-{}.sig", "1".repeat(64));
    let all: Vec<_> = tags.split(' ').chain(STRAY.split(' ')).chain([&*signature]).collect();
    for _ in 0..2 {
        let Some(Query::Tags(query)) = query(case) else { panic!("no tags are asked for") };
        let mut shortlist = Shortlist::new(&query.filter);
        for tag in &all {
            shortlist.add(tag);
            case.serve(tag, 'a');
        }
        case.observed.source = Fact::known(SourceAnswer::tags(shortlist.finish()), at(case.now));
        case.work(HOUR);
    }
}

const ANY: &[(&str, &str)] = &[("range", ">=1")];

#[rstest]
#[case::plain(ANY, "1.6.0", "1.6.0 1.9.0 1.10.0 1.10 v1.10.0 1.10.0-slim", "1.10.0")]
#[case::range(&[("range", "~1.6")], "1.6.0", "1.6.1 1.7.0", "1.6.1")]
#[case::never_lower(ANY, "1.6.0", "1.5.0", "1.6.0")]
#[case::prefix(ANY, "v1.6.0", "1.7.0 v1.7.0", "v1.7.0")]
#[case::variant(ANY, "1.6.0-slim", "1.8.0 1.7.0-slim 1.8.0-gpu 1.8-slim", "1.7.0-slim")]
#[case::base_image(ANY, "1.6.0-pg16", "1.7.0-pg16 1.7.0-pg17", "1.7.0-pg16")]
#[case::builds(ANY, "1.6.0-debian-12-r9", "1.6.0-debian-12-r10 1.7.0", "1.6.0-debian-12-r10")]
#[case::commits(&[("range", "^1")], "1.6.0-f1e2d3c", "1.7.0-1234567 1.7.0", "1.7.0-1234567")]
#[case::two_numbers(&[("range", "^1")], "1.6", "1.7 1.7.1 1", "1.7")]
#[case::product(ANY, "web-1.6.0", "web-1.7.0 cli-3.0.0", "web-1.7.0")]
#[case::build_numbers(&[("tag-pattern", "b{version}")], "b99", "b100 b1234567", "b100")]
#[case::dates(&[("tag-pattern", "{version}")], "20251231", "20251231", "20260101")]
#[case::calendar_versions(ANY, "2026.9.1", "2026.10.0 2027.1.0 3000.0.0", "2027.1.0")]
#[case::only_a_pattern(&[("tag-pattern", "v?{version}")], "1.6.0", "1.7.0", "1.7.0")]
#[case::after_a_prerelease(ANY, "1.6.0-rc.2-slim", "1.6.0 1.6.0-slim", "1.6.0-slim")]
#[case::to_a_prerelease(&[("range", ">=1"), ("prereleases", "true")], "1.6.0", "1.7.0", "9.9.9-rc.1")]
#[case::from_latest(&[("range", "^1")], "latest", "1 1.7 1.7.0 1.7.0-slim", "1.7.0")]
#[case::floating_variant(&[("range", "^1")], "alpine", "1.7.0 1.7.0-alpine", "alpine")]
#[case::pattern(&[("tag-pattern", "{version}-slim")], "1.6.0", "1.7.0-slim 1.8.0", "1.7.0-slim")]
#[case::template(
    &[("range", "^1"), ("tag-template", "{version}-slim")], "1.6.0-gpu", "1.7.0-slim", "1.7.0-slim"
)]
#[case::to_plain(&[("range", "^1"), ("tag-template", "{version}")], "1.6.0-gpu", "1.7.0 1.7.0-gpu", "1.7.0")]
#[case::held(&[("range", "^1"), ("hold", "true")], "1.6.0", "1.7.0", "1.6.0")]
fn the_next_tag_is_the_highest_of_the_running_form(
    #[case] annotations: &[(&str, &str)],
    #[case] running: &str,
    #[case] tags: &str,
    #[case] expected: &str,
) {
    let mut case = following(running, annotations);
    list(&mut case, tags);
    assert_eq!(case.live(), image(expected), "{:#?}", case.status());
    assert_eq!(case.status().forge, None);
}

#[rstest]
#[case::the_variant_ended(
    "1.6.0-alpine3.20",
    "1.6.0-alpine3.20 1.7.0-alpine3.21",
    Some("1.7.0-alpine3.21")
)]
#[case::other_variants("1.6.0-slim", "1.6.0-slim 1.6.0 1.6.0-gpu", None)]
#[case::another_commit("1.6.0-0a1b2c3", "1.6.0-f1e2d3c", Some("commit"))]
#[case::nothing_alike("web-1.6.0", "1.7.0", Some("no tag that can follow"))]
fn a_tag_that_may_be_newer_is_named(
    #[case] running: &str,
    #[case] tags: &str,
    #[case] words: Option<&str>,
) {
    let mut case = following(running, &[("range", "^1")]);
    list(&mut case, tags);
    assert_eq!(case.live(), image(running));
    let note = find(&case.status().conditions, "NextReleaseUnclear");
    assert_eq!(note.is_some(), words.is_some(), "{note:?}");
    assert!(note.zip(words).is_none_or(|(note, words)| note.message.contains(words)), "{note:?}");
}

#[rstest]
fn a_rollback_blocks_the_tags_that_existed_and_not_a_later_hotfix(
    #[values(false, true)] is_registry_down: bool,
) {
    let mut case = following("1.5.0", ANY);
    list(&mut case, "1.5.0");
    list(&mut case, "1.5.0 1.5.1 1.6.0 1.7.0");
    assert_eq!(case.live(), image("1.7.0"));
    case.request_rollback("back", &name_of("1.5.0"), InitiatorType::User);
    if is_registry_down {
        let down = Fact::Unknown { why: "timeout".to_owned(), read: at(case.now) };
        let answer = std::mem::replace(&mut case.observed.source, down);
        case.work(HOUR);
        case.observed.source = answer;
    }
    list(&mut case, "1.5.0 1.5.1 1.6.0 1.7.0");
    assert_eq!(case.live(), image("1.5.0"));
    list(&mut case, "1.5.0 1.5.1 1.5.2 1.6.0 1.7.0");
    assert_eq!(case.live(), image("1.5.2"));
}

#[test]
fn a_target_that_changes_from_github_to_tags_keeps_its_history() {
    let mut case = Case::moved(HOUR, Some(60));
    case.annotate(TargetAnnotation::Repo, "oci://ghcr.io/acme/web");
    case.annotate(TargetAnnotation::Range, "^1");
    list(&mut case, "1.0.0 1.1.0");
    assert_eq!((case.live(), case.releases().len()), (image("1.1.0"), 2));
    list(&mut case, "1.0.0 1.1.0 1.2.0");
    assert_eq!(case.live(), image("1.2.0"));
}

#[rstest]
#[case::no_rule(&[], "belay.dev/range")]
#[case::min_age(&[("range", "^1"), ("min-age", "1h")], "no dates")]
#[case::commit(&[("range", "^1"), ("tag-template", "{version}-{commit}")], "no commits")]
#[case::with_a_tag(&[("repo", "oci://ghcr.io/acme/web:1")], "must not have a tag")]
#[case::no_host(&[("repo", "oci://acme/web")], "oci://HOST/PATH")]
fn what_tags_cannot_do_is_refused(#[case] annotations: &[(&str, &str)], #[case] words: &str) {
    let mut case = following("1.6.0", annotations);
    case.reconcile_until_idle();
    assert_eq!(query(&mut case), None);
    let stalled = find(&case.status().conditions, "Stalled").unwrap();
    assert!(stalled.reason == "InvalidConfig" && stalled.message.contains(words), "{stalled:?}");
}
