//! The annotation `comparison` of a Release that has failed. This is a stored format.
//!
//! The pods that show who is to blame are soon gone, so Belay stores what it has seen of them.

use belay_api::{AnnotationPrefix, Release, annotations::AnnotationKey, reasons::AtFaultReason};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::PodSample;
use crate::annotations::annotation;

/// How the pods of one run did, compared with those of the previous version.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Comparison {
    /// The ordinal of the run.
    pub ordinal: i64,
    /// The pods of the run that failed.
    pub release: PodSample,
    /// The pods of the previous version. The sample is empty until Belay has seen such a pod.
    pub previous: PodSample,
    /// Who is to blame. It is absent until the rollback's pods have shown that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub finding: Option<AtFaultReason>,
    /// Set if the previous version's pods have only failed while the release's pods were running
    /// too. The release may then have caused their failure.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub provisional: bool,
    /// When the release's pods were gone, if the old pods were still failing then.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub release_gone: Option<Timestamp>,
}

impl Comparison {
    /// Reads a Release's comparison. Returns `None` if the annotation is missing or damaged. The
    /// Release's conditions and its block keep what was concluded from it.
    pub fn from_release(release: &Release, prefix: &AnnotationPrefix) -> Option<Self> {
        let text = annotation(&release.metadata, prefix, AnnotationKey::Comparison)?;
        serde_json::from_str(text).ok()
    }

    pub fn to_annotation(&self) -> String {
        // Serializing strings and numbers cannot fail.
        serde_json::to_string(self).unwrap_or_default()
    }

    pub(crate) fn is_final(&self) -> bool {
        self.finding.is_some() && !self.provisional
    }

    pub(crate) fn did_worse(&self) -> bool {
        self.finding == Some(AtFaultReason::DidWorse)
    }
}
