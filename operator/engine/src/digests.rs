//! The annotation `digests` of a Release that follows a fixed tag. This is a stored format.
//!
//! The registry may delete an image index soon after its tag moves, so Belay records the digests that it
//! will need later.

use belay_api::{AnnotationPrefix, Release, annotations::AnnotationKey};
use serde::{Deserialize, Serialize};

use crate::annotations::annotation;

/// The digests that belong to a Release, apart from its own.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Digests {
    /// The image manifests of its index.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub manifests: Vec<String>,
    /// Later indexes of the same image, oldest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub indexes: Vec<String>,
    /// The images that only its migration runs, each with its digest.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub migration: Vec<String>,
}

impl Digests {
    /// Empty if the annotation is missing or damaged. Another index then counts as a new image, and an
    /// approval that covered a migration's image is void.
    pub fn of(release: &Release, prefix: &AnnotationPrefix) -> Self {
        let text = annotation(&release.metadata, prefix, AnnotationKey::Digests);
        text.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default()
    }

    pub fn to_annotation(&self) -> String {
        // Lists of strings always have a JSON form.
        serde_json::to_string(self).unwrap_or_default()
    }
}
