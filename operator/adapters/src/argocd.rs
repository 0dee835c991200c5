//! The Rollback driver `argocd`, over Argo CD's REST API.

use std::{path::PathBuf, time::Duration};

use belay_connect::error_chain;
use belay_engine::driver::{
    DriverAnswer, DriverRequest,
    argocd::{ApplicationSync, SyncAction},
};
use http::{Method, header::CONTENT_TYPE};
use serde_json::Value;

use crate::{
    body, credential_file,
    driver::{JsonResponse, retry_later},
};

const TIMEOUT: Duration = Duration::from_mins(1);
/// The size limit of a response. It is twice etcd's limit for one object.
const MAX_BYTES: usize = 3 << 20;

/// Why a request to Argo CD got no response.
#[derive(Debug, thiserror::Error)]
enum SendError {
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
    /// The file with the token. It is read before each request, so the token can be rotated.
    pub token_file: PathBuf,
    /// The HTTP client. It must not follow redirects or retry requests.
    pub http: reqwest::Client,
}

impl ArgoCd {
    /// Takes the next step of a request and reports its state.
    pub async fn deploy(
        &self,
        application_sync: &ApplicationSync,
        request: &DriverRequest,
    ) -> DriverAnswer {
        let mut answer = match self.take_step(application_sync, request).await {
            Ok(answer) | Err(answer) => answer,
        };

        // An answer has an id once there is a sync, which the Application's page then shows.
        answer.url = if answer.id.is_some() { Some(self.web_url(application_sync)) } else { None };
        answer
    }

    /// Returns the address of the Application in Argo CD's web interface.
    fn web_url(&self, application_sync: &ApplicationSync) -> String {
        let page = format!("{}/{}", application_sync.namespace, application_sync.application);
        // An empty namespace stands for Argo CD's own. The address then leaves it out.
        format!("{}/applications/{}", self.url, page.trim_start_matches('/'))
    }

    /// Reads the Application, and makes at most one write. An error is the answer to report for a
    /// request that failed.
    async fn take_step(
        &self,
        application_sync: &ApplicationSync,
        request: &DriverRequest,
    ) -> Result<DriverAnswer, DriverAnswer> {
        let path = format!("/api/v1/applications/{}", application_sync.application);
        let query = format!("?appNamespace={}", application_sync.namespace);
        let application = self
            .request_application(Method::GET, &format!("{path}{query}"), None)
            .await
            .map_err(|answer| request.answer_for_failed_read(answer))?;

        match application_sync.next_action(&application, request) {
            SyncAction::Report(answer) => Ok(answer),
            SyncAction::Patch(patch, answer_if_patched) => {
                // Belay checks the sync windows only before it sets the revisions. If one is closed
                // when the sync starts, that shows as an error of the sync. A withdrawal deploys
                // nothing, so it need not wait for a window.
                if !request.withdraw
                    && let Some(windows) = self.read_sync_windows(&path, &query).await
                    && let Some(wait) = application_sync.wait_for_window(&windows)
                {
                    return Ok(wait);
                }

                self.request_application(Method::PATCH, &path, Some(&patch)).await?;
                Ok(answer_if_patched)
            }
            SyncAction::Sync(sync, answer_if_started) => {
                self.request_application(Method::POST, &format!("{path}/sync"), Some(&sync))
                    .await?;
                Ok(answer_if_started)
            }
        }
    }

    /// Returns the Application's sync windows, or `None` if they cannot be read. A closed window
    /// then shows as an error of the sync.
    async fn read_sync_windows(&self, path: &str, query: &str) -> Option<Value> {
        match self.send(Method::GET, &format!("{path}/syncwindows{query}"), None).await {
            Ok(JsonResponse { status: 200, body }) => Some(body),
            _ => None,
        }
    }

    /// Sends a request that returns the Application. A read that gets 403 or 404 returns `null`,
    /// because Argo CD responds to a missing Application with either.
    async fn request_application(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<Value, DriverAnswer> {
        let operation = format!("{method} {path} on Argo CD");
        let is_write = body.is_some();
        let response = self
            .send(method, path, body)
            .await
            .map_err(|error| retry_later(&format!("{operation}: {error}")))?;

        match response.status {
            200 if response.body["spec"].is_object() => Ok(response.body),
            200 => Err(retry_later(&format!("{operation}: the answer is not an Application"))),
            status if is_write => {
                Err(ApplicationSync::answer_for_failed_write(&operation, status, &response.body))
            }
            403 | 404 => Ok(Value::Null),
            status => Err(DriverAnswer::from_status(&operation, status, &response.body)),
        }
    }

    /// Sends one request. If the response's body cannot be read, it counts as `null`.
    async fn send(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<JsonResponse, SendError> {
        let token = credential_file::read(&self.token_file).await.map_err(SendError::Token)?;
        let mut request = self.http.request(method, format!("{}{path}", self.url)).timeout(TIMEOUT);
        if let Some(body) = body {
            request = request.header(CONTENT_TYPE, "application/json").body(body.to_string());
        }

        let response = request.bearer_auth(token).send().await;
        let response = response.map_err(|error| SendError::Transport(error.without_url()))?;
        let status = response.status().as_u16();
        let body = http::Response::from(response).into_body();
        let bytes = body::read(body, MAX_BYTES).await.unwrap_or_default();
        Ok(JsonResponse::parse(status, &bytes))
    }
}
