//! Replaces a field's value, or adds the field.

use serde_json::Value;

use crate::{
    scan::{Entry, Form, Layout, Obstacle},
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
        return merged(input, layout, key, value);
    };
    let quoted = matches!(entry.form, Form::SingleQuoted | Form::DoubleQuoted | Form::Block);
    if entry.text.as_deref().is_some_and(|text| value == text && (quoted || is_plain(text))) {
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
        Form::Block => block(input, entry, value)?,
        Form::Collection if !is_flow(input, entry) => {
            let colon = text::colon_after(input, entry.key.end);
            let colon = colon.ok_or(Obstacle { at: entry.key.start, what: "it has no colon" })?;
            vec![Change::new(colon + 1..collection_end(input, entry), format!(" {value}"))]
        }
        Form::Empty => vec![empty(input, layout, entry, &value)?],
        _ => vec![Change::new(entry.value.clone(), value)],
    })
}

/// Returns the end of a block scalar, excluding trailing line breaks.
pub(super) fn block_end(input: &[u8], entry: &Entry) -> Option<usize> {
    let indicator = text::block_indicator(input, entry.key.end)?;
    let content = input.get(entry.value.clone())?.trim_ascii_end().len();
    let end = entry.value.start + content;
    Some(if content == 0 { text::line_end(input, indicator.end) } else { end })
}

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
        let (first, line_end) = (text::skip_blanks(input, start), text::line_end(input, start));
        match input[first..line_end] {
            [_, ..] if first - start > column => end = line_end,
            [b'-'] | [b'-', b' ', ..] if first - start == column => end = line_end,
            [] | [b'#', ..] => {}
            _ => break,
        }
        start = text::after_break(input, line_end);
    }
    end
}

/// Inserts a new first entry.
fn add(input: &[u8], layout: &Layout, key: &str, value: &Value) -> Result<Change, Obstacle> {
    let entry = |style| format!("{}: {}", write(&key.into(), style), write(value, style));
    if layout.flow {
        let (at, comma) = (layout.at + 1, if layout.entries.is_empty() { "" } else { ", " });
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

fn block(input: &[u8], entry: &Entry, value: String) -> Result<Vec<Change>, Obstacle> {
    let obstacle =
        || Obstacle { at: entry.key.start, what: "the block scalar's start cannot be found" };
    let indicator = text::block_indicator(input, entry.key.end).ok_or_else(obstacle)?;
    let first_line_end = text::line_end(input, indicator.end);
    let end = block_end(input, entry).ok_or_else(obstacle)?.max(first_line_end);
    Ok(vec![Change::new(indicator, value), Change::new(first_line_end..end, String::new())])
}

fn empty(input: &[u8], layout: &Layout, entry: &Entry, value: &str) -> Result<Change, Obstacle> {
    match text::colon_after(input, entry.key.end) {
        Some(colon) => Ok(Change::new(colon + 1..colon + 1, format!(" {value}"))),
        None if layout.flow => Ok(Change::new(entry.key.end..entry.key.end, format!(": {value}"))),
        None => Err(Obstacle { at: entry.key.start, what: "it has no colon" }),
    }
}

/// Overrides a merged field with an explicit entry after the merge key. Adds the field if there is
/// no merge key.
fn merged(
    input: &[u8],
    layout: &Layout,
    key: &str,
    value: &Value,
) -> Result<Option<Vec<Change>>, Obstacle> {
    let Some(merge) = &layout.merge else { return Ok(Some(vec![add(input, layout, key, value)?])) };
    if merge.text.as_deref().is_some_and(|text| value == text && is_plain(text)) {
        return Ok(None);
    }
    let entry = &layout.entries[merge.entry];
    let end = entry.value.end;
    let ends_exactly =
        entry.form == Form::Alias || matches!(input[..end].last(), Some(b'}' | b']'));
    let (key, value) = (write(&key.into(), Style::Plain), write(value, Style::Plain));
    if layout.flow && ends_exactly {
        return Ok(Some(vec![Change::new(end..end, format!(", {key}: {value}"))]));
    }
    let obstacle = Obstacle {
        at: entry.key.start,
        what: "it comes from a merge key whose end cannot be told",
    };
    let Some(line_end) = text::rest_is_trivia(input, end).filter(|_| ends_exactly) else {
        return Err(obstacle);
    };
    let prefix = &input[text::line_start(input, entry.key.start)..entry.key.start];
    let indent = prefix.iter().take_while(|byte| matches!(byte, b' ' | b'-')).count();
    let line_break = text::line_break(input, end);
    let line = format!("{line_break}{:indent$}{key}: {value}", "");
    Ok(Some(vec![Change::new(line_end..line_end, line)]))
}
