//! Reads a record from Helm's release Secret.

use belay_connect::helm_record::{self, InvalidRecord};
pub use belay_render_rules::record::{ApplyMethod, Record};
use k8s_openapi::{ByteString, api::core::v1::Secret};
use serde::de::DeserializeOwned;

/// Decodes the record in a release Secret, as a [`Record`] or a type that takes other parts of it.
pub fn decode<T: DeserializeOwned>(secret: &Secret) -> Result<T, InvalidRecord> {
    let release = secret.data.as_ref().and_then(|data| data.get("release"));
    let ByteString(encoded) = release.ok_or(InvalidRecord::NoReleaseKey)?;
    helm_record::decode(encoded)
}
