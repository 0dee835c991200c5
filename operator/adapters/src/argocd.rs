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
        let answer = self.step(deployment, request).await.unwrap_or_else(|answer| answer);
        let page = format!("{}/{}", deployment.namespace, deployment.application);
        let url = format!("{}/applications/{}", self.url, page.trim_start_matches('/'));
        Answer { url: answer.id.is_some().then_some(url), ..answer }
    }

    /// Reads the Application, and makes at most one write.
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
                self.application(Method::PATCH, &path, Some(&patch)).await.map(|_| done)
            }
            Action::Sync(sync, done) => self
                .application(Method::POST, &format!("{path}/sync"), Some(&sync))
                .await
                .map(|_| done),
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
        match self.call(method, path, body).await.map_err(|why| pending(&attempt, &why))? {
            (200, value) if value["spec"].is_object() => Ok(value),
            (200, _) => Err(pending(&attempt, "the answer is no Application")),
            (status, value) if body.is_some() => {
                Err(Deployment::write_failed(&attempt, status, &value))
            }
            (403 | 404, _) => Ok(Value::Null),
            (status, value) => Err(Answer::of_status(&attempt, status, &value)),
        }
    }

    async fn call(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<(u16, Value), String> {
        let token = credential_file::read(&self.token_file).await;
        let token = token.map_err(|error| format!("read --argocd-token-file: {error}"))?;
        let mut request = self.http.request(method, format!("{}{path}", self.url)).timeout(TIMEOUT);
        if let Some(body) = body {
            request = request.header(CONTENT_TYPE, "application/json").body(body.to_string());
        }
        let answer = request.bearer_auth(token).send().await;
        let answer =
            http::Response::from(answer.map_err(|error| error_chain(&error.without_url()))?);
        let status = answer.status().as_u16();
        let bytes = body::read(answer.into_body(), MAX_BYTES).await.unwrap_or_default();
        Ok((status, serde_json::from_slice(&bytes).unwrap_or_default()))
    }
}

fn pending(attempt: &str, why: &str) -> Answer {
    Answer::new(State::Pending, format!("{attempt}: {why}; Belay tries again"))
}
