use belay_api::AnnotationPrefix;
use belay_engine::{
    Timestamp,
    annotations::{
        AnnotatedWorkload, EnabledFeatures, LiveContainer, ParsedAnnotations, parse_annotations,
    },
    selection::{RunningImage, SelectionContext, Shortlist, TagFilter, Versions, select},
    workload::AppliedContainers,
};
use rstest::rstest;
use serde_json::{Value, json};

use super::{Status::*, *};

fn now() -> Timestamp {
    "2026-06-01T00:00:00Z".parse().unwrap()
}

fn shortlist(filter: &TagFilter, tags: &str) -> Versions {
    let mut shortlist = Shortlist::new(filter);
    tags.split(' ').for_each(|tag| shortlist.add(tag.trim_end_matches(['!', '?', '~'])));
    shortlist.finish()
}

/// In `tags`, `!` follows a Helm chart, `?` an image that is ten years old, and `~` one that cannot
/// be read. Every tag points to the digest `new`.
fn facts(question: &Question, tags: &str) -> RepositoryFacts {
    let now = now();
    let mut facts = RepositoryFacts::default();
    facts.digests.insert(question.tag().to_owned(), Ok(vec!["new".to_owned()]));
    for filter in question.filters() {
        facts.lists.push((filter.clone(), shortlist(&filter, tags)));
    }

    while let Some(tag) = question.unread_tags(&facts, now).pop() {
        let content = if tags.contains(&format!("{tag}!")) {
            ImageContent::NoImage
        } else if tags.contains(&format!("{tag}?")) {
            ImageContent::Image { built: "2016-06-01T00:00:00Z".parse().ok() }
        } else if tags.contains(&format!("{tag}~")) {
            ImageContent::Unread
        } else {
            ImageContent::Image { built: Some(now) }
        };
        facts.contents.insert(tag, content);
    }
    facts
}

fn answer(question: &Question, tags: &str, pods: &str) -> Finding {
    let pods = pods.split_whitespace().map(str::to_owned).collect();
    question.answer(&facts(question, tags), &Ok(pods), now())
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
#[case::a_retired_variant(
    "1.0-alpine3.20",
    "1.0-alpine3.20 1.1-alpine3.21",
    "",
    Outdated,
    "1.0-alpine3.20 1.0-alpine3.20"
)]
#[case::two_numbers_have_moved("2.6", "2.6 2.6.9", "old", Outdated, "2.6 2.6")]
#[case::two_numbers_without_pods("2.6", "2.6 2.6.9", "", UpToDate, "2.6 2.6")]
#[case::before_1_0("0.4.0", "0.4.1 0.5.0", "", Outdated, "0.4.1 0.5.0")]
#[case::no_similar_tag("1.2.0", "latest", "", Unknown, "- -")]
#[case::perhaps_a_build("1.2.0-0033", "1.2.0-0033 1.2.0-0066", "", Unknown, "- -")]
#[case::only_an_old_image("1.2.0", "1.2.0 5.0.0?", "", UpToDate, "1.2.0 1.2.0")]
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
#[case::newer_alpine(
    "2.6.0-alpine3.17",
    "2.6.2-alpine3.17 4.1.0-alpine3.22",
    Some("4.1.0-alpine3.22")
)]
#[case::more_numbers("2.6", "2.6 2.7.0 3.0.1", Some("3.0.1"))]
#[case::a_prerelease("2.6.0-alpine3.17", "2.6.0-alpine3.17 2.7.0-rc.1-alpine3.22", None)]
#[case::a_nightly_build("2.6.0", "2.6.0 2.7.0-16000000001 2.7.0-16000000002", None)]
fn a_newer_release_in_another_form_is_named(
    #[case] running: &str,
    #[case] tags: &str,
    #[case] expected: Option<&str>,
) {
    let finding = answer(&question(&format!("db:{running}")), tags, "new");

    assert_eq!(finding.newer_in_other_form.as_deref(), expected);
    assert_eq!(finding.status, if expected.is_some() { Outdated } else { UpToDate });
}

#[rstest]
#[case::compared("7.4", "7.4", "new", (false, false))]
#[case::without_pods("7.4", "7.4", "", (false, true))]
#[case::three_numbers_never_move("7.4.0", "7.4.0", "", (false, false))]
#[case::dated("7.4.0", "7.5.0", "", (false, false))]
#[case::undated("7.4.0", "7.5.0~", "", (true, false))]
fn a_check_that_was_not_made_is_known(
    #[case] running: &str,
    #[case] tags: &str,
    #[case] pods: &str,
    #[case] expected: (bool, bool),
) {
    let doubts = answer(&question(&format!("db:{running}")), tags, pods).doubts;
    assert_eq!((doubts.is_date_unchecked, doubts.is_digest_unchecked), expected);
}

fn advice(running: &str, tags: &str) -> Advice {
    let question = question(&format!("r.example/web:{running}"));
    question.advise(&facts(&question, &format!("{running} {tags}")), now())
}

/// What an operator with these annotations deploys next.
fn deployed(advice: &Advice, running: &str, tags: &str) -> Option<String> {
    let prefix = AnnotationPrefix::default();
    let annotations = advice.settings.iter().map(|(key, value)| (prefix.key(*key), value.clone()));
    let image = format!("r.example/web:{running}");
    let workload = AnnotatedWorkload {
        kind: "Deployment",
        name: "web",
        annotations: &annotations.collect(),
        containers: &[LiveContainer { name: "app".parse().unwrap(), image }],
        applied: &AppliedContainers::default(),
        progress_deadline: None,
    };
    let parsed = parse_annotations(&prefix, workload, EnabledFeatures::default());
    let ParsedAnnotations::Followed { settings, .. } = parsed else { panic!("{advice:?}") };

    let filter = TagFilter::new(&settings, running);
    let versions = shortlist(&filter, tags);
    let running = RunningImage { release_tag: None, image_tag: Some(running) };
    let context = SelectionContext::without_history(&versions, running, &prefix, now());
    Some(select(&settings, &context).chosen()?.image_tag.clone())
}

#[rstest]
#[case::plain("1.2.0", "", "^1", ["1.2.1", "1.3.0"])]
#[case::before_1_0("v0.4.0", "", "^0.4", ["v0.4.1", "v0.4.2"])]
#[case::two_numbers("16.2-alpine", "16-alpine", "^16", ["16.3-alpine", "16.4-alpine"])]
#[case::two_numbers_before_1_0("0.4", "0.3", ">=0.4, <1", ["0.5", "0.6"])]
#[case::calendar("2026.12.3", "", ">=2026", ["2026.12.4", "2027.1.0"])]
#[case::short_year("25.04", "", ">=25", ["25.10", "26.04"])]
#[case::day("20261130", "", ">=20261130", ["20261215", "20270104"])]
#[case::builds("2.7.0-debian-12-r3", "", "^2", ["2.7.0-debian-12-r4", "2.7.1-debian-12-r0"])]
#[case::numbered("build-58", "", ">=58", ["build-59", "build-60"])]
#[case::numbered_commits("main-4f1c9a2-58", "", ">=58", ["main-0b3e8d1-59", "main-9c2d7e4-60"])]
#[case::with_a_commit("1.6.0-4f1c9a2", "", "^1", ["1.6.1-0b3e8d1", "1.7.0-9c2d7e4"])]
#[case::prerelease("2.0.0-rc.1", "", "^2", ["2.0.0", "2.0.1"])]
#[case::older_line("18.2.0-buster", "24.1.0-trixie", "^18", ["18.2.1-buster", "18.3.0-buster"])]
fn an_advised_range_lets_the_next_two_releases_deploy(
    #[case] running: &str,
    #[case] other_tags: &str,
    #[case] range: &str,
    #[case] releases: [&str; 2],
) {
    let advice = advice(running, other_tags);
    assert_eq!(advice.settings.last().map(|(_, value)| value.as_str()), Some(range));

    let mut tags = format!("{running} {other_tags}");
    let mut running = running;
    for release in releases {
        tags = format!("{tags} {release}");
        assert_eq!(deployed(&advice, running, &tags).as_deref(), Some(release));
        running = release;
    }
}

#[rstest]
#[case::latest("latest", "", "oci://r.example/web:latest", "")]
#[case::one_number("7-alpine", "8-alpine", "oci://r.example/web:7-alpine", "")]
#[case::patches(
    "7.4-alpine",
    "7.4.0-alpine 8.0-alpine",
    "oci://r.example/web:7.4-alpine",
    "each patch"
)]
#[case::no_patches("7.4", "7.3.1", "oci://r.example/web ^7", "do not bring patches")]
#[case::a_higher_major("1.2.0", "3.0.0", "oci://r.example/web ^1", "leaves out 3.0.0")]
#[case::perhaps_a_build(
    "1.2.0-0033",
    "1.2.0-0066",
    "oci://r.example/web ^1",
    "1.2.0-0066 is skipped"
)]
#[case::perhaps_a_year("26.1.0", "", "oci://r.example/web ^26", "If 26 is a year")]
#[case::commit("4f1c9a2", "", "manual oci://r.example/web", "")]
#[case::retired_variant("2.6.0-alpine3.17", "2.9.0-alpine3.22", "", "2.9.0-alpine3.22")]
#[case::more_numbers("2.6", "2.7.0", "", "2.7.0")]
#[case::hotfix("1.0.0-hotfix", "1.0.0 1.0.1", "", "1.0.1")]
#[case::ticket("517-repair-checkout", "1.0.0", "", "no other tag like")]
#[case::builds_of_a_variant("517-alpine", "1.0.0 518-alpine", "oci://r.example/web >=517", "")]
fn the_advice_says_what_it_leaves_out_or_why_there_is_none(
    #[case] running: &str,
    #[case] other_tags: &str,
    #[case] settings: &str,
    #[case] remark: &str,
) {
    let advice = advice(running, other_tags);

    let values: Vec<_> = advice.settings.iter().map(|(_, value)| value.as_str()).collect();
    assert_eq!(values.join(" "), settings);
    assert_eq!(advice.remarks.is_empty(), remark.is_empty(), "{advice:?}");
    assert!(advice.remarks.join(" ").contains(remark), "{advice:?}");
}

fn image_use(labels: &Value, manager: &str) -> ImageUse {
    let fields = json!({"f:spec": {"f:template": {"f:spec": {"f:containers": {
        "k:{\"name\":\"app\"}": {"f:image": {}},
    }}}}});
    let entry = json!({
        "manager": manager, "operation": "Update", "apiVersion": "apps/v1",
        "fieldsType": "FieldsV1", "fieldsV1": fields,
    });
    let object = json!({
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"namespace": "shop", "name": "web", "labels": labels, "managedFields": [entry]},
        "spec": {"template": {"spec": {"containers": [{"name": "app", "image": "web:1.0.0"}]}}},
    });
    let object = serde_json::from_value(object).unwrap();
    ImageUse::find_all(&object, &AnnotationPrefix::default()).remove(0)
}

#[rstest]
#[case::helm(json!({}), "helm", "can follow", false)]
#[case::apply(json!({}), "kubectl-client-side-apply", "can follow", false)]
#[case::create(json!({}), "kubectl-create", "can follow", true)]
#[case::eks(json!({}), "eks", "cannot update (cloud add-on)", true)]
#[case::aks(json!({"addonmanager.kubernetes.io/mode": "Reconcile"}), "helm", "cannot update (cloud add-on)", false)]
fn the_owner_of_an_image_decides_what_belay_may_do(
    #[case] labels: Value,
    #[case] manager: &str,
    #[case] support: &str,
    #[case] needs_adoption: bool,
) {
    let used = image_use(&labels, manager);
    assert_eq!(used.support.to_string(), support);
    assert_eq!(used.setup.needs_adoption, needs_adoption);
}

#[rstest]
#[case("ReplicaSet", "web-7d9c5b", true)]
#[case("ReplicaSet", "web-canary-7d9c5b", false)]
#[case("Job", "web-29012345", false)]
#[case("Database", "web", false)]
fn a_pod_counts_as_checked_with_its_workload(
    #[case] kind: &str,
    #[case] name: &str,
    #[case] expected: bool,
) {
    let owner =
        json!({"apiVersion": "v1", "kind": kind, "name": name, "uid": "1", "controller": true});
    let pod = serde_json::from_value(json!({"namespace": "shop", "ownerReferences": [owner]}));

    let uses = [image_use(&json!({}), "helm")];
    assert_eq!(CheckedWorkloads::new(&uses).has_pod(&pod.unwrap()), expected);
}
