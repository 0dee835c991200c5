//! Describes the difference between two pod templates.
//!
//! People paste this into chats, and any text in a template may be a secret. So only images,
//! resources and numbers are shown with their values.

use std::collections::{BTreeMap, BTreeSet};

use belay_api::release::ContainerImage;
use belay_engine::{annotations::ContainerName, image::digest_of, workload::RESTARTED_AT};
use serde_json::Value;

use crate::facts::live::{shorten_digest, tag};

/// The label that the Deployment controller adds to each template.
pub const HASH_LABEL: &str = "pod-template-hash";
/// Fields beyond this number are only counted, unless they are shown with their values.
const MAX_FIELDS: usize = 8;
/// If one of these is added or removed as a whole, its entries are listed all the same.
const COLLECTIONS: [&str; 7] =
    ["metadata", "annotations", "labels", "env", "resources", "limits", "requests"];

/// A field that differs. A missing value is `null`.
struct Field<'t> {
    path: Vec<String>,
    old: &'t Value,
    new: &'t Value,
}

struct DescribedField {
    text: String,
    has_values: bool,
}

/// Returns `None` if the templates are the same.
pub(super) fn describe(old: &Value, new: &Value) -> Option<String> {
    let has_one_container = new["spec"]["containers"].as_array().is_some_and(|all| all.len() == 1);
    let fields = compare_templates(old, new);
    let described: Vec<_> = fields.iter().map(|field| field.describe(has_one_container)).collect();

    let with_values = described.iter().filter(|field| field.has_values).count();
    let mut room = MAX_FIELDS.saturating_sub(with_values);
    let mut texts = Vec::new();
    for field in described {
        if field.has_values {
            texts.push(field.text);
        } else if room > 0 {
            room -= 1;
            texts.push(field.text);
        }
    }

    if texts.len() < fields.len() {
        texts.push(format!("and {} more", fields.len() - texts.len()));
    }
    (!texts.is_empty()).then(|| texts.join(", "))
}

pub(super) fn is_only_images(old: &Value, new: &Value) -> bool {
    let is_image = |field: &Field<'_>| field.path.last().is_some_and(|key| key == "image");
    compare_templates(old, new).iter().all(is_image)
}

pub(super) fn is_only_restart(old: &Value, new: &Value) -> bool {
    let restarted_at = ["metadata", "annotations", RESTARTED_AT];
    compare_templates(old, new).iter().all(|field| field.path == restarted_at)
}

/// Whether the template has a Release's images.
pub fn has_images(template: &Value, images: &[ContainerImage]) -> bool {
    let has_image = |image: &ContainerImage| {
        let Ok(own) = image.container.parse::<ContainerName>() else { return false };
        // Admission control may have changed the image, and the template has the result.
        let wanted = image.stored.as_ref().unwrap_or(&image.asked);

        let mut containers = template["spec"][own.list_field()].as_array().into_iter().flatten();
        containers.any(|container| container["name"] == own.name && container["image"] == *wanted)
    };
    !images.is_empty() && images.iter().all(has_image)
}

/// The spec comes first, because a chart often changes many labels with it.
fn compare_templates<'t>(old: &'t Value, new: &'t Value) -> Vec<Field<'t>> {
    let parts = ["spec", "metadata"].into_iter();
    let mut fields: Vec<_> =
        parts.flat_map(|key| compare(vec![key.to_owned()], &old[key], &new[key])).collect();
    fields.retain(|field| field.path.last().is_none_or(|key| key != HASH_LABEL));
    fields
}

fn compare<'t>(path: Vec<String>, old: &'t Value, new: &'t Value) -> Vec<Field<'t>> {
    if old == new {
        return Vec::new();
    }

    let is_collection = path.last().is_some_and(|key| COLLECTIONS.contains(&key.as_str()));
    let is_variable = path.iter().nth_back(1).is_some_and(|parent| parent == "env");
    let is_whole = is_variable || (!is_collection && (old.is_null() || new.is_null()));
    let parts = if is_whole { None } else { entries(old).zip(entries(new)) };
    let Some((before, after)) = parts else {
        return vec![Field { path, old, new }];
    };

    let mut fields = Vec::new();
    for key in before.keys().chain(after.keys()).collect::<BTreeSet<_>>() {
        let [old, new] =
            [&before, &after].map(|side| side.get(key).map_or(&Value::Null, |value| value));
        fields.extend(compare([&path[..], std::slice::from_ref(key)].concat(), old, new));
    }
    // The order of a list has changed, or one of two entries with the same name.
    if fields.is_empty() && old.is_array() && new.is_array() {
        fields.push(Field { path, old, new });
    }
    fields
}

/// The fields of an object, or the objects of a list by their names or positions.
fn entries(value: &Value) -> Option<BTreeMap<String, &Value>> {
    let name = |index: usize, item: &Value| {
        item["name"].as_str().map_or_else(|| index.to_string(), str::to_owned)
    };
    match value {
        Value::Null => Some(BTreeMap::new()),
        Value::Object(map) => Some(map.iter().map(|(key, value)| (key.clone(), value)).collect()),
        Value::Array(items) if items.iter().all(Value::is_object) => {
            Some(items.iter().enumerate().map(|(index, item)| (name(index, item), item)).collect())
        }
        _ => None,
    }
}

impl Field<'_> {
    /// The name of a container that `is_alone` in its pod is left out.
    fn describe(&self, is_alone: bool) -> DescribedField {
        let path: Vec<_> = self.path.iter().map(String::as_str).collect();
        let (container, path) = match &path[..] {
            ["spec", "containers", _, rest @ ..] if is_alone && !rest.is_empty() => (None, rest),
            [_, "containers" | "initContainers", name, rest @ ..] if !rest.is_empty() => {
                (Some(name), rest)
            }
            path => (None, path.get(1..).unwrap_or_default()),
        };

        let is_numeric =
            [self.old, self.new].iter().all(|value| value.is_number() || value.is_null());
        let (text, has_values) = match path {
            ["annotations", RESTARTED_AT] => ("restarted".to_owned(), false),
            [list @ ("annotations" | "labels" | "env"), name] => {
                (format!("{} {name} {}", list.trim_end_matches('s'), self.verb()), false)
            }
            ["image"] => (self.describe_image(), true),
            ["resources", kind @ ("limits" | "requests"), name] => {
                (format!("{kind}.{name} {}", self.values()), true)
            }
            _ if is_numeric => (format!("{} {}", path.join("."), self.values()), true),
            _ => (format!("{} {}", path.join("."), self.verb()), false),
        };

        let container = container.map(|name| format!("{name}: ")).unwrap_or_default();
        DescribedField { text: container + &text, has_values }
    }

    fn verb(&self) -> &'static str {
        match (self.old, self.new) {
            (Value::Null, _) => "added",
            (_, Value::Null) => "removed",
            _ => "changed",
        }
    }

    fn values(&self) -> String {
        let [old, new] = [self.old, self.new].map(|value| match value {
            Value::String(text) => text.clone(),
            Value::Number(number) => number.to_string(),
            _ => "none".to_owned(),
        });
        format!("{old} → {new}")
    }

    /// Shows the shortest part that tells the two images apart.
    fn describe_image(&self) -> String {
        let images = [self.old, self.new].map(|image| image.as_str().unwrap_or("none"));
        let digests =
            images.map(|image| digest_of(image).map_or_else(|| tag(image), shorten_digest));
        let forms = [images.map(tag), digests];
        let [old, new] =
            forms.into_iter().find(|[old, new]| old != new).unwrap_or(images.map(str::to_owned));
        format!("image {old} → {new}")
    }
}
