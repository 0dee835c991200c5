//! Analysis: which runs the operator creates, and what their results mean.

use belay_api::{
    annotations::AnnotationKey,
    rollback::{Driver, InitiatorType},
};
use belay_engine::{analysis::RunResult, plan::Step};
use rstest::rstest;
use serde_json::{Value, from_value, json};

use crate::case::{Case, DAY, HOUR, at, image, name_of};

fn with(mut case: Case, templates: &[&str]) -> Case {
    case.analysis();
    for name in templates {
        case.template(name, &json!({ "metrics": [{ "name": "errors" }] }));
    }
    case.reconcile_until_idle();
    case
}

fn end(case: &mut Case, phases: &[&str]) {
    for (run, phase) in case.analysis().runs.iter_mut().zip(phases) {
        run.result = RunResult::from_phase(phase, false);
    }
    case.work(HOUR);
}

#[rstest]
#[case::all_labels(json!({ "a": "1", "b": "2" }), "active", "true", &["a=1,b=2", "cluster global=true"])]
#[case::no_labels_match_nothing(json!({}), "active", "true", &["cluster global=true"])]
#[case::selector(json!({}), "analysis-selector", "x in (1)", &["x in (1)", "cluster x in (1)", "cluster global=true"])]
#[case::opt_out(json!({}), "no-global-analysis", "true", &[])]
fn templates_match_in_three_ways(
    #[case] labels: Value,
    #[case] key: &str,
    #[case] value: &str,
    #[case] expected: &[&str],
) {
    let mut case = Case::pipeline(&["a"]);
    case.release_mut("a").metadata.labels = from_value(labels).unwrap();
    case.record("a", key, value);
    let queries = with(case, &[]).analysis().templates.take().unwrap().queries;
    let shown = queries.iter().map(|query| {
        format!("{}{}", if query.cluster_wide { "cluster " } else { "" }, query.selector)
    });
    assert_eq!(shown.collect::<Vec<_>>(), expected);
}

#[rstest]
#[case::from_the_workload(None, &["tier=web", "cluster tier=web"])]
#[case::the_release_wins(Some(("tier=db", "false")), &["tier=db", "cluster tier=db", "cluster global=true"])]
fn a_workload_chooses_the_templates_of_its_next_releases(
    #[case] on_release: Option<(&str, &str)>,
    #[case] expected: &[&str],
) {
    let mut case = with(Case::new(), &[]);
    case.analysis().templates = None;
    case.annotate(AnnotationKey::AnalysisSelector, "tier=web");
    case.annotate(AnnotationKey::NoGlobalAnalysis, "true");
    case.work(HOUR);
    assert_eq!(case.analysis().templates, None, "the running version is not checked again");
    assert_eq!(case.stalled(), None);

    case.publish("v1.1.0");
    case.reconcile_until_idle();
    if let Some((selector, skips_global)) = on_release {
        case.record("v1.1.0", "analysis-selector", selector);
        case.record("v1.1.0", "no-global-analysis", skips_global);
    }
    case.work(HOUR);

    // The first query is that for the Release's own labels.
    let queries = case.analysis().templates.take().unwrap().queries;
    let shown = queries.iter().skip(1).map(|query| {
        format!("{}{}", if query.cluster_wide { "cluster " } else { "" }, query.selector)
    });
    assert_eq!(shown.collect::<Vec<_>>(), expected);
}

#[test]
fn a_run_is_owned_by_its_release_and_has_its_arguments_filled_in() {
    let mut case = Case::pipeline(&["a"]);
    case.record("a", "deployment-start-time", &at(1_700_000_005).to_string());
    case.release_mut("a").metadata.labels = from_value(json!({ "service": "web" })).unwrap();
    case.analysis().instance_id = Some("eu".to_owned());
    let list = json!([{ "name": "errors" }]);
    let default = json!({ "name": "label_team", "value": "any" });
    let args = json!([{ "name": "pre-release-timestamp" }, { "name": "label_service", "valueFrom": {} }, default]);
    let mut spec =
        json!({ "metrics": list, "dryRun": list, "measurementRetention": list, "args": args });
    case.template("health", &spec);
    case.reconcile_until_idle();
    assert!(case.outside.runs.is_empty(), "its deployment has not ended");
    case.record("a", "deployment-end-time", &at(1_700_000_065).to_string());
    case.work(DAY);
    let [run] = &case.outside.runs[..] else { panic!("{:?}", case.outside.runs) };
    spec["args"] = json!([{ "name": "pre-release-timestamp", "value": "1700000000" }, { "name": "label_service", "value": "web" }, default]);
    assert_eq!(run["spec"], spec);
    let labels = json!({
        "service": "web", "health": "true", "belay.dev/activation": "1",
        "argo-rollouts.argoproj.io/controller-instance-id": "eu",
    });
    let owner = &run["metadata"]["ownerReferences"][0];
    assert_eq!(
        (&run["metadata"]["labels"], &owner["name"], &owner["controller"]),
        (&labels, &json!(name_of("a")), &json!(true))
    );
}

#[test]
fn long_names_are_cut_and_stay_apart() {
    let mut case = with(Case::new(), &[&"x".repeat(252), &"x".repeat(253)]);
    let [first, other] = &case.analysis().runs[..] else { panic!() };
    assert!(first.name != other.name && first.name.len() == 63, "{first:?}");
}

#[rstest]
#[case::nested(json!({ "templates": [{ "templateName": "x" }] }), "refers to other templates")]
#[case::endless(json!({ "metrics": [{ "name": "m", "interval": "1m" }] }), "never ends")]
#[case::count_of_zero(json!({ "metrics": [{ "name": "m", "interval": "1m", "count": 0 }] }), "never ends")]
#[case::count_from_an_argument(json!({ "args": [{ "name": "n", "value": "0" }], "metrics": [{ "interval": "1m", "count": "{{ args.n }}" }] }), "never ends")]
#[case::can_never_fail(json!({ "metrics": [{ "interval": "1m", "consecutiveSuccessLimit": 3, "failureLimit": -1 }] }), "never ends")]
#[case::undeclared(json!({ "metrics": [{ "provider": { "web": { "url": "/{{args.job}}" } } }] }), "uses {{args.job}}")]
#[case::field_of_a_rollout(json!({ "args": [{ "name": "a", "valueFrom": { "fieldRef": {} } }] }), "has no value")]
#[case::no_value(json!({ "args": [{ "name": "label_team" }] }), "has no value")]
fn a_template_that_cannot_run_is_named_and_the_others_run(#[case] spec: Value, #[case] why: &str) {
    let mut case = Case::new();
    case.template("bad", &spec);
    let mut case = with(case, &["health"]);
    let (state, message) = case.says("v1.0.0", "AnalysisStarted");
    assert_eq!((&*state, case.outside.runs.len()), ("True/TemplatesSkipped", 1));
    assert!(message.starts_with("AnalysisTemplate/bad") && message.contains(why), "{message}");
}

#[rstest]
#[case::none(&[], &[], "Unknown/AnalysisMissing", "Unknown/AnalysisMissing")]
#[case::a_failure_counts_at_once(&["health", "health-2"], &["Running", "Failed"], "False/AnalysisFailed", "Unknown/AnalysisMissing")]
#[case::each_feeds_its_own(&["health", "rollback"], &["Successful", "Failed"], "True/AnalysisSuccessful", "True/AnalysisFailed")]
#[case::one_feeds_both(&["health-rollback"], &["Successful"], "True/AnalysisSuccessful", "False/AnalysisSuccessful")]
#[case::errors(&["health", "rollback"], &["Error", "Inconclusive"], "Unknown/AnalysisError", "Unknown/AnalysisError")]
#[case::no_known_phase(&["health", "rollback"], &["", "Novel"], "Unknown/AnalysisInProgress", "Unknown/AnalysisInProgress")]
#[case::all_must_end(&["health", "health-2"], &["Successful", "Pending"], "Unknown/AnalysisInProgress", "Unknown/AnalysisMissing")]
fn runs_judge_a_release_from_a_pipeline(
    #[case] templates: &[&str],
    #[case] phases: &[&str],
    #[case] healthy: &str,
    #[case] required: &str,
) {
    let mut case = with(Case::pipeline(&[]), templates);
    case.deploy("a");
    end(&mut case, phases);
    assert_eq!(
        [case.says("a", "Healthy").0, case.says("a", "RollbackRequired").0],
        [healthy, required]
    );
}

#[rstest]
#[case::rolls_back("rollback", "Failed", "rollback", "1.0.0", "RolledBack")]
#[case::stops("rollback", "Failed", "stop", "1.1.0", "Stalled")]
#[case::only_health("health", "Failed", "rollback", "1.1.0", "Stalled")]
#[case::no_purpose("other", "Failed", "rollback", "1.1.0", "Ready")]
#[case::provider_down("health-rollback", "Error", "rollback", "1.1.0", "Ready")]
#[case::running("health-rollback", "Running", "rollback", "1.1.0", "Ready")]
fn only_a_failure_overrides_the_verdict_of_a_rollout(
    #[case] template: &str,
    #[case] phase: &str,
    #[case] on_failure: &str,
    #[case] live: &str,
    #[case] ready: &str,
) {
    let mut case = with(Case::moved(DAY, Some(DAY)), &[template]);
    case.annotate(AnnotationKey::OnFailure, on_failure);
    end(&mut case, &[phase]);
    assert_eq!((case.live(), case.reason("Ready").unwrap()), (image(live), ready.to_owned()));
    assert_eq!(case.work(DAY), []);
    case.publish("v1.2.0");
    case.work(HOUR);
    assert_eq!(case.live(), image("1.2.0"));
}

#[rstest]
fn no_rollback_goes_to_a_release_whose_analysis_failed_late(
    #[values("health", "rollback")] template: &str,
) {
    let mut case = with(Case::moved(DAY, Some(DAY)), &[template]);
    case.publish("v1.2.0");
    case.work(HOUR);
    end(&mut case, &["Failed"]);
    case.analysis().runs.clear();
    case.request_rollback("back", "", InitiatorType::User);
    case.work(HOUR);
    assert_eq!(case.live(), image("1.0.0"));
}

#[test]
fn each_activation_has_runs_of_its_own() {
    let mut case = with(Case::pipeline(&["a"]), &["health"]);
    end(&mut case, &["Failed"]);
    case.deploy("b");
    case.deploy("a");
    assert_eq!(
        (&*case.says("a", "Healthy").0, case.outside.runs.len()),
        ("Unknown/AnalysisInProgress", 3)
    );
}

#[rstest]
#[case("Running", "Unknown/AnalysisError")]
#[case("Successful", "True/AnalysisSuccessful")]
#[case("Failed", "False/AnalysisFailed")]
fn a_result_outlives_its_run(#[case] phase: &str, #[case] healthy: &str) {
    let mut case = with(Case::pipeline(&["a"]), &["health"]);
    end(&mut case, &[phase]);
    case.analysis().runs.clear();
    case.reconcile_until_idle();
    assert_eq!((&*case.says("a", "Healthy").0, case.outside.runs.len()), (healthy, 1));
}

#[test]
fn runs_wait_for_the_verdict_and_for_argo_rollouts() {
    let mut case = with(Case::moved(10, None), &["health"]);
    assert!(case.outside.runs.is_empty());
    case.analysis().unavailable = Some(("not installed".to_owned(), at(case.now + DAY)));
    case.complete();
    case.work(HOUR);
    assert_eq!(case.says("v1.1.0", "AnalysisStarted").0, "False/Unavailable");
    assert!(matches!(case.work(DAY)[0], Step::CreateAnalysisRun(_)));
}

#[rstest]
#[case(json!({ "interval": "1m", "consecutiveSuccessLimit": 3 }))]
#[case(json!({ "interval": "1m", "consecutiveSuccessLimit": "{{args.n}}", "failureLimit": 2 }))]
#[case(json!({ "interval": "1m", "count": "{{ args.n }}", "query": "{{args.token}}" }))]
fn a_metric_that_can_end_gets_a_run(#[case] metric: Value) {
    let mut case = Case::pipeline(&["a"]);
    let args = json!([{ "name": "n", "value": "4" }, { "name": "token", "valueFrom": { "secretKeyRef": {} } }]);
    case.template("health", &json!({ "args": args, "metrics": [metric] }));
    case.reconcile_until_idle();
    assert_eq!(case.outside.runs[0]["spec"]["metrics"], json!([metric]));
}

/// The Release that a Rollback without a name goes to.
fn way_back(case: &mut Case) -> Option<String> {
    case.request_rollback("back", "", InitiatorType::User).driver = Driver::Github;
    case.reconcile_until_idle();
    case.rollback("back").status.unwrap().to_release_ref.map(|to| to.name)
}

#[rstest]
fn a_skipped_template_is_no_pass(#[values(&[][..], &["health"])] others: &[&str]) {
    let mut case = Case::pipeline(&["a"]);
    case.template("health-suite", &json!({ "templates": [{}] }));
    let mut case = with(case, others);
    end(&mut case, &["Successful"]);
    assert_eq!(case.says("a", "Healthy").0, "Unknown/AnalysisError");
    case.deploy("b");
    assert_eq!(way_back(&mut case), None);
}

#[rstest]
fn a_deleted_run_is_no_pass(#[values("Error", "Running")] phase: &str) {
    let mut case = with(Case::pipeline(&["a"]), &["health", "health-2"]);
    end(&mut case, &["Successful", phase]);
    case.analysis().runs.pop();
    case.work(HOUR);
    assert_eq!(
        (&*case.says("a", "Healthy").0, case.outside.runs.len()),
        ("Unknown/AnalysisError", 2)
    );
}

#[rstest]
#[case::skipped(json!({ "templates": [{}] }))]
#[case::ended_in_an_error(json!({ "metrics": [{ "name": "misspelt" }] }))]
fn a_corrected_template_gets_its_run(#[case] faulty: Value) {
    let mut case = Case::pipeline(&["a"]);
    case.template("health", &faulty);
    case.reconcile_until_idle();
    end(&mut case, &["Error"]);
    assert!(case.plan().wake.is_some(), "templates are not watched");
    let before = case.outside.runs.len();
    let mut case = with(case, &["health"]);
    assert_eq!(case.outside.runs.len(), before + 1);
    case.analysis()
        .runs
        .iter_mut()
        .filter(|run| run.result == RunResult::InProgress)
        .for_each(|run| run.result = RunResult::Successful);
    case.reconcile_until_idle();
    assert_eq!(
        [case.says("a", "Healthy").0, case.says("a", "AnalysisStarted").0],
        ["True/AnalysisSuccessful", "True/Started"]
    );
    assert_eq!(case.plan().wake, None);
}

#[rstest]
#[case::no_template(&[], None, "b")]
#[case::none_about_health(&["rollback"], None, "b")]
#[case::one_that_never_ran(&["health"], None, "a")]
#[case::argo_rollouts_is_missing(&[], Some(true), "b")]
#[case::templates_cannot_be_read(&[], Some(false), "a")]
fn a_release_that_was_replaced_before_its_analysis_is_healthy_if_no_template_applies(
    #[case] templates: &[&str],
    #[case] is_not_installed: Option<bool>,
    #[case] to: &str,
) {
    let mut case = with(with(Case::pipeline(&["a"]), &[]), templates);
    if let Some(is_not_installed) = is_not_installed {
        case.analysis().unavailable = Some(("no".to_owned(), at(case.now + DAY)));
        case.analysis().is_not_installed = is_not_installed;
    }
    for id in ["b", "c"] {
        case.wait(60);
        case.record(id, "active", "true");
    }
    assert_eq!(way_back(&mut case), Some(name_of(to)));
    assert!(case.analysis().runs.iter().all(|run| run.release_uid == "c"));
}

#[test]
fn stored_checks_are_read() {
    let mut case = with(Case::pipeline(&["a"]), &[]);
    case.analysis().unavailable = Some(("no".to_owned(), at(case.now + DAY)));
    let templates = json!({
        "AnalysisTemplate/one": { "health": true, "rollback": false, "run": "web-one" },
        "AnalysisTemplate/two": { "health": false, "rollback": true, "skipped": "why not" },
    });
    case.record("a", "checks", &json!({ "ordinal": 1, "templates": templates }).to_string());
    case.reconcile_until_idle();
    assert_eq!(
        [case.says("a", "Healthy").1, case.says("a", "RollbackRequired").1],
        ["AnalysisRun web-one is gone", "why not"]
    );
}
