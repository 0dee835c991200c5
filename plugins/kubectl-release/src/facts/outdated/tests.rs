use belay_api::AnnotationPrefix;
use belay_engine::{Timestamp, selection::Shortlist};
use rstest::rstest;

use super::{Status::*, *};

/// In `tags`, `!` follows a Helm chart, and `?` an image that is ten years old. Every tag points to
/// the digest `new`.
fn answer(question: &Question, tags: &str, pods: &str) -> Finding {
    let now: Timestamp = "2026-06-01T00:00:00Z".parse().unwrap();
    let mut facts = RepositoryFacts::default();
    facts.digests.insert(question.tag().to_owned(), Ok(vec!["new".to_owned()]));
    for filter in question.filters() {
        let mut shortlist = Shortlist::new(&filter);
        tags.split(' ').for_each(|tag| shortlist.add(tag.trim_end_matches(['!', '?'])));
        facts.lists.push((filter.clone(), shortlist.finish()));
    }

    while let Some(tag) = question.next_unread_tag(&facts, now) {
        let content = if tags.contains(&format!("{tag}!")) {
            ImageContent::NoImage
        } else if tags.contains(&format!("{tag}?")) {
            ImageContent::Image { built: "2016-06-01T00:00:00Z".parse().ok() }
        } else {
            ImageContent::Image { built: Some(now) }
        };
        facts.contents.insert(tag, content);
    }
    question.answer(&facts, &Ok(pods.split_whitespace().map(str::to_owned).collect()), now)
}

fn question(image: &str) -> Question {
    Question::new(image.parse().unwrap(), &[], &AnnotationPrefix::default())
}

#[rstest]
#[case::variant(
    "16.2-alpine",
    "16.4-alpine 16.5 17.1-alpine 18.0",
    "",
    Outdated,
    "16.4-alpine 17.1-alpine"
)]
#[case::current("1.2.0", "1.2.0 1.3.0-rc.1 latest", "", UpToDate, "1.2.0 1.2.0")]
#[case::only_a_major("v1.2.0", "v1.2.0 v2.0.0", "", Outdated, "v1.2.0 v2.0.0")]
#[case::a_chart_and_an_old_image("1.2.0", "1.3.0 1.4.0! 5.0.0?", "", Outdated, "1.3.0 1.3.0")]
#[case::a_retired_variant("1.0-alpine3.20", "1.0-alpine3.20 1.1-alpine3.21", "", Unknown, "- -")]
#[case::before_1_0("0.4.0", "0.4.1 0.5.0", "", Outdated, "0.4.1 0.5.0")]
#[case::no_similar_tag("1.2.0", "latest", "", Unknown, "- -")]
#[case::builds("main-4f1c9a2-58", "main-0b3e8d1-59", "", Outdated, "- main-0b3e8d1-59")]
#[case::a_commit("sha-4f1c9a2", "sha-0b3e8d1", "new", Unknown, "- -")]
#[case::latest("latest", "9.0.0", "new", UpToDate, "- -")]
#[case::one_pod_is_behind("latest", "", "new old", Outdated, "- -")]
#[case::no_pods("latest", "", "", Unknown, "- -")]
#[case::a_short_tag_has_moved("16-alpine", "16-alpine 16.4-alpine", "old", Outdated, "- 16-alpine")]
#[case::a_short_tag_has_a_successor("16", "16 17", "new", Outdated, "- 17")]
fn an_image_is_compared_as_the_operator_would(
    #[case] running: &str,
    #[case] tags: &str,
    #[case] pods: &str,
    #[case] status: Status,
    #[case] newest: &str,
) {
    let finding = answer(&question(&format!("db:{running}")), tags, pods);

    let versions =
        [&finding.newest_in_major, &finding.newest].map(|tag| tag.as_deref().unwrap_or("-"));
    assert_eq!((finding.status, versions.join(" ").as_str()), (status, newest), "{finding:?}");
}

#[rstest]
#[case("postgres:16.2-alpine", "oci://docker.io/library/postgres ^16")]
#[case("r.example:5000/web", "oci://r.example:5000/web:latest")]
#[case("r.example/web:7-alpine", "oci://r.example/web:7-alpine")]
#[case("r.example/web:build-58", "oci://r.example/web >=58")]
#[case("r.example/web:4f1c9a2", "")]
fn the_suggested_settings_suit_the_kind_of_tag(#[case] image: &str, #[case] expected: &str) {
    let settings = question(image).suggested_settings();
    let values: Vec<_> = settings.into_iter().map(|(_, value)| value).collect();
    assert_eq!(values.join(" "), expected);
}
