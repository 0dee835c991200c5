//! Parses the objects of a list or a watch, so that one which cannot be read spoils no other.
//!
//! The API server accepts some values that Belay cannot parse, such as the time `11:45:00:123Z`.

use kube::{api::ObjectMeta, core::ListMeta};
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::Value;

/// An object of which only the metadata could be read.
#[derive(Debug)]
pub struct Unreadable {
    pub metadata: ObjectMeta,
    /// The whole object.
    pub json: Value,
    pub error: serde_json::Error,
}

impl Unreadable {
    /// Why it cannot be read, without the place in a text that nobody sees.
    pub fn describe(&self) -> String {
        let place = format!(" at line {} column {}", self.error.line(), self.error.column());
        self.error.to_string().trim_end_matches(&place).to_owned()
    }
}

pub(super) type Parsed<K> = Result<K, Box<Unreadable>>;

/// One page of a list.
#[derive(Deserialize)]
pub(super) struct Page<T> {
    #[serde(default)]
    pub(super) metadata: ListMeta,
    pub(super) items: Option<Vec<T>>,
}

/// Parses a page. It fails only if the text is no list of objects with metadata.
pub(super) fn parse_page<K: DeserializeOwned>(text: &str) -> serde_json::Result<Page<Parsed<K>>> {
    // Untyped objects take many times the memory, so they are only the second attempt.
    if let Ok(Page { metadata, items }) = serde_json::from_str::<Page<K>>(text) {
        let items = items.map(|items| items.into_iter().map(Ok).collect());
        return Ok(Page { metadata, items });
    }

    let Page { metadata, items } = serde_json::from_str::<Page<Value>>(text)?;
    let items = items.map(|items| items.into_iter().map(parse_object).collect()).transpose()?;
    Ok(Page { metadata, items })
}

/// Parses an object. It fails only if not even the metadata can be read.
pub(super) fn parse_object<K: DeserializeOwned>(mut json: Value) -> serde_json::Result<Parsed<K>> {
    // Parsing from text compiles no second parser for each type.
    let error = match serde_json::from_str(&json.to_string()) {
        Ok(object) => return Ok(Ok(object)),
        Err(error) => error,
    };

    // Clients may write `managedFields`, so the trouble can be there.
    if let Some(Value::Object(metadata)) = json.get_mut("metadata") {
        metadata.remove("managedFields");
    }
    let metadata = serde_json::from_str(&json["metadata"].to_string())?;
    Ok(Err(Box::new(Unreadable { metadata, json, error })))
}
