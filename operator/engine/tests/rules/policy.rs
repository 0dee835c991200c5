//! AutomatedRollbackPolicies.

use belay_api::{
    annotations::AnnotationKey,
    conditions::find,
    policy::TemplateSpec,
    rollback::{Driver, InitiatorType},
};
use belay_engine::driver::DeployState;
use rstest::rstest;
use serde_json::{Value, from_value, json};

use crate::case::{Case, DAY, Fate, HOUR, at, image, name_of};

const ARMED: &str = "True/SetByUser";
const LATCHED: &str = "False/DisabledByController";

impl Case {
    fn with_policy(mut self, kind: &str, status: &str) -> Self {
        let driver = if self.outside.drivers.is_some() { "github" } else { "native" };
        let policies = &mut self.observed.automation.policies;
        let policy = json!({
            "metadata": { "name": format!("p{}", policies.len()), "creationTimestamp": at(self.now) },
            "spec": {
                "targetName": "web", "enabled": true,
                "trigger": { "conditionType": kind, "conditionStatus": status },
                "rollbackTemplate": {
                    "metadata": { "labels": { "team": "shop" } },
                    "spec": { "driver": driver, "timeout": "20m", "deploymentOptions": { "environment": "eu" } },
                },
            },
        });
        policies.push(from_value(policy).unwrap());
        self
    }

    /// A condition of each policy, an hour later.
    fn policies(&mut self, kind: &str) -> Vec<String> {
        self.work(HOUR);
        let all = self
            .observed
            .automation
            .policies
            .iter()
            .filter_map(|release| find(&release.status.as_ref()?.conditions, kind));
        all.map(|condition| format!("{}/{}", condition.status, condition.reason)).collect()
    }
}

fn followed() -> Case {
    Case::moved(DAY, Some(DAY)).with_policy("Smoke", "False")
}

fn pipeline(state: DeployState) -> Case {
    let mut case = Case::pipeline(&["a", "b"]).with_policy("Smoke", "False");
    case.outside.state = Some(state);
    case
}

#[rstest]
#[case::met(true, "Smoke", "False", LATCHED)]
#[case::opposite(true, "Smoke", "True", ARMED)]
#[case::unknown(true, "Smoke", "Unknown", ARMED)]
#[case::absent(true, "Other", "False", ARMED)]
#[case::disabled(false, "Smoke", "False", "False/SetByUser")]
fn a_policy_fires_once_and_only_on_its_trigger(
    #[case] enabled: bool,
    #[case] kind: &str,
    #[case] status: &str,
    #[case] state: &str,
) {
    let mut case = followed();
    case.observed.automation.policies[0].spec.enabled = enabled;
    case.judge("v1.1.0", kind, status);
    assert_eq!(case.policies("Automated"), [state]);
    let (count, version) = if state == LATCHED { (1, "1.0.0") } else { (0, "1.1.0") };
    assert_eq!((case.rollbacks().len(), case.live()), (count, image(version)));
    assert_eq!(case.work(DAY), []);
}

#[test]
fn the_rollback_of_a_policy_follows_its_template() {
    let mut case = pipeline(DeployState::Succeeded);
    case.judge("b", "Smoke", "False");
    case.reconcile_until_idle();
    let made = case.rollbacks()[0].clone();
    let policy = case.observed.automation.policies[0].status.clone().unwrap();
    let expected = json!({
        "toReleaseRef": { "target": "web" }, "reason": "b has Smoke=False", "timeout": "20m",
        "initiatedBy": { "principal": "policy p0", "type": "system" },
        "driver": "github", "deploymentOptions": { "environment": "eu" },
    });
    assert_eq!(
        (json!(made.spec), json!(made.metadata.labels)),
        (expected, json!({ "team": "shop" }))
    );
    assert!(made.status.unwrap().automatic);
    assert_eq!(
        (policy.latched_for, policy.last_automated_rollback_time),
        (Some(name_of("b")), made.metadata.creation_timestamp)
    );
}

#[rstest]
#[case::recovered("True", ARMED)]
#[case::unknown("Unknown", LATCHED)]
#[case::failed_too("False", LATCHED)]
fn only_a_later_release_that_recovers_arms_a_policy_again(
    #[case] status: &str,
    #[case] state: &str,
) {
    let mut case = followed();
    case.judge("v1.1.0", "Smoke", "False");
    case.work(HOUR);
    case.judge("v1.0.0", "Smoke", "True");
    assert_eq!(case.policies("Automated"), [LATCHED], "the way back is no recovery");
    case.publish("v1.2.0");
    case.work(HOUR);
    case.judge("v1.2.0", "Smoke", status);
    assert_eq!(case.policies("Automated"), [state]);
    assert_eq!(case.live(), image("1.2.0"));
}

#[test]
fn a_policy_stays_latched_without_an_active_release_until_it_is_switched_off_and_on() {
    let mut case = pipeline(DeployState::Succeeded);
    case.judge("b", "Smoke", "False");
    case.reconcile_until_idle();
    case.record("a", "active", "");
    assert_eq!(case.policies("Automated"), [LATCHED]);
    for enabled in [false, true] {
        case.observed.automation.policies[0].spec.enabled = enabled;
        case.reconcile_until_idle();
    }
    assert_eq!(case.policies("Automated"), [ARMED]);
}

#[rstest]
fn a_failed_rollout_is_rolled_back_once_whatever_on_failure_says(
    #[values("rollback", "stop")] on_failure: &str,
) {
    let mut case = Case::moved(60, None).with_policy("RollbackRequired", "True");
    case.annotate(AnnotationKey::OnFailure, on_failure);
    case.fate = Fate::Succeeds;
    assert_eq!(case.policies("Automated"), [LATCHED]);
    assert_eq!((case.rollbacks().len(), case.live()), (1, image("1.0.0")));
}

#[test]
fn a_policy_leaves_a_release_alone_that_a_person_has_tried_to_roll_back() {
    let mut case = pipeline(DeployState::Abandoned);
    case.request_rollback("by-hand", "", InitiatorType::User).driver = Driver::Github;
    case.judge("b", "Smoke", "False");
    assert_eq!(case.policies("Automated"), [ARMED]);
    assert_eq!(case.rollbacks().len(), 1);
}

#[test]
fn a_condition_from_before_the_first_activation_counts_and_one_from_an_earlier_activation_does_not()
{
    let mut case = pipeline(DeployState::Succeeded);
    case.record("c", "active", "false");
    case.judge("c", "Smoke", "False");
    assert_eq!(case.policies("Automated"), [ARMED]);
    case.deploy("c");
    assert_eq!(case.says("c", "Active").0, "False/RolledBack");
    case.deploy("d");
    case.judge("d", "Smoke", "True");
    assert_eq!(case.policies("Automated"), [ARMED]);
    case.deploy("c");
    assert_eq!(case.rollbacks().len(), 1);
}

#[test]
fn two_policies_both_say_why_neither_acts_until_one_is_deleted() {
    let mut case = followed().with_policy("Smoke", "False");
    case.judge("v1.1.0", "Smoke", "False");
    assert_eq!(case.policies("Automated"), ["False/DuplicatePolicy"; 2]);
    assert!(case.rollbacks().is_empty());
    case.observed.automation.policies.pop();
    assert_eq!(case.policies("Automated"), [LATCHED]);
}

#[test]
fn a_policy_without_a_rollback_destination_says_so_and_fires_once_it_has_one() {
    let mut case = pipeline(DeployState::Succeeded);
    case.judge("a", "Healthy", "False");
    case.judge("b", "Smoke", "False");
    assert_eq!(case.policies("RollbackBlocked"), ["True/NoReleaseToGoTo"]);
    assert_eq!(case.work(DAY), []);
    case.judge("a", "Healthy", "True");
    assert_eq!(case.policies("RollbackBlocked"), ["False/NotBlocked"]);
    assert_eq!(case.says("a", "Active").0, "True/Annotated");
}

#[test]
fn a_rollback_that_fails_is_reported_and_not_repeated() {
    let mut case = pipeline(DeployState::Abandoned);
    case.judge("b", "Smoke", "False");
    assert_eq!(case.policies("Automated"), [LATCHED]);
    assert!(
        json!(case.observed.automation.policies)
            .to_string()
            .contains("did not succeed: so it goes")
    );
    assert_eq!(case.rollbacks().len(), 1);
}

impl Case {
    fn template_spec(&mut self) -> &mut TemplateSpec {
        let template = self.observed.automation.policies[0].spec.rollback_template.as_mut();
        template.unwrap().spec.as_mut().unwrap()
    }

    fn policy_text(&self) -> String {
        json!(self.observed.automation.policies[0].status).to_string()
    }
}

#[rstest]
#[case::no_driver(|case: &mut Case| case.template_spec().driver = None, "set rollbackTemplate.spec.driver")]
#[case::driver_off(|case: &mut Case| case.outside.drivers.as_mut().unwrap().github_repos = None, "allowDeployments is not set")]
#[case::no_consent(|case: &mut Case| case.outside.drivers.as_mut().unwrap().github_repos = Some(vec![]), "lacks shop=acme/web")]
#[case::bad_option(|case: &mut Case| case.template_spec().driver = Some(Driver::Argocd), "environment is not one of")]
#[case::refused(|case: &mut Case| case.outside.first_state = Some(DeployState::Refused), "so it goes")]
fn a_policy_reports_at_once_what_would_reject_its_rollback_and_stays_armed(
    #[case] spoil: fn(&mut Case),
    #[case] words: &str,
) {
    let mut case = pipeline(DeployState::Succeeded);
    let drivers = case.outside.drivers.clone();
    spoil(&mut case);
    assert_eq!(case.policies("Automated"), ["False/CannotRollBack"]);
    assert!(case.policy_text().contains(words), "{}", case.policy_text());
    case.judge("b", "Smoke", "False");
    assert_eq!(case.policies("RollbackBlocked"), ["True/CannotRollBack"]);
    case.template_spec().driver = Some(Driver::Github);
    case.outside.drivers = drivers;
    case.outside.first_state = None;
    assert_eq!(case.policies("Automated"), [LATCHED]);
    assert_eq!(case.says("a", "Active").0, "True/Annotated");
}

#[test]
fn a_followed_workload_takes_no_driver() {
    let mut case = followed();
    case.template_spec().driver = Some(Driver::Argocd);
    assert_eq!(case.policies("Automated"), ["False/CannotRollBack"]);
}

#[test]
fn a_server_that_is_away_is_reported_and_the_policy_still_fires() {
    let mut case = pipeline(DeployState::Succeeded);
    case.outside.first_state = Some(DeployState::Pending);
    assert_eq!(case.policies("Automated"), [ARMED]);
    assert!(case.policy_text().contains("so it goes"));
    case.judge("b", "Smoke", "False");
    assert_eq!(case.policies("Automated"), [LATCHED]);
}

#[rstest]
#[case::analysis_is_off(None, "analysis is off")]
#[case::another_purpose(Some(("health", json!({}))), "no analysis template applies to b")]
#[case::skipped(Some(("rollback", json!({ "templates": [{}] }))), "is skipped")]
fn a_policy_says_that_nothing_writes_its_condition_until_a_template_does(
    #[case] template: Option<(&str, Value)>,
    #[case] words: &str,
) {
    let mut case = Case::pipeline(&["a", "b"]).with_policy("RollbackRequired", "True");
    if let Some((name, spec)) = template {
        case.template(name, &spec);
    }
    assert_eq!(case.policies("Automated"), ["False/NothingToWatch"]);
    assert!(case.policy_text().contains(words), "{}", case.policy_text());
    case.template("rollback", &json!({}));
    assert_eq!(case.policies("Automated"), [ARMED]);
}

#[test]
fn a_policy_with_nothing_to_watch_still_fires_if_a_test_writes_the_condition() {
    let mut case = Case::pipeline(&["a", "b"]).with_policy("RollbackRequired", "True");
    assert_eq!(case.policies("Automated"), ["False/NothingToWatch"]);
    case.judge("b", "RollbackRequired", "True");
    assert_eq!(case.policies("Automated"), [LATCHED]);
}
