//! Reads standard input, up to a size limit.

use std::io::Read;

use crate::MAX_INPUT;

/// Reads to the end. Fails if there is more than [`MAX_INPUT`].
pub(crate) fn read(from: impl Read) -> Result<Vec<u8>, String> {
    let mut input = Vec::new();
    let limit = u64::try_from(MAX_INPUT).unwrap_or(u64::MAX).saturating_add(1);
    from.take(limit)
        .read_to_end(&mut input)
        .map_err(|error| format!("read the manifests from standard input: {error}"))?;

    if input.len() > MAX_INPUT {
        return Err(format!("read the manifests: they are larger than {} MiB", MAX_INPUT >> 20));
    }
    Ok(input)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endless_input_is_refused() {
        let error = read(std::io::repeat(b'a')).unwrap_err();
        assert!(error.contains("256 MiB"), "{error}");
    }

    #[test]
    fn an_input_is_read_whole() {
        assert_eq!(read(&b"a: 1\n"[..]).unwrap(), b"a: 1\n");
    }
}
