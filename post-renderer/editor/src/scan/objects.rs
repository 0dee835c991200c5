//! Parses whole objects, for the rules that need more than a workload's containers.

use belay_connect::{
    dialect::{Keep, to_standard_yaml},
    file,
};
use belay_ownership::{Element, FieldPath};
use belay_render_rules::item_index;
use serde_json::{Value, json};

use crate::scan::{FILENAME_ANNOTATION, HOOK_ANNOTATION, Manifest, field::index, libyaml};

/// An object of any kind.
#[derive(Debug, Clone)]
pub struct Object {
    /// The document's index.
    pub document: usize,
    /// The content, as Helm will apply it.
    pub value: Value,
    /// The path to the object through any enclosing Lists.
    root: FieldPath,
}

impl Object {
    /// Converts a path within the object to a path from its document's root, replacing list keys
    /// with indices.
    pub fn in_document(&self, path: &FieldPath) -> FieldPath {
        let mut value = &self.value;
        path.elements().iter().fold(self.root.clone(), |path, element| {
            let at = item_index(value, element);
            value = match element {
                Element::Field(key) => &value[&**key],
                _ => at.map_or(&Value::Null, |at| &value[at]),
            };
            path.join(at.map_or_else(|| element.clone(), index))
        })
    }
}

impl Manifest<'_> {
    /// Parses the documents whose bytes `wanted` accepts. Returns their objects, and an error for
    /// each unreadable document.
    pub fn objects(&self, wanted: impl Fn(&[u8]) -> bool) -> (Vec<Object>, Vec<String>) {
        let (mut objects, mut unreadable) = (Vec::new(), Vec::new());
        for (index, document) in self.documents.iter().enumerate() {
            let body = document.body(self.input);
            if !document.has_content || !wanted(body) {
                continue;
            }
            let text = String::from_utf8_lossy(body);
            let read = file::documents(&text).or_else(|error| {
                let json = libyaml::as_json(&to_standard_yaml(&text, Keep::Values));
                json.and_then(|json| file::documents(&json).ok()).ok_or(error)
            });
            match read.map(|values| values.into_iter().next().unwrap_or_default()) {
                Ok(value) => flatten(index, value, FieldPath::root(), &mut objects),
                Err(why) => {
                    unreadable.push(format!("read document {} of the manifest: {why}", index + 1));
                }
            }
        }
        (objects, unreadable)
    }
}

fn flatten(document: usize, mut value: Value, root: FieldPath, into: &mut Vec<Object>) {
    let Some(kind) = value["kind"].as_str() else { return };
    let lent = kind.strip_suffix("List").map(|kind| (value["apiVersion"].clone(), kind.to_owned()));
    let hook = value["metadata"]["annotations"].get(HOOK_ANNOTATION).cloned();
    if let (Some((api_version, kind)), Some(Value::Array(items))) = (lent, value.get_mut("items")) {
        for (at, mut item) in items.drain(..).enumerate() {
            if let Some(fields) = item.as_object_mut() {
                fields.entry("apiVersion").or_insert_with(|| api_version.clone());
                fields.entry("kind").or_insert_with(|| kind.clone().into());
            }
            // Helm reads the annotation from the document, so it covers all items.
            if let (Some(phases), Some(Value::Object(metadata))) = (&hook, item.get_mut("metadata"))
            {
                metadata.insert("annotations".to_owned(), json!({ HOOK_ANNOTATION: phases }));
            }
            flatten(
                document,
                item,
                root.clone().join(Element::field("items")).join(index(at)),
                into,
            );
        }
        return;
    }
    if let Some(Value::Object(annotations)) = value.pointer_mut("/metadata/annotations") {
        annotations.remove(FILENAME_ANNOTATION);
    }
    into.push(Object { document, value, root });
}
