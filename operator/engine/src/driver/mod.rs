//! Builds the requests for the `github` and `argocd` drivers, and interprets their servers'
//! responses.
//!
//! A driver only reads until it is given a [`Journal`]. Its first answer proposes one, which the
//! plan stores on the Rollback. Every change is therefore recorded before it is made.

pub mod argocd;
pub mod github;

use std::str::FromStr;

use belay_api::{AnnotationPrefix, Release, Rollback, release::Revision, rollback::Driver};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{annotations::RepoSlug, stored::journal::Journal, support::json::text};

/// The longest quotation from a server's error message.
const MAX_DETAIL: usize = 500;

/// The drivers that a target may use.
#[derive(Debug, Clone, Default)]
pub struct Drivers {
    /// The repositories that may be deployed. `None` if the driver is disabled.
    pub github_repos: Option<Vec<String>>,
    /// Whether an Argo CD server is configured.
    pub has_argocd: bool,
    /// The last probe for the target's policy.
    pub probe: Option<AnsweredCall>,
}

/// A call of a driver that has returned.
#[derive(Debug, Clone)]
pub struct AnsweredCall {
    pub request: DriverRequest,
    pub answer: DriverAnswer,
    pub answered_at: Timestamp,
}

/// One attempt at a Rollback. Drivers are idempotent: they may get the same request many times.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DriverRequest {
    /// The Rollback's UID. Empty for a probe, which checks in advance that a policy's Rollback
    /// would work.
    #[serde(rename = "rollback")]
    pub rollback_uid: String,
    /// Counted from 1.
    pub attempt: i32,
    /// The driver's ID for the deployment, once that is known to exist.
    pub id: Option<String>,
    pub deployment: DriverDeployment,
    /// The stored journal. Without one, the driver changes nothing.
    pub journal: Option<Journal>,
    /// Tells the driver to start nothing new, and to undo changes that have not been deployed.
    pub withdraw: bool,
    /// Set if the previous answer would end the Rollback, and this call is to confirm it.
    pub is_second_opinion: bool,
}

impl DriverRequest {
    /// Whether this only checks that a policy could roll back.
    pub fn is_probe(&self) -> bool {
        self.rollback_uid.is_empty()
    }

    /// Classifies a failed read. Once the driver may have changed something, the failure says
    /// nothing about the outcome, so the read is retried.
    pub fn answer_for_failed_read(&self, answer: DriverAnswer) -> DriverAnswer {
        if self.journal.is_some() { answer.into_retry() } else { answer }
    }
}

/// What to deploy, in one driver's terms.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum DriverDeployment {
    Github(github::GithubDeployment),
    Argocd(argocd::ApplicationSync),
}

/// The state of a deployment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DeployState {
    /// It is in progress, or the server is temporarily unavailable.
    Pending,
    Succeeded,
    /// The deployment ran and failed. Another attempt may succeed.
    Failed,
    /// Somebody else deployed something different.
    Superseded,
    /// The server refused it. An outage can look the same, so only a second refusal counts.
    Refused,
    /// Nothing is in progress, and retrying would not help.
    Abandoned,
}

/// A driver's response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DriverAnswer {
    pub state: DeployState,
    pub message: String,
    /// The driver's ID for the deployment.
    pub id: Option<String>,
    /// A link for the user.
    pub url: Option<String>,
    /// When the deployment ended, by the server's clock.
    pub finished: Option<Timestamp>,
    /// A journal to store before the next call.
    pub journal: Option<Journal>,
}

impl DriverAnswer {
    pub fn new(state: DeployState, message: impl Into<String>) -> Self {
        Self { state, message: message.into(), id: None, url: None, finished: None, journal: None }
    }

    /// Classifies an HTTP error response. `operation` describes the request for the message.
    pub fn from_status(operation: &str, status: u16, body: &Value) -> Self {
        let detail = text(&body["message"]);
        let (state, advice) = match status {
            408 | 429 | 500.. => (DeployState::Pending, "; Belay tries again"),
            401 => (DeployState::Abandoned, "; renew the operator's token"),
            403 | 404 => (DeployState::Refused, "; check the permissions of the operator's token"),
            _ => (DeployState::Refused, ""),
        };
        Self::new(state, format!("{operation}: {status} {detail:.MAX_DETAIL$}{advice}"))
    }

    /// Turns an error into one that is retried.
    fn into_retry(self) -> Self {
        match self.state {
            DeployState::Pending => self,
            _ => Self::new(DeployState::Pending, format!("{}; Belay tries again", self.message)),
        }
    }
}

/// Why a Rollback's `deploymentOptions` and its Release do not make a valid request.
#[derive(Debug, thiserror::Error)]
pub(crate) enum InvalidOptions {
    #[error("{0} must be a string")]
    NotAString(&'static str),
    #[error("{0} is not a valid name")]
    NotAName(&'static str),
    #[error("{0} is not one of {known}", known = argocd::OPTIONS.join(", "))]
    UnknownArgocdOption(String),
    #[error("{0}")]
    Repo(<RepoSlug as FromStr>::Err),
    /// `of_type` is empty, or the words that name the type of revision that is needed.
    #[error("the Release has no revision{of_type}")]
    NoRevision { of_type: String },
    #[error("{option} must name one of the Release's revisions{of_type}")]
    UnclearRevision { option: &'static str, of_type: String },
}

/// A Rollback with the Releases that it moves between.
pub(crate) struct ResolvedRollback<'a> {
    pub(crate) rollback: &'a Rollback,
    pub(crate) from: Option<&'a Release>,
    pub(crate) to: &'a Release,
    pub(crate) namespace: &'a str,
    pub(crate) prefix: &'a AnnotationPrefix,
}

impl ResolvedRollback<'_> {
    /// Builds the first request of the current attempt. Fails if the deployment options are
    /// invalid.
    pub(crate) fn build_request(&self) -> Result<DriverRequest, InvalidOptions> {
        let status = self.rollback.status.as_ref();
        let rollback_uid = self.rollback.metadata.uid.clone().unwrap_or_default();
        let attempt = status.and_then(|status| status.attempt_count).unwrap_or(1);
        let deployment = match self.rollback.spec.driver {
            Driver::Argocd => {
                DriverDeployment::Argocd(argocd::ApplicationSync::for_rollback(self)?)
            }
            // The plan builds no request for the drivers `native` and `noop`.
            _ => DriverDeployment::Github(github::GithubDeployment::for_rollback(self, attempt)?),
        };

        Ok(DriverRequest {
            rollback_uid,
            attempt,
            id: status.and_then(|status| status.deployment_id.clone()),
            deployment,
            journal: None,
            withdraw: false,
            is_second_opinion: false,
        })
    }

    /// Reads one of the Rollback's `deploymentOptions`.
    fn option(&self, name: &'static str) -> Result<Option<&str>, InvalidOptions> {
        match self.rollback.spec.deployment_options.get(name) {
            None => Ok(None),
            Some(Value::String(text)) => Ok(Some(text)),
            Some(_) => Err(InvalidOptions::NotAString(name)),
        }
    }

    /// Finds the revision that `option` names, or else the only one. With `kind`, only revisions of
    /// that type count.
    fn find_revision(
        &self,
        option: &'static str,
        kind: Option<&str>,
    ) -> Result<&Revision, InvalidOptions> {
        let named = self.option(option)?;
        let mut fitting = self.to.config().revisions.iter().filter(|revision| {
            named.is_none_or(|name| revision.name == name)
                && (kind.is_none() || revision.type_.as_deref() == kind)
        });

        let of_type = kind.map(|kind| format!(" of type {kind}")).unwrap_or_default();
        let first = fitting.next();
        let has_several = first.is_some() && fitting.next().is_some();
        match first {
            Some(revision) if !has_several => Ok(revision),
            None if named.is_none() => Err(InvalidOptions::NoRevision { of_type }),
            _ => Err(InvalidOptions::UnclearRevision { option, of_type }),
        }
    }
}
