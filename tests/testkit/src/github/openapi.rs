//! GitHub's published OpenAPI description, read as JSON Schema.
//!
//! The description is OpenAPI 3.0.3, which differs from JSON Schema 2020-12 in `nullable`, and in
//! that `$ref` hides its siblings. It allows unknown properties, but this translation rejects them
//! to catch misspelt optional ones.

use std::{collections::BTreeSet, fs::File, io, io::BufReader, path::Path};

use serde_json::{Map, Value, json};
use thiserror::Error;

/// Why the description could not be read.
#[derive(Debug, Error)]
#[error("could not read GitHub's OpenAPI description in {path}")]
pub struct DescriptionError {
    path: String,
    source: io::Error,
}

/// The documented form of one response.
#[derive(Debug, Clone, PartialEq)]
pub enum Described {
    /// The body has this schema, a JSON Schema document of its own.
    Body(Value),
    /// The answer has no body.
    Empty,
    /// The description does not mention the status (or, for a 409, its body).
    Unmentioned,
}

#[derive(Debug)]
pub struct Description(Value);

impl Description {
    pub fn read(path: &Path) -> Result<Self, DescriptionError> {
        let failed = |source| DescriptionError { path: path.display().to_string(), source };
        let file = File::open(path).map_err(failed)?;
        serde_json::from_reader(BufReader::new(file))
            .map(Self)
            .map_err(|error| failed(error.into()))
    }

    /// Whether it has an operation.
    pub fn has(&self, method: &str, path: &str) -> bool {
        self.operation(method, path).is_some()
    }

    /// The body of an operation's answer with a status.
    pub fn answer(&self, method: &str, path: &str, status: u16) -> Described {
        let responses =
            self.operation(method, path).and_then(|operation| operation.get("responses"));
        let response = responses.and_then(|responses| responses.get(status.to_string()));
        let Some(response) = response.map(|response| self.resolve(response)) else {
            return Described::Unmentioned;
        };

        // The list's inline schema requires an account to be both a user and an enterprise, which
        // is impossible. Use the schema of a single installation instead.
        let listed = json!({
            "type": "array", "items": { "$ref": "#/components/schemas/installation" },
        });
        match response.pointer("/content/application~1json/schema") {
            Some(_) if path == "/app/installations" => Described::Body(self.document(&listed)),
            Some(schema) => Described::Body(self.document(schema)),
            None if matches!(status, 204 | 304) => Described::Empty,
            // For 301 without content and 409 GitHub documents the status, not the body it sends.
            None => Described::Unmentioned,
        }
    }

    /// The payload of a webhook, by the name the description gives it, such as
    /// `release-published`.
    pub fn webhook(&self, name: &str) -> Option<Value> {
        let pointer = "/post/requestBody/content/application~1json/schema";
        let schema = self.0.get("x-webhooks")?.get(name)?.pointer(pointer)?;
        Some(self.document(schema))
    }

    /// A component by its name, such as `basic-error`.
    pub fn component(&self, name: &str) -> Option<Value> {
        let schema = self.0.pointer("/components/schemas")?.get(name)?;
        Some(self.document(schema))
    }

    fn operation(&self, method: &str, path: &str) -> Option<&Value> {
        self.0.get("paths")?.get(path)?.get(method.to_ascii_lowercase())
    }

    fn resolve<'a>(&'a self, value: &'a Value) -> &'a Value {
        let target = value.get("$ref").and_then(Value::as_str);
        let pointer = target.and_then(|target| target.strip_prefix('#'));
        pointer.and_then(|pointer| self.0.pointer(pointer)).unwrap_or(value)
    }

    /// A schema with everything it refers to, as one JSON Schema document.
    fn document(&self, schema: &Value) -> Value {
        let mut translation = Translation { description: self, wanted: BTreeSet::new() };
        let mut document = translation.schema(schema, ExtraProperties::Refused);
        let mut definitions = Map::new();
        while let Some((name, extra)) = translation.next(&definitions) {
            let pointer = format!("/components/schemas/{name}");
            let component = self.0.pointer(&pointer).unwrap_or(&Value::Bool(false));
            let translated = translation.schema(component, extra);
            definitions.insert(key(&name, extra), translated);
        }

        document["$schema"] = "https://json-schema.org/draft/2020-12/schema".into();
        document["$defs"] = definitions.into();
        document
    }
}

/// Allows values that GitHub sends but its description omits.
fn correct(properties: &mut Map<String, Value>) {
    // Every error names its status, not only the basic one.
    if properties.contains_key("documentation_url") {
        properties.entry("status").or_insert_with(|| json!({ "type": "string" }));
    }
    // The documented default for a deployment status's URLs is the empty string, which is not a
    // URI.
    if properties.contains_key("deployment_url") {
        for name in ["target_url", "log_url", "environment_url"] {
            if let Some(property) = properties.get_mut(name) {
                *property = json!({ "anyOf": [{ "const": "" }, property.take()] });
            }
        }
    }
}

/// Whether properties that a schema does not name are refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ExtraProperties {
    Refused,
    /// Inside `allOf`, where each part names only some of the properties.
    Allowed,
}

fn key(name: &str, extra: ExtraProperties) -> String {
    match extra {
        ExtraProperties::Refused => name.to_owned(),
        ExtraProperties::Allowed => format!("{name}~open"),
    }
}

struct Translation<'a> {
    description: &'a Description,
    wanted: BTreeSet<(String, ExtraProperties)>,
}

impl Translation<'_> {
    /// Finds a referenced component that has not been translated yet.
    fn next(&self, done: &Map<String, Value>) -> Option<(String, ExtraProperties)> {
        self.wanted.iter().find(|(name, extra)| !done.contains_key(&key(name, *extra))).cloned()
    }

    fn schema(&mut self, schema: &Value, extra: ExtraProperties) -> Value {
        let Some(object) = schema.as_object() else { return schema.clone() };
        if let Some(reference) = object.get("$ref").and_then(Value::as_str) {
            return self.reference(reference, extra);
        }

        let mut translated = Map::new();
        for (keyword, value) in object {
            let value = match keyword.as_str() {
                "properties" => self.properties(value),
                "items" | "additionalProperties" | "not" => {
                    self.schema(value, ExtraProperties::Refused)
                }
                "anyOf" | "oneOf" => self.list(value, extra),
                "allOf" => self.list(value, ExtraProperties::Allowed),
                "type" | "required" | "enum" | "format" | "pattern" | "minLength" | "maxLength"
                | "minItems" | "maxItems" | "uniqueItems" | "minimum" | "maximum"
                | "minProperties" | "maxProperties" => value.clone(),
                // Skip descriptions, and `nullable`, which is handled below.
                _ => continue,
            };
            translated.insert(keyword.clone(), value);
        }

        let is_composed = object.contains_key("allOf") || object.contains_key("anyOf");
        if object.contains_key("properties")
            && !is_composed
            && extra == ExtraProperties::Refused
            && !object.contains_key("additionalProperties")
        {
            translated.insert("additionalProperties".to_owned(), false.into());
        }

        if object.get("nullable") == Some(&Value::Bool(true)) {
            return json!({ "anyOf": [translated, { "type": "null" }] });
        }
        Value::Object(translated)
    }

    fn reference(&mut self, reference: &str, extra: ExtraProperties) -> Value {
        let Some(name) = reference.strip_prefix("#/components/schemas/") else {
            let holder = json!({ "$ref": reference });
            let target = self.description.resolve(&holder).clone();
            return if target == holder { false.into() } else { self.schema(&target, extra) };
        };
        self.wanted.insert((name.to_owned(), extra));
        // A JSON pointer must escape `~`. The names contain no other special character.
        let key = key(name, extra).replace('~', "~0");
        json!({ "$ref": format!("#/$defs/{key}") })
    }

    fn properties(&mut self, value: &Value) -> Value {
        let entries = value.as_object().into_iter().flatten();
        let mut properties = entries
            .map(|(name, schema)| (name.clone(), self.schema(schema, ExtraProperties::Refused)))
            .collect();
        correct(&mut properties);
        Value::Object(properties)
    }

    fn list(&mut self, value: &Value, extra: ExtraProperties) -> Value {
        value.as_array().into_iter().flatten().map(|schema| self.schema(schema, extra)).collect()
    }
}
