//! Reads the events of a watch.
//!
//! kube's stream of events drops the text of an object that it cannot parse, so the caller could
//! not tell which object is unreadable. Asking it for untyped objects would avoid that, but parsing
//! those and then converting them costs several times as much.

use std::{error::Error, io, iter};

use futures::{AsyncBufRead, AsyncBufReadExt as _, Stream, StreamExt as _, future::ready};
use kube::{api::WatchEvent, core::Status};
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::Value;

use super::unreadable::{Parsed, parse_object};

/// What one line of a watch says.
pub(super) enum Event<K> {
    /// An object was added or modified.
    Changed(Parsed<K>),
    Deleted(Parsed<K>),
    /// Nothing has changed up to this resourceVersion.
    Bookmark(String),
    /// The API server ends the watch with this error.
    Error(Box<Status>),
}

/// An event about an object that can be read, which nearly all are.
#[derive(Deserialize)]
struct ObjectEvent<K> {
    #[serde(rename = "type")]
    change: Change,
    object: K,
}

#[derive(Deserialize)]
#[serde(rename_all = "UPPERCASE")]
enum Change {
    Added,
    Modified,
    Deleted,
}

/// Parses the body of a watch. A connection that is cut ends the watch without an error, because
/// proxies do that to every long request.
pub(super) fn read_events<K: DeserializeOwned>(
    body: impl AsyncBufRead,
) -> impl Stream<Item = kube::Result<Event<K>>> {
    body.lines()
        .take_while(|line| ready(!line.as_ref().is_err_and(is_cut_off)))
        .filter_map(|line| ready(parse_line(line).transpose()))
}

/// Returns `None` for a line that is empty, or that the end of the body has cut short.
fn parse_line<K: DeserializeOwned>(line: io::Result<String>) -> kube::Result<Option<Event<K>>> {
    let line = line.map_err(kube::Error::ReadEvents)?;
    match parse_event(&line) {
        Ok(event) => Ok(Some(event)),
        Err(error) if error.is_eof() => Ok(None),
        Err(error) => match serde_json::from_str::<Status>(&line) {
            Ok(status) => Err(kube::Error::Api(status.boxed())),
            Err(_) => Err(kube::Error::SerdeError(error)),
        },
    }
}

fn parse_event<K: DeserializeOwned>(line: &str) -> serde_json::Result<Event<K>> {
    if let Ok(ObjectEvent { change, object }) = serde_json::from_str(line) {
        return Ok(match change {
            Change::Added | Change::Modified => Event::Changed(Ok(object)),
            Change::Deleted => Event::Deleted(Ok(object)),
        });
    }

    Ok(match serde_json::from_str::<WatchEvent<Value>>(line)? {
        WatchEvent::Added(json) | WatchEvent::Modified(json) => Event::Changed(parse_object(json)?),
        WatchEvent::Deleted(json) => Event::Deleted(parse_object(json)?),
        WatchEvent::Bookmark(bookmark) => Event::Bookmark(bookmark.metadata.resource_version),
        WatchEvent::Error(status) => Event::Error(status),
    })
}

/// Whether the connection has ended in the middle of the body.
fn is_cut_off(error: &io::Error) -> bool {
    let first: &(dyn Error + 'static) = error;
    iter::successors(Some(first), |&cause| cause.source())
        .filter_map(|cause| cause.downcast_ref::<io::Error>())
        .any(|cause| cause.kind() == io::ErrorKind::UnexpectedEof)
}

#[cfg(test)]
mod tests {
    use futures::{TryStreamExt as _, stream};
    use k8s_openapi::api::core::v1::ConfigMap;
    use rstest::rstest;

    use super::*;

    const ADDED: &str = r#"{"type":"ADDED","object":{"metadata":{"name":"a"}}}"#;

    async fn describe_events(text: String, end: Option<io::Error>) -> Vec<String> {
        let body = stream::iter([Ok(text)].into_iter().chain(end.map(Err))).into_async_read();
        let events = read_events::<ConfigMap>(body).map(|event| match event {
            Ok(Event::Changed(Ok(object))) => format!("changed {}", object.metadata.name.unwrap()),
            Ok(Event::Deleted(Ok(object))) => format!("deleted {}", object.metadata.name.unwrap()),
            Ok(Event::Changed(Err(_)) | Event::Deleted(Err(_))) => "unreadable".to_owned(),
            Ok(Event::Bookmark(version)) => format!("bookmark {version}"),
            Ok(Event::Error(status)) => format!("error {}", status.code),
            Err(kube::Error::Api(status)) => format!("refused {}", status.code),
            Err(_) => "failed".to_owned(),
        });
        events.collect().await
    }

    #[rstest]
    #[case(ADDED, "changed a")]
    #[case(r#"{"object":{"metadata":{"name":"a"}},"type":"DELETED"}"#, "deleted a")]
    #[case(r#"{"type":"MODIFIED","object":{"metadata":{},"immutable":1}}"#, "unreadable")]
    #[case(r#"{"type":"ERROR","object":{"metadata":{},"code":410}}"#, "error 410")]
    #[case(r#"{"kind":"Status","status":"Failure","code":500}"#, "refused 500")]
    #[case("<html>", "failed")]
    #[case(
        r#"{"type":"BOOKMARK","object":{"apiVersion":"v1","kind":"ConfigMap",
            "metadata":{"resourceVersion":"7"}}}"#,
        "bookmark 7"
    )]
    #[tokio::test]
    async fn each_line_is_one_event(#[case] event: &str, #[case] expected: &str) {
        let text = format!("{}\n{ADDED}\n", event.replace('\n', ""));
        assert_eq!(describe_events(text, None).await, [expected, "changed a"]);
    }

    #[rstest]
    #[case::by_the_server(None, &["changed a"])]
    #[case::by_a_proxy(Some(io::ErrorKind::UnexpectedEof), &["changed a"])]
    #[case::by_an_error(Some(io::ErrorKind::ConnectionReset), &["changed a", "failed"])]
    #[tokio::test]
    async fn an_event_that_is_cut_short_is_dropped(
        #[case] cause: Option<io::ErrorKind>,
        #[case] expected: &[&str],
    ) {
        // kube wraps the connection's error in this way.
        let end = cause.map(|kind| io::Error::from(kind).into());
        let end = end.map(|cause| io::Error::other(kube::Error::Service(cause)));

        let events = describe_events(format!("{ADDED}\n{}", &ADDED[..30]), end).await;
        assert_eq!(events, expected);
    }
}
