//! Parts of the CRD schemas that the derive macros cannot generate.

use std::borrow::Cow;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde_json::{Map, Value, json};

use crate::limits;

/// A DNS-1123 subdomain, as used for object names.
pub(crate) const SUBDOMAIN: &str =
    r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$";
/// A DNS-1123 subdomain or the empty string.
pub(crate) const SUBDOMAIN_OR_EMPTY: &str =
    r"^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*)?$";
/// A container's name, prefixed with `init:` for an init container.
pub(crate) const CONTAINER: &str = r"^(init:)?[a-z0-9]([-a-z0-9]*[a-z0-9])?$";
/// `NAMESPACE/NAME`.
pub(crate) const NAMESPACED_NAME: &str = concat!(
    r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?/",
    r"[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$",
);
/// A Release's signature: the first ten hex digits of a hash of its target and revisions.
pub(crate) const SIGNATURE: &str = "^[0-9a-f]{10}$";
pub(crate) const DIGEST: &str = "^[a-z0-9]+([+._-][a-z0-9]+)*:[0-9a-fA-F]{32,128}$";
/// A condition's type, as in `metav1.Condition`.
pub(crate) const CONDITION_TYPE: &str = concat!(
    r"^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?",
    r"(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])$",
);
/// The length limit of a condition's type, as in `metav1.Condition`.
pub(crate) const CONDITION_TYPE_LENGTH: usize = 316;
/// A condition's reason and its length limit, as in `metav1.Condition`.
const CONDITION_REASON: &str = "^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$";
const CONDITION_REASON_LENGTH: usize = 1024;

// These limit the lists and maps below. The API server accepts a CEL rule only if everything that
// the rule reads has a limit.
const MAX_CONDITIONS: usize = 32;
const MAX_ARBITRARY_ENTRIES: usize = 64;
const MAX_METADATA_ENTRIES: usize = 32;
const MAX_ANNOTATION_LENGTH: usize = 4096;

/// A CEL rule and its error message.
pub(crate) fn rule(rule: &str, message: &str) -> Value {
    json!({ "rule": rule, "message": message })
}

/// A CEL rule whose error is reported at a descendant field.
pub(crate) fn rule_at(field_path: &str, rule: &str, message: &str) -> Value {
    json!({ "rule": rule, "message": message, "fieldPath": field_path })
}

/// The CEL rules that make a required field immutable.
pub(crate) fn immutable() -> Value {
    json!([rule("self == oldSelf", "is immutable")])
}

/// The schema of `metav1.Time`. k8s-openapi offers it only together with the schemas of all its
/// types, which would be most of that crate's code to compile.
pub(crate) struct Time;

impl JsonSchema for Time {
    fn schema_name() -> Cow<'static, str> {
        "io.k8s.apimachinery.pkg.apis.meta.v1.Time".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({ "type": "string", "format": "date-time" })
    }
}

/// A list of `metav1.Condition`, keyed by `type`.
///
/// Reasons are not an enum, because anybody may set `RollbackRequired` with their own reason.
pub(crate) fn conditions(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "array",
        "description": "The object's conditions, at most one of each type.",
        "maxItems": MAX_CONDITIONS,
        "x-kubernetes-list-type": "map",
        "x-kubernetes-list-map-keys": ["type"],
        "items": {
            "type": "object",
            "required": ["type", "status", "reason", "message", "lastTransitionTime"],
            "properties": {
                "type": {
                    "description": "The condition's type.",
                    "type": "string",
                    "maxLength": CONDITION_TYPE_LENGTH,
                    "pattern": CONDITION_TYPE,
                },
                "status": {
                    "description": "True, False or Unknown.",
                    "type": "string",
                    "enum": ["True", "False", "Unknown"],
                },
                "reason": {
                    "description": "A CamelCase reason for the status.",
                    "type": "string",
                    "minLength": 1,
                    "maxLength": CONDITION_REASON_LENGTH,
                    "pattern": CONDITION_REASON,
                },
                "message": {
                    "description": "A human-readable explanation.",
                    "type": "string",
                    "maxLength": limits::CONDITION_MESSAGE,
                },
                "lastTransitionTime": {
                    "description": "When the status last changed.",
                    "type": "string",
                    "format": "date-time",
                },
                "observedGeneration": {
                    "description": "The object's generation when the condition was set.",
                    "type": "integer",
                    "format": "int64",
                    "minimum": 0,
                },
            },
        },
    })
}

/// A map of arbitrary JSON, which the API server neither validates nor prunes.
pub(crate) fn any_map(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "object",
        "maxProperties": MAX_ARBITRARY_ENTRIES,
        "x-kubernetes-preserve-unknown-fields": true,
    })
}

/// Labels in a template. They are validated here, because invalid ones would otherwise only fail
/// when an object is created from it.
pub(crate) fn labels(_: &mut SchemaGenerator) -> Schema {
    metadata_map(&json!({
        "type": "string",
        "maxLength": limits::LABEL_VALUE,
        "pattern": "^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$",
    }))
}

/// Annotations in a template.
pub(crate) fn annotations(_: &mut SchemaGenerator) -> Schema {
    metadata_map(&json!({ "type": "string", "maxLength": MAX_ANNOTATION_LENGTH }))
}

/// A map whose keys are valid for labels and annotations, and whose values have the schema `value`.
fn metadata_map(value: &Value) -> Schema {
    // A name has at most 63 characters: the first, the last, and 61 between them.
    let name = "[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?";
    // The backslash is doubled because the pattern stands in a string of CEL.
    let domain = r"[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*";
    let max_length = limits::METADATA_KEY;
    let key_rule =
        format!("self.all(key, key.size() <= {max_length} && key.matches('^({domain}/)?{name}$'))");

    json_schema!({
        "type": "object",
        "maxProperties": MAX_METADATA_ENTRIES,
        "additionalProperties": value,
        "x-kubernetes-validations": [rule(&key_rule, "a key must be [DOMAIN/]NAME")],
    })
}

/// The parts of the schema of a whole object.
pub(crate) struct RootSchema<'a> {
    pub(crate) description: &'a str,
    /// The name and the schema of each top-level field, other than `metadata`.
    pub(crate) properties: Vec<(&'a str, Schema)>,
    /// The names of the fields that must be present.
    pub(crate) required: &'a [&'a str],
    /// The CEL rules for the whole object.
    pub(crate) rules: &'a [Value],
}

/// Builds the schema of a whole object.
pub(crate) fn root(parts: RootSchema<'_>) -> Schema {
    let RootSchema { description, properties, required, rules } = parts;
    let properties: Map<String, Value> =
        properties.into_iter().map(|(name, schema)| (name.to_owned(), schema.to_value())).collect();
    let mut schema = json!({
        "type": "object",
        "description": description,
        "properties": properties,
    });
    if !required.is_empty() {
        schema["required"] = json!(required);
    }
    if !rules.is_empty() {
        schema["x-kubernetes-validations"] = json!(rules);
    }

    adapt_for_kubernetes(&mut schema);
    let Value::Object(schema) = schema else { return Schema::default() };
    schema.into()
}

/// Adapts a schema from schemars, and those of all its fields, to what Kubernetes expects.
fn adapt_for_kubernetes(schema: &mut Value) {
    let Value::Object(object) = schema else { return };

    object.remove("title");
    remove_null(object);
    if object.get("format").is_some_and(|format| !is_kubernetes_format(format)) {
        object.remove("format");
    }
    // Undo the line wrapping of doc comments.
    if let Some(Value::String(text)) = object.get_mut("description") {
        *text = text.replace('\n', " ");
    }

    for key in ["items", "additionalProperties"] {
        if let Some(inner) = object.get_mut(key) {
            adapt_for_kubernetes(inner);
        }
    }
    if let Some(Value::Object(properties)) = object.get_mut("properties") {
        properties.values_mut().for_each(adapt_for_kubernetes);
    }
}

/// Converts a nullable type to an optional field of Kubernetes, which may be absent but is never
/// null. The API server then rejects or defaults a null, instead of storing one that `has()` would
/// find in a CEL rule.
fn remove_null(schema: &mut Map<String, Value>) {
    if let Some(Value::Array(types)) = schema.get_mut("type") {
        types.retain(|name| name != "null");
        if let [only] = types.as_slice() {
            let only = only.clone();
            schema.insert("type".to_owned(), only);
        }
    }

    if let Some(Value::Array(values)) = schema.get_mut("enum") {
        values.retain(|value| !value.is_null());
    }

    // schemars writes an optional struct as `anyOf: [its schema, null]`.
    if let Some(Value::Array(mut options)) = schema.remove("anyOf") {
        options.retain(|option| option != &json!({ "type": "null" }));
        if let [Value::Object(only)] = options.as_slice() {
            for (key, value) in only {
                schema.entry(key.clone()).or_insert_with(|| value.clone());
            }
        } else {
            schema.insert("anyOf".to_owned(), Value::Array(options));
        }
    }
}

fn is_kubernetes_format(format: &Value) -> bool {
    matches!(format.as_str(), Some("date-time" | "int32" | "int64"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::adapt_for_kubernetes;

    #[test]
    fn optional_types_become_plain_ones() {
        let mut schema = json!({
            "title": "T",
            "type": "object",
            "description": "one\ntwo",
            "properties": {
                "a": { "type": ["string", "null"], "maxLength": 3 },
                "b": {
                    "anyOf": [{ "type": "string", "enum": ["x"] }, { "type": "null" }],
                    "description": "d",
                },
                "c": { "type": ["string", "null"], "enum": ["x", null] },
                "d": {
                    "type": "array",
                    "items": { "type": ["integer", "null"], "format": "uint32" },
                },
                "e": {
                    "type": "object",
                    "additionalProperties": { "type": "integer", "format": "int64" },
                },
            },
        });

        adapt_for_kubernetes(&mut schema);

        let expected = json!({
            "type": "object",
            "description": "one two",
            "properties": {
                "a": { "type": "string", "maxLength": 3 },
                "b": { "type": "string", "enum": ["x"], "description": "d" },
                "c": { "type": "string", "enum": ["x"] },
                "d": { "type": "array", "items": { "type": "integer" } },
                "e": {
                    "type": "object",
                    "additionalProperties": { "type": "integer", "format": "int64" },
                },
            },
        });
        assert_eq!(schema, expected);
    }
}
