//! Prints an object as YAML, with the owner of each line in a gutter.

use belay_ownership::{Answer, Element, FieldPath, Operation, Query, Schema, State, Structure};
use jiff::Timestamp;
use serde_json::Value;

use super::{
    OwnedObject,
    field::{is_unowned_replicas, shown},
};
use crate::{
    Error, Session,
    facts::age,
    print::{Line, Paint, width},
};

/// The maximum width to which the column of manager names is padded.
const MAX_NAME: usize = 30;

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
    others: usize,
}

impl Gutter {
    fn name(&self) -> String {
        match self.others {
            0 => self.manager.clone(),
            others => format!("{} +{others}", self.manager),
        }
    }

    fn age(&self, now: Timestamp) -> String {
        self.time.map(|time| age::between(time, now)).unwrap_or_default()
    }
}

/// Prints the pod template, or the whole object.
pub(super) fn print(
    subject: &OwnedObject,
    all: bool,
    session: &mut Session<'_>,
) -> Result<(), Error> {
    let mut lines = Vec::new();
    let mut walk = Walk { subject, lines: &mut lines };
    let template = FieldPath::of_fields(["spec", "template"]);
    match template.value_in(&subject.value) {
        Some(value) if !all => walk.entry(&template, "template", value, 2),
        _ => walk.children(&FieldPath::root(), &subject.value, 0),
    }

    let now = session.out.now();
    let name_width =
        lines.iter().map(|line| width(&line.owner.name())).max().unwrap_or_default().min(MAX_NAME);
    let age_width = lines.iter().map(|line| width(&line.owner.age(now))).max().unwrap_or_default();
    for BlameLine { owner, text, comment } in lines {
        let name = owner.name();
        let padding = " ".repeat(name_width.saturating_sub(width(&name)));
        let mut line = Line::new()
            .with(Paint::manager(&owner.manager), name)
            .plain(padding)
            .dim(format!("  {:1}  {:>age_width$} | ", owner.operation, owner.age(now)))
            .plain(text);
        if !comment.is_empty() {
            line = line.dim(format!("  # {comment}"));
        }
        session.out.line(line)?;
    }
    Ok(())
}

/// Walks through an object, and adds a line for each field.
struct Walk<'w> {
    subject: &'w OwnedObject,
    lines: &'w mut Vec<BlameLine>,
}

impl Walk<'_> {
    fn children(&mut self, path: &FieldPath, value: &Value, indent: usize) {
        for (name, child) in value.as_object().into_iter().flatten() {
            self.entry(&path.clone().join(Element::field(name)), name, child, indent);
        }
    }

    /// Adds the lines for `name: value`.
    fn entry(&mut self, path: &FieldPath, name: &str, value: &Value, indent: usize) {
        let key = format!("{}{}:", " ".repeat(indent), scalar(&Value::from(name)));
        self.keyed_value(path, &key, value, indent);
    }

    fn keyed_value(&mut self, path: &FieldPath, key: &str, value: &Value, indent: usize) {
        let is_atomic = Schema::default().structure_at(path.elements()) == Some(Structure::Atomic);
        match value {
            Value::Object(fields) if !fields.is_empty() => {
                self.add_line(path, key.to_owned(), true);
                self.children(path, value, indent + 2);
            }
            Value::Array(items) if !items.is_empty() => {
                if items.iter().all(|item| !item.is_object() && !item.is_array()) {
                    let flow: Vec<String> = items.iter().map(ToString::to_string).collect();
                    self.add_line(path, format!("{key} [{}]", flow.join(", ")), false);
                    if is_atomic && let Some(line) = self.lines.last_mut() {
                        line.comment = "atomic: one owner for the whole list";
                    }
                    return;
                }
                self.add_line(path, key.to_owned(), true);
                self.items(path, items, indent);
            }
            value => {
                self.add_line(path, format!("{key} {}", scalar(value)), false);
            }
        }
    }

    fn items(&mut self, path: &FieldPath, items: &[Value], indent: usize) {
        let paths = self.item_paths(path, items.len());
        for (item, path) in items.iter().zip(paths) {
            let dash = format!("{}-", " ".repeat(indent));
            let Some(fields) = item.as_object().filter(|fields| !fields.is_empty()) else {
                self.add_line(&path, format!("{dash} {item}"), false);
                continue;
            };
            for (index, (name, value)) in fields.iter().enumerate() {
                let path = path.clone().join(Element::field(name));
                let lead = if index == 0 { format!("{dash} ") } else { " ".repeat(indent + 2) };
                let key = format!("{lead}{}:", scalar(&Value::from(name.as_str())));
                self.keyed_value(&path, &key, value, indent + 2);
            }
        }
    }

    /// Returns the paths of a list's items: by key if they have one, otherwise by index.
    fn item_paths(&self, path: &FieldPath, count: usize) -> Vec<FieldPath> {
        let wildcard = format!("{path}[*]").parse::<Query>().ok();
        let answers = wildcard
            .map(|query| self.subject.ownership.lookup(&query, Some(&self.subject.value)).answers);
        let answers = answers.unwrap_or_default();
        if answers.len() == count {
            return answers.into_iter().map(|answer| answer.path).collect();
        }

        let by_index =
            |index| path.clone().join(Element::Index(i64::try_from(index).unwrap_or_default()));
        (0..count).map(by_index).collect()
    }

    fn add_line(&mut self, path: &FieldPath, text: String, has_children: bool) {
        let answer = self.subject.ownership.at(path);
        let owner = gutter(&answer, has_children);
        let comment = if is_unowned_replicas(&answer) {
            "no owner is recorded: an autoscaler or `kubectl scale` may have set it"
        } else if !has_children && answer.state == State::Unowned {
            "no owner: an API default, or released"
        } else {
            ""
        };
        self.lines.push(BlameLine { owner, text, comment });
    }
}

fn gutter(answer: &Answer<'_>, has_children: bool) -> Gutter {
    let operation = |operation| match operation {
        Operation::Apply => "A",
        Operation::Update => "U",
    };

    let mut entries: Vec<_> = answer.owners.iter().map(|owner| owner.entry).collect();
    if entries.is_empty() && has_children {
        // A parent field often has no owner, so show the owners of its children.
        entries.clone_from(&answer.below);
    }

    // Show appliers first: they own the field on purpose, whereas an updater may not.
    entries
        .sort_by_key(|entry| (entry.operation() != Operation::Apply, entry.manager().to_owned()));
    match entries.first() {
        Some(first) => Gutter {
            manager: first.manager().to_owned(),
            operation: operation(first.operation()),
            time: first.time(),
            others: entries.len() - 1,
        },
        None => Gutter { manager: "-".to_owned(), ..Gutter::default() },
    }
}

/// Formats a scalar as one line of YAML. A string is quoted if YAML would read it as anything else.
fn scalar(value: &Value) -> String {
    let Value::String(text) = value else { return shown(value) };
    let is_safe = |char: char| {
        char.is_ascii_alphanumeric() || matches!(char, '.' | '_' | '/' | '-' | ':' | '@' | '+')
    };
    let is_plain = text.starts_with(|char: char| char.is_ascii_alphanumeric() || char == '/')
        && !text.ends_with(':')
        && text.chars().all(is_safe)
        && serde_yaml::from_str::<Value>(text).is_ok_and(|read| read == *value);
    if is_plain { text.clone() } else { value.to_string() }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;

    use super::*;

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
        let text = scalar(&value);
        assert_eq!(text, expected);
        assert_eq!(serde_yaml::from_str::<Value>(&text).unwrap(), value);
    }

    #[test]
    fn all_lines_together_are_the_object() {
        let value = json!({
            "apiVersion": "apps/v1", "kind": "Deployment", "metadata": { "name": "web" },
            "spec": { "replicas": 2, "template": { "spec": {
                "containers": [
                    { "name": "app", "image": "a:1", "args": ["--a", "b"], "env": [{ "name": "X", "value": "1" }] },
                    { "name": "side", "resources": {} },
                ],
                "lists": [[1, 2], []], "tolerations": [{}],
            } } },
        });
        let subject = OwnedObject::new(value.clone(), true, belay_api::AnnotationPrefix::default());
        let subject = subject.unwrap();
        let mut lines = Vec::new();
        let mut walk = Walk { subject: &subject, lines: &mut lines };
        walk.children(&FieldPath::root(), &value, 0);
        let texts: Vec<&str> = lines.iter().map(|line| line.text.as_str()).collect();
        let text = texts.join("\n");
        assert_eq!(serde_yaml::from_str::<Value>(&text).unwrap(), value, "{text}");
    }
}
