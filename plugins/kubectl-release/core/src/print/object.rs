//! Machine-readable output: JSON, YAML, JSONPath and names.

use std::fmt::Display;

use belay_api::annotations::AnnotationKey;
use serde::Serialize as _;
use serde_json::{Value, json};

use super::{
    json::{self, escape_html, with_sorted_keys},
    jsonpath::Template,
    width,
};
use crate::{cli::output::Format, error::Error, out::Console};

/// The `apiVersion` of the reports that the plugin computes.
pub const REPORT_VERSION: &str = "cli.belay.dev/v1";

/// Prints a value in a machine-readable format. `names` are the lines for `-o name`.
pub fn print(
    value: &Value,
    names: &[String],
    format: &Format,
    out: &mut Console,
) -> Result<(), Error> {
    let text = match format {
        // `-o wide` asks for a table, which the verbs print themselves, so it never arrives here.
        Format::Json | Format::Wide => format_json(value),
        Format::Yaml => format_yaml(value)?,
        Format::Name => names.iter().flat_map(|name| [name.as_str(), "\n"]).collect(),
        Format::JsonPath(template) => {
            let parsed = Template::parse(template)
                .map_err(|why| Error::usage(format!("-o jsonpath: {why}")))?;
            parsed
                .evaluate(value)
                .map_err(|why| Error::other(format!("-o jsonpath={template}: {why}")))?
        }
        Format::Columns { columns, has_headers } => {
            format_custom_columns(value, columns, *has_headers)?
        }
    };
    Ok(out.write_raw(&text)?)
}

/// Formats a row for each item of a list, as kubectl does.
fn format_custom_columns(value: &Value, columns: &str, has_headers: bool) -> Result<String, Error> {
    /// The spaces between two columns.
    const GAP: usize = 3;
    /// The least width of a column, with its gap.
    const MIN_WIDTH: usize = 6;

    let items = match value["items"].as_array() {
        Some(items) => items.as_slice(),
        None => std::slice::from_ref(value),
    };
    let mut rows = vec![String::new(); items.len() + usize::from(has_headers)];
    for (header, path) in columns.split(',').filter_map(|column| column.split_once(':')) {
        let mut cells = column_cells(path, items)?;
        if has_headers {
            cells.insert(0, header.to_owned());
        }

        let longest = cells.iter().map(|cell| width(cell)).max().unwrap_or_default();
        for (row, cell) in rows.iter_mut().zip(cells) {
            row.push_str(&cell);
            row.push_str(&" ".repeat((longest + GAP).max(MIN_WIDTH) - width(&cell)));
        }
    }

    Ok(rows.iter().flat_map(|row| [row.trim_end(), "\n"]).collect())
}

/// Evaluates a column's path for each item. Several values in one cell are joined by commas.
fn column_cells(path: &str, items: &[Value]) -> Result<Vec<String>, Error> {
    let invalid = |why: &dyn Display| Error::usage(format!("-o custom-columns: {path}: {why}"));
    // A path may be written as `a.b`, `.a.b` or `{.a.b}`. The template prints each value that it
    // selects on a line of its own.
    let bare_path = path.trim_start_matches(['{', '.']).trim_end_matches('}');
    let template = format!(r#"{{range .{bare_path}}}{{@}}{{"\n"}}{{end}}"#);
    let template = Template::parse(&template).map_err(|error| invalid(&error))?;

    let mut cells = Vec::new();
    for item in items {
        let values = template.evaluate(item).map_err(|error| invalid(&error))?;
        let cell = values.trim_end().replace('\n', ",").replace(char::is_control, " ");
        cells.push(if cell.is_empty() { "<none>".to_owned() } else { cell });
    }
    Ok(cells)
}

/// Formats JSON with an indent of four spaces, as kubectl does.
pub fn format_json(value: &Value) -> String {
    let mut text = Vec::new();
    let formatter = serde_json::ser::PrettyFormatter::with_indent(b"    ");
    let mut serializer = serde_json::Serializer::with_formatter(&mut text, formatter);

    // This cannot fail: all keys are strings, and the writer is a `Vec`.
    if with_sorted_keys(value).serialize(&mut serializer).is_err() {
        return String::new();
    }
    text.push(b'\n');
    escape_html(&String::from_utf8(text).unwrap_or_default())
}

/// Formats JSON as one line.
pub fn format_json_line(value: &Value) -> String {
    format!("{}\n", json::to_compact_string(value))
}

/// Formats YAML with sorted keys, as kubectl does.
pub fn format_yaml(value: &Value) -> Result<String, Error> {
    let text = serde_saphyr::to_string(&with_sorted_keys(value))
        .map_err(|error| Error::other(format!("print it as YAML: {error}")))?;
    Ok(if text.ends_with('\n') { text } else { format!("{text}\n") })
}

/// Formats `kind.group/name` in lower case. The core group has no suffix.
pub fn format_name(api_version: &str, kind: &str, name: &str) -> String {
    let kind = kind.to_ascii_lowercase();
    match api_version.split_once('/') {
        Some((group, _)) => format!("{kind}.{group}/{name}"),
        None => format!("{kind}/{name}"),
    }
}

/// Removes `managedFields`, as kubectl does by default.
pub fn without_managed_fields(mut object: Value) -> Value {
    if let Some(metadata) = object.get_mut("metadata").and_then(Value::as_object_mut) {
        metadata.shift_remove("managedFields");
    }
    object
}

/// Removes the lines of a log that a ReleaseTarget keeps, because they may hold secrets.
pub fn without_failure_log(mut object: Value) -> Value {
    let annotations = object.pointer_mut("/metadata/annotations").and_then(Value::as_object_mut);
    if let Some(annotations) = annotations {
        // The prefix may be that of any operator.
        let suffix = format!("/{}", AnnotationKey::FailureLog);
        annotations.retain(|key, _| !key.ends_with(&suffix));
    }
    object
}

/// Formats the name of an object as [`format_name`] does.
pub fn name_of(object: &Value) -> String {
    let text = |pointer| object.pointer(pointer).and_then(Value::as_str).unwrap_or_default();
    format_name(text("/apiVersion"), text("/kind"), text("/metadata/name"))
}

/// Prints an object as kubectl does.
pub fn print_one(object: Value, format: &Format, out: &mut Console) -> Result<(), Error> {
    let object = without_managed_fields(object);
    print(&object, &[name_of(&object)], format, out)
}

/// Prints objects as a `v1` List, as kubectl does.
pub fn print_list(items: &[&Value], format: &Format, out: &mut Console) -> Result<(), Error> {
    let names: Vec<_> = items.iter().copied().map(name_of).collect();
    let metadata = json!({ "resourceVersion": "" });
    let list = json!({ "apiVersion": "v1", "items": items, "kind": "List", "metadata": metadata });
    print(&list, &names, format, out)
}
