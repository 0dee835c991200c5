//! The Rollback driver `argocd`, over Argo CD's REST API.

use std::{path::PathBuf, time::Duration};

use belay_connect::error_chain;
use belay_engine::driver::{
    Answer, Request, State,
    argocd::{Action, Deployment},
};
use http::{Method, header::CONTENT_TYPE};
use serde_json::Value;

use crate::{body, credential_file};

const TIMEOUT: Duration = Duration::from_mins(1);
/// Twice etcd's size limit for one object.
const MAX_BYTES: usize = 3 << 20;

/// Why a request to Argo CD got no response.
#[derive(Debug, thiserror::Error)]
enum CallError {
    #[error("read --argocd-token-file: {0}")]
    Token(std::io::Error),
    #[error("{}", error_chain(.0))]
    Transport(reqwest::Error),
}

/// A client of one Argo CD server.
#[derive(Debug, Clone)]
pub struct ArgoCd {
    /// The base URL, without a trailing slash.
    pub url: String,
    /// Read before each request, so that the token can be rotated.
    pub token_file: PathBuf,
    /// Must not follow redirects or retry requests.
    pub http: reqwest::Client,
}

impl ArgoCd {
    /// Takes the next step of a request and reports its state.
    pub async fn deploy(&self, deployment: &Deployment, request: &Request) -> Answer {
        let (Ok(mut answer) | Err(mut answer)) = self.step(deployment, request).await;

        let page = format!("{}/{}", deployment.namespace, deployment.application);
        let url = format!("{}/applications/{}", self.url, page.trim_start_matches('/'));
        answer.url = if answer.id.is_some() { Some(url) } else { None };
        answer
    }

    /// Reads the Application, and makes at most one write. An error is the answer to report for a
    /// request that failed.
    async fn step(&self, deployment: &Deployment, request: &Request) -> Result<Answer, Answer> {
        let path = format!("/api/v1/applications/{}", deployment.application);
        let query = format!("?appNamespace={}", deployment.namespace);
        let application = self.application(Method::GET, &format!("{path}{query}"), None).await;
        let application = application.map_err(|answer| request.read_failed(answer))?;

        match deployment.next(&application, request) {
            Action::Report(answer) => Ok(answer),
            Action::Patch(patch, done) => {
                // If the sync windows cannot be read, a closed one shows as an error of the sync.
                if !request.withdraw
                    && let Ok((200, windows)) =
                        self.call(Method::GET, &format!("{path}/syncwindows{query}"), None).await
                    && let Some(wait) = deployment.wait_for_window(&windows)
                {
                    return Ok(wait);
                }
                self.application(Method::PATCH, &path, Some(&patch)).await?;
                Ok(done)
            }
            Action::Sync(sync, done) => {
                self.application(Method::POST, &format!("{path}/sync"), Some(&sync)).await?;
                Ok(done)
            }
        }
    }

    /// Sends a request that returns the Application. A read that gets 403 or 404 returns `null`.
    async fn application(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<Value, Answer> {
        let attempt = format!("{method} {path} on Argo CD");
        let response = self.call(method, path, body).await;
        match response.map_err(|error| pending(&attempt, &error.to_string()))? {
            (200, value) if value["spec"].is_object() => Ok(value),
            (200, _) => Err(pending(&attempt, "the answer is no Application")),
            (status, value) if body.is_some() => {
                Err(Deployment::write_failed(&attempt, status, &value))
            }
            (403 | 404, _) => Ok(Value::Null),
            (status, value) => Err(Answer::of_status(&attempt, status, &value)),
        }
    }

    /// Returns the status and the JSON body of the response. A body that cannot be read is `null`.
    async fn call(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<(u16, Value), CallError> {
        let token = credential_file::read(&self.token_file).await.map_err(CallError::Token)?;
        let mut request = self.http.request(method, format!("{}{path}", self.url)).timeout(TIMEOUT);
        if let Some(body) = body {
            request = request.header(CONTENT_TYPE, "application/json").body(body.to_string());
        }

        let response = request.bearer_auth(token).send().await;
        let response = response.map_err(|error| CallError::Transport(error.without_url()))?;
        let status = response.status().as_u16();
        let body = http::Response::from(response).into_body();
        let bytes = body::read(body, MAX_BYTES).await.unwrap_or_default();
        Ok((status, serde_json::from_slice(&bytes).unwrap_or_default()))
    }
}

fn pending(attempt: &str, why: &str) -> Answer {
    Answer::new(State::Pending, format!("{attempt}: {why}; Belay tries again"))
}
