//! Keeps one deeply nested object from spoiling a whole response of the API server.
//!
//! Anybody who may edit an object can give it `managedFields` that are thousands of levels deep.
//! serde_json stops at 128 levels, and the list or the watch with that object would then fail. So
//! whatever lies deeper than [`MAX_DEPTH`] is emptied before any parser sees it. No field that
//! Belay reads is nearly that deep, and an entry of `managedFields` that was cut is still too deep
//! to count as decoded.

use std::{
    pin::Pin,
    task::{Context, Poll, ready},
};

use http::{Response, header::CONTENT_TYPE};
use hyper::body::{Body, Bytes, Frame};

/// How many objects and arrays may enclose a value. It leaves room below serde_json's limit for
/// code that wraps an object and parses it again.
const MAX_DEPTH: usize = 120;

/// Limits the depth of a response in JSON, which must not be compressed. Any other response, such
/// as a container's log, stays as it is.
pub fn limit<B>(response: Response<B>) -> Response<ShallowBody<B>> {
    let content_type = response.headers().get(CONTENT_TYPE);
    let is_json = content_type.is_some_and(|text| text.as_bytes().starts_with(b"application/json"));
    let scanner = is_json.then(Scanner::default);
    response.map(|inner| ShallowBody { inner: Box::pin(inner), scanner })
}

/// The body that [`limit`] returns.
pub struct ShallowBody<B> {
    inner: Pin<Box<B>>,
    scanner: Option<Scanner>,
}

impl<B: Body<Data = Bytes>> Body for ShallowBody<B> {
    type Data = Bytes;
    type Error = B::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, B::Error>>> {
        loop {
            let mut next = ready!(self.inner.as_mut().poll_frame(context));
            if let Some(scanner) = &mut self.scanner
                && let Some(Ok(frame)) = &mut next
                && let Some(chunk) = frame.data_mut()
            {
                scanner.cut(chunk);
                // A reader may take an empty chunk for the end of the body.
                if chunk.is_empty() {
                    continue;
                }
            }
            return Poll::Ready(next);
        }
    }
}

/// Where the chunks so far have ended in the JSON text.
#[derive(Default)]
struct Scanner {
    depth: usize,
    place: Place,
}

#[derive(Default, Clone, Copy)]
enum Place {
    #[default]
    OutsideString,
    InString,
    AfterBackslash,
}

impl Scanner {
    /// Removes the bytes that lie too deep. A chunk without any is not copied.
    fn cut(&mut self, chunk: &mut Bytes) {
        let Some(first_cut) = chunk.iter().position(|byte| !self.keeps(*byte)) else { return };

        let mut kept = chunk[..first_cut].to_vec();
        kept.extend(chunk[first_cut + 1..].iter().filter(|byte| self.keeps(**byte)));
        *chunk = kept.into();
    }

    /// Reads the next byte. The brackets of the first level that is too deep stay, with nothing
    /// between them.
    fn keeps(&mut self, byte: u8) -> bool {
        let depth_before = self.depth;
        match (self.place, byte) {
            (Place::InString, b'"') => self.place = Place::OutsideString,
            (Place::InString, b'\\') => self.place = Place::AfterBackslash,
            (Place::OutsideString, b'"') | (Place::AfterBackslash, _) => {
                self.place = Place::InString;
            }
            (Place::OutsideString, b'{' | b'[') => self.depth += 1,
            (Place::OutsideString, b'}' | b']') => self.depth = self.depth.saturating_sub(1),
            _ => {}
        }
        depth_before.min(self.depth) <= MAX_DEPTH
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    fn nested(open: &str, inside: &str, close: &str, depth: usize) -> String {
        format!("{}{inside}{}", open.repeat(depth), close.repeat(depth))
    }

    #[rstest]
    #[case::at_the_limit(MAX_DEPTH, r#""[{\"[\\""#, r#""[{\"[\\""#)]
    #[case::an_array(MAX_DEPTH, r#"[1,"]\"]",{"a":[2]}]"#, "[]")]
    #[case::an_object(MAX_DEPTH, r#"{"}\\":{}},"b":1"#, r#"{},"b":1"#)]
    #[case::as_deep_as_the_api_server_allows(10_000, "1", "{}")]
    fn only_what_lies_too_deep_is_removed(
        #[case] depth: usize,
        #[case] inside: &str,
        #[case] expected: &str,
        #[values(1, 7, usize::MAX)] chunk_size: usize,
    ) {
        // A watch sends one event on each line.
        let events = format!("{}\n", nested(r#"{"a":"#, inside, "}", depth)).repeat(2);
        let event = format!("{}\n", nested(r#"{"a":"#, expected, "}", MAX_DEPTH));

        let mut scanner = Scanner::default();
        let mut kept = Vec::new();
        for chunk in events.as_bytes().chunks(chunk_size) {
            let mut chunk = Bytes::copy_from_slice(chunk);
            scanner.cut(&mut chunk);
            kept.extend(chunk);
        }

        assert_eq!(String::from_utf8(kept).unwrap(), event.repeat(2));
        serde_json::from_str::<serde_json::Value>(&event).unwrap();
    }

    #[rstest]
    #[case("application/json", true)]
    #[case("application/json;stream=watch", true)]
    #[case("text/plain", false)]
    fn only_json_is_cut(#[case] content_type: &str, #[case] is_cut: bool) {
        let response = Response::builder().header(CONTENT_TYPE, content_type).body(()).unwrap();
        assert_eq!(limit(response).body().scanner.is_some(), is_cut);
    }
}
