//! Hints that tell users why a query did not resolve as they may have expected. A query is the path
//! of a field as a user types it, such as `spec.template.spec.containers[name=app].image`.

use std::fmt;

use crate::FieldPath;

/// A hint for the user about a query.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Hint {
    /// The name contains dots. It was found, but should be quoted.
    QuoteName {
        /// The whole name.
        name: String,
    },
    /// The list's items are identified by key, so an index cannot be resolved without the live
    /// object.
    PositionNeedsObject {
        /// The index in the query.
        index: i64,
    },
    /// The index is out of range in the live list.
    NoSuchPosition {
        /// The index in the query.
        index: i64,
    },
    /// `[*]` matched nothing, so the answer is for its parent.
    NothingBelow,
}

impl fmt::Display for Hint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::QuoteName { name } => {
                let quoted = FieldPath::of_fields([name.as_str()]);
                write!(f, "a name with dots needs quotes: {quoted}")
            }
            Self::PositionNeedsObject { index } => write!(
                f,
                "which item [{index}] is can only be seen in the object: name it by key, such as \
                 [name=app]"
            ),
            Self::NoSuchPosition { index } => write!(f, "the list has no item [{index}]"),
            Self::NothingBelow => f.write_str("[*] stands for nothing here"),
        }
    }
}
