//! Computes the fields that a server-side apply would own. Use them to predict conflicts, or to
//! check the applier's entry after the write.

use serde_json::{Map, Value};

use crate::{
    Element, FieldPath, Literal, MAX_DEPTH, Schema, Structure, path::key_of, schema,
    schema::FieldType,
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
    let mut collector = FieldCollector { wanted: Vec::new(), path: Vec::new() };
    if let Some(fields) = body.as_object() {
        collector.visit_map(fields, Some(schema.root()))?;
    }

    let mut wanted = collector.wanted;
    wanted.sort_by(|left, right| left.path.cmp(&right.path));
    // Drop duplicate items. The API server would reject such a body.
    wanted.dedup_by(|later, first| later.path == first.path);
    Ok(wanted)
}

/// Walks through the body of an apply.
struct FieldCollector<'b> {
    wanted: Vec<Wanted<'b>>,
    /// The path of the value that is being visited.
    path: Vec<Element>,
}

impl<'b> FieldCollector<'b> {
    fn visit_map(
        &mut self,
        fields: &'b Map<String, Value>,
        map_type: Option<&'static FieldType>,
    ) -> Result<(), BodyError> {
        for (name, value) in fields {
            self.path.push(Element::field(name));
            if !schema::is_untracked(&self.path) {
                self.visit_value(value, map_type.and_then(|map_type| map_type.field(name)))?;
            }
            self.path.pop();
        }
        Ok(())
    }

    fn visit_value(
        &mut self,
        value: &'b Value,
        field_type: Option<&'static FieldType>,
    ) -> Result<(), BodyError> {
        if self.path.len() > MAX_DEPTH {
            return Err(BodyError::TooDeep);
        }

        let structure = field_type.map(|field_type| field_type.structure);
        match (value, structure) {
            (_, Some(Structure::Atomic)) => self.claim_value(value),
            (Value::Object(fields), _) if fields.is_empty() => self.claim_presence(),
            (Value::Object(fields), _) => self.visit_map(fields, field_type)?,
            (Value::Array(items), Some(Structure::Associative(key_names))) => {
                let item_type = field_type.and_then(FieldType::item);
                for item in items {
                    self.visit_item(item, key_names, item_type)?;
                }
            }
            (Value::Array(items), Some(Structure::Set)) => {
                for member in items.iter().filter_map(Literal::scalar) {
                    self.path.push(Element::Value(member));
                    self.claim_presence();
                    self.path.pop();
                }
            }
            _ => self.claim_value(value),
        }
        Ok(())
    }

    /// Visits one item of an associative list.
    fn visit_item(
        &mut self,
        item: &'b Value,
        key_names: &[&str],
        item_type: Option<&'static FieldType>,
    ) -> Result<(), BodyError> {
        let Some(key) = key_of(item, key_names.iter().copied()) else {
            return Err(BodyError::NoKey { list: FieldPath::new(self.path.clone()) });
        };

        self.path.push(Element::Key(key));
        if item_type.is_some_and(|item_type| item_type.structure == Structure::Atomic) {
            self.claim_value(item);
        } else {
            self.claim_presence();
            if let Value::Object(fields) = item {
                self.visit_map(fields, item_type)?;
            }
        }
        self.path.pop();
        Ok(())
    }

    /// Records that the apply sets the current field to this value.
    fn claim_value(&mut self, value: &'b Value) {
        self.wanted.push(Wanted { path: FieldPath::new(self.path.clone()), value: Some(value) });
    }

    /// Records that the apply only says that the current field exists.
    fn claim_presence(&mut self) {
        self.wanted.push(Wanted { path: FieldPath::new(self.path.clone()), value: None });
    }
}
