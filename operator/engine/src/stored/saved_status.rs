//! The annotation `saved-status` of a Release or a Rollback: a copy of its status, which the
//! restore of a backup drops.

use serde::{Deserialize, Serialize, de::DeserializeOwned};

/// Stands before a copy that the API server has refused. The copy then counts as damaged.
pub(crate) const REFUSED_PREFIX: &str = "(refused) ";

/// The annotation's value. The name distinguishes a restored object from a renamed copy.
#[derive(Debug, Serialize, Deserialize)]
pub struct StatusCopy<S> {
    pub(crate) name: Option<String>,
    pub(crate) status: S,
}

impl<S: DeserializeOwned> StatusCopy<S> {
    pub fn parse(annotation: &str) -> serde_json::Result<Self> {
        serde_json::from_str(annotation)
    }
}

impl<S: Serialize> StatusCopy<S> {
    pub fn to_annotation(&self) -> Option<String> {
        serde_json::to_string(self).ok()
    }
}
