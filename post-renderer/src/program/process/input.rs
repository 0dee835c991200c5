//! Reads standard input, up to a size limit.

use std::io::Read;

use belay_connect::file;

use super::error::RunError;
use crate::MAX_INPUT;

/// Reads to the end. Fails if there is more than [`MAX_INPUT`].
///
/// UTF-16 with a byte order mark becomes UTF-8, as it does in kubectl. All other bytes stay.
pub(crate) fn read(stream: impl Read) -> Result<Vec<u8>, RunError> {
    let mut input = Vec::new();
    // One more byte is enough to tell that the input is too large.
    let limit = u64::try_from(MAX_INPUT).unwrap_or(u64::MAX).saturating_add(1);
    stream.take(limit).read_to_end(&mut input).map_err(RunError::Input)?;

    if input.len() > MAX_INPUT {
        return Err(RunError::InputTooLarge);
    }

    if file::is_utf16(&input) {
        let text = file::decode_text(&input).map_err(|_| RunError::MalformedInput)?;
        return Ok(text.into_owned().into_bytes());
    }
    Ok(input)
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[test]
    fn endless_input_is_refused() {
        let error = read(std::io::repeat(b'a')).unwrap_err().to_string();
        assert!(error.contains("256 MiB"), "{error}");
    }

    #[rstest]
    #[case::utf8(b"a: 1\n", Some(b"a: 1\n".as_slice()))]
    #[case::utf8_with_a_mark(b"\xef\xbb\xbfa: \xe4", Some(b"\xef\xbb\xbfa: \xe4".as_slice()))]
    #[case::little_endian(b"\xff\xfea\0\xe4\0", Some("aä".as_bytes()))]
    #[case::big_endian(b"\xfe\xff\0a\0\xe4", Some("aä".as_bytes()))]
    #[case::half_a_character(b"\xff\xfea\0b", None)]
    #[case::utf32(b"\xff\xfe\0\0a\0\0\0", None)]
    fn only_utf_16_is_converted(#[case] input: &[u8], #[case] expected: Option<&[u8]>) {
        assert_eq!(read(input).ok().as_deref(), expected);
    }
}
