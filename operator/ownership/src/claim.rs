//! Computes the fields that a server-side apply would own. Use them to predict conflicts, or to
//! check the applier's entry after the write.

use serde_json::{Map, Value};

use crate::{
    Element, FieldPath, Literal, Schema, Structure, decode::MAX_DEPTH, resolve::key_of, schema,
    schema::Type,
};

/// A field that an apply sets.
#[derive(Debug, Clone, PartialEq)]
pub struct Wanted<'b> {
    /// The field's path.
    pub path: FieldPath,
    /// The applied value. `None` if the apply only claims that the field exists, as for a list item
    /// or an empty map.
    pub value: Option<&'b Value>,
}

/// Why an apply body is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BodyError {
    /// The body is nested deeper than [`MAX_DEPTH`].
    #[error("list the fields of an apply: nested deeper than {MAX_DEPTH} levels")]
    TooDeep,
    /// An item of an associative list lacks its key fields.
    #[error("list the fields of an apply: an item of {list} lacks its key")]
    NoKey {
        /// The list's path.
        list: FieldPath,
    },
}

/// Returns the fields that the API server would record in the applier's entry: leaves, atomic
/// values and list items. Untracked fields are omitted.
///
/// Lists that [`Schema`] does not describe are treated as atomic.
///
/// # Errors
///
/// Returns a [`BodyError`] if the body is invalid.
pub fn fields_of(body: &Value, schema: Schema) -> Result<Vec<Wanted<'_>>, BodyError> {
    let mut walk = Walk { wanted: Vec::new(), path: Vec::new() };
    if let Some(fields) = body.as_object() {
        walk.map(fields, Some(schema.root()))?;
    }
    walk.wanted.sort_by(|one, other| one.path.cmp(&other.path));
    // Drop duplicate items. The API server would reject such a body.
    walk.wanted.dedup_by(|later, first| later.path == first.path);
    Ok(walk.wanted)
}

struct Walk<'b> {
    wanted: Vec<Wanted<'b>>,
    path: Vec<Element>,
}

impl<'b> Walk<'b> {
    fn map(
        &mut self,
        fields: &'b Map<String, Value>,
        known: Option<&'static Type>,
    ) -> Result<(), BodyError> {
        for (name, value) in fields {
            self.path.push(Element::field(name));
            if !schema::is_untracked(&self.path) {
                self.value(value, known.and_then(|known| known.field(name)))?;
            }
            self.path.pop();
        }
        Ok(())
    }

    fn value(&mut self, value: &'b Value, known: Option<&'static Type>) -> Result<(), BodyError> {
        if self.path.len() > MAX_DEPTH {
            return Err(BodyError::TooDeep);
        }
        let structure = known.map(|known| known.structure);
        match (value, structure) {
            (_, Some(Structure::Atomic)) => self.want(Some(value)),
            (Value::Object(fields), _) if fields.is_empty() => self.want(None),
            (Value::Object(fields), _) => self.map(fields, known)?,
            (Value::Array(items), Some(Structure::Associative(names))) => {
                let item_type = known.and_then(Type::item);
                for item in items {
                    let Some(key) = key_of(item, names.iter().copied()) else {
                        return Err(BodyError::NoKey { list: FieldPath::new(self.path.clone()) });
                    };
                    self.path.push(Element::Key(key));
                    let is_whole =
                        item_type.is_some_and(|known| known.structure == Structure::Atomic);
                    self.want(is_whole.then_some(item));
                    if let (Value::Object(fields), false) = (item, is_whole) {
                        self.map(fields, item_type)?;
                    }
                    self.path.pop();
                }
            }
            (Value::Array(items), Some(Structure::Set)) => {
                for item in items {
                    let Some(literal) = Literal::scalar(item) else { continue };
                    self.path.push(Element::Value(literal));
                    self.want(None);
                    self.path.pop();
                }
            }
            _ => self.want(Some(value)),
        }
        Ok(())
    }

    fn want(&mut self, value: Option<&'b Value>) {
        self.wanted.push(Wanted { path: FieldPath::new(self.path.clone()), value });
    }
}
