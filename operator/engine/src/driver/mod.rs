//! What the drivers `github` and `argocd` are asked to deploy, and what their servers' answers mean.

pub mod argocd;
pub mod github;

use belay_api::{AnnotationPrefix, Release, Rollback, release::Revision, rollback::Driver};
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// Which drivers a target may use.
#[derive(Debug, Clone, Default)]
pub struct Drivers {
    /// The sources of its Releases that may be deployed; `None` if the driver is off.
    pub github: Option<Vec<String>>,
    /// Whether an Argo CD is configured.
    pub argocd: bool,
}

/// One attempt of a Rollback. A driver may be given the same request any number of times.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request {
    /// The Rollback's uid.
    pub rollback: String,
    /// The attempt, from 1.
    pub attempt: i32,
    /// What the driver called the deployment, once it is known to exist.
    pub id: Option<String>,
    /// What is deployed.
    pub deployment: Deployment,
}

/// What is deployed, in the terms of one driver.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Deployment {
    /// A deployment on GitHub.
    Github(github::Deployment),
    /// A sync of an Application.
    Argocd(argocd::Deployment),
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
    /// The server refuses it, and would again.
    Refused,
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
}

impl Answer {
    /// An answer that names no deployment.
    pub fn new(state: State, message: impl Into<String>) -> Self {
        Self { state, message: message.into(), id: None, url: None }
    }

    /// What an HTTP status other than success means for `attempt`; `body` is what came with it.
    pub fn of_status(attempt: &str, status: u16, body: &Value) -> Self {
        let detail = text(&body["message"]);
        let (state, advice) = match status {
            408 | 429 | 500.. => (State::Pending, "; Belay tries again"),
            401 => (State::Refused, "; renew the operator's token, then roll back again"),
            403 | 404 => (State::Refused, "; check the permissions of the operator's token"),
            _ => (State::Refused, ""),
        };
        Self::new(state, format!("{attempt}: {status} {detail:.500}{advice}"))
    }
}

/// A Rollback and where it goes.
pub(crate) struct Wish<'a> {
    pub(crate) rollback: &'a Rollback,
    pub(crate) to: &'a Release,
    pub(crate) namespace: &'a str,
    pub(crate) prefix: &'a AnnotationPrefix,
}

impl Wish<'_> {
    /// The request of the present attempt, or what is wrong with the options.
    pub(crate) fn request(&self) -> Result<Request, String> {
        let status = self.rollback.status.as_ref();
        let rollback = self.rollback.metadata.uid.clone().unwrap_or_default();
        let attempt = status.and_then(|status| status.attempt_count).unwrap_or(1);
        let deployment = match self.rollback.spec.driver {
            Driver::Argocd => {
                Deployment::Argocd(argocd::Deployment::of(self, format!("{rollback}/{attempt}"))?)
            }
            _ => Deployment::Github(github::Deployment::of(self, attempt)?),
        };
        let id = status.and_then(|status| status.deployment_id.clone());
        Ok(Request { rollback, attempt, id, deployment })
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
