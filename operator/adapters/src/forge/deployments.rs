//! The Rollback driver `github`.

use belay_connect::error_chain;
use belay_engine::driver::{Answer, State, github::Deployment};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::{Client, Forge};

impl Forge {
    /// Creates the deployment unless GitHub has it, and says how it goes. `id` is its id, if known.
    pub async fn deploy(&self, deployment: &Deployment, id: Option<&str>) -> Answer {
        let path = format!("/repos/{}/deployments", deployment.repo);
        let Ok(client) =
            self.client_of(deployment.repo.split('/').next().unwrap_or_default()).await
        else {
            return Answer::new(
                State::Pending,
                format!(
                    "no installation of the operator's GitHub App is known for {}; Belay tries again",
                    deployment.repo
                ),
            );
        };
        let answer = async {
            let id = match id.and_then(|id| id.parse().ok()) {
                Some(id) => id,
                None => client.find_or_create(&path, deployment).await?,
            };
            let statuses: Vec<_> =
                client.call(&format!("{path}/{id}/statuses?per_page=100"), None).await?;
            Ok(deployment.answer(id, &statuses))
        };
        answer.await.unwrap_or_else(|answer| answer)
    }
}

impl Client {
    /// The list comes first, because the answer to an earlier POST may have been lost.
    async fn find_or_create(&self, path: &str, deployment: &Deployment) -> Result<u64, Answer> {
        let reference = utf8_percent_encode(
            deployment.body["ref"].as_str().unwrap_or_default(),
            NON_ALPHANUMERIC,
        );
        let listed: Vec<_> =
            self.call(&format!("{path}?ref={reference}&per_page=100"), None).await?;
        let own = match listed.into_iter().find(|one| deployment.is(one)) {
            Some(own) => own,
            None => self.call(path, Some(&deployment.body)).await?,
        };
        own["id"].as_u64().ok_or_else(|| unreadable(path))
    }

    async fn call<T: DeserializeOwned>(
        &self,
        path: &str,
        body: Option<&Value>,
    ) -> Result<T, Answer> {
        let method = if body.is_some() { "POST" } else { "GET" };
        match self.send(path, body).await {
            Ok((200..300, value)) => T::deserialize(value).map_err(|_| unreadable(path)),
            Ok((status, value)) => {
                Err(Answer::of_status(&format!("{method} {path} on GitHub"), status, &value))
            }
            Err(error) => Err(Answer::new(State::Pending, error_chain(&error))),
        }
    }
}

fn unreadable(path: &str) -> Answer {
    Answer::new(
        State::Pending,
        format!("GitHub's answer to {path} cannot be read; Belay tries again"),
    )
}
