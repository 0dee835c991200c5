//! Response bodies that may end early.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll},
};

use bytes::Bytes;
use http_body::{Body, Frame, SizeHint};
use tower::BoxError;

use super::{End, plan::SimulatedProcess};

/// The body of an answer that came through a [`super::FaultLayer`].
///
/// It stalls once its client's simulated process has ended.
pub struct FaultBody<C> {
    content: Content<C>,
    process: SimulatedProcess,
}

enum Content<C> {
    /// The body of an injected response.
    Injected(Bytes),
    /// The server's whole body.
    Whole(Pin<Box<C>>),
    /// The server's body, truncated.
    Cut { body: Pin<Box<C>>, left: u64, end: End },
    /// Its end has been reported.
    Done,
}

impl<C> FaultBody<C> {
    pub(crate) fn injected(bytes: Bytes, process: SimulatedProcess) -> Self {
        let content = if bytes.is_empty() { Content::Done } else { Content::Injected(bytes) };
        Self { content, process }
    }

    pub(crate) fn whole(body: C, process: SimulatedProcess) -> Self {
        Self { content: Content::Whole(Box::pin(body)), process }
    }

    pub(crate) fn cut(body: C, left: u64, end: End, process: SimulatedProcess) -> Self {
        Self { content: Content::Cut { body: Box::pin(body), left, end }, process }
    }

    /// Ends a truncated body as `end` specifies.
    fn finish<T>(&mut self, end: End) -> Poll<Option<Result<T, BoxError>>> {
        if end == End::Stall {
            return Poll::Pending;
        }

        self.content = Content::Done;
        let error = io::Error::new(
            io::ErrorKind::UnexpectedEof,
            "connection closed before the message was complete",
        );
        if end == End::Error { Poll::Ready(Some(Err(error.into()))) } else { Poll::Ready(None) }
    }
}

impl<C> Body for FaultBody<C>
where
    C: Body<Data = Bytes>,
    C::Error: Into<BoxError>,
{
    type Data = Bytes;
    type Error = BoxError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BoxError>>> {
        if self.process.is_over() {
            return Poll::Pending;
        }

        match &mut self.content {
            Content::Injected(bytes) => {
                let bytes = std::mem::take(bytes);
                self.content = Content::Done;
                Poll::Ready(Some(Ok(Frame::data(bytes))))
            }
            Content::Whole(body) => body.as_mut().poll_frame(cx).map_err(Into::into),
            Content::Cut { left: 0, end, .. } => {
                let end = *end;
                self.finish(end)
            }
            Content::Cut { body, left, end } => {
                let end = *end;
                match body.as_mut().poll_frame(cx) {
                    Poll::Pending => Poll::Pending,
                    Poll::Ready(Some(Ok(frame))) => {
                        let frame = frame.map_data(|mut data| {
                            data.truncate(usize::try_from(*left).unwrap_or(usize::MAX));
                            *left -= data.len() as u64;
                            data
                        });
                        Poll::Ready(Some(Ok(frame)))
                    }
                    Poll::Ready(Some(Err(error))) => Poll::Ready(Some(Err(error.into()))),
                    Poll::Ready(None) => self.finish(end),
                }
            }
            Content::Done => Poll::Ready(None),
        }
    }

    fn is_end_stream(&self) -> bool {
        match &self.content {
            Content::Injected(_) => false,
            Content::Whole(body) => body.is_end_stream(),
            Content::Cut { body, left, end } => {
                *end == End::Eof && (*left == 0 || body.is_end_stream())
            }
            Content::Done => true,
        }
    }

    fn size_hint(&self) -> SizeHint {
        match &self.content {
            Content::Injected(bytes) => SizeHint::with_exact(bytes.len() as u64),
            Content::Whole(body) => body.size_hint(),
            // With an exact size, a reader could stop before it reaches the fault.
            Content::Cut { .. } => SizeHint::default(),
            Content::Done => SizeHint::with_exact(0),
        }
    }
}

impl<C> std::fmt::Debug for FaultBody<C> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("FaultBody").finish_non_exhaustive()
    }
}
