//! Parses whole objects, for the rules that need more than a workload's containers.

use belay_connect::{
    dialect::{Preserve, to_standard_yaml},
    file,
};
use belay_ownership::{Element, FieldPath};
use belay_render_rules::item_index;
use serde_json::{Value, json};

use crate::scan::{FILENAME_ANNOTATION, HOOK_ANNOTATION, Manifest, field::index_element, libyaml};

/// An object of any kind.
#[derive(Debug, Clone)]
pub struct Object {
    /// The document's index.
    pub document: usize,
    /// The content, as Helm will apply it.
    pub value: Value,
    /// The path from the document's root to the object. It is empty unless the object is in a List.
    root: FieldPath,
}

impl Object {
    /// Converts a path within the object to a path from its document's root, replacing list keys
    /// with indices.
    pub fn in_document(&self, path: &FieldPath) -> FieldPath {
        let mut value = &self.value;
        let mut document_path = self.root.clone();
        for element in path.elements() {
            // The index is only found if `element` names an item that this list has.
            let index = item_index(value, element);
            value = match (element, index) {
                (Element::Field(key), _) => &value[&**key],
                (_, Some(index)) => &value[index],
                (_, None) => &Value::Null,
            };
            document_path = document_path.join(match index {
                Some(index) => index_element(index),
                None => element.clone(),
            });
        }
        document_path
    }
}

/// The objects in some documents of a manifest.
#[derive(Debug)]
pub struct ParsedObjects {
    pub objects: Vec<Object>,
    /// One message for each document that cannot be parsed.
    pub unreadable: Vec<String>,
}

impl Manifest<'_> {
    /// Parses the documents whose bytes `is_wanted` accepts.
    pub fn parse_objects(&self, is_wanted: impl Fn(&[u8]) -> bool) -> ParsedObjects {
        let mut objects = Vec::new();
        let mut unreadable = Vec::new();
        for (index, document) in self.documents.iter().enumerate() {
            let body = document.body(self.input);
            if !document.has_content || !is_wanted(body) {
                continue;
            }

            let text = String::from_utf8_lossy(body);
            // If the main parser rejects the document, libyaml and Helm may still accept it.
            let parsed = file::parse_documents(&text).or_else(|error| {
                let json = libyaml::to_json(&to_standard_yaml(&text, Preserve::Values));
                json.and_then(|json| file::parse_documents(&json).ok()).ok_or(error)
            });
            match parsed.map(|values| values.into_iter().next().unwrap_or_default()) {
                Ok(value) => flatten(index, value, FieldPath::root(), &mut objects),
                Err(error) => {
                    let number = index + 1;
                    unreadable.push(format!("read document {number} of the manifest: {error}"));
                }
            }
        }
        ParsedObjects { objects, unreadable }
    }
}

/// Adds `value` to `objects` or, if it is a List, each of its items.
fn flatten(document: usize, mut value: Value, root: FieldPath, objects: &mut Vec<Object>) {
    // Without a kind, the value is not a Kubernetes object.
    if !value["kind"].is_string() {
        return;
    }

    if let Some(defaults) = ItemDefaults::from_list(&value)
        && let Some(Value::Array(items)) = value.get_mut("items")
    {
        for (index, mut item) in items.drain(..).enumerate() {
            defaults.apply_to(&mut item);
            let path = root.clone().join(Element::field("items")).join(index_element(index));
            flatten(document, item, path, objects);
        }
        return;
    }

    // Helm 4 removes this annotation again before it applies the object.
    if let Some(Value::Object(annotations)) = value.pointer_mut("/metadata/annotations") {
        annotations.remove(FILENAME_ANNOTATION);
    }
    objects.push(Object { document, value, root });
}

/// What the items of a List inherit from it.
struct ItemDefaults {
    api_version: Value,
    kind: String,
    /// The value of the List's hook annotation, such as `pre-upgrade`.
    hook_phases: Option<Value>,
}

impl ItemDefaults {
    /// Reads the defaults from `object`, if that is a List.
    fn from_list(object: &Value) -> Option<Self> {
        let kind = object["kind"].as_str()?.strip_suffix("List")?;
        Some(Self {
            api_version: object["apiVersion"].clone(),
            kind: kind.to_owned(),
            hook_phases: object["metadata"]["annotations"].get(HOOK_ANNOTATION).cloned(),
        })
    }

    fn apply_to(&self, item: &mut Value) {
        if let Some(fields) = item.as_object_mut() {
            fields.entry("apiVersion").or_insert_with(|| self.api_version.clone());
            fields.entry("kind").or_insert_with(|| self.kind.clone().into());
        }

        // Helm reads the annotations of a hook from the document and not from its items, so the
        // List's phases take the place of the item's own annotations.
        if let Some(phases) = &self.hook_phases
            && let Some(Value::Object(metadata)) = item.get_mut("metadata")
        {
            metadata.insert("annotations".to_owned(), json!({ HOOK_ANNOTATION: phases }));
        }
    }
}
