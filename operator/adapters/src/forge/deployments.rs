//! The Rollback driver `github`. It creates a GitHub deployment, which starts the user's pipeline,
//! and then follows that deployment's statuses.

use belay_connect::error_chain;
use belay_engine::{
    annotations::RepoSlug,
    driver::{Answer, Request, State, github::Deployment},
};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::{Client, Forge};

/// Why a request about a deployment failed.
enum DeployFailure {
    /// The repository was renamed.
    Moved,
    /// Any other failure, with the answer to report.
    Other(Box<Answer>),
}

impl From<Answer> for DeployFailure {
    fn from(answer: Answer) -> Self {
        Self::Other(Box::new(answer))
    }
}

impl Forge {
    /// Takes the next step of a request and reports its state. If the repository was renamed,
    /// `may_deploy` must allow its new name.
    pub async fn deploy(
        &self,
        deployment: &Deployment,
        request: &Request,
        may_deploy: impl Fn(&str) -> bool,
    ) -> Answer {
        if let Some(answer) = self.deploy_to(deployment, request, None).await {
            return answer;
        }

        let old = &deployment.repo;
        let name_unknown = || retry(&format!("{old} was renamed, and its new name cannot be read"));
        let Some(repo) = self.new_name(old).await else { return name_unknown() };
        let refusal = if request.withdraw || may_deploy(&repo) {
            None
        } else {
            let why = format!("{old} is now {repo}; add that name to the chart's allowDeployments");
            Some(Answer::new(State::Refused, why))
        };

        let renamed = Deployment { repo, ..deployment.clone() };
        self.deploy_to(&renamed, request, refusal).await.unwrap_or_else(name_unknown)
    }

    /// Returns `None` if the repository was renamed. If `refusal` is set, it is returned instead of
    /// creating a deployment.
    async fn deploy_to(
        &self,
        deployment: &Deployment,
        request: &Request,
        refusal: Option<Answer>,
    ) -> Option<Answer> {
        let repo = &deployment.repo;
        let Ok(client) = self.client_of(owner(repo)).await else {
            return Some(retry(&format!(
                "no installation of the operator's GitHub App is known for {repo}"
            )));
        };
        match client.deploy(deployment, request, refusal).await {
            Ok(answer) => Some(answer),
            Err(DeployFailure::Other(answer)) => Some(*answer),
            Err(DeployFailure::Moved) => None,
        }
    }

    /// Returns the current name of a repository that was renamed.
    async fn new_name(&self, repo: &str) -> Option<String> {
        let client = self.client_of(owner(repo)).await.ok()?;
        let Ok(super::Answer::Moved(Some(id))) =
            client.get::<Value>(&format!("/repos/{repo}")).await
        else {
            return None;
        };
        let repository: Value = client.call(&format!("/repositories/{id}"), None).await.ok()?;
        Some(repository["full_name"].as_str()?.parse::<RepoSlug>().ok()?.to_string())
    }
}

impl Client {
    async fn deploy(
        &self,
        deployment: &Deployment,
        request: &Request,
        refusal: Option<Answer>,
    ) -> Result<Answer, DeployFailure> {
        let path = format!("/repos/{}/deployments", deployment.repo);
        let id = match request.id.as_ref().and_then(|id| id.parse().ok()) {
            Some(id) => id,
            None => self.find_or_create(&path, deployment, request, refusal).await?,
        };

        match self.list(&format!("{path}/{id}/statuses?per_page=100"), request).await {
            Ok(statuses) => Ok(deployment.answer(id, &statuses)),
            // Keep the id, because the list may not show the new deployment yet.
            Err(DeployFailure::Other(answer)) => Ok(Answer { id: Some(id.to_string()), ..*answer }),
            Err(DeployFailure::Moved) => Err(DeployFailure::Moved),
        }
    }

    /// Returns the id of the deployment, and creates it if it does not exist. If it must not be
    /// created, the error holds the answer to report instead.
    async fn find_or_create(
        &self,
        path: &str,
        deployment: &Deployment,
        request: &Request,
        refusal: Option<Answer>,
    ) -> Result<u64, DeployFailure> {
        // List first, because the response to an earlier POST may have been lost.
        let reference = deployment.body["ref"].as_str().unwrap_or_default();
        let reference = utf8_percent_encode(reference, NON_ALPHANUMERIC).to_string();
        let listed = self.list(&format!("{path}?ref={reference}&per_page=100"), request).await?;

        let own = match listed.into_iter().find(|item| deployment.is(item)) {
            Some(own) => own,
            None => match refusal.or_else(|| deployment.instead_of_creating(request)) {
                Some(answer) => return Err(answer.into()),
                None => self.call(path, Some(&deployment.body)).await?,
            },
        };
        own["id"].as_u64().ok_or_else(|| unreadable(path))
    }

    async fn list(&self, path: &str, request: &Request) -> Result<Vec<Value>, DeployFailure> {
        self.call(path, None).await.map_err(|failure| match failure {
            DeployFailure::Other(answer) => request.read_failed(*answer).into(),
            DeployFailure::Moved => DeployFailure::Moved,
        })
    }

    async fn call<T: DeserializeOwned>(
        &self,
        path: &str,
        body: Option<&Value>,
    ) -> Result<T, DeployFailure> {
        let method = if body.is_some() { "POST" } else { "GET" };
        match self.send(path, body).await {
            Ok((200..300, value)) => T::deserialize(value).map_err(|_| unreadable(path)),
            Ok((300..400, _)) => Err(DeployFailure::Moved),
            Ok((status, value)) => {
                let attempt = format!("{method} {path} on GitHub");
                Err(Answer::of_status(&attempt, status, &value).into())
            }
            Err(error) => Err(retry(&error_chain(&error)).into()),
        }
    }
}

fn owner(repo: &str) -> &str {
    repo.split('/').next().unwrap_or_default()
}

fn retry(why: &str) -> Answer {
    Answer::new(State::Pending, format!("{why}; Belay tries again"))
}

fn unreadable(path: &str) -> DeployFailure {
    retry(&format!("GitHub's answer to {path} cannot be read")).into()
}
