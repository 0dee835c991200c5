//! The GitHub driver: creates a GitHub deployment. A workflow carries it out and reports statuses.
//!
//! A *driver* carries out the Rollback of a target that a pipeline deploys. It changes nothing
//! until the plan has stored a `Journal` on the Rollback, so that every change is recorded first.

use belay_api::limits::clip;
use serde_json::{Value, json};

pub use super::request::GithubDeployment;
use super::{DeployState, DriverAnswer, DriverRequest, InvalidOptions, ResolvedRollback};
use crate::{annotations::RepoSlug, stored::journal::Journal, support::json::text};

const NO_STATUS: &str = "no workflow has reported a status; GitHub runs only the workflows that \
                         the deployed commit has";
/// GitHub's limit on the length of a description.
const MAX_DESCRIPTION: usize = 140;

impl GithubDeployment {
    pub(super) fn for_rollback(
        resolved: &ResolvedRollback<'_>,
        attempt: i32,
    ) -> Result<Self, InvalidOptions> {
        let revision = resolved.find_revision("deployment_revision_name", Some("github"))?;
        let repo = revision.source.clone().unwrap_or_default();
        repo.parse::<RepoSlug>().map_err(InvalidOptions::Repo)?;

        let spec = &resolved.rollback.spec;
        let status = resolved.rollback.status.clone().unwrap_or_default();
        let mut payload = spec.deployment_options.clone();
        let fields_of_belay = [
            ("target", json!(spec.to_release_ref.target)),
            ("namespace", json!(resolved.namespace)),
            ("creator", json!(spec.initiated_by.principal)),
            ("reason", json!(spec.reason)),
            ("is_rollback", json!(true)),
            ("rollback_from", json!(status.from_release_ref)),
            ("rollback_to", json!(status.to_release_ref)),
            ("rollback_uid", json!(resolved.rollback.metadata.uid)),
            ("attempt", json!(attempt)),
        ];
        // Belay's fields are added last, so that an option of the same name cannot replace them.
        payload.extend(fields_of_belay.map(|(key, value)| (key.to_owned(), value)));

        let destination = resolved.to.metadata.name.as_deref().unwrap_or_default();
        let description = format!("Roll back to {destination}: {}", spec.reason);
        // An old commit is behind its branch and may have failed checks. Neither should stop a
        // rollback.
        let mut body = json!({
            "ref": revision.id,
            "auto_merge": false,
            "required_contexts": [],
            "payload": payload,
            "description": clip(&description, MAX_DESCRIPTION),
        });
        if let Some(environment) = resolved.option("environment")? {
            body["environment"] = environment.into();
        }
        Ok(Self { repo, body })
    }

    /// Whether an entry in GitHub's list of deployments is this one.
    pub fn is_same_deployment(&self, listed: &Value) -> bool {
        ["rollback_uid", "attempt"]
            .iter()
            .all(|key| listed["payload"][key] == self.body["payload"][key])
    }

    /// For a deployment that does not exist yet, returns the answer to give if it must not be
    /// created now.
    pub fn answer_instead_of_creating(&self, request: &DriverRequest) -> Option<DriverAnswer> {
        let repo = &self.repo;
        let reference = text(&self.body["ref"]);
        if request.withdraw {
            let message = format!("{repo} has no open deployment from Belay");
            return Some(DriverAnswer::new(DeployState::Abandoned, message));
        }
        if request.journal.is_some() {
            return None;
        }

        // The plan must store a journal before the deployment is created.
        let journal = Journal {
            rollback_uid: request.rollback_uid.clone(),
            left_behind: format!(
                "a workflow of {repo} may still deploy {reference}: cancel it, or record that \
                 Release when it is done"
            ),
            ..Journal::default()
        };
        let ready = DriverAnswer::new(DeployState::Pending, format!("{repo} can be rolled back"));
        Some(DriverAnswer { journal: Some(journal), ..ready })
    }

    /// Interprets a deployment's statuses, given newest first. A later deployment marks it
    /// `inactive`, which must not hide an earlier success.
    pub fn interpret_statuses(&self, id: u64, statuses: &[Value]) -> DriverAnswer {
        let final_status = statuses
            .iter()
            .find(|status| matches!(text(&status["state"]), "success" | "failure" | "error"));
        let status = final_status.or(statuses.first()).unwrap_or(&Value::Null);
        let reported = status["state"].as_str().unwrap_or(NO_STATUS);
        let state = match reported {
            "success" => DeployState::Succeeded,
            "failure" | "error" => DeployState::Failed,
            "inactive" => DeployState::Superseded,
            _ => DeployState::Pending,
        };

        let message = format!(
            "deployment {id} of {}: {reported} {}",
            self.repo,
            text(&status["description"])
        );
        let log_url = status["log_url"].as_str().filter(|url| url.starts_with("https://"));
        DriverAnswer {
            id: Some(id.to_string()),
            url: log_url.map(str::to_owned),
            finished: text(&status["created_at"]).parse().ok(),
            ..DriverAnswer::new(state, message.trim_end())
        }
    }
}
