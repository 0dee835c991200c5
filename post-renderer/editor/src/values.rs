//! Sets one string in a Helm values file.
//!
//! People keep these files in Git and review each change, so an edit must look as if they had made
//! it. A value keeps its quotes and its comment. A new key goes to the end of its mapping, in that
//! mapping's style. A value that comes through an alias changes at its anchor, and with it every
//! key that shares the anchor, so the caller must compare the values before and after.

use belay_ownership::{Element, FieldPath};

use crate::{
    scan::{
        Entry, Form, Layout, Obstacle, Position,
        origin::{Origin, Reached, find_origin},
    },
    splice::{
        Replacement,
        preserve::{collection_end, overwrite},
        replace,
        scalar::{Style, to_yaml},
        text,
    },
    verify,
};

/// The indentation of a nested mapping, if the file has none to imitate.
const DEFAULT_INDENT: usize = 2;

/// Why a value cannot be set. No variant quotes the file, which may hold secrets.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SetError {
    #[error("at {position}, {reason}")]
    Impossible { position: Position, reason: &'static str },
    #[error("the file lacks this item of the list, and Helm does not merge lists")]
    MissingItem,
    #[error("the result would not be valid YAML")]
    Invalid,
}

/// Returns the text of `file` with the string `value` at `path`, and adds the keys that are
/// missing. `file` must not start with a byte order mark.
pub fn set(file: &str, path: &FieldPath, value: &str) -> Result<String, SetError> {
    let impossible = |obstacle: Obstacle| SetError::Impossible {
        position: Position::from_offset(file.as_bytes(), obstacle.offset),
        reason: obstacle.reason,
    };
    let origin = find_origin(file, path).map_err(impossible)?;

    let mut missing = Vec::new();
    for element in &path.elements()[origin.depth..] {
        let Element::Field(key) = element else { return Err(SetError::MissingItem) };
        missing.push(&**key);
    }

    let is_json = serde_json::from_str::<serde::de::IgnoredAny>(file).is_ok();
    let edit = ValueEdit { input: file.as_bytes(), origin: &origin, missing, value, is_json };
    let changes = edit.changes().map_err(impossible)?;

    let edited = String::from_utf8(replace(edit.input, changes)).map_err(|_| SetError::Invalid)?;
    // `verify` has a YAML parser of its own, which rejects some YAML that Helm accepts. So the edit
    // is blamed only if that parser could read the file before.
    if verify::is_readable(file) && !verify::is_readable(&edited) {
        return Err(SetError::Invalid);
    }
    Ok(edited)
}

/// The string to set, and how far the file has its path.
struct ValueEdit<'a> {
    input: &'a [u8],
    origin: &'a Origin,
    /// The keys at the end of the path that the file lacks.
    missing: Vec<&'a str>,
    value: &'a str,
    /// Helm reads JSON too, and other tools may need the file to stay JSON.
    is_json: bool,
}

impl ValueEdit<'_> {
    fn changes(&self) -> Result<Vec<Replacement>, Obstacle> {
        match &self.origin.reached {
            Reached::Nothing => Ok(vec![self.append_to_file()]),
            Reached::Mapping(layout) if self.missing.is_empty() => {
                Err(Obstacle { offset: layout.offset, reason: "it holds a mapping" })
            }
            Reached::Mapping(layout) if layout.is_flow => Ok(vec![self.add_in_flow(layout)]),
            Reached::Mapping(layout) => Ok(vec![self.add_in_block(layout)?]),
            Reached::Value { parent, entry } => self.replace_value(parent, entry),
        }
    }

    /// Edits the entry at which the file's part of the path ends, whose value is not a mapping.
    fn replace_value(&self, parent: &Layout, entry: &Entry) -> Result<Vec<Replacement>, Obstacle> {
        let obstacle = |reason| Err(Obstacle { offset: entry.value.start, reason });
        match entry.form {
            Form::Collection => return obstacle("it holds a list"),
            Form::Unusable => return obstacle("its YAML tag or anchor allows no string"),
            _ => {}
        }
        if self.missing.is_empty() {
            return overwrite(self.input, parent, entry, self.scalar_in_place_of(entry));
        }

        // The path goes on, so the value must become a mapping. Only null may be replaced by one.
        if entry.text.is_some() {
            return obstacle("there is a single value in place of a mapping");
        }
        if entry.form == Form::Empty && !parent.is_flow {
            let end = text::line_end(self.input, entry.key.end);
            let column = text::column(self.input, entry.key.start) + self.indent();
            return Ok(vec![self.lines_after(end, column)]);
        }
        overwrite(self.input, parent, entry, format!("{{{}}}", self.flow_entry()))
    }

    fn append_to_file(&self) -> Replacement {
        let end = self.input.len();
        let line_break = text::line_break(self.input, end);
        let is_at_line_start = text::line_start(self.input, end) == end;
        let before = if is_at_line_start { "" } else { line_break };
        let entry = self.block_entry(0, line_break);
        Replacement::insert(end, format!("{before}{entry}{line_break}"))
    }

    fn add_in_flow(&self, layout: &Layout) -> Replacement {
        match layout.entries.last() {
            // An entry without a value may even lack its colon, so nothing is appended to it. The
            // new entry then goes first.
            Some(last) if last.form != Form::Empty => {
                Replacement::insert(last.value.end, format!(", {}", self.flow_entry()))
            }
            last => {
                let after_brace = layout.offset + 1;
                let comma = if last.is_some() { ", " } else { "" };
                Replacement::insert(after_brace, self.flow_entry() + comma)
            }
        }
    }

    fn add_in_block(&self, layout: &Layout) -> Result<Replacement, Obstacle> {
        let Some(first) = layout.entries.first() else {
            return Err(Obstacle { offset: layout.offset, reason: "its mapping has no entry" });
        };
        let column = text::column(self.input, first.key.start);

        // The new entry goes after the last one. But a line break after a block scalar at the end
        // of the file would change its value, so the new entry then goes after the one before.
        for entry in layout.entries.iter().rev() {
            let end = text::line_end(self.input, collection_end(self.input, entry));
            if end < self.input.len() || !self.origin.ends_in_block {
                return Ok(self.lines_after(end, column));
            }
        }

        // The only entry is a block scalar at the very end of the file.
        let start = text::line_start(self.input, first.key.start);
        let line_break = text::line_break(self.input, start);
        Ok(Replacement::insert(start, self.block_entry(column, line_break) + line_break))
    }

    /// Inserts the missing keys below the line that ends at `end`.
    fn lines_after(&self, end: usize, column: usize) -> Replacement {
        let line_break = text::line_break(self.input, end);
        Replacement::insert(end, format!("{line_break}{}", self.block_entry(column, line_break)))
    }

    /// The missing keys and the value, one key on each line.
    fn block_entry(&self, column: usize, line_break: &str) -> String {
        let mut lines = Vec::new();
        for (depth, key) in self.missing.iter().enumerate() {
            let spaces = " ".repeat(column + depth * self.indent());
            lines.push(format!("{spaces}{}:", self.format_key(key)));
        }
        format!("{} {}", lines.join(line_break), to_yaml(&self.value.into(), Style::Double))
    }

    /// The missing keys and the value on one line, such as `image: {tag: "1.2.0"}`.
    fn flow_entry(&self) -> String {
        let keys: Vec<_> = self.missing.iter().map(|key| self.format_key(key)).collect();
        let value = to_yaml(&self.value.into(), Style::Double);
        let closing_braces = "}".repeat(keys.len().saturating_sub(1));
        format!("{}: {value}{closing_braces}", keys.join(": {"))
    }

    fn format_key(&self, key: &str) -> String {
        to_yaml(&key.into(), if self.is_json { Style::Double } else { Style::Plain })
    }

    /// Formats the new value with the quotes of the old one, as far as it then stays a string.
    fn scalar_in_place_of(&self, entry: &Entry) -> String {
        let is_unquoted = entry.form == Form::Plain && entry.text.is_some() && !self.is_json;
        match entry.form {
            Form::SingleQuoted => to_yaml(&self.value.into(), Style::Single),
            _ if is_unquoted && is_dotted_version(self.value) => self.value.to_owned(),
            _ if is_unquoted => to_yaml(&self.value.into(), Style::Plain),
            _ => to_yaml(&self.value.into(), Style::Double),
        }
    }

    fn indent(&self) -> usize {
        self.origin.indent.unwrap_or(DEFAULT_INDENT)
    }
}

/// Whether the text is like `1.2.0`. No number or time has two dots, so it needs no quotes.
fn is_dotted_version(text: &str) -> bool {
    text.starts_with(|first: char| first.is_ascii_digit())
        && text.matches('.').count() >= 2
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte))
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    fn set_tag(file: &str, value: &str) -> Result<String, SetError> {
        set(file, &FieldPath::of_fields(["image", "tag"]), value)
    }

    #[rstest]
    #[case::plain("image:\n  tag: 1.0.0 # c\n", "image:\n  tag: 2.0.0 # c\n")]
    #[case::single("image:\n  tag: '1.0'\n", "image:\n  tag: '2.0.0'\n")]
    #[case::double("---\nimage:\n  \"tag\": \"\"\n", "---\nimage:\n  \"tag\": \"2.0.0\"\n")]
    #[case::empty("image:\n  tag: # c\n", "image:\n  tag: \"2.0.0\" # c\n")]
    #[case::null("image:\n  tag: ~\n", "image:\n  tag: \"2.0.0\"\n")]
    #[case::tagged("image:\n  tag: !!str 1.0\n", "image:\n  tag: !!str 2.0.0\n")]
    #[case::folded("image:\n  tag: >-\n    1.0\na: 1\n", "image:\n  tag: \"2.0.0\"\na: 1\n")]
    #[case::twice("image:\n  tag: a\n  tag: b\n", "image:\n  tag: a\n  tag: 2.0.0\n")]
    #[case::flow("image: {tag: 1, a: b}\n", "image: {tag: 2.0.0, a: b}\n")]
    #[case::json("{\n\t\"image\": {\"tag\": 1}\n}\n", "{\n\t\"image\": {\"tag\": \"2.0.0\"}\n}\n")]
    #[case::anchor("image:\n  tag: &v 1.0.0\nb: *v\n", "image:\n  tag: &v 2.0.0\nb: *v\n")]
    #[case::alias("v: &v '1'\nimage:\n  tag: *v\n", "v: &v '2.0.0'\nimage:\n  tag: *v\n")]
    #[case::alias_of_an_item("v: [&v a]\nimage: {tag: *v}\n", "v: [&v 2.0.0]\nimage: {tag: *v}\n")]
    #[case::merged("x: &x {tag: a}\nimage:\n  <<: *x\n", "x: &x {tag: 2.0.0}\nimage:\n  <<: *x\n")]
    #[case::added(
        "image:\n  # c\n  a: b # d\n\n# e\nf: 1\n",
        "image:\n  # c\n  a: b # d\n  tag: \"2.0.0\"\n\n# e\nf: 1\n"
    )]
    #[case::added_after_a_list("image:\n  a:\n  - b\n", "image:\n  a:\n  - b\n  tag: \"2.0.0\"\n")]
    #[case::added_at_an_anchor(
        "x: &x\n  a: b\nimage: *x\n",
        "x: &x\n  a: b\n  tag: \"2.0.0\"\nimage: *x\n"
    )]
    #[case::added_in_flow("image: { a: [b] }\n", "image: { a: [b], tag: \"2.0.0\" }\n")]
    #[case::added_to_braces("image: {} # c\n", "image: {tag: \"2.0.0\"} # c\n")]
    #[case::added_to_json("{\"a\": 1}\n", "{\"a\": 1, \"image\": {\"tag\": \"2.0.0\"}}\n")]
    #[case::empty_parent("image: # c\na: 1\n", "image: # c\n  tag: \"2.0.0\"\na: 1\n")]
    #[case::null_parent("image: null\n", "image: {tag: \"2.0.0\"}\n")]
    #[case::wide_indent("a:\n    b: 1\n", "a:\n    b: 1\nimage:\n    tag: \"2.0.0\"\n")]
    #[case::no_last_break("a: 1\nb: [1] # c", "a: 1\nb: [1] # c\nimage:\n  tag: \"2.0.0\"")]
    #[case::block_last("a: 1\nb: |\n  c", "a: 1\nimage:\n  tag: \"2.0.0\"\nb: |\n  c")]
    #[case::block_alone("b: |\n  c", "image:\n  tag: \"2.0.0\"\nb: |\n  c")]
    #[case::only_comments("# c\n", "# c\nimage:\n  tag: \"2.0.0\"\n")]
    #[case::only_a_separator("---\n", "---\nimage:\n  tag: \"2.0.0\"\n")]
    #[case::wide_characters("ä: 'é'\nimage: {tag: a}\n", "ä: 'é'\nimage: {tag: 2.0.0}\n")]
    fn setting_a_value_changes_no_other_byte(#[case] file: &str, #[case] expected: &str) {
        for end in ["\n", "\r\n"] {
            assert_eq!(set_tag(&file.replace('\n', end), "2.0.0"), Ok(expected.replace('\n', end)));
        }
    }

    #[test]
    fn an_empty_file_gets_the_keys() {
        assert_eq!(set_tag("", "2").unwrap(), "image:\n  tag: \"2\"\n");
    }

    #[rstest]
    fn a_tag_that_looks_like_another_type_gets_quotes(
        #[values("1.10", "20260101", "1e3", "2026-01-01", "true", "")] tag: &str,
    ) {
        assert_eq!(set_tag("image: {tag: a}", tag), Ok(format!("image: {{tag: \"{tag}\"}}")));
    }

    #[rstest]
    #[case("image: web\n", "line 1, column 8, there is a single value")]
    #[case("image: [a]\n", "it holds a list")]
    #[case("image:\n  tag: {a: b}\n", "it holds a mapping")]
    #[case("image:\n  tag: !!float 1\n", "allows no string")]
    #[case("image: {\n", "not standard YAML")]
    fn a_path_that_cannot_hold_a_string_is_refused(#[case] file: &str, #[case] why: &str) {
        let error = set_tag(file, "2").unwrap_err().to_string();
        assert!(error.contains(why), "{error}");
    }

    #[test]
    fn an_item_of_a_list_is_changed_but_never_added() {
        let path =
            FieldPath::of_fields(["all"]).join(Element::Index(1)).join(Element::field("tag"));
        let edited = set("all:\n- a: 1\n- a: 2\nb: 1\n", &path, "2").unwrap();
        assert_eq!(edited, "all:\n- a: 1\n- a: 2\n  tag: \"2\"\nb: 1\n");
        assert_eq!(set("b: 1\n", &path, "2"), Err(SetError::MissingItem));
    }
}
