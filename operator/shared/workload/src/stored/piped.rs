//! The annotation `piped` of a workload, in which a pipe through `belay` remembers what the file
//! said. The operator saves a copy of the images on a Release.
//!
//! kubectl stores only `belay`'s output, which has the running image in place of the file's. So
//! without this annotation, neither the next pipe nor the operator could tell whether somebody has
//! changed the file. It holds nothing of the live workload, so an update leaves `kubectl diff`
//! empty.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::{
    ContainerName,
    image::{digest_of, may_be_stored_as},
};

/// The value of the annotation, which is stored as JSON.
///
/// Users upgrade `belay` and the operator separately, so both must ignore unknown fields.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Piped {
    /// The file's images, if Belay follows the workload. All containers are listed, because which
    /// of them it follows may show only with its first update.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub images: BTreeMap<ContainerName, String>,
    /// The file's replica count, if it has one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replicas: Option<i64>,
    /// The file's images that this run has accepted in place of the running ones. The chart's guard
    /// searches the text after this key, so it must be the last one.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub accepted: BTreeSet<String>,
}

impl Piped {
    /// The older shape. It says only that `belay` has kept the running images.
    pub const OLD_VALUE: &str = "true";

    /// Returns `None` for [`Self::OLD_VALUE`], and for a damaged value.
    pub fn parse(annotation: &str) -> Option<Self> {
        serde_json::from_str(annotation).ok()
    }

    pub fn to_annotation(&self) -> String {
        // Serializing strings and numbers cannot fail.
        serde_json::to_string(self).unwrap_or_default()
    }

    /// Whether a container's live image is the file's. `None` if the file's is not recorded.
    pub fn is_from_file(&self, container: &ContainerName, live: &str) -> Option<bool> {
        Some(may_be_stored_as(self.images.get(container)?, live))
    }

    /// Whether a container's live image has just the digest that the file had, or none.
    pub fn has_files_digest(&self, container: &ContainerName, live: &str) -> bool {
        self.images.get(container).is_some_and(|file| digest_of(file) == digest_of(live))
    }

    /// Whether a person has accepted this live image.
    pub fn accepts(&self, live: &str) -> bool {
        self.accepted.iter().any(|accepted| may_be_stored_as(accepted, live))
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case::no_image(r#"{"replicas":0}"#)]
    #[case::kept(r#"{"images":{"app":"r/till:4.1.0","init:schema":"r/till:4.1.0"}}"#)]
    #[case::accepted(
        r#"{"images":{"app":"r/till:4.1.0"},"replicas":2,"accepted":["r/till:4.1.0"]}"#
    )]
    fn the_stored_text_is_written_back_as_it_is(#[case] text: &str) {
        assert_eq!(Piped::parse(text).unwrap().to_annotation(), text);
    }

    #[rstest]
    #[case::old(Piped::OLD_VALUE, false)]
    #[case::damaged(r#"{"images":"#, false)]
    #[case::from_a_later_version(r#"{"replicas":2,"colour":"red"}"#, true)]
    fn only_an_object_says_what_the_file_said(#[case] text: &str, #[case] is_read: bool) {
        assert_eq!(Piped::parse(text).is_some(), is_read);
    }
}
