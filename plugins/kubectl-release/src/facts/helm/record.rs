//! Reads a record from Helm's release Secret.

pub use belay_render_rules::record::{ApplyMethod, Record};
use k8s_openapi::{ByteString, api::core::v1::Secret};
use serde::de::DeserializeOwned;

/// Decodes the record in a release Secret. The error is a clause that never quotes the content.
pub fn read(secret: &Secret) -> Result<Record, &'static str> {
    read_as(secret)
}

/// Like [`read`], for a type that takes other parts of the record.
pub fn read_as<T: DeserializeOwned>(secret: &Secret) -> Result<T, &'static str> {
    let release = secret.data.as_ref().and_then(|data| data.get("release"));
    let ByteString(encoded) = release.ok_or("it has no key `release`")?;
    belay_connect::helm_record::decode(encoded)
}
