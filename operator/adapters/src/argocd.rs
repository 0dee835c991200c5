//! The Rollback driver `argocd`, over Argo CD's REST API.

use std::{path::PathBuf, time::Duration};

use belay_connect::error_chain;
use belay_engine::driver::{
    Answer, State,
    argocd::{Action, Deployment},
};
use http::{Method, header::CONTENT_TYPE};
use serde_json::Value;

use crate::{body, credential_file};

const TIMEOUT: Duration = Duration::from_mins(1);
/// Twice what etcd stores of one object.
const MAX_BYTES: usize = 3 << 20;

/// An Argo CD server.
#[derive(Debug, Clone)]
pub struct ArgoCd {
    /// Its address, without a trailing slash.
    pub url: String,
    /// The file with a token, read before each request.
    pub token_file: PathBuf,
    /// A client that follows no redirect and repeats nothing.
    pub http: reqwest::Client,
}

impl ArgoCd {
    /// Starts the sync unless Argo CD has it, and says how it goes.
    pub async fn deploy(&self, deployment: &Deployment, was_started: bool) -> Answer {
        let answer = self.converge(deployment, was_started).await.unwrap_or_else(|answer| answer);
        let page = format!("{}/{}", deployment.namespace, deployment.application);
        let url = format!("{}/applications/{}", self.url, page.trim_start_matches('/'));
        Answer { url: answer.id.is_some().then_some(url), ..answer }
    }

    /// At most a read, a patch and a sync. Each is answered with the Application.
    async fn converge(&self, deployment: &Deployment, was_started: bool) -> Result<Answer, Answer> {
        let path = format!("/api/v1/applications/{}", deployment.application);
        let read = format!("{path}?appNamespace={}", deployment.namespace);
        let mut action = deployment.next(&self.call(Method::GET, &read, None).await?, was_started);
        if let Action::Patch(patch) = &action {
            action = deployment.next(&self.call(Method::PATCH, &path, Some(patch)).await?, false);
        }
        if let Action::Sync(sync) = &action {
            action = deployment
                .next(&self.call(Method::POST, &format!("{path}/sync"), Some(sync)).await?, true);
        }
        match action {
            Action::Report(answer) => Ok(answer),
            _ => Err(Answer::new(
                State::Refused,
                format!("Argo CD did not keep the revision of {}", deployment.application),
            )),
        }
    }

    async fn call(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<Value, Answer> {
        let attempt = format!("{method} {path} on Argo CD");
        let pending =
            |why: &str| Answer::new(State::Pending, format!("{attempt}: {why}; Belay tries again"));
        let token = credential_file::read(&self.token_file).await;
        let token =
            token.map_err(|error| pending(&format!("read --argocd-token-file: {error}")))?;
        let mut request = self.http.request(method, format!("{}{path}", self.url)).timeout(TIMEOUT);
        if let Some(body) = body {
            request = request.header(CONTENT_TYPE, "application/json").body(body.to_string());
        }
        let answer = request.bearer_auth(token).send().await;
        let answer = http::Response::from(
            answer.map_err(|error| pending(&error_chain(&error.without_url())))?,
        );
        let status = answer.status().as_u16();
        let bytes = body::read(answer.into_body(), MAX_BYTES).await.unwrap_or_default();
        let value: Value = serde_json::from_slice(&bytes).unwrap_or_default();
        match (status, value["message"].as_str()) {
            (200, _) if value["spec"].is_object() => Ok(value),
            (200, _) => Err(pending("the answer is no Application")),
            (403 | 404, _) if body.is_none() => Ok(Value::Null),
            // With automatic sync, the patch itself starts one.
            (400, Some(why)) if why.contains("another operation is already in progress") => {
                Err(pending(why))
            }
            _ => Err(Answer::of_status(&attempt, status, &value)),
        }
    }
}
