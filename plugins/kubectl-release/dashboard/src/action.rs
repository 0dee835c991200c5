//! Runs a verb for a button of the page.
//!
//! A button stands for a command line, which is parsed and run like a typed one. The verb runs once
//! to show its plan. It runs again when the person confirms, and then writes only if its plan is
//! still the same: see [`Review`]. A result has a page of its own, without buttons, because the
//! target's page shows the old state until the operator has acted.

use std::fmt::Write as _;

use askama::Template;
use belay_api::shell::quote;
use belay_plugin_core::{
    Cluster, Console, Error, ErrorClass, Exit, Session,
    cli::global::GlobalArgs,
    facts::snapshot::NamespacedName,
    out::Terminal,
    print::{
        Icon, clean,
        plan::{Plan, Row},
    },
    session::Review,
    verbs::{
        approve::ApproveArgs, change::is_answer_lost, deploy::args::DeployArgs, hold::HoldArgs,
        reject::RejectArgs, resume::ResumeArgs, rollback::args::RollbackArgs, start,
    },
};
use clap::{Parser, Subcommand};
use jiff::Timestamp;
use serde::Deserialize;

use crate::{
    html::{Frame, tone},
    links::encode,
    state::Dashboard,
    words::sentence,
};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum ActionVerb {
    Approve,
    /// Approves a version, and does not wait for its window.
    ApproveNow,
    Reject,
    Hold,
    Resume,
    /// Allows a blocked version again, and leaves a hold alone.
    Allow,
    Rollback,
    /// Without a version, the page asks for one.
    Deploy,
}

impl ActionVerb {
    fn name_in_query(self) -> &'static str {
        match self {
            Self::ApproveNow => "approve-now",
            Self::Allow => "allow",
            _ => self.command(),
        }
    }

    fn command(self) -> &'static str {
        match self {
            Self::Approve | Self::ApproveNow => "approve",
            Self::Reject => "reject",
            Self::Hold => "hold",
            Self::Resume | Self::Allow => "resume",
            Self::Rollback => "rollback",
            Self::Deploy => "deploy",
        }
    }

    fn label(self) -> &'static str {
        match self {
            Self::Approve => "Approve",
            Self::ApproveNow => "Start now",
            Self::Reject => "Reject",
            Self::Hold => "Hold",
            Self::Resume => "Resume",
            Self::Allow => "Allow",
            Self::Rollback => "Roll back",
            Self::Deploy => "Deploy",
        }
    }

    /// Says what has happened once the verb has succeeded.
    fn result(self) -> &'static str {
        match self {
            Self::Approve | Self::ApproveNow => "The version is approved",
            Self::Reject => "The version is rejected",
            Self::Hold => "Updates are on hold",
            Self::Resume => "The target is resumed",
            Self::Allow => "The version is allowed",
            Self::Rollback => "The rollback is requested",
            Self::Deploy => "The version is accepted",
        }
    }

    fn takes_reason(self) -> bool {
        matches!(self, Self::Hold | Self::Rollback | Self::Deploy)
    }
}

/// What a button does. The query of its link holds these fields.
#[derive(Debug, Clone, Deserialize)]
pub(super) struct Action {
    pub(super) verb: ActionVerb,
    pub(super) target: NamespacedName,
    pub(super) version: Option<String>,
    /// Whether the form of a rollback lets the person hold updates too.
    #[serde(default = "yes")]
    pub(super) offers_hold: bool,
    /// `--force` of `deploy`.
    #[serde(default)]
    pub(super) force: bool,
    /// What the person had typed before an error.
    #[serde(default)]
    pub(super) reason: String,
}

fn yes() -> bool {
    true
}

/// A link to the plan of an action.
#[derive(Template)]
#[template(
    ext = "html",
    source = "<a class=\"button{% if is_primary %} primary{% endif %}\" href=\"{{ href }}\">\
              {{ label }}</a>"
)]
pub(super) struct Button {
    label: &'static str,
    href: String,
    is_primary: bool,
}

impl askama::filters::HtmlSafe for Button {}

/// What the form below a plan sends.
#[derive(Default, Deserialize)]
pub(super) struct Confirmation {
    /// Tells this form from every other, so that it is carried out only once.
    pub(super) form: u64,
    /// The plan that the page showed, as JSON.
    plan: String,
    #[serde(default)]
    reason: String,
    #[serde(default)]
    hold: bool,
}

#[derive(Template)]
#[template(path = "action.html")]
pub(super) struct ActionPage {
    frame: Frame,
    action: Action,
    command: String,
    /// What the person has entered.
    form: Confirmation,
    /// Set while the verb waits for a confirmation.
    plan: Option<Plan>,
    /// Whether the person has sent a form.
    was_confirmed: bool,
    outcome: Outcome,
    /// What the verb printed besides its plan.
    output: Vec<String>,
    error: Option<Error>,
}

/// What has become of a verb that does not wait for a confirmation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Outcome {
    /// The verb has done what this verb says.
    Done(ActionVerb),
    /// The Rollback exists, but the hold that should go with it was refused.
    RolledBackWithoutHold,
    NothingToDo,
    Failed,
    /// The cluster did not answer, and the verb had not got as far as its plan.
    Unreachable,
    /// The answer to a write was lost.
    Unknown,
}

impl Outcome {
    fn heading(self) -> &'static str {
        match self {
            Self::Done(verb) => verb.result(),
            Self::RolledBackWithoutHold => "The rollback is requested, but updates are not on hold",
            Self::Unreachable => "The cluster did not answer",
            Self::NothingToDo => "There is nothing to do",
            Self::Failed => "That did not work",
            Self::Unknown => "The outcome is unknown",
        }
    }

    fn tone(self) -> &'static str {
        tone(match self {
            Self::Done(_) => Icon::Good,
            Self::NothingToDo => Icon::Idle,
            Self::Failed | Self::Unreachable => Icon::Bad,
            Self::RolledBackWithoutHold | Self::Unknown => Icon::Warn,
        })
    }

    /// Whether the page may offer to try again. After a write, that would be a further step.
    fn has_changed_nothing(self) -> bool {
        matches!(self, Self::NothingToDo | Self::Failed | Self::Unreachable)
    }
}

fn row_text(row: &Row) -> String {
    sentence(&clean::line(&row.text))
}

/// Returns the form's copy of a plan. It has only printable ASCII, because the page spells out
/// other characters, and a copy that differs would never be the plan that the verb finds.
fn to_json(plan: &Plan) -> String {
    let mut json = String::new();
    for unit in serde_json::json!(plan).to_string().encode_utf16() {
        match u8::try_from(unit) {
            Ok(byte @ b' '..=b'~') => json.push(char::from(byte)),
            // Writing to a string cannot fail.
            _ => _ = write!(json, "\\u{unit:04x}"),
        }
    }
    json
}

impl Action {
    pub(super) fn button(&self) -> Button {
        let label = match (self.verb, &self.version) {
            (ActionVerb::Rollback, Some(_)) => "Roll back to this",
            (ActionVerb::Deploy, None) => "Deploy a version",
            (verb, _) => verb.label(),
        };
        Button { label, href: self.href(), is_primary: self.verb == ActionVerb::Approve }
    }

    fn lacks_version(&self) -> bool {
        self.verb == ActionVerb::Deploy && self.version.is_none()
    }

    fn href(&self) -> String {
        let mut href = format!("action?verb={}&target={}", self.verb.name_in_query(), self.target);
        if self.verb == ActionVerb::Rollback && !self.offers_hold {
            href.push_str("&offers_hold=false");
        }
        if self.force {
            href.push_str("&force=true");
        }
        match &self.version {
            Some(version) => format!("{href}&version={}", encode(version)),
            None => href,
        }
    }

    /// Returns the words after `kubectl release`.
    fn arguments(&self, form: &Confirmation) -> Vec<String> {
        let Confirmation { reason, hold, .. } = form;
        let NamespacedName { namespace, name } = &self.target;
        let mut words = [self.verb.command(), name, "-n", namespace].map(str::to_owned).to_vec();
        if self.verb == ActionVerb::ApproveNow {
            words.push("--now".to_owned());
        }
        if self.verb == ActionVerb::Allow {
            words.push("--keep-hold".to_owned());
        }
        if self.verb == ActionVerb::Rollback && *hold {
            words.push("--hold".to_owned());
        }
        if self.verb == ActionVerb::Deploy && self.force {
            words.push("--force".to_owned());
        }
        if self.verb.takes_reason() && !reason.trim().is_empty() {
            words.push(format!("--reason={reason}"));
        }

        // A version must never be read as an option.
        match (self.verb, &self.version) {
            (_, None) => {}
            (ActionVerb::Rollback, Some(version)) => words.push(format!("--to={version}")),
            (ActionVerb::Resume | ActionVerb::Allow, Some(version)) => {
                words.push(format!("--allow={version}"));
            }
            (_, Some(version)) if version.starts_with('-') => {
                words.extend(["--".to_owned(), version.clone()]);
            }
            (_, Some(version)) => words.push(version.clone()),
        }
        words
    }

    /// Runs the verb, and returns the page with its result. Without a confirmation, the verb only
    /// works out its plan.
    pub(super) async fn run(
        mut self,
        dashboard: &Dashboard,
        confirmation: Option<Confirmation>,
    ) -> ActionPage {
        // A version that was pasted often has a space at its end.
        self.version = self.version.map(|version| version.trim().to_owned());
        let agreed_plan =
            confirmation.as_ref().and_then(|form| serde_json::from_str(&form.plan).ok());
        let was_confirmed = confirmation.is_some();
        let form = confirmation.unwrap_or_else(|| Confirmation {
            reason: self.reason.clone(),
            ..Confirmation::default()
        });
        let arguments = self.arguments(&form);

        let environment = dashboard.environment.clone();
        let (mut out, captured) =
            Console::captured(Timestamp::now(), Terminal::default(), environment, "");
        let mut session =
            self.start_session(dashboard, &mut out, Review { agreed_plan, plan: None });
        let result = if self.lacks_version() {
            Ok(Exit::Done)
        } else {
            run_verb(&arguments, &mut session).await
        };
        let review = session.review.unwrap_or_default();

        // Once the plan is agreed, the verb has run, so the page must not offer the form again.
        let is_agreed = review.is_agreed();
        let plan = if is_agreed { None } else { review.plan };
        // A rollback that somebody else has made in the meantime has no plan, but still holds.
        let is_rollback_with_hold = self.verb == ActionVerb::Rollback && form.hold;
        // Apart from its plan, a verb prints to standard output only what it has written.
        let has_written = is_agreed && !captured.stdout.text().is_empty();
        let outcome = match &result {
            Ok(_) if is_agreed => Outcome::Done(self.verb),
            Ok(_) if is_rollback_with_hold => Outcome::Done(ActionVerb::Hold),
            Ok(_) => Outcome::NothingToDo,
            Err(error) if is_agreed && is_answer_lost(error) => Outcome::Unknown,
            Err(_) if is_rollback_with_hold && has_written => Outcome::RolledBackWithoutHold,
            Err(error) if error.class == ErrorClass::Unreachable => Outcome::Unreachable,
            Err(_) => Outcome::Failed,
        };
        let output = captured.stdout.text() + &captured.stderr.text();
        // The flags come first, because the arguments may end with `-- VERSION`.
        let flags = dashboard.cluster.flags.for_kubectl();
        let quoted: Vec<_> = arguments.iter().map(|word| quote(word)).collect();
        ActionPage {
            frame: Frame::new(dashboard, format!("{} {}", self.verb.label(), self.target)),
            command: format!("kubectl release{flags} {}", quoted.join(" ")),
            action: self,
            form: Confirmation { form: dashboard.answers.new_form(), ..form },
            was_confirmed,
            plan,
            outcome,
            output: output.lines().map(str::to_owned).collect(),
            error: result.err(),
        }
    }

    /// Starts a session in the target's namespace, as if it had been given with `-n`.
    fn start_session<'o>(
        &self,
        dashboard: &Dashboard,
        out: &'o mut Console,
        review: Review,
    ) -> Session<'o> {
        let namespace = self.target.namespace.clone();
        let mut global = dashboard.global.clone();
        global.cluster.namespace = Some(namespace.clone());
        let cluster = Cluster { namespace, ..dashboard.cluster.clone() };
        Session::for_review(global, out, cluster, review)
    }
}

impl ActionPage {
    /// Whether the person had confirmed another plan.
    fn has_changed(&self) -> bool {
        self.was_confirmed && self.plan.is_some()
    }

    /// Whether the same form must not run the verb again.
    pub(super) fn is_final(&self) -> bool {
        !self.outcome.has_changed_nothing()
    }

    /// Whether the page offers to send the same form again.
    fn offers_retry(&self) -> bool {
        self.was_confirmed && self.outcome == Outcome::Unreachable
    }

    /// Returns an error status if the verb has failed, or if a confirmed plan was not carried out.
    pub(super) fn status(&self) -> http::StatusCode {
        if self.error.is_some() || self.has_changed() {
            http::StatusCode::CONFLICT
        } else {
            http::StatusCode::OK
        }
    }
}

/// The part of the program's command line that a button can stand for.
#[derive(Parser)]
struct CommandLine {
    #[command(flatten)]
    global: GlobalArgs,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    Approve(ApproveArgs),
    Reject(RejectArgs),
    Deploy(DeployArgs),
    Hold(HoldArgs),
    Resume(ResumeArgs),
    Rollback(RollbackArgs),
}

fn parse_verb(arguments: &[String]) -> Result<Verb, Error> {
    let words = ["kubectl-release"].into_iter().chain(arguments.iter().map(String::as_str));
    match CommandLine::try_parse_from(words) {
        Ok(parsed) => Ok(parsed.verb),
        Err(error) => {
            let text = error.to_string();
            let first_line = text.lines().next().unwrap_or_default();
            Err(Error::usage(first_line.trim_start_matches("error: ")))
        }
    }
}

/// Parses and runs a command line.
async fn run_verb(arguments: &[String], session: &mut Session<'_>) -> Result<Exit, Error> {
    match parse_verb(arguments)? {
        Verb::Approve(args) => start::approve(&args, session).await,
        Verb::Reject(args) => start::reject(&args, session).await,
        Verb::Deploy(args) => start::deploy(&args, session).await,
        Verb::Hold(args) => start::hold(&args, session).await,
        Verb::Resume(args) => start::resume(&args, session).await,
        Verb::Rollback(args) => start::rollback(&args, session).await,
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[test]
    fn the_copy_of_a_plan_survives_the_cleaning_of_the_page() {
        let plan = Plan { heading: "ticket\u{200e} \u{7f}\n🚀 \\u".to_owned(), rows: Vec::new() };

        let sent_back = clean::line(&to_json(&plan)).into_owned();

        assert_eq!(serde_json::from_str::<Plan>(&sent_back).unwrap(), plan);
    }

    #[rstest]
    #[case(ActionVerb::Approve, Some("v2"), "ignored", "approve cart -n shop v2")]
    #[case(ActionVerb::ApproveNow, Some("v2"), "", "approve cart -n shop --now v2")]
    #[case(ActionVerb::Reject, Some("--yes"), "", "reject cart -n shop -- --yes")]
    #[case(ActionVerb::Hold, None, "--all", "hold cart -n shop --reason=--all")]
    #[case(ActionVerb::Hold, None, " ", "hold cart -n shop")]
    #[case(ActionVerb::Allow, Some("v2"), "", "resume cart -n shop --keep-hold --allow=v2")]
    #[case(ActionVerb::Rollback, Some("--force"), "", "rollback cart -n shop --to=--force")]
    fn a_button_stands_for_a_command_line_in_which_text_stays_text(
        #[case] verb: ActionVerb,
        #[case] version: Option<&str>,
        #[case] reason: &str,
        #[case] expected: &str,
    ) {
        let target = NamespacedName::try_from("shop/cart".to_owned()).unwrap();
        let action = Action {
            verb,
            target,
            version: version.map(str::to_owned),
            offers_hold: false,
            force: false,
            reason: String::new(),
        };
        let form = Confirmation { reason: reason.to_owned(), ..Confirmation::default() };

        let arguments = action.arguments(&form);

        assert_eq!(arguments.join(" "), expected);
        parse_verb(&arguments).unwrap();
    }
}
