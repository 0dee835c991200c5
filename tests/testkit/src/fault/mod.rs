//! Fault injection: the innermost layer of a client, where a test decides each call's outcome.
//!
//! The layer is below retries and authentication, so each attempt is a separate call. It is
//! directly above the connection, so the server gets exactly what it lets through. It works for
//! kube ([`client()`]) and for any HTTP [`tower::Service`] ([`FaultPlan::http`]);
//! [`ReqwestService`] adapts a `reqwest::Client`. For code that only accepts a URL, use a
//! [`Relay`].
//!
//! A [`FaultPlan`] holds the rules ("for the second apply of a Deployment: crash after commit") and
//! the [`Trace`] of all calls. All clients of one simulated process share one plan.
//!
//! # Crashes
//!
//! A crash ends the plan's simulated *process*. The call that crashed never returns, nor does any
//! other current or later call of that process. Nothing more is sent, and open response bodies
//! (watches) stall. The test then drops everything the process owned and restarts it with empty
//! memory:
//!
//! ```no_run
//! use belay_testkit::fault::{self, Calls, Fault, FaultPlan, Nth, PatchKind, Verb};
//!
//! # async fn operator(_: kube::Client) {}
//! # async fn test(config: kube::Config) -> Result<(), Box<dyn std::error::Error>> {
//! let plan = FaultPlan::new();
//! let apply = Calls::any().verb(Verb::Patch(PatchKind::Apply)).resource("deployments");
//! plan.inject(apply, Nth::Only(1), Fault::CrashAfter);
//! loop {
//!     let client = fault::client(config.clone(), &plan, true)?;
//!     tokio::select! {
//!         () = operator(client) => break,
//!         // The losing branch is dropped, and with it the operator's memory.
//!         () = plan.crashed() => plan.restart(),
//!     }
//! }
//! # Ok(())
//! # }
//! ```
//!
//! Tasks that the process spawned must be dropped with it, for example through a `JoinSet`. A
//! forgotten task is harmless, because its client stays silent after [`FaultPlan::restart`].
//!
//! # Every possible crash
//!
//! A reference run without rules gives a trace, from which [`plans_for`] makes one plan per call
//! and fault. If object names differ between runs, [`FaultPlan::alias`] makes them constant.

mod body;
mod call;
mod client;
mod hold;
mod layer;
mod plan;
mod relay;
mod rule;
mod trace;

use std::fmt;

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header::CONTENT_TYPE};
use serde_json::json;

pub use self::{
    body::FaultBody,
    call::{CallId, PatchKind, Resource, Target, Verb},
    client::{ReqwestService, client, client_with},
    hold::Hold,
    layer::{FaultLayer, Faulty},
    plan::{FaultPlan, plans_for},
    relay::Relay,
    rule::{Calls, Nth, Rule},
    trace::{Call, Outcome, Trace},
};

/// What happens to a call.
///
/// "After" means that the request was sent and the response head has arrived, so the server has
/// committed. If sending fails, the real error replaces an "after" fault's answer or error.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Fault {
    /// No fault. As an earlier rule, this exempts the call from later ones.
    Pass,
    /// The process ends before the request leaves.
    CrashBefore,
    /// The process ends between the server's commit and its answer.
    CrashAfter,
    /// The caller gets this answer; the server gets no request.
    Answer(Answer),
    /// The server has committed, but the caller gets this answer, for example 504.
    AnswerAfter(Answer),
    /// Nothing is sent and the caller waits until it gives up.
    Hang,
    /// The server has committed, but the caller waits until it gives up.
    HangAfter,
    /// The server has committed, but its answer arrives only when the test releases it.
    HoldAfter(Hold),
    /// Nothing is sent and the caller gets "connection reset".
    Reset,
    /// The server has committed, but the caller gets "connection reset".
    ResetAfter,
    /// The caller gets the head of the server's answer and the beginning of its body.
    Truncate {
        /// How many bytes of the body arrive.
        after_bytes: u64,
        end: End,
    },
}

/// How a truncated body ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum End {
    /// With an error (`UnexpectedEof`), as when a connection breaks. A body that is shorter than
    /// the limit ends with that error too.
    Error,
    /// As if it were complete.
    Eof,
    /// It never ends, like a watch that has silently stalled.
    Stall,
}

/// An answer that did not come from the server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Answer {
    pub status: StatusCode,
    pub headers: HeaderMap,
    pub body: Bytes,
}

impl Answer {
    pub fn new(status: StatusCode) -> Self {
        Self { status, headers: HeaderMap::new(), body: Bytes::new() }
    }

    /// An error in the API server's format: a `Status` object with this reason and message.
    pub fn kubernetes(status: StatusCode, reason: &str, message: &str) -> Self {
        let body = json!({
            "apiVersion": "v1", "kind": "Status", "metadata": {}, "status": "Failure",
            "code": status.as_u16(), "reason": reason, "message": message,
        });
        Self::new(status)
            .header(CONTENT_TYPE, HeaderValue::from_static("application/json"))
            .body(body.to_string())
    }

    #[must_use]
    pub fn header(mut self, name: HeaderName, value: HeaderValue) -> Self {
        self.headers.append(name, value);
        self
    }

    #[must_use]
    pub fn body(mut self, body: impl Into<Bytes>) -> Self {
        self.body = body.into();
        self
    }
}

impl Fault {
    /// Every way for a call to fail without a crash, each as a one-off and as a permanent fault.
    pub fn matrix() -> Vec<(Self, Nth)> {
        let answer = |status, reason| Answer::kubernetes(status, reason, "injected");
        let throttled = answer(StatusCode::TOO_MANY_REQUESTS, "TooManyRequests");
        let faults = [
            Self::Answer(answer(StatusCode::CONFLICT, "Conflict")),
            Self::Answer(throttled.header(http::header::RETRY_AFTER, HeaderValue::from(1))),
            Self::Answer(answer(StatusCode::INTERNAL_SERVER_ERROR, "InternalError")),
            Self::AnswerAfter(answer(StatusCode::GATEWAY_TIMEOUT, "Timeout")),
            Self::Answer(answer(StatusCode::FORBIDDEN, "Forbidden")),
            Self::Hang,
            Self::Reset,
            Self::Truncate { after_bytes: 10, end: End::Error },
        ];
        faults
            .into_iter()
            .flat_map(|fault| [(fault.clone(), Nth::Only(1)), (fault, Nth::Every)])
            .collect()
    }

    /// Whether the server gets the request.
    pub fn sends(&self) -> bool {
        match self {
            Self::Pass
            | Self::CrashAfter
            | Self::AnswerAfter(_)
            | Self::HangAfter
            | Self::HoldAfter(_)
            | Self::ResetAfter
            | Self::Truncate { .. } => true,
            Self::CrashBefore | Self::Answer(_) | Self::Hang | Self::Reset => false,
        }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Pass => f.write_str("pass"),
            Self::CrashBefore => f.write_str("crash before"),
            Self::CrashAfter => f.write_str("crash after"),
            Self::Answer(answer) => write!(f, "answer {}", answer.status.as_u16()),
            Self::AnswerAfter(answer) => write!(f, "answer {} after", answer.status.as_u16()),
            Self::Hang => f.write_str("hang"),
            Self::HangAfter => f.write_str("hang after"),
            Self::HoldAfter(_) => f.write_str("hold after"),
            Self::Reset => f.write_str("reset"),
            Self::ResetAfter => f.write_str("reset after"),
            Self::Truncate { after_bytes, end } => {
                let end = match end {
                    End::Error => "error",
                    End::Eof => "end",
                    End::Stall => "stall",
                };
                write!(f, "{end} after {after_bytes} bytes")
            }
        }
    }
}
