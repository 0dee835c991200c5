use rstest::rstest;
use serde_json::json;

use super::*;
use crate::version::TagKind;

/// The Releases of `history`, each of which has replaced the one before. `TAG=COUNTED` is a choice.
/// `~` in place of `=` marks a preview, and `?` a record without `release`.
fn order(history: &str) -> Order {
    let mut releases: Vec<Release> = Vec::new();
    let mut replaced = "";
    for (index, word) in history.split(' ').enumerate() {
        let (tag, counted) = word.split_once(['=', '~', '?']).unwrap_or((word, word));
        let time = format!("2026-03-01T10:{index:02}:00Z");
        let existed = if word.contains('~') { "Missing" } else { "Existed" };
        let record = json!({
            "request": "1", "time": time, "by": "ann", "ordinal": 1, "blocksUpTo": replaced,
            "countsAs": { "imageTag": counted },
            "release": (!word.contains('?')).then_some(existed),
        });
        let annotations =
            if word == tag { json!({}) } else { json!({ "belay.dev/chosen": record.to_string() }) };

        let previous = format!("web-{}", index.wrapping_sub(1));
        let release = json!({
            "apiVersion": "belay.dev/v1alpha1", "kind": "Release",
            "metadata": { "name": format!("web-{index}"), "annotations": annotations },
            "config": { "targetName": "web", "revisions": [{ "name": "application", "id": tag }] },
            "status": {
                "images": [{ "container": "app", "asked": format!("web:{tag}") }],
                "activations": [{ "ordinal": 1, "startTime": time }],
                "previousRelease": {
                    "releaseRef": { "target": "web", "name": previous },
                    "transitionTime": time,
                },
            },
        });
        releases.push(serde_json::from_value(release).unwrap());
        replaced = counted;
    }
    Order::new(&releases, &AnnotationPrefix::default(), TagPattern::default())
}

#[rstest]
#[case::a_ticket("1.4.2 517-fix=1.4.2", "1.4.2 517-fix 1.4.2.1 1.4.3")]
#[case::two_fixes("1.4.2 b-fix=1.4.2 a-fix=1.4.2", "1.4.2 b-fix a-fix 1.4.3")]
#[case::two_numbers("v1.9 fix=v1.9", "v1.9 fix v1.9.1 v1.10")]
#[case::builds("1.6.0-r4 fix=1.6.0-r4", "1.6.0-r4 fix 1.6.0-r5")]
#[case::a_variant("1.4.2-alpine 1.4.2-fix=1.4.2-alpine", "1.4.2-alpine 1.4.2-fix 1.4.3-alpine")]
#[case::a_preview("1.4.2 1.5.0-pr12~1.5.0", "1.4.9 1.5.0-pr12 1.5.0-rc.1 1.5.0")]
#[case::a_preview_of_builds("1.6.0-r4 1.7.0-pr12~1.7.0-r4", "1.6.0-r9 1.7.0-pr12 1.7.0-r0")]
#[case::a_fix_of_a_prerelease("2.0.0-rc.1 fix~2.0.0-rc.1", "2.0.0-rc.1 fix 2.0.0-rc.2")]
#[case::cut_by_0_4("7.4 7.4.3=7.4", "7.4 7.4.1 7.4.3 7.4.4 7.5")]
#[case::a_fix_of_what_was_cut("7.4 7.4.3=7.4 a-fix=7.4 b-fix=7.4", "7.4.3 a-fix b-fix 7.4.4")]
#[case::a_ticket_of_0_3("1.4.2 517-fix?517.0.0 fix?517.0.0", "1.4.2 517-fix fix 1.4.3")]
fn a_release_stands_at_its_version_and_then_at_the_time_of_its_choice(
    #[case] history: &str,
    #[case] ascending: &str,
) {
    let order = order(history);
    let tags: Vec<_> = ascending.split(' ').collect();

    for (index, lower) in tags.iter().enumerate() {
        for higher in &tags[index + 1..] {
            assert!(
                order.rank(lower, None).is_below(&order.rank(higher, None)),
                "{lower} {higher}"
            );
            assert!(order.rank_of_image(higher).is_above(&order.rank_of_image(lower)), "{higher}");
        }
    }
}

#[rstest]
#[case("1.4.2", TagKind::Version)]
#[case("1.4.2-4f1c9a2", TagKind::Version)]
#[case("sha-4f1c9a2", TagKind::Commit)]
#[case("8123456", TagKind::Commit)]
#[case("main@sha256:4f1c9a2b3d5e", TagKind::Digest("main@sha256:4f1c9a2b3d5e".into()))]
#[case("latest", TagKind::Name)]
fn a_tag_has_one_kind(#[case] tag: &str, #[case] kind: TagKind) {
    assert_eq!(Order::default().rank(tag, None).kind, kind);
}

#[rstest]
#[case("7.4.3", Some("7.4"))]
#[case("7.4.9", Some("7.4"))]
#[case("7.5.0", None)]
fn shorter_tags_follow_until_one_of_their_numbers_changes(
    #[case] running: &str,
    #[case] expected: Option<&str>,
) {
    assert_eq!(order("7.4 7.4.3=7.4").shorter_tag(running), expected);
}
