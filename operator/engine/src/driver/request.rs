//! What the plan asks of a driver.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{answer::DriverAnswer, argocd::ApplicationSync};
use crate::stored::journal::Journal;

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
    Github(GithubDeployment),
    Argocd(ApplicationSync),
}

/// A deployment to create on GitHub.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GithubDeployment {
    /// `OWNER/NAME`.
    pub repo: String,
    /// The request body.
    pub body: Value,
}
