//! A fake API server with scripted responses, for tests of requests and of response handling.

#![expect(clippy::needless_pass_by_value, reason = "json! literals read better without a &")]

use std::{
    collections::VecDeque,
    convert::Infallible,
    sync::{Arc, Mutex},
};

use http::{Request, Response, StatusCode, header};
use http_body_util::{BodyExt as _, Full};
use kube::{Client, client::Body};
use serde_json::{Value, json};

/// A recorded request.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct RecordedRequest {
    /// Method and path: `PUT /apis/…`.
    pub(super) line: String,
    /// The query parameters, sorted.
    pub(super) query: Vec<String>,
    pub(super) content_type: String,
    pub(super) user_agent: String,
    pub(super) body: Value,
}

/// A scripted response. `Silence` never responds.
#[derive(Debug, Clone)]
pub(super) enum Scripted {
    Response(u16, Vec<(&'static str, String)>, String),
    Silence,
}

impl Scripted {
    pub(super) fn ok(body: &Value) -> Self {
        Self::with_status(200, body)
    }

    pub(super) fn with_status(status: u16, body: &Value) -> Self {
        Self::Response(status, Vec::new(), body.to_string())
    }

    /// An error response in the API server's format.
    pub(super) fn refusal(code: u16, reason: &str, message: &str, details: Value) -> Self {
        Self::with_status(code, &refusal(code, reason, message, details))
    }

    /// The API server's answer for an object that does not exist. `resource` is the plural.
    pub(super) fn not_found(resource: &str, name: &str) -> Self {
        Self::refusal(404, "NotFound", "not found", json!({ "kind": resource, "name": name }))
    }

    pub(super) fn with_header(self, name: &'static str, value: &str) -> Self {
        match self {
            Self::Response(status, mut headers, body) => {
                headers.push((name, value.to_owned()));
                Self::Response(status, headers, body)
            }
            Self::Silence => Self::Silence,
        }
    }
}

/// A `Status` object for a failed request.
pub(super) fn refusal(code: u16, reason: &str, message: &str, details: Value) -> Value {
    json!({
        "kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure",
        "code": code, "reason": reason, "message": message, "details": details,
    })
}

#[derive(Debug, Clone, Default)]
pub(super) struct Server {
    requests: Arc<Mutex<Vec<RecordedRequest>>>,
    answers: Arc<Mutex<VecDeque<Scripted>>>,
}

impl Server {
    /// Sends these responses in order. Later requests hang.
    pub(super) fn answering(answers: impl IntoIterator<Item = Scripted>) -> Self {
        let answers = Arc::new(Mutex::new(answers.into_iter().collect()));
        Self { answers, ..Self::default() }
    }

    pub(super) fn requests(&self) -> Vec<RecordedRequest> {
        self.requests.lock().unwrap().clone()
    }

    /// The method and path of each request so far.
    pub(super) fn lines(&self) -> Vec<String> {
        self.requests().into_iter().map(|request| request.line).collect()
    }

    pub(super) fn client(&self) -> Client {
        let server = self.clone();
        let serve = move |request| server.clone().serve(request);
        Client::new(tower::service_fn(serve), "default")
    }

    pub(super) async fn serve(
        self,
        request: Request<Body>,
    ) -> Result<Response<Full<bytes::Bytes>>, Infallible> {
        let (head, body) = request.into_parts();
        let body = body.collect().await.unwrap().to_bytes();

        let header_text = |name: header::HeaderName| {
            let value = head.headers.get(name).map(|value| value.to_str().unwrap());
            value.unwrap_or_default().to_owned()
        };
        let mut query: Vec<String> =
            head.uri.query().unwrap_or_default().split('&').map(str::to_owned).collect();
        query.retain(|part| !part.is_empty());
        query.sort();
        self.requests.lock().unwrap().push(RecordedRequest {
            line: format!("{} {}", head.method, head.uri.path()),
            query,
            content_type: header_text(header::CONTENT_TYPE),
            user_agent: header_text(header::USER_AGENT),
            body: serde_json::from_slice(&body).unwrap_or_default(),
        });

        let answer = self.answers.lock().unwrap().pop_front().unwrap_or(Scripted::Silence);
        match answer {
            Scripted::Silence => std::future::pending().await,
            Scripted::Response(status, headers, body) => {
                let mut answer = Response::new(Full::from(body));
                *answer.status_mut() = StatusCode::from_u16(status).unwrap();
                for (name, value) in headers {
                    answer.headers_mut().insert(name, value.parse().unwrap());
                }
                Ok(answer)
            }
        }
    }
}
