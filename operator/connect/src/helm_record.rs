//! The key `release` of Helm's release Secrets: base64 of gzip of JSON.

use std::io::Read as _;

use base64::{Engine as _, prelude::BASE64_STANDARD};
use flate2::bufread::GzDecoder;
use serde::de::DeserializeOwned;

/// The most bytes that are unpacked. A Secret holds 1 MiB, compressed.
const MAX_BYTES: u64 = 64 << 20;

/// Reads a record.
///
/// # Errors
/// Why it is none, as part of a sentence. The content may be secret and is never quoted.
pub fn decode<T: DeserializeOwned>(release: &[u8]) -> Result<T, &'static str> {
    let packed = BASE64_STANDARD.decode(release).map_err(|_| "it is not base64")?;
    // Early versions of Helm 3 did not compress.
    let json = if packed.starts_with(&[0x1f, 0x8b]) { unpack(&packed, MAX_BYTES)? } else { packed };
    serde_json::from_slice(&json).map_err(|_| "it is not a record of Helm")
}

fn unpack(packed: &[u8], limit: u64) -> Result<Vec<u8>, &'static str> {
    let (mut json, mut reader) = (Vec::new(), GzDecoder::new(packed).take(limit));
    reader.read_to_end(&mut json).map_err(|_| "it cannot be unpacked")?;
    if reader.limit() == 0 { Err("it is too large") } else { Ok(json) }
}

#[cfg(test)]
mod tests {
    use flate2::{Compression, bufread::GzEncoder};

    use super::*;

    #[test]
    fn a_record_is_read_up_to_a_limit_and_never_quoted() {
        let mut packed = Vec::new();
        GzEncoder::new(&b"12345"[..], Compression::fast()).read_to_end(&mut packed).unwrap();
        assert_eq!(unpack(&packed, 4), Err("it is too large"));
        for (release, expected) in [
            (&*BASE64_STANDARD.encode(packed), Ok(12345)),
            ("Nw==", Ok(7)),
            ("***", Err("it is not base64")),
            ("aGVsbG8=", Err("it is not a record of Helm")),
            ("H4sIAAAA", Err("it cannot be unpacked")),
        ] {
            assert_eq!(decode(release.as_bytes()), expected);
        }
    }
}
