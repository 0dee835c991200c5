//! Errors in decoding `managedFields`.

use std::fmt;

/// Why one entry could not be decoded.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum Problem {
    /// A key in `fieldsV1` is shorter than two bytes.
    #[error("the key {key:?} is too short")]
    ShortKey {
        /// The key.
        key: String,
    },
    /// A key in `fieldsV1` has no prefix such as `f:`.
    #[error("missing colon in the key {key:?}")]
    MissingColon {
        /// The key, truncated if it is long.
        key: String,
    },
    /// A `k:` or `v:` key is not exactly one JSON value.
    #[error("invalid JSON in the key {key:?}")]
    BadJson {
        /// The key, truncated if it is long.
        key: String,
    },
    /// An `i:` key is not a number.
    #[error("no number in the key {key:?}")]
    BadIndex {
        /// The key, truncated if it is long.
        key: String,
    },
    /// A key is longer than [`crate::MAX_KEY_BYTES`].
    #[error("a key of {bytes} bytes, over the limit of {}", crate::MAX_KEY_BYTES)]
    LongKey {
        /// The key's length.
        bytes: usize,
    },
    /// A list or a scalar appears where an object is required.
    #[error("{what} is not an object")]
    NotAnObject {
        /// The part of the entry that is wrong.
        what: &'static str,
    },
    /// A field of the entry is not a string.
    #[error("{field} is not a text")]
    NotText {
        /// The field's name.
        field: &'static str,
    },
    /// The operation is neither `Apply` nor `Update`.
    #[error("the operation {operation:?} is neither Apply nor Update")]
    Operation {
        /// The operation, truncated if it is long.
        operation: String,
    },
    /// The entry has no `fieldsType`.
    #[error("fieldsType is missing")]
    NoFieldsType,
    /// The `fieldsType` is unknown.
    #[error("the fieldsType {fields_type:?} is not FieldsV1")]
    FieldsType {
        /// The `fieldsType`, truncated if it is long.
        fields_type: String,
    },
    /// The entry is nested deeper than [`crate::MAX_DEPTH`].
    #[error("nested deeper than {} levels", crate::MAX_DEPTH)]
    TooDeep,
    /// The object has more than [`crate::MAX_ELEMENTS`] path elements.
    #[error("the object has more than {} path elements", crate::MAX_ELEMENTS)]
    TooManyElements,
    /// The object has more than [`crate::MAX_ENTRIES`] entries.
    #[error("{ignored} entries over the limit of {}", crate::MAX_ENTRIES)]
    TooManyEntries {
        /// The number of ignored entries.
        ignored: usize,
    },
}

impl Problem {
    /// Whether the problem concerns the whole object, so that the order of entries decides which
    /// one reports it.
    pub(crate) fn depends_on_order(&self) -> bool {
        matches!(self, Self::TooManyElements | Self::TooManyEntries { .. })
    }

    pub(crate) fn missing_colon(key: &str) -> Self {
        Self::MissingColon { key: truncate(key) }
    }

    pub(crate) fn bad_json(key: &str) -> Self {
        Self::BadJson { key: truncate(key) }
    }

    pub(crate) fn bad_index(key: &str) -> Self {
        Self::BadIndex { key: truncate(key) }
    }

    pub(crate) fn operation(operation: &str) -> Self {
        Self::Operation { operation: truncate(operation) }
    }

    pub(crate) fn fields_type(fields_type: &str) -> Self {
        Self::FieldsType { fields_type: truncate(fields_type) }
    }
}

/// An entry that could not be decoded. The others are not affected.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Undecodable {
    /// The entry's `manager`, which may be empty.
    pub manager: String,
    /// The entry's `operation`, unparsed.
    pub operation: String,
    /// The entry's `subresource`.
    pub subresource: String,
    /// Why decoding failed.
    pub problem: Problem,
}

impl Undecodable {
    /// Creates a problem that belongs to no particular manager.
    pub(crate) fn without_manager(problem: Problem) -> Self {
        Self {
            manager: String::new(),
            operation: String::new(),
            subresource: String::new(),
            problem,
        }
    }
}

impl fmt::Display for Undecodable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let manager = if self.manager.is_empty() { "(no manager)" } else { &self.manager };
        write!(f, "{}: {}", truncate(manager), self.problem)
    }
}

/// Why `managedFields` could not be read at all.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The text is longer than [`crate::MAX_JSON_BYTES`].
    #[error("read managedFields of {bytes} bytes: the limit is {limit}")]
    TooLarge {
        /// The length of the text.
        bytes: usize,
        /// The limit, in bytes.
        limit: usize,
    },
    /// The text is not JSON.
    #[error("read managedFields as JSON")]
    Json(#[source] serde_json::Error),
    /// The value is not a list.
    #[error("read managedFields, which is not a list")]
    NotAList,
}

/// Truncates text to 80 characters for an error message.
pub(crate) fn truncate(text: &str) -> String {
    const MAX_CHARS: usize = 80;
    match text.char_indices().nth(MAX_CHARS) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}
