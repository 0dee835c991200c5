//! Reads response bodies up to a size limit.

use std::{error::Error, io::Read as _};

use bytes::{Bytes, BytesMut};
use futures::TryStreamExt as _;
use http::{HeaderMap, header};
use http_body::Body;
use http_body_util::{BodyExt as _, Limited};

#[derive(Debug)]
pub enum BodyError<E> {
    /// The body exceeds the limit. The rest was not read.
    TooLarge,
    /// The connection ended before the body did.
    Broken(E),
}

/// Reads a body of at most `limit` bytes.
///
/// If the declared length exceeds the limit, nothing is read.
pub async fn read<B>(body: B, limit: usize) -> Result<Bytes, BodyError<B::Error>>
where
    B: Body<Data = Bytes>,
    B::Error: Error + Send + Sync + 'static,
{
    let declared_length = usize::try_from(body.size_hint().lower()).unwrap_or(usize::MAX);
    if declared_length > limit {
        return Err(BodyError::TooLarge);
    }

    // The body's own `collect` keeps every frame, so tiny frames would take many times the limit.
    match Limited::new(body, limit).into_data_stream().try_collect::<BytesMut>().await {
        Ok(buffer) => Ok(buffer.freeze()),
        Err(error) => match error.downcast::<B::Error>() {
            Ok(error) => Err(BodyError::Broken(*error)),
            Err(_length_limit) => Err(BodyError::TooLarge),
        },
    }
}

pub fn is_gzip(headers: &HeaderMap) -> bool {
    let encoding = headers.get(header::CONTENT_ENCODING);
    encoding.is_some_and(|encoding| encoding.as_bytes().eq_ignore_ascii_case(b"gzip"))
}

/// Decompresses a body to at most `limit` bytes.
pub fn gunzip(body: &[u8], limit: usize) -> Result<Bytes, BodyError<std::io::Error>> {
    let mut buffer = Vec::new();
    // One more byte shows whether the body goes on beyond the limit.
    let max_read = u64::try_from(limit).unwrap_or(u64::MAX).saturating_add(1);
    let mut reader = flate2::read::MultiGzDecoder::new(body).take(max_read);
    reader.read_to_end(&mut buffer).map_err(BodyError::Broken)?;
    if buffer.len() > limit { Err(BodyError::TooLarge) } else { Ok(buffer.into()) }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use http_body::Frame;
    use http_body_util::{Full, StreamBody};
    use rstest::rstest;

    use super::*;

    fn parts(sizes: &[usize]) -> impl Body<Data = Bytes, Error = Infallible> + Unpin + use<> {
        let frames: Vec<_> =
            sizes.iter().map(|size| Ok(Frame::data(Bytes::from(vec![0; *size])))).collect();
        StreamBody::new(futures::stream::iter(frames))
    }

    #[rstest]
    #[case(&[], Some(0))]
    #[case(&[10], Some(10))]
    #[case(&[4, 6], Some(10))]
    #[case(&[11], None)]
    #[case(&[4, 6, 1], None)]
    #[tokio::test]
    async fn a_body_is_read_up_to_the_limit(
        #[case] sizes: &[usize],
        #[case] expected: Option<usize>,
    ) {
        let result = read(parts(sizes), 10).await;
        assert_eq!(result.ok().map(|bytes| bytes.len()), expected);
    }

    #[tokio::test]
    async fn a_declared_length_above_the_limit_is_refused() {
        let body = Full::new(Bytes::from(vec![0; 11]));
        assert!(matches!(read(body, 10).await, Err(BodyError::TooLarge)));
    }
}
