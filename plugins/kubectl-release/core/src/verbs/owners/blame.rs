//! Prints an object as YAML, with the owner of each line in a gutter.

use belay_ownership::{Element, Entry, FieldPath, Operation, Query, Schema, State, Structure};
use jiff::Timestamp;
use serde_json::Value;

use super::{
    args::OwnersArgs,
    field::{format_on_one_line, is_unowned_replicas},
    loan::LENT,
    object::OwnedObject,
};
use crate::{
    Error, Session,
    facts::age,
    print::{Line, Paint, width},
};

/// The maximum width to which the column of manager names is padded.
const MAX_NAME_WIDTH: usize = 30;

/// The spaces by which each level of YAML is indented.
const INDENT: usize = 2;

const UNOWNED_REPLICAS: &str =
    "no owner is recorded: an autoscaler or `kubectl scale` may have set it";

/// A line of YAML and who owns it.
struct BlameLine {
    owner: Gutter,
    text: String,
    /// A trailing comment.
    comment: &'static str,
}

/// The owner of a line.
#[derive(Clone, Default)]
struct Gutter {
    manager: String,
    /// `A` for Apply, `U` for Update.
    operation: &'static str,
    time: Option<Timestamp>,
    /// How many other managers own the line too.
    other_owners: usize,
}

impl Gutter {
    fn name(&self) -> String {
        match self.other_owners {
            0 => self.manager.clone(),
            others => format!("{} +{others}", self.manager),
        }
    }

    fn age(&self, now: Timestamp) -> String {
        self.time.map(|time| age::format_between(time, now)).unwrap_or_default()
    }
}

/// Prints the pod template, or the whole object.
pub(super) fn print(
    object: &OwnedObject,
    args: &OwnersArgs,
    session: &mut Session<'_>,
) -> Result<(), Error> {
    let mut walk = Walk { object, lines: Vec::new() };
    let template = FieldPath::of_fields(["spec", "template"]);
    match template.value_in(&object.value) {
        Some(value) if !args.all => walk.add_field(&template, "template", value, INDENT),
        _ => walk.add_fields(&FieldPath::root(), &object.value, 0),
    }
    let lines = walk.lines;

    let now = session.out.now();
    let name_width = lines
        .iter()
        .map(|line| width(&line.owner.name()))
        .max()
        .unwrap_or_default()
        .min(MAX_NAME_WIDTH);
    let age_width = lines.iter().map(|line| width(&line.owner.age(now))).max().unwrap_or_default();
    for BlameLine { owner, text, comment } in lines {
        let name = owner.name();
        let padding = " ".repeat(name_width.saturating_sub(width(&name)));
        let mut line = Line::new()
            .with(Paint::manager(&owner.manager), name)
            .plain(padding)
            .dim(format!("  {:1}  {:>age_width$} | ", owner.operation, owner.age(now)));
        // A long value goes on beside the gutter, so that it does not look like a manager's name.
        let indent = width(&line.plain_text(session.out.style)) + 2 * INDENT;
        line = line.plain(text).with_hanging_indent(indent);
        if !comment.is_empty() {
            line = line.dim(format!("  # {comment}"));
        }
        session.out.print_line(line)?;
    }
    Ok(())
}

/// Walks through an object, and adds a line for each field.
struct Walk<'w> {
    object: &'w OwnedObject,
    lines: Vec<BlameLine>,
}

impl Walk<'_> {
    fn add_fields(&mut self, path: &FieldPath, value: &Value, indent: usize) {
        for (name, child) in value.as_object().into_iter().flatten() {
            self.add_field(&path.clone().join(Element::field(name)), name, child, indent);
        }
    }

    /// Adds the lines for `name: value`.
    fn add_field(&mut self, path: &FieldPath, name: &str, value: &Value, indent: usize) {
        let key = format!("{}{}:", " ".repeat(indent), format_scalar(&Value::from(name)));
        self.add_value(path, &key, value, indent);
    }

    /// Adds the lines for a value. `key` is the text before it, with its indent.
    fn add_value(&mut self, path: &FieldPath, key: &str, value: &Value, indent: usize) {
        match value {
            Value::Object(fields) if !fields.is_empty() => {
                self.add_parent(path, key);
                self.add_fields(path, value, indent + INDENT);
            }
            Value::Array(items) if items.iter().any(|item| item.is_object() || item.is_array()) => {
                self.add_parent(path, key);
                self.add_items(path, items, indent);
            }
            Value::Array(items) if !items.is_empty() => {
                let scalars: Vec<String> = items.iter().map(ToString::to_string).collect();
                self.add_leaf(path, format!("{key} [{}]", scalars.join(", ")));

                let structure = Schema::default().structure_at(path.elements());
                if structure == Some(Structure::Atomic)
                    && let Some(line) = self.lines.last_mut()
                {
                    line.comment = "atomic: one owner for the whole list";
                }
            }
            value => self.add_leaf(path, format!("{key} {}", format_scalar(value))),
        }
    }

    fn add_items(&mut self, path: &FieldPath, items: &[Value], indent: usize) {
        let paths = self.item_paths(path, items.len());
        for (item, path) in items.iter().zip(paths) {
            let dash = format!("{}-", " ".repeat(indent));
            let Some(fields) = item.as_object().filter(|fields| !fields.is_empty()) else {
                self.add_leaf(&path, format!("{dash} {item}"));
                continue;
            };
            for (index, (name, value)) in fields.iter().enumerate() {
                let path = path.clone().join(Element::field(name));
                // YAML puts an item's first field on the line of its dash.
                let lead =
                    if index == 0 { format!("{dash} ") } else { " ".repeat(indent + INDENT) };
                let key = format!("{lead}{}:", format_scalar(&Value::from(name.as_str())));
                self.add_value(&path, &key, value, indent + INDENT);
            }
        }
    }

    /// Returns the paths of a list's items: by key if they have one, otherwise by index.
    fn item_paths(&self, path: &FieldPath, count: usize) -> Vec<FieldPath> {
        // Only the lookup knows the items' keys. Its answers count if there is one for each item.
        let answers = match format!("{path}[*]").parse::<Query>() {
            Ok(query) => self.object.ownership.lookup(&query, Some(&self.object.value)).answers,
            Err(_) => Vec::new(),
        };
        if answers.len() == count {
            return answers.into_iter().map(|answer| answer.path).collect();
        }

        (0..).take(count).map(|index| path.clone().join(Element::Index(index))).collect()
    }

    /// Adds the line of a field whose children follow on lines of their own.
    fn add_parent(&mut self, path: &FieldPath, key: &str) {
        let answer = self.object.ownership.at(path);
        // A parent field often has no owner, so show the owners of its children.
        let mut entries = if answer.owners.is_empty() {
            answer.below.clone()
        } else {
            answer.owners.iter().map(|owner| owner.entry).collect()
        };
        entries.retain(|entry| !self.object.is_loan(*entry));
        let comment = if is_unowned_replicas(&answer) { UNOWNED_REPLICAS } else { "" };
        self.lines.push(BlameLine { owner: gutter_for(entries), text: key.to_owned(), comment });
    }

    fn add_leaf(&mut self, path: &FieldPath, text: String) {
        let answer = self.object.ownership.at(path);
        let owners = answer.owners.iter().map(|owner| owner.entry);
        let lender_to = |owner| self.object.lender_to(owner, path);
        let is_lent = owners.clone().any(|owner| lender_to(owner).is_some());
        let entries = owners.map(|owner| lender_to(owner).unwrap_or(owner)).collect();

        let comment = if is_lent {
            LENT
        } else if is_unowned_replicas(&answer) {
            UNOWNED_REPLICAS
        } else if answer.state == State::Unowned {
            "no owner"
        } else {
            ""
        };
        self.lines.push(BlameLine { owner: gutter_for(entries), text, comment });
    }
}

fn gutter_for(mut entries: Vec<Entry<'_>>) -> Gutter {
    // Show appliers first: they own the field on purpose, whereas an updater may not.
    entries
        .sort_by_key(|entry| (entry.operation() != Operation::Apply, entry.manager().to_owned()));
    let Some(first) = entries.first() else {
        return Gutter { manager: "-".to_owned(), ..Gutter::default() };
    };

    Gutter {
        manager: first.manager().to_owned(),
        operation: match first.operation() {
            Operation::Apply => "A",
            Operation::Update => "U",
        },
        time: first.time(),
        other_owners: entries.len() - 1,
    }
}

/// Formats a scalar as one line of YAML. A string is quoted if YAML would read it as anything else.
fn format_scalar(value: &Value) -> String {
    let Value::String(text) = value else { return format_on_one_line(value) };
    let is_plain = text.starts_with(|char: char| char.is_ascii_alphanumeric() || char == '/')
        && !text.ends_with(':')
        && text.chars().all(|char| char.is_ascii_alphanumeric() || "._/-:@+".contains(char))
        && serde_yaml::from_str::<Value>(text).is_ok_and(|read| read == *value);
    if is_plain { text.clone() } else { value.to_string() }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;

    use super::{super::object::ObjectSource, *};

    #[rstest]
    #[case(json!("nginx:1.9.2"), "nginx:1.9.2")]
    #[case(json!("ghcr.io/acme/web@sha256:ab"), "ghcr.io/acme/web@sha256:ab")]
    #[case(json!("true"), "\"true\"")]
    #[case(json!("1"), "\"1\"")]
    #[case(json!("null"), "\"null\"")]
    #[case(json!("0x1f"), "\"0x1f\"")]
    #[case(json!(""), "\"\"")]
    #[case(json!("a b"), "\"a b\"")]
    #[case(json!("a\nb"), "\"a\\nb\"")]
    #[case(json!("a:"), "\"a:\"")]
    #[case(json!(3), "3")]
    #[case(json!(null), "null")]
    #[case(json!({}), "{}")]
    fn a_scalar_is_read_back_as_it_was(#[case] value: Value, #[case] expected: &str) {
        let text = format_scalar(&value);
        assert_eq!(text, expected);
        assert_eq!(serde_yaml::from_str::<Value>(&text).unwrap(), value);
    }

    #[test]
    fn all_lines_together_are_the_object() {
        let value = json!({
            "apiVersion": "apps/v1", "kind": "Deployment", "metadata": { "name": "web" },
            "spec": { "replicas": 2, "template": { "spec": {
                "containers": [
                    {
                        "name": "app", "image": "a:1", "args": ["--a", "b"],
                        "env": [{ "name": "X", "value": "1" }],
                    },
                    { "name": "side", "resources": {} },
                ],
                "lists": [[1, 2], []], "tolerations": [{}],
            } } },
        });
        let prefix = belay_api::AnnotationPrefix::default();
        let object = OwnedObject::new(value.clone(), ObjectSource::ApiServer, prefix).unwrap();
        let mut walk = Walk { object: &object, lines: Vec::new() };
        walk.add_fields(&FieldPath::root(), &value, 0);

        let texts: Vec<&str> = walk.lines.iter().map(|line| line.text.as_str()).collect();
        let text = texts.join("\n");
        assert_eq!(serde_yaml::from_str::<Value>(&text).unwrap(), value, "{text}");
    }
}
