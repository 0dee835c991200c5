//! Targets that follow a registry's tags.

use belay_api::{annotations::AnnotationKey, conditions::find, rollback::InitiatorType};
use belay_engine::{
    observed::{Fact, ImageAnswer, SourceAnswer},
    selection::{Shortlist, SourceQuery},
    stored::deploy::DeployRequest,
};
use rstest::rstest;

use crate::{
    ask::query,
    case::{Case, DAY, HOUR, at, digest, image, name_of},
    news::news,
};

/// Tags that most repositories have besides their releases.
const STRAY: &str = "latest main 9999 20260101 2026-01-01 2026.01.01 2026.1 48151623 20260101.1.0 9 9.9 \
                     pr-123 sha-0a1b2c3 9.9.9-0a1b2c3 9.9.9-rc.1";

pub(crate) fn following(running: &str, annotations: &[(&str, &str)]) -> Case {
    let mut case = Case::bare(running);
    case.annotate(AnnotationKey::Repo, "oci://ghcr.io/acme/web");
    for (name, value) in annotations {
        case.annotate(name.parse().unwrap(), value);
    }
    case
}

/// Runs Belay with the shortlist that it requests.
fn list(case: &mut Case, tags: &str) {
    let signature = format!("sha256-{}.sig", "1".repeat(64));
    let all: Vec<_> = tags.split(' ').chain(STRAY.split(' ')).chain([&*signature]).collect();
    list_only(case, &all);
}

pub(crate) fn list_only(case: &mut Case, all: &[&str]) {
    for _ in 0..2 {
        show(case, all);
        case.work(HOUR);
    }
}

/// The registry lists these tags from now on.
pub(crate) fn show(case: &mut Case, all: &[&str]) {
    let Some(SourceQuery::Tags(query)) = query(case) else { panic!("no tags are asked for") };
    let filter = query.filter.with_spare_tags_for(case.observed.images.len());
    let mut shortlist = Shortlist::new(&filter);
    for tag in all {
        shortlist.add(tag);
        if !case.registry.contains_key(&image(tag)) {
            case.serve(tag, 'a');
        }
    }
    case.observed.source = Fact::known(SourceAnswer::from_tags(shortlist.finish()), at(case.now));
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
#[case::unknown_runtime(
    ANY,
    "2.1.0-zulu11",
    "2.1.0-zulu21 2.2.0-zulu11 2.2.0-zulu21",
    "2.2.0-zulu11"
)]
#[case::runtime_apart(ANY, "3.9.6-semeru-17", "3.9.6-semeru-21 3.9.7-semeru-21", "3.9.6-semeru-17")]
#[case::bare_runtime(ANY, "2.1.0-17", "2.1.0-21 2.2.0-17 2.3.0-21", "2.2.0-17")]
#[case::bare_dotted_runtime(ANY, "16.1-3.4", "16.1-3.5 16.2-3.4", "16.2-3.4")]
#[case::runtime_first(ANY, "2.12-3.7.0", "2.13-3.7.0 2.12-3.8.1 2.13-3.9.0", "2.12-3.8.1")]
#[case::model_size(ANY, "2.1.0-7b", "2.1.0-8b 2.2.0-8b", "2.1.0-7b")]
#[case::revision(ANY, "2.1.0-3", "2.1.0-4 2.2.0-0 2.2.0-20240101", "2.2.0-0")]
#[case::plus_as_underscore(ANY, "21.0.4_7-jre", "21.0.4_11-jre 21.0.5_2-jdk", "21.0.4_11-jre")]
#[case::k3s(ANY, "v1.31.0-k3s1", "v1.31.0-k3s2", "v1.31.0-k3s2")]
#[case::dated_base(ANY, "2.1-noble-20250101", "2.1-noble-20250301", "2.1-noble-20250301")]
#[case::declared_build(
    &[("tag-pattern", "{version}-corp.{build}")], "2.1.0-corp.9",
    "2.1.0-corp.10 2.2.0-gpu-corp.1", "2.1.0-corp.10"
)]
#[case::date_second(
    ANY,
    "1.4.8",
    "1.4.9 1.20231001.0 1.231001.0 1.202310.0 1.2023.1 1.2310.0",
    "1.4.9"
)]
#[case::date_third(ANY, "1.4.8", "1.4.9 1.4.20231001 1.5.2023 1.4.1696118400", "1.4.9")]
#[case::date_after_date(ANY, "1.20231001.0", "1.20240101.0 2.0.0", "1.20240101.0")]
#[case::counter_like_a_year(ANY, "1.4.1999", "1.4.2024", "1.4.2024")]
#[case::late_counter(ANY, "24.8.4.13", "24.10.1.2048", "24.10.1.2048")]
#[case::allowed_scheme(&[("range", ">=1"), ("allow", "2026.01.01")], "5.8.1", "5.8.1", "2026.01.01")]
#[case::ci(ANY, "dev-f1e2d3c-99", "dev-0a1b2c3-100 fix-0a1b2c3-200", "dev-0a1b2c3-100")]
#[case::ci_short(ANY, "dev-f1e2d3-9", "dev-0a1b2c-10", "dev-0a1b2c-10")]
#[case::short_commit_of_digits(ANY, "1.2.3", "1.2.4 917005", "1.2.4")]
#[case::padded_month(&[("range", "<2026")], "2021.12.1", "2022.04.3 2022.02.1", "2022.04.3")]
#[case::with_a_shell(ANY, "1.0.0-dev", "1.5.0-dev 1.6.0", "1.5.0-dev")]
#[case::ci_digits(ANY, "dev-9123456-7", "dev-0123456-9 dev-9999999-8", "dev-0123456-9")]
#[case::ci_commit_last(
    ANY,
    "job-790-db5a000",
    "job-799-0516080 job-791-fffffff",
    "job-799-0516080"
)]
#[case::ci_pattern(
    &[("tag-pattern", "main-{commit}-{version}")], "main-f1e2d3c-1767000000",
    "main-1234567-1767000100 dev-0a1b2c3-1767000200", "main-1234567-1767000100"
)]
#[case::commit_then_build(ANY, "1.6.0-f1e2d3c-9", "1.6.0-0a1b2c3-10", "1.6.0-0a1b2c3-10")]
#[case::only_commits(&[("tag-pattern", "dev-{version}")], "dev-1234567", "dev-7654321", "dev-1234567")]
#[case::commit_as_patch(ANY, "1.6.12345678", "1.6.87654321", "1.6.12345678")]
#[case::two_commits(&[("range", "^1")], "1.6.0-f1e2d3c", "1.7.0-0a1b2c3 1.7.0-abcdef0", "1.6.0-f1e2d3c")]
#[case::one_of_them_allowed(
    &[("range", "^1"), ("allow", "1.7.0-0a1b2c3")], "1.6.0-f1e2d3c",
    "1.7.0-0a1b2c3 1.7.0-abcdef0", "1.7.0-0a1b2c3"
)]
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
#[case::commit_of_digits("1.6.0-12345678", "1.6.0-87654321", Some("commit"))]
#[case::known_runtime("1.6.0-jdk17", "1.6.0-jdk17 1.6.0-jdk21", None)]
#[case::unknown_number("1.6.0-corp.1", "1.6.0-corp.1 1.6.0-corp.2", Some("{build}"))]
#[case::other_scheme("1.6.0", "1.6.0 1.20220101.3", Some("1.20220101.3"))]
#[case::shorter("1.6.0", "1.6.0 1.6 1.7", Some("1.7 "))]
#[case::floating("1.6", "1.6 1.6.3", None)]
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

/// `advice` is the setting that the stall names, and `next` is deployed with it.
#[rstest]
#[case::one_number("^14", "14-bookworm", "14.3-bookworm 15-bookworm", ("repo", "oci://ghcr.io/acme/web:14-bookworm"), None)]
#[case::two_numbers("~3.4", "3.4", "3.4.7 3.5", ("repo", "oci://ghcr.io/acme/web:3.4"), None)]
#[case::no_version("^3", "stable", "4.0.0", ("repo", "oci://ghcr.io/acme/web:stable"), None)]
#[case::only_commits(">=0", "sha-4f1c9a2", "sha-0b3e8d1", ("repo", "oci://ghcr.io/acme/web:main"), None)]
#[case::base_image_raised("^3", "3.4.0-alpine3.19", "3.5.0-alpine3.22", ("tag-template", "{version}-alpine3.22"), Some("3.5.0-alpine3.22"))]
#[case::suffix_renamed("^3", "3.4.0-buster", "3.5.0-trixie", ("tag-template", "{version}-trixie"), Some("3.5.0-trixie"))]
#[case::suffix_dropped("^3", "3.4.0-ubi", "3.5.0 3.6.0", ("tag-template", "{version}"), Some("3.6.0"))]
fn a_tag_that_nothing_can_follow_is_announced_once_with_the_setting_that_works(
    #[case] range: &str,
    #[case] running: &str,
    #[case] others: &str,
    #[case] advice: (&str, &str),
    #[case] next: Option<&str>,
) {
    let tags: Vec<_> = others.split(' ').chain([running]).collect();
    let mut case = following(running, &[("range", range)]);
    show(&mut case, &tags);
    let events = news(&mut case, DAY);
    let [event] = &events[..] else { panic!("{events:#?}") };
    let (name, value) = advice;
    let cause = event.cause.as_deref().unwrap();
    assert!(cause.contains(&format!("set belay.dev/{name} to {value}")), "{cause}");
    assert_eq!(case.stalled().as_deref(), Some("CannotCompare"));

    if let Some(next) = next {
        case.annotate(name.parse().unwrap(), value);
        list_only(&mut case, &tags);
        assert_eq!((case.live(), case.stalled()), (image(next), None));
    }
}

#[rstest]
#[case::the_next_major_may_come(">=14", "14-bookworm", "14.3-bookworm", DAY)]
#[case::the_next_minor_may_come("^3", "3.4", "3.4.7", DAY)]
#[case::two_numbers_are_all("~3.4", "3.4", "3.5", DAY)]
#[case::one_version_on_purpose("=3.4.0", "3.4.0", "3.4.1", DAY)]
#[case::the_variant_is_being_pushed("^3", "3.4.0-slim", "3.5.0 3.5.0-gpu", HOUR / 2)]
fn a_tag_that_may_be_followed_does_not_stall(
    #[case] range: &str,
    #[case] running: &str,
    #[case] others: &str,
    #[case] seconds: i64,
) {
    let mut case = following(running, &[("range", range)]);
    show(&mut case, &others.split(' ').chain([running]).collect::<Vec<_>>());
    assert_eq!(news(&mut case, seconds), []);
}

#[rstest]
#[case::retired_suffix("1.0.0-buster", Some("CannotCompare"))]
#[case::late_build("1.0.0", None)]
fn a_github_release_without_the_running_variant_stalls_after_an_hour(
    #[case] running: &str,
    #[case] expected: Option<&str>,
) {
    let mut case = Case::bare(running);
    case.work(HOUR);
    case.publish("v1.1.0");
    case.registry.clear();
    case.work(HOUR - 1);
    assert_eq!(case.stalled(), None);
    case.work(1);
    assert_eq!(case.stalled().as_deref(), expected);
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
        let down = Fact::Unknown { reason: "timeout".to_owned(), read: at(case.now) };
        let answer = std::mem::replace(&mut case.observed.source, down);
        case.work(HOUR);
        case.observed.source = answer;
    }
    list(&mut case, "1.5.0 1.5.1 1.6.0 1.7.0");
    assert_eq!(case.live(), image("1.5.0"));
    list(&mut case, "1.5.0 1.5.1 1.5.2 1.6.0 1.7.0");
    assert_eq!(case.live(), image("1.5.2"));
}

fn serve_built(case: &mut Case, tag: &str, built: Option<i64>) {
    let digest = Some(digest('a'));
    let built = built.map(at);
    let answer =
        ImageAnswer::Present { digest, missing_platforms: Vec::new(), built, details: None };
    case.registry.insert(image(tag), answer);
}

/// The ages are in days.
#[rstest]
#[case::far_older(Some(7), Some(400), false)]
#[case::just_over_half_a_year(Some(7), Some(191), false)]
#[case::just_under(Some(7), Some(189), true)]
#[case::both_old(Some(900), Some(800), true)]
#[case::undated(Some(7), None, true)]
#[case::running_undated(None, Some(400), true)]
#[case::reproducible(Some(7), Some(17_180), true)]
#[case::running_from_the_future(Some(-900), Some(400), true)]
fn an_image_that_is_far_older_than_the_running_one_is_passed_over(
    #[case] running: Option<i64>,
    #[case] higher: Option<i64>,
    #[case] is_taken: bool,
) {
    let mut case = following("1.2.2", &[("range", "^1")]);
    for (tag, age) in [("1.2.2", running), ("1.2.3", running), ("1.8.1259", higher)] {
        let built = age.map(|days| case.now - days * DAY);
        serve_built(&mut case, tag, built);
    }
    list(&mut case, "1.2.2 1.2.3 1.8.1259");
    if !is_taken {
        assert_eq!(case.live(), image("1.2.3"));
        let note = case.message("NextReleaseUnclear");
        assert!(note.ends_with("set belay.dev/allow to 1.8.1259"), "{note}");
        let asked = case.observed.images.clone();
        assert_eq!((case.work(30 * DAY), &case.observed.images), (Vec::new(), &asked));
        case.annotate(AnnotationKey::Allow, "1.8.1259");
        case.work(HOUR);
    }
    assert_eq!(case.live(), image("1.8.1259"));
}

#[test]
fn an_old_image_waits_while_the_running_ones_date_cannot_be_read() {
    let mut case = following("1.2.2", &[("range", "^1")]);
    let built = case.now - 400 * DAY;
    let until = at(case.now + DAY);
    serve_built(&mut case, "1.8.0", Some(built));
    case.registry.insert(image("1.2.2"), ImageAnswer::Throttled { until, is_anonymous: false });
    list(&mut case, "1.2.2 1.8.0");
    assert_eq!(case.live(), image("1.2.2"));
    assert_eq!(case.gate("1.8.0"), Some(belay_api::target::Gate::RegistryUnavailable));
}

/// `latest` runs, and the registry has a version that was built this many days ago. Two lower ones
/// must never stand in for it: one has no date, and one was rebuilt today.
fn latest_beside_version(days: Option<i64>) -> Case {
    let mut case = following("latest", &[("range", "^2")]);
    let now = case.now;
    serve_built(&mut case, "2.6.0", days.map(|days| now - days * DAY));
    serve_built(&mut case, "2.5.9", Some(now));
    serve_built(&mut case, "2.0.0", None);
    case
}

const VERSIONS: &str = "2.0.0 2.5.9 2.6.0";

/// The ages are in days. Each pod has the age of its digest, or `None` if the registry lacks that.
#[rstest]
#[case::older(Some(30), 0, &[Some(0)], false)]
#[case::within_a_day(Some(30), 29, &[Some(29)], true)]
#[case::two_days(Some(30), 28, &[Some(28)], false)]
#[case::undated(None, 0, &[Some(0)], true)]
#[case::the_tag_has_moved_on(Some(30), 0, &[Some(40)], true)]
#[case::the_tag_has_moved_back(Some(30), 30, &[Some(0)], false)]
#[case::one_pod_is_newer(Some(30), 40, &[Some(40), Some(0)], false)]
#[case::digest_deleted(Some(30), 0, &[None], false)]
#[case::no_pods(Some(30), 0, &[], false)]
fn a_tag_without_a_version_is_not_replaced_by_an_older_image(
    #[case] version: Option<i64>,
    #[case] tag: i64,
    #[case] pods: &[Option<i64>],
    #[case] is_taken: bool,
) {
    let mut case = latest_beside_version(version);
    let now = case.now;
    serve_built(&mut case, "latest", Some(now - tag * DAY));
    let letters: Vec<_> = ('b'..).take(pods.len()).map(Some).collect();
    for (letter, days) in letters.iter().flatten().zip(pods) {
        if let Some(days) = days {
            serve_built(&mut case, &format!("latest@{}", digest(*letter)), Some(now - days * DAY));
        }
    }
    case.pods_run(&letters);

    list(&mut case, VERSIONS);
    assert_eq!(case.live(), image(if is_taken { "2.6.0" } else { "latest" }));
    if is_taken {
        return;
    }

    // The answer stays the same without the pods, so their watch can end.
    assert!(!case.plan().watches_pods);
    let pods = case.observed.pods.clone();
    case.observed.pods = Fact::Unknown { reason: "not watched".to_owned(), read: at(case.now) };
    assert_eq!((case.work(DAY), case.stalled()), (Vec::new(), None));
    let note = case.message("NextReleaseUnclear");
    assert!(note.starts_with("2.6.0 is skipped: its image was built on "), "{note}");
    assert!(note.ends_with("run: kubectl release deploy web -n shop 2.6.0"), "{note}");

    case.observed.pods = pods;
    let later = case.now;
    serve_built(&mut case, "2.6.1", Some(later));
    list(&mut case, &format!("{VERSIONS} 2.6.1"));
    assert_eq!(case.live(), image("2.6.1"));
}

#[rstest]
fn deploy_replaces_latest_with_an_older_image(#[values(false, true)] follows_github: bool) {
    let mut case = latest_beside_version(Some(30));
    let now = case.now;
    serve_built(&mut case, "latest", Some(now));
    let tag = if follows_github { "v2.6.0" } else { "2.6.0" };
    if follows_github {
        case.annotate(AnnotationKey::Repo, "acme/web");
        case.publish(tag);
        serve_built(&mut case, "2.6.0", Some(now - 30 * DAY));
        case.work(HOUR);
    } else {
        list(&mut case, VERSIONS);
    }
    assert!(case.plan().reads_build_dates);
    assert_eq!(case.live(), image("latest"));
    assert!(case.message("NextReleaseUnclear").ends_with(&format!("deploy web -n shop {tag}")));

    let request = DeployRequest {
        id: "1".to_owned(),
        target: "web".to_owned(),
        tag: tag.to_owned(),
        uid: case.workload().uid.clone(),
        time: at(case.now),
        by: "ann".to_owned(),
        reason: None,
        force: false,
        hold: false,
        answer: None,
    };
    case.annotate(AnnotationKey::Deploy, &request.to_annotation());
    case.work(HOUR);
    assert_eq!(case.live(), image("2.6.0"));
    assert!(!case.plan().reads_build_dates);
}

#[rstest]
fn chart_tags_hold_no_image_back(#[values(1, 40)] count: usize) {
    let mut case = following("1.2.2", &[("range", "^1")]);
    let charts: Vec<_> = (0..count).map(|patch| format!("1.5.{patch}")).collect();
    for tag in &charts {
        case.registry.insert(image(tag), ImageAnswer::NoImage { is_chart: true });
    }
    let tags = format!("1.2.2 1.2.3 {}", charts.join(" "));
    list(&mut case, &tags);
    assert_eq!(case.live(), image("1.2.3"));
    assert!(case.message("TagIsNoImage").contains("no image but a Helm chart"));
    assert_eq!(
        (case.reason("Ready").unwrap(), case.reason("NextReleaseUnclear")),
        ("Ready".into(), None)
    );
    case.serve("1.5.0", 'a');
    list(&mut case, &tags);
    assert_eq!(case.live(), image("1.5.0"));
}

#[test]
fn a_target_that_changes_from_github_to_tags_keeps_its_history() {
    let mut case = Case::moved(HOUR, Some(60));
    case.annotate(AnnotationKey::Repo, "oci://ghcr.io/acme/web");
    case.annotate(AnnotationKey::Range, "^1");
    list(&mut case, "1.0.0 1.1.0");
    assert_eq!((case.live(), case.releases().len()), (image("1.1.0"), 2));
    list(&mut case, "1.0.0 1.1.0 1.2.0");
    assert_eq!(case.live(), image("1.2.0"));
}

#[rstest]
#[case::no_rule(&[], "belay.dev/range")]
#[case::commit(&[("range", "^1"), ("tag-template", "{version}-{commit}")], "no commits")]
#[case::no_host(&[("repo", "oci://acme/web")], "oci://HOST/PATH")]
fn settings_that_registry_tags_do_not_support_are_refused(
    #[case] annotations: &[(&str, &str)],
    #[case] words: &str,
) {
    let mut case = following("1.6.0", annotations);
    case.reconcile_until_idle();
    assert_eq!(query(&mut case), None);
    let stalled = find(&case.status().conditions, "Stalled").unwrap();
    assert!(stalled.reason == "InvalidConfig" && stalled.message.contains(words), "{stalled:?}");
}
