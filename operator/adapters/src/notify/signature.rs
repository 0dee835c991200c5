//! Symmetric signatures of Standard Webhooks 1.0.

use std::ops::RangeInclusive;

use aws_lc_rs::hmac;
use data_encoding::BASE64;

/// The lengths that the standard allows for a key.
const KEY_BYTES: RangeInclusive<usize> = 24..=64;

/// One key, or several while a key is being replaced.
pub(super) struct SigningKeys(Vec<hmac::Key>);

impl SigningKeys {
    /// Reads one key from each line. Returns `None` if any is invalid, or there is none.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let keys: Vec<_> = text.split_whitespace().map(parse_key).collect::<Option<_>>()?;
        if keys.is_empty() { None } else { Some(Self(keys)) }
    }

    /// Signs a message with each key, and returns the value of the header `webhook-signature`.
    pub(super) fn sign(&self, id: &str, timestamp: i64, body: &str) -> String {
        let content = format!("{id}.{timestamp}.{body}");
        let mut signatures = Vec::new();
        for key in &self.0 {
            let signature = hmac::sign(key, content.as_bytes());
            signatures.push(format!("v1,{}", BASE64.encode(signature.as_ref())));
        }
        signatures.join(" ")
    }
}

fn parse_key(line: &str) -> Option<hmac::Key> {
    let encoded = line.strip_prefix("whsec_").unwrap_or(line);
    let bytes = BASE64.decode(encoded.as_bytes()).ok()?;
    if !KEY_BYTES.contains(&bytes.len()) {
        return None;
    }
    Some(hmac::Key::new(hmac::HMAC_SHA256, &bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The example that Standard Webhooks publishes with its libraries.
    const KEY: &str = "MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";
    const SIGNATURE: &str = "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=";

    fn sign(keys: &str) -> Option<String> {
        let id = "msg_p5jXN8AQM9LWM0D4loKWxJek";
        let body = r#"{"test": 2432232314}"#;
        Some(SigningKeys::parse(keys)?.sign(id, 1_614_265_330, body))
    }

    #[test]
    fn the_published_example_is_reproduced_for_each_key() {
        assert_eq!(sign(&format!("whsec_{KEY}")).as_deref(), Some(SIGNATURE));
        assert_eq!(
            sign(&format!("whsec_{KEY}\r\n{KEY}")),
            Some(format!("{SIGNATURE} {SIGNATURE}"))
        );
    }

    #[test]
    fn a_partial_key_signs_nothing() {
        for end in 0..KEY.len() {
            assert_eq!(sign(&KEY[..end]), None);
            assert_eq!(sign(&format!("{KEY}\nwhsec_{}", &KEY[..end])), None);
        }
    }
}
