//! Errors in kubectl's format: `Error from server (Reason): …` or `error: …`, followed by `cause:`
//! and `hint:` lines. The class determines the exit code.

use std::{
    fmt, io,
    ops::{Deref, DerefMut},
};

use belay_connect::{ProxyError, error_chain};
use kube::core::Status;

use crate::exit::Exit;

/// The reason that kube gives to an answer which is not the API server's. Its message is the body.
const NOT_A_STATUS: &str = "Failed to parse error data";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorClass {
    /// The arguments are invalid, or a required confirmation was not given.
    Usage,
    /// The object or its kind does not exist.
    NotFound,
    /// The API server responded with 401 or 403.
    Forbidden,
    /// A write conflicted with another field manager or a newer version of the object.
    Conflict,
    /// The API server could not be reached, or did not respond in time.
    Unreachable,
    /// `--timeout` expired.
    Timeout,
    /// The output pipe was closed. Nothing is printed.
    ClosedPipe,
    Other,
}

impl ErrorClass {
    pub const fn exit(self) -> Exit {
        match self {
            Self::Usage => Exit::Usage,
            Self::Conflict => Exit::Conflict,
            Self::Timeout => Exit::Timeout,
            Self::ClosedPipe => Exit::ClosedPipe,
            Self::NotFound | Self::Forbidden | Self::Unreachable | Self::Other => Exit::Error,
        }
    }
}

/// Whether an error is printed with its underlying cause, as `-v` requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verbosity {
    Normal,
    Verbose,
}

/// The error of a verb. Its [`ErrorDetails`] are boxed to keep every `Result` small.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Error(Box<ErrorDetails>);

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ErrorDetails {
    pub class: ErrorClass,
    /// The API server's reason, such as `NotFound`. It is `None` for errors from elsewhere.
    pub reason: Option<String>,
    /// What was attempted, on which object, and why it failed: one sentence without a prefix.
    pub message: String,
    /// Printed as `cause:` lines.
    pub causes: Vec<String>,
    /// Printed as `hint:` lines.
    pub hints: Vec<String>,
    /// The underlying error, shown with `-v`.
    pub detail: Option<String>,
}

impl Error {
    /// Creates an error. If the message quotes a denial by RBAC, a hint says how to get the
    /// missing permission.
    pub fn new(class: ErrorClass, message: impl Into<String>) -> Self {
        let message = message.into();
        Self(Box::new(ErrorDetails {
            class,
            reason: None,
            hints: permission_hint(&message).map(str::to_owned).into_iter().collect(),
            message,
            causes: Vec::new(),
            detail: None,
        }))
    }

    pub fn usage(message: impl Into<String>) -> Self {
        Self::new(ErrorClass::Usage, message)
    }

    pub fn other(message: impl Into<String>) -> Self {
        Self::new(ErrorClass::Other, message)
    }

    pub fn not_found(message: impl Into<String>) -> Self {
        Self::new(ErrorClass::NotFound, message)
    }

    /// Like [`Self::not_found`], but printed as kubectl prints a missing object.
    pub fn missing_object(message: impl Into<String>) -> Self {
        Self::not_found(message).with_reason("NotFound")
    }

    /// Converts an error response of the API server. `attempt` names the request, such as
    /// `get deployments.apps "web"`.
    pub fn from_status(attempt: &str, status: &Status) -> Self {
        let class = match (status.code, status.reason.as_str()) {
            (404, _) => ErrorClass::NotFound,
            (401 | 403, _) => ErrorClass::Forbidden,
            // `AlreadyExists` has the code 409 too, but is not a conflict.
            (409, "Conflict") => ErrorClass::Conflict,
            (504, _) | (502 | 503, NOT_A_STATUS) => ErrorClass::Unreachable,
            _ => ErrorClass::Other,
        };

        let message = if status.message.is_empty() {
            format!("{attempt}: the server answered {}", status.code)
        } else if status.reason == NOT_A_STATUS && status.message.trim_start().starts_with('<') {
            format!(
                "{attempt}: a gateway answered {} with a web page, in place of the API server",
                status.code
            )
        } else {
            status.message.clone()
        };
        let reason =
            if status.reason.is_empty() { status.code.to_string() } else { status.reason.clone() };

        Self::new(class, message).with_reason(reason)
    }

    /// Converts a kube error. `attempt` names the request.
    pub fn from_kube(attempt: &str, error: &kube::Error) -> Self {
        if let Some(proxy) = ProxyError::find_in(error) {
            return Self::new(ErrorClass::Unreachable, format!("{attempt}: {proxy}"))
                .with_hint(&proxy.hint);
        }

        match error {
            kube::Error::Api(status) => {
                let mut error = Self::from_status(attempt, status);
                error.detail = Some(format!("{attempt}: {status:?}"));
                error
            }
            kube::Error::HyperError(_) | kube::Error::Service(_) => {
                let chain = error_chain(error);
                // Strip the prefixes of the client's layers, which mean nothing to users.
                let chain = chain.trim_start_matches("ServiceError: ");
                let why = match chain.strip_prefix("client error (Connect): ") {
                    Some(why) => format!("cannot connect: {why}"),
                    None => chain.to_owned(),
                };
                Self::new(ErrorClass::Unreachable, format!("{attempt}: {why}"))
            }
            _ => Self::other(format!("{attempt}: {}", error_chain(error))),
        }
    }

    #[must_use]
    pub fn with_reason(mut self, reason: impl Into<String>) -> Self {
        self.reason = Some(reason.into());
        self
    }

    /// Adds a line that explains the error.
    #[must_use]
    pub fn with_cause(mut self, line: impl Into<String>) -> Self {
        self.causes.push(line.into());
        self
    }

    /// Adds a line that says what to do next.
    #[must_use]
    pub fn with_hint(mut self, line: impl Into<String>) -> Self {
        self.hints.push(line.into());
        self
    }

    /// Whether the API server answered with this reason, such as `AlreadyExists`.
    pub fn has_reason(&self, reason: &str) -> bool {
        self.reason.as_deref() == Some(reason)
    }

    pub fn exit(&self) -> Exit {
        self.class.exit()
    }

    /// Returns the lines to print on standard error.
    pub fn lines(&self, verbosity: Verbosity) -> Vec<String> {
        if self.class == ErrorClass::ClosedPipe {
            return Vec::new();
        }

        let first = match &self.reason {
            Some(reason) => format!("Error from server ({reason}): {}", self.message),
            None => format!("error: {}", self.message),
        };

        let mut lines = vec![first];
        lines.extend(self.causes.iter().map(|cause| format!("cause: {cause}")));
        lines.extend(self.hints.iter().map(|hint| format!("hint: {hint}")));
        if verbosity == Verbosity::Verbose
            && let Some(detail) = &self.detail
        {
            lines.push(format!("detail: {detail}"));
        }
        lines
    }
}

/// Says how to get the permission that is missing, if `message` is a denial by RBAC.
fn permission_hint(message: &str) -> Option<&'static str> {
    // A denial reads: `User "ann" cannot list resource "pods" in API group "" in the namespace …`.
    let (_, denied) = message.split_once(" cannot ")?;
    let (verb, rest) = denied.split_once(" resource \"")?;
    let resource = rest.split('"').next()?;
    let is_belay_resource = rest.contains(&format!("API group \"{}\"", belay_api::GROUP));

    Some(match (verb, resource) {
        ("create", "rollbacks") => {
            "you need a RoleBinding to the role edit; if you have one, an administrator must set \
             Belay's value rbac.editCanRollback"
        }
        ("patch", "namespaces") => {
            "the role edit may freeze a namespace once an administrator sets Belay's value \
             rbac.editCanFreeze; until then, hold each target by its name"
        }
        ("create", "releases") => {
            "a pipeline needs a Role and a RoleBinding to create and patch releases.belay.dev"
        }
        ("get" | "list" | "watch", _) if rest.contains("at the cluster scope") => {
            "all namespaces need a ClusterRoleBinding to the role view; or name one with -n"
        }
        ("get" | "list" | "watch", _) if is_belay_resource => {
            "you need a RoleBinding to the role view, which covers Belay unless Belay's value \
             rbac.aggregateToPeople is false"
        }
        ("get" | "list", "deployments" | "statefulsets" | "cronjobs") => {
            "you need a RoleBinding to the role view in this namespace"
        }
        ("patch", _) => "you need a RoleBinding to the role edit in this namespace",
        _ => return None,
    })
}

impl Deref for Error {
    type Target = ErrorDetails;

    fn deref(&self) -> &ErrorDetails {
        &self.0
    }
}

impl DerefMut for Error {
    fn deref_mut(&mut self) -> &mut ErrorDetails {
        &mut self.0
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.lines(Verbosity::Normal).join("\n"))
    }
}

impl std::error::Error for Error {}

impl From<io::Error> for Error {
    /// Treats any I/O error as a failure to write the output.
    fn from(error: io::Error) -> Self {
        if error.kind() == io::ErrorKind::BrokenPipe {
            return Self::new(ErrorClass::ClosedPipe, "nobody reads the output");
        }
        Self::other(format!("write the output: {error}"))
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case(404, "NotFound", ErrorClass::NotFound, 1)]
    #[case(403, "Forbidden", ErrorClass::Forbidden, 1)]
    #[case(409, "Conflict", ErrorClass::Conflict, 4)]
    #[case(409, "AlreadyExists", ErrorClass::Other, 1)]
    #[case(500, "InternalError", ErrorClass::Other, 1)]
    fn the_servers_answer_gives_class_and_exit_code(
        #[case] code: u16,
        #[case] reason: &str,
        #[case] class: ErrorClass,
        #[case] exit: u8,
    ) {
        let status = Status::failure("no", reason).with_code(code);
        let error = Error::from_status("get it", &status);
        assert_eq!((error.class, error.exit().code()), (class, exit));
        assert_eq!(error.to_string(), format!("Error from server ({reason}): no"));
    }

    #[rstest]
    #[case("\n<html><h1>502 Bad Gateway</h1></html>", "get it: a gateway answered 502 with a web")]
    #[case("no healthy upstream", "no healthy upstream")]
    fn a_gateways_words_are_quoted_but_not_its_web_page(#[case] body: &str, #[case] start: &str) {
        let status = Status::failure(body, NOT_A_STATUS).with_code(502);
        let error = Error::from_status("get it", &status);
        assert_eq!(error.class, ErrorClass::Unreachable);
        assert!(error.message.starts_with(start) && !error.message.contains('<'), "{error}");
    }

    #[test]
    fn detail_is_printed_only_when_verbose() {
        let mut error = Error::usage("no").with_cause("a").with_hint("b");
        error.detail = Some("c".to_owned());
        assert_eq!(error.lines(Verbosity::Normal), ["error: no", "cause: a", "hint: b"]);
        assert_eq!(error.lines(Verbosity::Verbose).len(), 4);
    }

    #[test]
    fn closed_pipe_prints_no_message() {
        let error = Error::from(io::Error::from(io::ErrorKind::BrokenPipe));
        assert_eq!((error.lines(Verbosity::Verbose).len(), error.exit()), (0, Exit::ClosedPipe));
    }
}
