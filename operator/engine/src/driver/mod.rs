//! Builds the requests for the `github` and `argocd` drivers, and interprets their servers'
//! responses.
//!
//! A driver only reads until it is given a `Journal`. Its first answer proposes one, which the
//! plan stores on the Rollback. Every change is therefore recorded before it is made.

mod answer;
pub mod argocd;
pub mod github;
mod options;
mod request;

use belay_api::rollback::Driver;
use jiff::Timestamp;

pub(crate) use self::options::{InvalidOptions, ResolvedRollback};
pub use self::{
    answer::{DeployState, DriverAnswer},
    request::{DriverDeployment, DriverRequest},
};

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
}
