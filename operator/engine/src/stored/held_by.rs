//! The annotation `held-by` of a workload or a Namespace: who has set its hold, when and why.

use std::fmt;

use belay_api::{AnnotationPrefix, annotations::AnnotationKey, limits};
use belay_ownership::{FieldPath, Ownership};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::{Deserialize, Serialize};

use crate::{annotations::annotation, support::text};

/// The value of `held-by`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HoldRecord {
    /// The value of `hold` that it is about.
    pub hold: String,
    pub by: String,
    pub time: Timestamp,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The `id` of the request of `deploy` whose version this hold keeps, if nobody has asked for
    /// the hold itself. The next request replaces or ends such a hold.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request: Option<String>,
}

impl HoldRecord {
    /// Parses the annotation. Returns `None` if it is invalid, or if somebody has since given
    /// `hold` another value.
    pub fn parse(text: &str, hold: &str) -> Option<Self> {
        let record: Self = serde_json::from_str(text).ok()?;
        if record.hold != hold {
            return None;
        }

        let by = text::one_line(&record.by, limits::PRINCIPAL)?;
        let reason = record.reason.as_deref();
        let reason = reason.and_then(|reason| text::one_line(reason, limits::ROLLBACK_REASON));
        Some(Self { by, reason, ..record })
    }

    /// The record of a namespace's freeze. The operator cannot remove the record of a freeze that
    /// was ended by hand, so it does not count if another tool has written `hold` later.
    pub fn from_namespace(metadata: &ObjectMeta, prefix: &AnnotationPrefix) -> Option<Self> {
        let hold = annotation(metadata, prefix, AnnotationKey::Hold)?;
        let held_by = annotation(metadata, prefix, AnnotationKey::HeldBy)?;
        let record = Self::parse(held_by, hold)?;

        let ownership = Ownership::decode(metadata.managed_fields.as_deref().unwrap_or_default());
        let hold_written = write_time(&ownership, &prefix.key(AnnotationKey::Hold));
        let record_written = write_time(&ownership, &prefix.key(AnnotationKey::HeldBy));
        if hold_written > record_written {
            return None;
        }
        Some(record)
    }

    pub fn to_annotation(&self) -> String {
        // Serializing strings and a time cannot fail.
        serde_json::to_string(self).unwrap_or_default()
    }
}

/// The earliest time in the `managedFields` entries that own an annotation. Whoever changes a value
/// takes it from its other owners, so the value is at least that old.
fn write_time(ownership: &Ownership, key: &str) -> Option<Timestamp> {
    let path = FieldPath::of_fields(["metadata", "annotations", key]);
    ownership.at(&path).owners.iter().filter_map(|owner| owner.entry.time()).min()
}

/// For example `by alice: checkout is slow`.
impl fmt::Display for HoldRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.reason {
            Some(reason) => write!(f, "by {}: {reason}", self.by),
            None => write!(f, "by {}", self.by),
        }
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;

    use super::*;

    #[rstest]
    #[case::written_together("true", 2, Some("by alice: year end"))]
    #[case::reason_added_later("true", 1, Some("by alice: year end"))]
    #[case::frozen_again_by_hand("true", 3, None)]
    #[case::another_value("yes", 2, None)]
    fn a_record_counts_only_for_its_own_freeze(
        #[case] hold: &str,
        #[case] day_of_hold: u8,
        #[case] expected: Option<&str>,
    ) {
        let record =
            r#"{"hold":"true","by":"alice","time":"2026-01-02T00:00:00Z","reason":"year\nend"}"#;
        let entry = |key: &str, day: u8| {
            let annotations = json!({ format!("f:belay.dev/{key}"): {} });
            json!({
                "manager": key, "operation": "Update", "apiVersion": "v1", "fieldsType": "FieldsV1",
                "time": format!("2026-01-0{day}T00:00:00Z"),
                "fieldsV1": { "f:metadata": { "f:annotations": annotations } },
            })
        };
        let metadata = json!({
            "annotations": { "belay.dev/hold": hold, "belay.dev/held-by": record },
            "managedFields": [entry("hold", day_of_hold), entry("held-by", 2)],
        });
        let metadata = serde_json::from_value(metadata).unwrap();
        let record = HoldRecord::from_namespace(&metadata, &AnnotationPrefix::default());
        assert_eq!(record.map(|record| record.to_string()).as_deref(), expected);
    }
}
