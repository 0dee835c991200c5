//! Replaces a field's value, or adds the field.
//!
//! The bytes to replace depend on how the old value is written. A block scalar spans several lines,
//! an empty value has no bytes at all, and a value from a merge key belongs to another mapping, so
//! it is overridden with a new entry. The new value always fits on one line.

use serde_json::Value;

use crate::{
    scan::{Entry, Form, Layout, Merge, Obstacle},
    splice::{
        Change,
        scalar::{Style, is_plain, write},
        text,
    },
};

/// Returns the changes that write `value`, or `None` if the field already has it.
pub(super) fn preserve(
    input: &[u8],
    layout: &Layout,
    key: &str,
    value: &Value,
    remaining_aliases: impl Fn(&Entry) -> usize,
) -> Result<Option<Vec<Change>>, Obstacle> {
    let Some(entry) = layout.entry() else {
        return match &layout.merge {
            Some(merge) => override_merged(input, layout, merge, key, value),
            None => Ok(Some(vec![add_first_entry(input, layout, key, value)?])),
        };
    };

    // The right text is not enough if a parser could read it as another type, as with `1.10`.
    let is_string = matches!(entry.form, Form::SingleQuoted | Form::DoubleQuoted | Form::Block);
    if entry.text.as_deref().is_some_and(|text| value == text && (is_string || is_plain(text))) {
        return Ok(None);
    }
    if entry.form != Form::Alias && remaining_aliases(entry) > 0 {
        let what = "an alias elsewhere reads its anchor";
        return Err(Obstacle { at: entry.value.start, what });
    }

    let is_null = entry.text.is_none();
    let style = match entry.form {
        Form::SingleQuoted => Style::Single,
        Form::DoubleQuoted => Style::Double,
        // A flow mapping may be JSON.
        _ if layout.flow && is_null => Style::Double,
        _ => Style::Plain,
    };
    overwrite(input, layout, entry, write(value, style)).map(Some)
}

/// Returns the changes that put `value`, which is YAML already, in place of an entry's value.
pub(crate) fn overwrite(
    input: &[u8],
    layout: &Layout,
    entry: &Entry,
    value: String,
) -> Result<Vec<Change>, Obstacle> {
    Ok(match entry.form {
        Form::Block => overwrite_block_scalar(input, entry, value)?,
        Form::Collection if !is_flow(input, entry) => {
            let colon = text::colon_after(input, entry.key.end);
            let colon = colon.ok_or(Obstacle { at: entry.key.start, what: "it has no colon" })?;
            vec![Change::new(colon + 1..collection_end(input, entry), format!(" {value}"))]
        }
        Form::Empty => vec![fill_empty(input, layout, entry, &value)?],
        _ => vec![Change::new(entry.value.clone(), value)],
    })
}

/// Returns the end of a block scalar, excluding trailing line breaks.
pub(super) fn block_end(input: &[u8], entry: &Entry) -> Option<usize> {
    let indicator = text::block_indicator(input, entry.key.end)?;
    let length = input.get(entry.value.clone())?.trim_ascii_end().len();
    if length == 0 {
        return Some(text::line_end(input, indicator.end));
    }
    Some(entry.value.start + length)
}

/// Whether the entry's value is written in brackets or braces.
fn is_flow(input: &[u8], entry: &Entry) -> bool {
    // If a list's dashes are in the key's column, its span starts at the first item, which may be
    // in flow style.
    let before = &input[text::line_start(input, entry.value.start)..entry.value.start];
    let is_item = before.iter().all(|byte| matches!(byte, b' ' | b'-')) && before.contains(&b'-');
    !is_item && matches!(input.get(entry.value.start), Some(b'[' | b'{'))
}

/// Returns the end of a mapping or sequence. In block style, that is the last line that is indented
/// more than the key or has a dash in the key's column.
pub(crate) fn collection_end(input: &[u8], entry: &Entry) -> usize {
    if is_flow(input, entry) {
        return entry.value.end;
    }

    let column = entry.key.start - text::line_start(input, entry.key.start);
    let mut end = text::line_end(input, entry.key.end);
    let mut start = text::after_break(input, end);

    while start < input.len() {
        let first = text::skip_blanks(input, start);
        let line_end = text::line_end(input, start);
        let indent = first - start;
        match input[first..line_end] {
            [_, ..] if indent > column => end = line_end,
            [b'-'] | [b'-', b' ', ..] if indent == column => end = line_end,
            [] | [b'#', ..] => {}
            _ => break,
        }
        start = text::after_break(input, line_end);
    }
    end
}

fn add_first_entry(
    input: &[u8],
    layout: &Layout,
    key: &str,
    value: &Value,
) -> Result<Change, Obstacle> {
    let entry = |style| format!("{}: {}", write(&key.into(), style), write(value, style));
    if layout.flow {
        let at = layout.at + 1;
        let comma = if layout.entries.is_empty() { "" } else { ", " };
        // A flow mapping may be JSON, which needs double quotes.
        return Ok(Change::new(at..at, entry(Style::Double) + comma));
    }

    let first = layout.entries.first().map_or(layout.at, |first| first.key.start);
    let start = text::line_start(input, first);
    if input[start..first].contains(&b'-') {
        return Err(Obstacle { at: first, what: "its mapping starts after a dash" });
    }

    let indent = text::skip_blanks(input, start) - start;
    let line = format!("{:indent$}{}{}", "", entry(Style::Plain), text::line_break(input, first));
    Ok(Change::new(start..start, line))
}

/// Puts `value` in place of the indicator, such as `|`, and removes the lines below. A comment
/// after the indicator stays.
fn overwrite_block_scalar(
    input: &[u8],
    entry: &Entry,
    value: String,
) -> Result<Vec<Change>, Obstacle> {
    let obstacle =
        || Obstacle { at: entry.key.start, what: "the block scalar's start cannot be found" };
    let indicator = text::block_indicator(input, entry.key.end).ok_or_else(obstacle)?;
    let first_line_end = text::line_end(input, indicator.end);
    let end = block_end(input, entry).ok_or_else(obstacle)?.max(first_line_end);
    Ok(vec![Change::new(indicator, value), Change::new(first_line_end..end, String::new())])
}

/// Gives a value to a key that has none. In a flow mapping, even the colon may be missing.
fn fill_empty(
    input: &[u8],
    layout: &Layout,
    entry: &Entry,
    value: &str,
) -> Result<Change, Obstacle> {
    match text::colon_after(input, entry.key.end) {
        Some(colon) => Ok(Change::new(colon + 1..colon + 1, format!(" {value}"))),
        None if layout.flow => Ok(Change::new(entry.key.end..entry.key.end, format!(": {value}"))),
        None => Err(Obstacle { at: entry.key.start, what: "it has no colon" }),
    }
}

/// Overrides a merged field with a new entry after the merge key. Returns `None` if the merge key
/// already supplies `value`.
fn override_merged(
    input: &[u8],
    layout: &Layout,
    merge: &Merge,
    key: &str,
    value: &Value,
) -> Result<Option<Vec<Change>>, Obstacle> {
    if merge.text.as_deref().is_some_and(|text| value == text && is_plain(text)) {
        return Ok(None);
    }

    // The parser reports the exact end of an alias or a flow collection, but not of a block.
    let entry = &layout.entries[merge.entry];
    let end = entry.value.end;
    let is_end_exact =
        entry.form == Form::Alias || matches!(input[..end].last(), Some(b'}' | b']'));
    let obstacle = Obstacle {
        at: entry.key.start,
        what: "it comes from a merge key whose end cannot be told",
    };
    if !is_end_exact {
        return Err(obstacle);
    }

    let key = write(&key.into(), Style::Plain);
    let value = write(value, Style::Plain);
    if layout.flow {
        return Ok(Some(vec![Change::new(end..end, format!(", {key}: {value}"))]));
    }

    let line_end = text::rest_is_trivia(input, end).ok_or(obstacle)?;
    let prefix = &input[text::line_start(input, entry.key.start)..entry.key.start];
    let indent = prefix.iter().take_while(|byte| matches!(byte, b' ' | b'-')).count();
    let line_break = text::line_break(input, end);
    let line = format!("{line_break}{:indent$}{key}: {value}", "");
    Ok(Some(vec![Change::new(line_end..line_end, line)]))
}
