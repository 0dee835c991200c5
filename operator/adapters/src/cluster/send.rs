//! Sends one request to the API server and parses the response.
//!
//! kube's own methods are not used, because their errors drop the response headers, including
//! `Retry-After`.

use std::{fmt, time::Duration};

use belay_api::limits;
use belay_clock::{Clock, after};
use belay_connect::not_found::{Missing, Requested};
use belay_engine::workload::WorkloadKind;
use http::{Request, Uri, response::Parts};
use http_body_util::BodyExt as _;
use jiff::Timestamp;
use k8s_openapi::NamespaceResourceScope;
use kube::{
    Client, Resource,
    api::{GetParams, ListParams},
    client::Body,
    core::{ObjectList, Status, request, response::StatusCause},
};
use serde::{Serialize, de::DeserializeOwned};

use super::error::{Cause, ErrorClass, RequestError};
use crate::retry_after;

/// The timeout of one read.
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// The delay after a 429 without `Retry-After`.
const DEFAULT_RETRY_AFTER: Duration = Duration::from_secs(1);
/// The length to which an error body that is not a `Status` is truncated.
const MAX_MESSAGE: usize = 500;

/// A namespaced kind.
pub(super) trait Namespaced:
    Resource<DynamicType = (), Scope = NamespaceResourceScope> + DeserializeOwned
{
}

impl<K> Namespaced for K where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope> + DeserializeOwned
{
}

/// A request from kube's request builder, which may have failed to build it.
type BuiltRequest = Result<Request<Vec<u8>>, request::Error>;

/// Describes an operation for an error: `write the status of Release shop/web-1234567`.
pub(super) fn describe_operation<K: Namespaced>(verb: &str, namespace: &str, name: &str) -> String {
    format!("{verb} {} {namespace}/{name}", K::kind(&()))
}

/// Returns a builder of requests about the objects of kind `K` in a namespace.
pub(super) fn request_builder<K: Namespaced>(namespace: &str) -> request::Request {
    request::Request::new(K::url_path(&(), Some(namespace)))
}

/// Like [`request_builder`], for a kind of workload that is known only at run time.
pub(super) fn workload_request_builder(kind: WorkloadKind, namespace: &str) -> request::Request {
    let version = kind.api_version();
    request::Request::new(format!("/apis/{version}/namespaces/{namespace}/{}", kind.plural()))
}

pub(super) fn json_body(operation: &str, object: &impl Serialize) -> Result<Vec<u8>, RequestError> {
    serde_json::to_vec(object).map_err(|error| RequestError::unsendable(operation, error))
}

/// Sends requests with a timeout.
#[derive(Clone)]
pub(super) struct ApiSender {
    client: Client,
    clock: Clock,
    timeout: Duration,
}

impl fmt::Debug for ApiSender {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ApiSender").field("timeout", &self.timeout).finish_non_exhaustive()
    }
}

impl ApiSender {
    pub(super) fn new(client: Client, clock: Clock, timeout: Duration) -> Self {
        Self { client, clock, timeout }
    }

    /// Sends a request. `operation` describes it in errors.
    pub(super) async fn send<T: DeserializeOwned>(
        &self,
        operation: &str,
        request: BuiltRequest,
    ) -> Result<T, RequestError> {
        self.send_within(self.timeout, operation, request).await
    }

    /// Like `send`, with another timeout.
    pub(super) async fn send_within<T: DeserializeOwned>(
        &self,
        timeout: Duration,
        operation: &str,
        request: BuiltRequest,
    ) -> Result<T, RequestError> {
        within(timeout, operation, self.send_and_parse(operation, request)).await
    }

    /// Sends a request whose response may be any bytes of any length, and returns the last `limit`
    /// of them.
    pub(super) async fn send_for_end(
        &self,
        operation: &str,
        request: BuiltRequest,
        limit: usize,
    ) -> Result<Vec<u8>, RequestError> {
        let mut body = self.open(operation, request).await?;
        let mut end = Vec::new();
        while let Some(frame) = body.frame().await {
            let frame = frame.map_err(|error| transport_error(operation, error))?;
            if let Some(data) = frame.data_ref() {
                end.extend_from_slice(data);
                end.drain(..end.len().saturating_sub(limit));
            }
        }
        Ok(end)
    }

    /// Like `send`, but returns `None` if the requested object does not exist.
    pub(super) async fn send_opt<T: DeserializeOwned>(
        &self,
        operation: &str,
        request: BuiltRequest,
    ) -> Result<Option<T>, RequestError> {
        match self.send(operation, request).await {
            Err(error) if error.is_not_found() => Ok(None),
            result => result.map(Some),
        }
    }

    /// Gets a namespaced object, or `None` if it does not exist.
    pub(super) async fn get_opt<K: Namespaced>(
        &self,
        namespace: &str,
        name: &str,
    ) -> Result<Option<K>, RequestError> {
        let request = request_builder::<K>(namespace).get(name, &GetParams::default());
        self.send_opt(&describe_operation::<K>("read", namespace, name), request).await
    }

    /// Lists namespaced objects. Without a resourceVersion in `params`, the answer is current.
    pub(super) async fn list<K: Namespaced + Clone>(
        &self,
        namespace: &str,
        params: &ListParams,
    ) -> Result<ObjectList<K>, RequestError> {
        let operation = format!("list {} in {namespace}", K::plural(&()));
        self.send(&operation, request_builder::<K>(namespace).list(params)).await
    }

    /// Sends a request, and returns the body of a successful response before it has arrived.
    async fn open(&self, operation: &str, request: BuiltRequest) -> Result<Body, RequestError> {
        let request = request.map_err(|error| RequestError::unsendable(operation, error))?;
        let uri = request.uri().clone();
        let response = self.client.send(request.map(Body::from)).await;
        let (head, body) =
            response.map_err(|error| transport_error(operation, error))?.into_parts();
        if head.status.is_success() {
            return Ok(body);
        }

        let body = body.collect().await.map_err(|error| transport_error(operation, error))?;
        Err(self.classify_response(operation, &uri, &head, &body.to_bytes()))
    }

    async fn send_and_parse<T: DeserializeOwned>(
        &self,
        operation: &str,
        request: BuiltRequest,
    ) -> Result<T, RequestError> {
        let body = self.open(operation, request).await?.collect().await;
        let body = body.map_err(|error| transport_error(operation, error))?.to_bytes();

        // kube also parses from text, not bytes. Doing the same compiles only one parser for each
        // type.
        str::from_utf8(&body)
            .map_err(serde::de::Error::custom)
            .and_then(serde_json::from_str)
            .map_err(|error| {
                RequestError::new(operation, ErrorClass::Bug, Cause::Unreadable(error))
            })
    }

    /// Turns an error response into an error of the right class.
    fn classify_response(
        &self,
        operation: &str,
        uri: &Uri,
        head: &Parts,
        body: &[u8],
    ) -> RequestError {
        let now = self.clock.now();
        let date = retry_after::parse_date_header(&head.headers).unwrap_or(now);
        let mut status = parse_status(body);
        status.code = head.status.as_u16();

        let requested_wait =
            retry_after::in_headers(&head.headers, date).or_else(|| wait_in_body(&status));

        let mut missing = None;
        if status.code == 404 {
            missing = Requested::from_path(uri.path()).find_missing(&status);
        }

        // `Date` has whole seconds, so a delay that counted from it could end a second too early.
        let class = classify_status(&status, missing, requested_wait, now);
        RequestError::new(operation, class, Cause::Refused(Box::new(status))).with_missing(missing)
    }
}

/// Fails a request that has not ended after `timeout`.
pub(super) async fn within<T>(
    timeout: Duration,
    operation: &str,
    request: impl Future<Output = Result<T, RequestError>>,
) -> Result<T, RequestError> {
    match tokio::time::timeout(timeout, request).await {
        Ok(result) => result,
        Err(_) => {
            Err(RequestError::new(operation, ErrorClass::Transient, Cause::Deadline(timeout)))
        }
    }
}

fn transport_error(operation: &str, error: kube::Error) -> RequestError {
    RequestError::new(operation, ErrorClass::Transient, Cause::Transport(error))
}

/// Parses an error body as a `Status`. Any other text, such as a proxy's, becomes the message of
/// one that lacks the field `status`.
fn parse_status(body: &[u8]) -> Status {
    match serde_json::from_slice::<Status>(body) {
        Ok(status) if status.status.is_some() => status,
        _ => {
            let text = String::from_utf8_lossy(body);
            Status { message: limits::clip(text.trim(), MAX_MESSAGE), ..Status::default() }
        }
    }
}

fn wait_in_body(status: &Status) -> Option<Duration> {
    let seconds = status.details.as_ref()?.retry_after_seconds;
    if seconds > 0 { Some(Duration::from_secs(seconds.into())) } else { None }
}

/// Classifies an error response. `requested_wait` is the delay that the API server asked for.
fn classify_status(
    status: &Status,
    missing: Option<Missing>,
    requested_wait: Option<Duration>,
    now: Timestamp,
) -> ErrorClass {
    let throttled_for = |wait| ErrorClass::Throttled { until: after(now, wait) };
    match (status.code, requested_wait) {
        (429, wait) => throttled_for(wait.unwrap_or(DEFAULT_RETRY_AFTER)),
        (500.., Some(wait)) => throttled_for(wait),
        // A 401 can mean that the token is being rotated. It is reloaded once a minute.
        (401 | 408 | 500.., _) => ErrorClass::Transient,
        // The answer is not the API server's, so that has refused nothing.
        _ if status.status.is_none() => ErrorClass::Transient,
        (404, _) => match missing {
            Some(Missing::Object) => ErrorClass::Conflict,
            Some(Missing::Namespace) => ErrorClass::Gone,
            // A CRD may be missing only for a while.
            Some(Missing::Kind) | None => ErrorClass::Transient,
        },
        (403, _) if causes(status).iter().any(|cause| cause.reason == "NamespaceTerminating") => {
            ErrorClass::Gone
        }
        // The object has changed since it was read.
        (409 | 410, _) => ErrorClass::Conflict,
        // The object was deleted and recreated under the same name.
        (422, _) if causes(status).iter().any(|cause| cause.field == "metadata.uid") => {
            ErrorClass::Conflict
        }
        (403, _) => ErrorClass::Denied,
        _ => ErrorClass::Invalid,
    }
}

/// Returns the details of an error: one cause for each field or rule that it is about.
pub(super) fn causes(status: &Status) -> &[StatusCause] {
    status.details.as_ref().map(|details| details.causes.as_slice()).unwrap_or_default()
}

/// Makes the API server reject unknown fields instead of dropping them. kube's request builder
/// offers this only for patches.
pub(super) fn with_strict_validation(request: BuiltRequest) -> BuiltRequest {
    let mut request = request?;
    let uri = request.uri().to_string();
    let separator = match uri.rsplit_once('?') {
        None => "?",
        Some((_, "")) => "",
        Some(_) => "&",
    };
    *request.uri_mut() = Uri::try_from(format!("{uri}{separator}fieldValidation=Strict"))
        .map_err(|error| request::Error::BuildRequest(error.into()))?;
    Ok(request)
}

#[cfg(test)]
mod tests {
    use std::error::Error as _;

    use rstest::rstest;
    use serde_json::{Value, json};

    use super::*;
    use crate::cluster::fake::{Scripted, Server, refusal};

    const NOW: &str = "2026-03-01T12:00:00Z";

    fn now() -> Timestamp {
        NOW.parse().unwrap()
    }

    async fn send(answer: Scripted) -> Result<Value, RequestError> {
        let server = Server::answering([answer]);
        let sender = ApiSender::new(server.client(), Clock::from_fn(now), Duration::from_secs(40));
        let releases = request::Request::new("/apis/belay.dev/v1/namespaces/shop/releases");
        sender.send("read b", releases.get("b", &GetParams::default())).await
    }

    fn throttled(seconds: i64) -> ErrorClass {
        ErrorClass::Throttled { until: now() + jiff::SignedDuration::from_secs(seconds) }
    }

    #[rstest]
    #[case::stale(409, "Conflict", json!({ "name": "b" }), ErrorClass::Conflict, "conflict")]
    #[case::exists(409, "AlreadyExists", json!({ "name": "b" }), ErrorClass::Conflict, "conflict")]
    #[case::missing(
        404, "NotFound", json!({ "name": "b", "kind": "releases" }), ErrorClass::Conflict, "conflict"
    )]
    #[case::recreated(
        422, "Invalid",
        json!({ "causes": [{ "field": "metadata.uid", "reason": "FieldValueInvalid" }] }),
        ErrorClass::Conflict, "conflict"
    )]
    #[case::no_namespace(
        404, "NotFound", json!({ "name": "shop", "kind": "namespaces" }), ErrorClass::Gone, "gone"
    )]
    #[case::terminating_namespace(
        403, "Forbidden",
        json!({ "causes": [{ "reason": "NamespaceTerminating", "field": "metadata.namespace" }] }),
        ErrorClass::Gone, "gone"
    )]
    #[case::no_crd(404, "NotFound", json!({}), ErrorClass::Transient, "unavailable")]
    #[case::of_a_webhook(
        404, "NotFound", json!({ "name": "b", "kind": "configmaps" }),
        ErrorClass::Transient, "unavailable"
    )]
    #[case::no_permission(403, "Forbidden", json!({ "name": "b" }), ErrorClass::Denied, "denied")]
    #[case::a_bad_body(
        422, "Invalid",
        json!({ "causes": [{ "field": "status.hold", "reason": "FieldValueInvalid" }] }),
        ErrorClass::Invalid, "invalid"
    )]
    #[case::an_unknown_field(400, "BadRequest", json!({}), ErrorClass::Invalid, "invalid")]
    #[case::too_large(413, "RequestEntityTooLarge", json!({}), ErrorClass::Invalid, "invalid")]
    #[case::a_token_in_renewal(401, "Unauthorized", json!({}), ErrorClass::Transient, "unavailable")]
    #[case::an_error(500, "InternalError", json!({}), ErrorClass::Transient, "unavailable")]
    #[case::a_late_answer(504, "Timeout", json!({}), ErrorClass::Transient, "unavailable")]
    #[case::a_server_that_asks_for_time(
        500, "ServerTimeout", json!({ "retryAfterSeconds": 3 }), throttled(3), "throttled"
    )]
    #[case::throttled(
        429, "TooManyRequests", json!({ "retryAfterSeconds": 7 }), throttled(7), "throttled"
    )]
    #[case::throttled_without_a_time(429, "TooManyRequests", json!({}), throttled(1), "throttled")]
    #[tokio::test]
    async fn an_error_response_gets_its_class_and_category(
        #[case] code: u16,
        #[case] reason: &str,
        #[case] details: Value,
        #[case] class: ErrorClass,
        #[case] category: &str,
    ) {
        let error = send(Scripted::refusal(code, reason, "says why", details)).await.unwrap_err();
        assert_eq!((error.class(), error.category()), (class, category));
        assert_eq!(error.to_string(), "read b");
        let source = error.source().unwrap().to_string();
        assert_eq!(source, format!("the API server answered {code}: says why"));
    }

    #[rstest]
    #[case::of_a_filter("Too many requests, please try again later.", 429, "5", throttled(5))]
    #[case::of_a_proxy("<html>busy</html>", 503, "30", throttled(30))]
    #[tokio::test]
    async fn retry_after_is_read_from_a_plain_text_response(
        #[case] text: &str,
        #[case] code: u16,
        #[case] wait: &str,
        #[case] class: ErrorClass,
    ) {
        let answer =
            Scripted::Response(code, Vec::new(), text.to_owned()).with_header("retry-after", wait);
        let error = send(answer).await.unwrap_err();
        assert_eq!(error.class(), class);
        assert!(error.source().unwrap().to_string().contains(text));
    }

    #[rstest]
    #[tokio::test]
    async fn a_page_that_is_not_the_api_servers_is_a_failure(
        #[values(400, 403, 404, 409)] code: u16,
        #[values("<html>no</html>", "", r#"{"error":"no"}"#, "404 page not found")] page: &str,
    ) {
        let error = send(Scripted::Response(code, Vec::new(), page.to_owned())).await.unwrap_err();
        assert_eq!((error.class(), error.is_not_found()), (ErrorClass::Transient, false));
        assert!(error.source().unwrap().to_string().ends_with(page));
    }

    #[rstest]
    #[case::seconds("10")]
    #[case::date("Sun, 01 Mar 2026 13:00:10 GMT")]
    #[tokio::test]
    async fn the_wait_counts_from_the_arrival_of_the_answer(#[case] retry_after: &str) {
        let answer = Scripted::refusal(429, "TooManyRequests", "", json!({}))
            .with_header("retry-after", retry_after)
            .with_header("date", "Sun, 01 Mar 2026 13:00:00 GMT");
        let until = "2026-03-01T12:00:10Z".parse().unwrap();
        assert_eq!(send(answer).await.unwrap_err().class(), ErrorClass::Throttled { until });
    }

    #[tokio::test(start_paused = true)]
    async fn a_call_without_an_answer_ends_at_its_deadline() {
        let error = send(Scripted::Silence).await.unwrap_err();
        assert_eq!((error.class(), error.category()), (ErrorClass::Transient, "deadline"));
        assert_eq!(error.source().unwrap().to_string(), "no whole answer within 40 s");
    }

    #[tokio::test]
    async fn a_connection_that_breaks_is_transient() {
        let broken = |_: Request<Body>| async {
            Err::<http::Response<Body>, _>(std::io::Error::from(
                std::io::ErrorKind::ConnectionReset,
            ))
        };
        let client = Client::new(tower::service_fn(broken), "default");
        let sender = ApiSender::new(client, Clock::from_fn(now), Duration::from_secs(40));
        let request = request::Request::new("/a").get("b", &GetParams::default());
        let error = sender.send::<Value>("read b", request).await.unwrap_err();
        assert_eq!((error.class(), error.category()), (ErrorClass::Transient, "transport"));
    }

    #[tokio::test]
    async fn a_response_that_is_not_json_is_a_bug() {
        let error = send(Scripted::Response(200, Vec::new(), "no".to_owned())).await.unwrap_err();
        assert_eq!((error.class(), error.category()), (ErrorClass::Bug, "unreadable"));
    }

    #[tokio::test]
    async fn a_request_that_cannot_be_built_is_a_bug() {
        let server = Server::default();
        let sender = ApiSender::new(server.client(), Clock::from_fn(now), Duration::from_secs(40));
        let request = request::Request::new("/a").get("", &GetParams::default());
        let error = sender.send::<Value>("read nothing", request).await.unwrap_err();
        assert_eq!((error.class(), error.category()), (ErrorClass::Bug, "bug"));
        assert!(server.lines().is_empty());
    }

    #[rstest]
    #[case("/a/b", "/a/b?fieldValidation=Strict")]
    #[case("/a/b?", "/a/b?fieldValidation=Strict")]
    #[case("/a/b?dryRun=All", "/a/b?dryRun=All&fieldValidation=Strict")]
    fn strict_validation_is_added_to_any_query(#[case] uri: &str, #[case] expected: &str) {
        let request = Request::put(uri).body(Vec::new()).unwrap();
        assert_eq!(with_strict_validation(Ok(request)).unwrap().uri().to_string(), expected);
    }

    #[test]
    fn an_error_body_is_kept_but_truncated() {
        let status = parse_status(refusal(409, "Conflict", "m", json!({})).to_string().as_bytes());
        assert_eq!((status.reason.as_str(), status.message.as_str()), ("Conflict", "m"));
        let endless = "x".repeat(5000);
        assert_eq!(parse_status(endless.as_bytes()).message.chars().count(), MAX_MESSAGE);
        assert_eq!(parse_status(&[0xff, 0xfe]).message, "\u{fffd}\u{fffd}");
    }
}
