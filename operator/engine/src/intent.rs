//! An apply that Belay is about to make. A plan asks for it, and a later plan sees its dry run.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::{Deserialize, Serialize};

use crate::annotations::ContainerName;

/// The version of the object that a step was decided from.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Precondition {
    pub uid: String,
    pub resource_version: String,
}

impl Precondition {
    pub(crate) fn from_metadata(metadata: &ObjectMeta) -> Self {
        Self {
            uid: metadata.uid.clone().unwrap_or_default(),
            resource_version: metadata.resource_version.clone().unwrap_or_default(),
        }
    }
}

/// Why Belay writes an image. There is no other reason.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ApplyReason {
    /// The version has passed every gate.
    #[default]
    Update,
    /// A Rollback returns to a Release that has run before.
    Rollback,
    /// A new workload gets the Release that its predecessor or its group ran.
    Restore,
    /// A deployment tool has replaced the image of the active Release, or the registry has deleted
    /// the OCI image index that its digest names.
    Repair,
    /// The pods already run this digest of a mutable tag. It has passed no gate, so the other
    /// members do not treat it as an update of the group.
    FirstPin,
}

/// A server-side apply to the workload, with these fields and no others.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Intent {
    #[serde(rename = "from")]
    pub precondition: Precondition,
    /// The workload's generation before the apply.
    pub generation: i64,
    /// One for each followed container, and for each other one whose image only Belay owns.
    pub images: Vec<IntendedImage>,
    /// The value of the `release` annotation.
    pub release: String,
    /// The followed containers, for the annotation `followed`.
    #[serde(default)]
    pub followed: Vec<ContainerName>,
    /// Whether that Release runs already, so that Belay only takes its images back.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_active: bool,
    /// Whether to take the fields from their other managers.
    pub force: bool,
    #[serde(default)]
    pub reason: ApplyReason,
    /// The number of the Rollback's attempt. It is `None` if the apply is not for a Rollback.
    #[serde(default)]
    pub attempt: Option<i32>,
    /// The uid of that Rollback.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollback_uid: Option<String>,
}

impl Intent {
    /// A dry run stores nothing, so it needs no resourceVersion, which any update of the workload's
    /// status would outdate.
    pub(crate) fn into_dry_run(mut self) -> Self {
        self.precondition.resource_version.clear();
        self
    }

    pub(crate) fn is_dry_run(&self) -> bool {
        self.precondition.resource_version.is_empty()
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct IntendedImage {
    pub container: ContainerName,
    pub image: String,
}
