//! Reads standard input, up to a size limit.

use std::io::Read;

use super::error::RunError;
use crate::MAX_INPUT;

/// Reads to the end. Fails if there is more than [`MAX_INPUT`].
pub(crate) fn read(stream: impl Read) -> Result<Vec<u8>, RunError> {
    let mut input = Vec::new();
    // One more byte is enough to tell that the input is too large.
    let limit = u64::try_from(MAX_INPUT).unwrap_or(u64::MAX).saturating_add(1);
    stream.take(limit).read_to_end(&mut input).map_err(RunError::Input)?;

    if input.len() > MAX_INPUT {
        return Err(RunError::InputTooLarge);
    }
    Ok(input)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endless_input_is_refused() {
        let error = read(std::io::repeat(b'a')).unwrap_err().to_string();
        assert!(error.contains("256 MiB"), "{error}");
    }

    #[test]
    fn an_input_is_read_whole() {
        assert_eq!(read(&b"a: 1\n"[..]).unwrap(), b"a: 1\n");
    }
}
