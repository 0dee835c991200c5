//! The annotation `digests` of a Release.
//!
//! A tag may move, and the registry may delete an image index soon afterwards, so Belay records
//! what it will need later.

use std::collections::BTreeMap;

use belay_api::{AnnotationPrefix, Release, annotations::AnnotationKey};
use serde::{Deserialize, Serialize};

use crate::annotations::annotation;

/// The digests that belong to a Release, apart from its own.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Digests {
    /// The digests of the manifests, one for each platform, that its OCI image index lists.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub manifests: Vec<String>,
    /// Later indexes of the same image, oldest first. A fully cached build gives the same manifests
    /// a new index.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub indexes: Vec<String>,
    /// The images that only its migration runs, each with its digest.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub migration: Vec<String>,
    /// By container, the digest that its pods ran. It is recorded only if the status lacks the
    /// registry's digest. Some runtimes report the manifest of their platform, so it need not equal
    /// the tag's digest.
    #[serde(rename = "ran", skip_serializing_if = "BTreeMap::is_empty")]
    pub from_pods: BTreeMap<String, String>,
    /// For a mutable tag: the platforms of the nodes that its image lacks. An empty list means that
    /// it lacks none, and `None` that the registry had not said.
    #[serde(rename = "lacks", skip_serializing_if = "Option::is_none")]
    pub missing_platforms: Option<Vec<String>>,
}

impl Digests {
    /// Reads a Release's digests. There are none if the annotation is missing or damaged. Another
    /// index then counts as a new image, and an approval that covered a migration's image is void.
    pub fn from_release(release: &Release, prefix: &AnnotationPrefix) -> Self {
        let text = annotation(&release.metadata, prefix, AnnotationKey::Digests);
        text.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default()
    }

    pub fn to_annotation(&self) -> String {
        // Lists of strings always have a JSON form.
        serde_json::to_string(self).unwrap_or_default()
    }
}
