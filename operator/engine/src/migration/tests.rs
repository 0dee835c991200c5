use rstest::rstest;
use serde_json::json;

use super::*;
use crate::{
    annotations::{ParsedAnnotations, Subject, Support, read},
    observed::Fact,
};

fn containers(images: &[&str]) -> Vec<LiveContainer> {
    let one = |(index, image): (usize, &&str)| LiveContainer {
        name: format!("c{index}").parse().unwrap(),
        image: (*image).to_owned(),
    };
    images.iter().enumerate().map(one).collect()
}

/// Calls `ask` for the workload `name`, in `group` unless that is empty.
fn with<T>(name: &str, group: &str, facts: &MigrationFacts, ask: impl Fn(Migration<'_>) -> T) -> T {
    let settings = Settings { migrations: true, ..Settings::default() };
    let annotations = [("belay.dev/repo", "acme/web"), ("belay.dev/group", group)];
    let annotations = annotations.iter().filter(|(_, value)| !value.is_empty());
    let subject = Subject {
        kind: "Deployment",
        name,
        annotations: &annotations.map(|&(key, value)| (key.into(), value.into())).collect(),
        containers: &containers(&["web:1"]),
        progress_deadline: None,
    };
    let ParsedAnnotations::Followed { settings: target, .. } =
        read(&settings.prefix, subject, Support::default())
    else {
        panic!("not followed")
    };
    let release = json!({ "metadata": {}, "config": { "targetName": name, "revisions": [] } });
    ask(Migration {
        namespace: "shop",
        target: &target,
        release: &serde_json::from_value(release).unwrap(),
        tag: "v2.0.0",
        facts,
        settings: &settings,
        now: Timestamp::UNIX_EPOCH,
    })
}

fn job_name(name: &str, group: &str, attempt: u32) -> String {
    with(name, group, &MigrationFacts::default(), |one| one.job_name(attempt))
}

fn answer(job: &str, template: Option<&str>, found: Found) -> MigrationFacts {
    let query = Query { job: job.to_owned(), template: template.map(str::to_owned) };
    MigrationFacts {
        answer: Some((query, Fact::known(found, Timestamp::UNIX_EPOCH))),
        refused: None,
    }
}

#[test]
fn a_group_has_one_job_name_and_any_name_fits_a_label() {
    assert_eq!(job_name("web", "shop", 1), job_name("worker", "shop", 1));
    assert_ne!(job_name("web", "shop", 1), job_name("shop", "", 1));
    assert_ne!(job_name("web", "shop", 1), job_name("web", "shop", 2));
    let long = job_name(&format!("{}.{}", "a".repeat(31), "b".repeat(200)), "", u32::MAX);
    assert!(long.len() <= 63 && belay_api::names::is_dns1123_subdomain(&long), "{long}");
}

#[rstest]
#[case::only_the_followed(&["r.io/web:1", "r.io/psql:1"], &["r.io/web:2"], &["r.io/web:2"])]
#[case::each_its_own(&["r.io/ui:1", "r.io/web"], &["r.io/web:2", "r.io/ui:2"], &["r.io/ui:2", "r.io/web:2"])]
#[case::its_variant(&["r.io/web:1.0-cli"], &["r.io/web:2.0", "r.io/web:2.0-cli"], &["r.io/web:2.0-cli"])]
#[case::never_another_variant(&["r.io/web:1.0", "r.io/web:1.0-cli"], &["r.io/web:2.0"], &[])]
#[case::never_the_workloads_host(&["r.io/web:1"], &["tenant.io/web:2"], &["r.io/web:2"])]
#[case::never_another_repository(&["r.io/backup:1"], &["r.io/web:2"], &[])]
#[case::pinned(
    &["r.io/web:1@md5:00000000000000000000000000000000"],
    &["r.io/web:2@md5:11111111111111111111111111111111"],
    &["r.io/web:2@md5:11111111111111111111111111111111"]
)]
fn the_template_gets_only_a_new_tag(
    #[case] template: &[&str],
    #[case] images: &[&str],
    #[case] expected: &[&str],
) {
    let template = Template {
        name: "migrate".to_owned(),
        resource_version: "1".to_owned(),
        is_suspended: true,
        containers: containers(template),
    };
    let found = Found { job: None, template: Some(template) };
    let facts = answer(&job_name("web", "", 1), Some("migrate"), found);
    let written = match with("web", "", &facts, |one| one.begin("migrate", 1, images).next) {
        Next::Write(JobWrite::Create { images, .. }) => images,
        Next::CannotStart(_) => Vec::new(),
        other => panic!("{other:?}"),
    };
    assert_eq!(written, containers(expected));
}

#[rstest]
#[case::ours(None, true, JobState::New, true)]
#[case::named_by_a_forged_record(Some("backup"), true, JobState::New, false)]
#[case::not_belays(None, false, JobState::New, false)]
#[case::suspended_by_a_person(None, true, JobState::Suspended, false)]
fn only_belays_own_new_job_is_started(
    #[case] name: Option<&str>,
    #[case] is_owned_by_release: bool,
    #[case] state: JobState,
    #[case] expected: bool,
) {
    let name = name.map_or_else(|| job_name("web", "", 1), str::to_owned);
    let job = Job { uid: "7".to_owned(), is_owned_by_release, state, trouble: None };
    let facts = answer(&name, None, Found { job: Some(job), template: None });
    let since = Timestamp::UNIX_EPOCH;
    let record =
        Record { job: name, uid: "7".to_owned(), attempt: 1, since, outcome: Outcome::Running };
    let next = with("web", "", &facts, |one| one.follow(&record).next);
    assert_eq!(matches!(next, Next::Write(_)), expected, "{next:?}");
}
