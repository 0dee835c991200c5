//! The Rollback driver `github`. It creates a GitHub deployment, which starts the user's pipeline,
//! and then follows that deployment's statuses.

use belay_connect::error_chain;
use belay_engine::{
    annotations::RepoSlug,
    driver::{DeployState, DriverAnswer, DriverRequest, github::GithubDeployment},
};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::{Forge, ForgeClient};
use crate::driver::retry_later;

/// Why a step of a deployment ended early.
enum Interruption {
    /// The repository was renamed.
    Renamed,
    /// There is nothing more to do than to report this answer.
    Report(Box<DriverAnswer>),
}

impl From<DriverAnswer> for Interruption {
    fn from(answer: DriverAnswer) -> Self {
        Self::Report(Box::new(answer))
    }
}

impl Forge {
    /// Takes the next step of a request and reports its state. If the repository was renamed,
    /// `may_deploy` must allow its new name.
    pub async fn deploy(
        &self,
        deployment: &GithubDeployment,
        request: &DriverRequest,
        may_deploy: impl Fn(&str) -> bool,
    ) -> DriverAnswer {
        let no_refusal = None;
        match self.take_step(deployment, request, no_refusal).await {
            Ok(answer) => return answer,
            Err(Interruption::Report(answer)) => return *answer,
            Err(Interruption::Renamed) => {}
        }

        let old_name = &deployment.repo;
        let Some(new_name) = self.read_new_name(old_name).await else {
            return new_name_unknown(old_name);
        };
        // A request to withdraw tells the driver to start nothing new. It creates no deployment, so
        // it needs no permission for the new name.
        let refusal = if request.withdraw || may_deploy(&new_name) {
            None
        } else {
            let message = format!(
                "{old_name} is now {new_name}; add that name to Belay's value allowDeployments"
            );
            Some(DriverAnswer::new(DeployState::Refused, message))
        };

        let renamed = GithubDeployment { repo: new_name, ..deployment.clone() };
        match self.take_step(&renamed, request, refusal).await {
            Ok(answer) => answer,
            Err(Interruption::Report(answer)) => *answer,
            Err(Interruption::Renamed) => new_name_unknown(old_name),
        }
    }

    /// Finds or creates the deployment, and reads its statuses. If `refusal` is set, it is reported
    /// instead of creating a deployment.
    async fn take_step(
        &self,
        deployment: &GithubDeployment,
        request: &DriverRequest,
        refusal: Option<DriverAnswer>,
    ) -> Result<DriverAnswer, Interruption> {
        let repo = &deployment.repo;
        let Ok(client) = self.find_client(owner(repo)).await else {
            let message =
                format!("no installation of the operator's GitHub App is known for {repo}");
            return Ok(retry_later(&message));
        };

        let path = format!("/repos/{repo}/deployments");
        let id = match request.id.as_ref().and_then(|id| id.parse().ok()) {
            Some(id) => id,
            None => find_or_create(&client, &path, deployment, request, refusal).await?,
        };

        match read_list(&client, &format!("{path}/{id}/statuses?per_page=100"), request).await {
            Ok(statuses) => Ok(deployment.interpret_statuses(id, &statuses)),
            // Keep the id, because the list may not show the new deployment yet.
            Err(Interruption::Report(answer)) => {
                Ok(DriverAnswer { id: Some(id.to_string()), ..*answer })
            }
            Err(Interruption::Renamed) => Err(Interruption::Renamed),
        }
    }

    /// Returns the current name of a repository that was renamed, if it can be read.
    async fn read_new_name(&self, old_name: &str) -> Option<String> {
        let client = self.find_client(owner(old_name)).await.ok()?;
        let redirect = client.get::<Value>(&format!("/repos/{old_name}")).await.ok()?;
        let id = redirect.renamed_id()?;

        let repository: Value = send(&client, &format!("/repositories/{id}"), None).await.ok()?;
        let new_name: RepoSlug = repository["full_name"].as_str()?.parse().ok()?;
        Some(new_name.to_string())
    }
}

/// Returns the id of the deployment, and creates it if it does not exist. If it must not be
/// created, the error holds the answer to report instead.
async fn find_or_create(
    client: &ForgeClient,
    path: &str,
    deployment: &GithubDeployment,
    request: &DriverRequest,
    refusal: Option<DriverAnswer>,
) -> Result<u64, Interruption> {
    // List first, because the response to an earlier POST may have been lost.
    let git_ref = deployment.body["ref"].as_str().unwrap_or_default();
    let git_ref = utf8_percent_encode(git_ref, NON_ALPHANUMERIC).to_string();
    let listed = read_list(client, &format!("{path}?ref={git_ref}&per_page=100"), request).await?;
    if let Some(existing) = listed.iter().find(|candidate| deployment.is_same_deployment(candidate))
    {
        return existing["id"].as_u64().ok_or_else(|| unreadable(path));
    }

    if let Some(answer) = refusal.or_else(|| deployment.answer_instead_of_creating(request)) {
        return Err(answer.into());
    }
    let created: Value = send(client, path, Some(&deployment.body)).await?;
    created["id"].as_u64().ok_or_else(|| unreadable(path))
}

/// Reads a list of deployments or of their statuses.
async fn read_list(
    client: &ForgeClient,
    path: &str,
    request: &DriverRequest,
) -> Result<Vec<Value>, Interruption> {
    match send(client, path, None).await {
        Err(Interruption::Report(answer)) => Err(request.answer_for_failed_read(*answer).into()),
        result => result,
    }
}

/// Sends a GET, or a POST if there is a body, and parses the response.
async fn send<T: DeserializeOwned>(
    client: &ForgeClient,
    path: &str,
    body: Option<&Value>,
) -> Result<T, Interruption> {
    let response = client
        .send_uncached(path, body)
        .await
        .map_err(|error| retry_later(&error_chain(&error)))?;

    match response.status {
        200..300 => T::deserialize(response.body).map_err(|_| unreadable(path)),
        300..400 => Err(Interruption::Renamed),
        status => {
            let method = if body.is_some() { "POST" } else { "GET" };
            let operation = format!("{method} {path} on GitHub");
            Err(DriverAnswer::from_status(&operation, status, &response.body).into())
        }
    }
}

fn owner(repo: &str) -> &str {
    repo.split('/').next().unwrap_or_default()
}

fn new_name_unknown(old_name: &str) -> DriverAnswer {
    retry_later(&format!("{old_name} was renamed, and its new name cannot be read"))
}

fn unreadable(path: &str) -> Interruption {
    retry_later(&format!("GitHub's answer to {path} cannot be read")).into()
}
