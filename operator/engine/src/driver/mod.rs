//! What the drivers `github` and `argocd` are asked to deploy, and what their servers' answers mean.
//!
//! A driver only reads until it is handed a [`Journal`]. Its first answer proposes one, and the plan
//! stores it on the Rollback. So whatever a driver changes is on record before it happens.

pub mod argocd;
pub mod github;

use belay_api::{AnnotationPrefix, Release, Rollback, release::Revision, rollback::Driver};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// Which drivers a target may use.
#[derive(Debug, Clone, Default)]
pub struct Drivers {
    /// The sources of its Releases that may be deployed; `None` if the driver is off.
    pub github: Option<Vec<String>>,
    /// Whether an Argo CD is configured.
    pub argocd: bool,
    /// The last probe for the target's policy, its answer, and when that came.
    pub probe: Option<(Request, Answer, Timestamp)>,
}

/// One attempt of a Rollback. A driver may be given the same request any number of times.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request {
    /// The Rollback's uid; empty for a probe, which checks a policy's Rollback before it exists.
    pub rollback: String,
    /// The attempt, from 1.
    pub attempt: i32,
    /// What the driver called the deployment, once it is known to exist.
    pub id: Option<String>,
    /// What is deployed.
    pub deployment: Deployment,
    /// The stored journal. Without one the driver changes nothing.
    pub journal: Option<Journal>,
    /// Start nothing more, and undo what has not been deployed.
    pub withdraw: bool,
    /// The previous answer would end the Rollback, and this call checks it.
    pub is_second_opinion: bool,
}

impl Request {
    /// Whether it only checks that a policy could roll back.
    pub fn is_probe(&self) -> bool {
        self.rollback.is_empty()
    }

    /// What a refused read means. Once something may have changed, it says nothing about the outcome.
    pub fn read_failed(&self, answer: Answer) -> Answer {
        if self.journal.is_some() { answer.retried() } else { answer }
    }
}

/// What is deployed, in the terms of one driver.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Deployment {
    /// A deployment on GitHub.
    Github(github::Deployment),
    /// A sync of an Application.
    Argocd(argocd::Deployment),
}

/// What a Rollback must remember across a crash. Stored format: the annotation `journal`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Journal {
    /// The Rollback's uid, so that a copy of the object starts afresh.
    pub rollback: String,
    /// For people: what is left behind if the Rollback ends without an outcome.
    pub left_behind: String,
    /// The Application before the attempt.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub application: Option<argocd::Baseline>,
    /// Set when Belay has decided to withdraw.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gave_up: Option<GaveUp>,
}

/// Why Belay gave up, with the driver's last message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum GaveUp {
    /// The last attempt failed, or the server refuses it.
    Failed(String),
    /// `spec.timeout` passed.
    TimedOut(String),
}

/// How a deployment goes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    /// It has not ended, or the server cannot be asked just now.
    Pending,
    /// The Release is deployed.
    Succeeded,
    /// It was made and failed. Another attempt may succeed.
    Failed,
    /// Somebody deployed something else.
    Superseded,
    /// The server refuses it. Outages look the same at times, so only the second refusal counts.
    Refused,
    /// Nothing is under way, and asking again would not help.
    Abandoned,
}

/// What a driver says.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Answer {
    /// How it goes.
    pub state: State,
    /// The same for people.
    pub message: String,
    /// What the driver calls the deployment.
    pub id: Option<String>,
    /// Where it can be seen.
    pub url: Option<String>,
    /// When it ended, by the server's clock.
    pub finished: Option<Timestamp>,
    /// A journal to store before the next call.
    pub journal: Option<Journal>,
}

impl Answer {
    /// An answer that names no deployment.
    pub fn new(state: State, message: impl Into<String>) -> Self {
        Self { state, message: message.into(), id: None, url: None, finished: None, journal: None }
    }

    /// What an HTTP status other than success means for `attempt`; `body` is what came with it.
    pub fn of_status(attempt: &str, status: u16, body: &Value) -> Self {
        let detail = text(&body["message"]);
        let (state, advice) = match status {
            408 | 429 | 500.. => (State::Pending, "; Belay tries again"),
            401 => (State::Abandoned, "; renew the operator's token"),
            403 | 404 => (State::Refused, "; check the permissions of the operator's token"),
            _ => (State::Refused, ""),
        };
        Self::new(state, format!("{attempt}: {status} {detail:.500}{advice}"))
    }

    /// The same error as one that is waited out.
    fn retried(self) -> Self {
        match self.state {
            State::Pending => self,
            _ => Self::new(State::Pending, format!("{}; Belay tries again", self.message)),
        }
    }
}

/// A Rollback and where it goes.
pub(crate) struct Wish<'a> {
    pub(crate) rollback: &'a Rollback,
    pub(crate) from: Option<&'a Release>,
    pub(crate) to: &'a Release,
    pub(crate) namespace: &'a str,
    pub(crate) prefix: &'a AnnotationPrefix,
}

impl Wish<'_> {
    /// The first request of the present attempt, or what is wrong with the options.
    pub(crate) fn request(&self) -> Result<Request, String> {
        let status = self.rollback.status.as_ref();
        let rollback = self.rollback.metadata.uid.clone().unwrap_or_default();
        let attempt = status.and_then(|status| status.attempt_count).unwrap_or(1);
        let deployment = match self.rollback.spec.driver {
            Driver::Argocd => Deployment::Argocd(argocd::Deployment::of(self)?),
            _ => Deployment::Github(github::Deployment::of(self, attempt)?),
        };
        Ok(Request {
            rollback,
            attempt,
            id: status.and_then(|status| status.deployment_id.clone()),
            deployment,
            journal: None,
            withdraw: false,
            is_second_opinion: false,
        })
    }

    fn option(&self, name: &str) -> Result<Option<&str>, String> {
        let value = self.rollback.spec.deployment_options.get(name);
        value
            .map(|value| value.as_str().ok_or_else(|| format!("{name} must be a string")))
            .transpose()
    }

    /// The revision that `option` names, or the only one, among those of a type.
    fn revision(&self, option: &str, kind: Option<&str>) -> Result<&Revision, String> {
        let named = self.option(option)?;
        let mut fitting = self.to.config().revisions.iter().filter(|one| {
            named.is_none_or(|name| one.name == name)
                && (kind.is_none() || one.type_.as_deref() == kind)
        });
        let kind = kind.map(|kind| format!(" of type {kind}")).unwrap_or_default();
        match (fitting.next(), fitting.next(), named) {
            (Some(revision), None, _) => Ok(revision),
            (None, _, None) => Err(format!("the Release has no revision{kind}")),
            _ => Err(format!("{option} must name one of the Release's revisions{kind}")),
        }
    }
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map(Vec::as_slice).unwrap_or_default()
}
