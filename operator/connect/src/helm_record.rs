//! Helm's release records: their storage, their encoding, and which revisions matter.

use std::{collections::BTreeMap, io::Read as _};

use base64::{Engine as _, prelude::BASE64_STANDARD};
use flate2::{
    Compression,
    bufread::{GzDecoder, GzEncoder},
};
use serde::de::DeserializeOwned;

/// How many bytes a Secret or a ConfigMap holds.
pub const MAX_STORED_BYTES: usize = 1 << 20;

/// Size limit of a decompressed record. A Secret holds at most 1 MiB of compressed data.
const MAX_BYTES: u64 = 64 << 20;

/// The kind of object that stores records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Driver {
    /// Helm's default.
    Secret,
    /// `HELM_DRIVER=configmap`
    ConfigMap,
}

impl Driver {
    /// Parses the value of `HELM_DRIVER`.
    ///
    /// # Errors
    ///
    /// Fails for drivers that do not store records in the cluster.
    pub fn of(variable: Option<&str>) -> Result<Self, &'static str> {
        match variable {
            None | Some("" | "secret" | "secrets") => Ok(Self::Secret),
            Some("configmap" | "configmaps") => Ok(Self::ConfigMap),
            Some(_) => Err("HELM_DRIVER names a storage whose records belay does not read"),
        }
    }

    /// The resource name in the API.
    pub fn resource(self) -> &'static str {
        match self {
            Self::Secret => "secrets",
            Self::ConfigMap => "configmaps",
        }
    }
}

/// Picks the newest record, followed by the deployed one if that is different. Helm takes the apply
/// method from the first, and diffs the next manifest against the last.
pub fn newest_and_deployed<'l, T>(
    records: impl IntoIterator<Item = (T, &'l BTreeMap<String, String>)>,
) -> Vec<T> {
    let mut records = by_revision(records);
    let Some((status, newest)) = records.pop() else { return Vec::new() };
    if status == "deployed" {
        return vec![newest];
    }
    let deployed = records.into_iter().rfind(|(status, _)| *status == "deployed");
    [Some(newest), deployed.map(|(_, record)| record)].into_iter().flatten().collect()
}

/// Picks the record to which Helm returns by itself if the next upgrade fails. That need not be the
/// deployed one, because a rollback that fails marks the revision before it as superseded.
pub fn restored_on_failure<'l, T>(
    records: impl IntoIterator<Item = (T, &'l BTreeMap<String, String>)>,
) -> Option<T> {
    let mut records = by_revision(records).into_iter();
    let (_, record) = records.rfind(|(status, _)| matches!(*status, "deployed" | "superseded"))?;
    Some(record)
}

/// Each record with its status, oldest first.
fn by_revision<'l, T>(
    records: impl IntoIterator<Item = (T, &'l BTreeMap<String, String>)>,
) -> Vec<(&'l str, T)> {
    let mut numbered = Vec::new();
    for (record, labels) in records {
        if let Some(Ok(revision)) = labels.get("version").map(|version| version.parse::<u64>()) {
            numbered.push((revision, labels.get("status").map_or("", String::as_str), record));
        }
    }
    numbered.sort_by_key(|(revision, ..)| *revision);
    numbered.into_iter().map(|(_, status, record)| (status, record)).collect()
}

/// Decodes a record's `release` key, which is JSON, gzipped and then base64-encoded.
///
/// # Errors
///
/// Returns the reason as part of a sentence. It never quotes the content, which may be secret.
pub fn decode<T: DeserializeOwned>(release: &[u8]) -> Result<T, &'static str> {
    let packed = BASE64_STANDARD.decode(release).map_err(|_| "it is not base64")?;
    // Early versions of Helm 3 did not compress.
    let json = if packed.starts_with(&[0x1f, 0x8b]) { unpack(&packed, MAX_BYTES)? } else { packed };
    serde_json::from_slice(&json).map_err(|_| "it is not a record of Helm")
}

/// Estimates how many bytes a manifest takes in a stored record.
pub fn stored_size(manifest: &str) -> usize {
    let (json, mut packed) = (serde_json::Value::from(manifest).to_string(), Vec::new());
    let size = GzEncoder::new(json.as_bytes(), Compression::default()).read_to_end(&mut packed);
    size.unwrap_or(json.len()) / 3 * 4
}

fn unpack(packed: &[u8], limit: u64) -> Result<Vec<u8>, &'static str> {
    let (mut json, mut reader) = (Vec::new(), GzDecoder::new(packed).take(limit));
    reader.read_to_end(&mut json).map_err(|_| "it cannot be unpacked")?;
    if reader.limit() == 0 { Err("it is too large") } else { Ok(json) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[rstest::rstest]
    #[case("", &[], None)]
    #[case("9=superseded 10=deployed x=deployed", &["10"], Some("10"))]
    #[case("4=failed 2=deployed 3=failed 1=deployed", &["4", "2"], Some("2"))]
    #[case("1=superseded 2=failed", &["2"], Some("1"))]
    #[case("1=deployed 2=superseded 3=failed", &["3", "1"], Some("2"))]
    fn the_records_that_count_are_helms(
        #[case] history: &str,
        #[case] expected: &[&str],
        #[case] restored: Option<&str>,
    ) {
        let records = history.split(' ').filter_map(|one| one.split_once('='));
        let labelled: Vec<(_, BTreeMap<_, _>)> = records
            .map(|(n, is)| (n, [("version".into(), n.into()), ("status".into(), is.into())].into()))
            .collect();
        let listed = labelled.iter().map(|(n, labels)| (*n, labels));
        assert_eq!(newest_and_deployed(listed.clone()), expected);
        assert_eq!(restored_on_failure(listed), restored);
    }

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
