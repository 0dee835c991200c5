//! Removes entries from a mapping.
//!
//! Deleting an entry's bytes is not always enough to leave valid YAML. If `- image: web` is the
//! first line of a list item, its dash must move to the next entry. A block mapping that loses all
//! entries must become `{}`, and a flow mapping must lose one comma with each entry.

use std::ops::Range;

use crate::{
    scan::{Entry, Form, Layout, Obstacle},
    splice::{
        Replacement,
        preserve::{block_end, check_anchor_is_unused, collection_end},
        text,
    },
};

/// Returns the changes that remove the entries whose indices are in `layout.own_entries`. If that
/// fails, the caller may still be able to overwrite the value.
pub(super) fn strip(
    input: &[u8],
    layout: &Layout,
    remaining_aliases: impl Fn(&Entry) -> usize,
) -> Result<Vec<Replacement>, Obstacle> {
    if let Some(merge) = &layout.merge {
        let offset = layout.entries[merge.entry].key.start;
        return Err(Obstacle { offset, reason: "a merge key brings it back" });
    }

    let removed = layout.own_entries.iter().map(|&index| &layout.entries[index]);
    if let Some(entry) = removed.clone().find(|entry| entry.form == Form::Unusable) {
        return Err(Obstacle { offset: entry.key.start, reason: "a value has a tag" });
    }
    for entry in removed {
        check_anchor_is_unused(entry, &remaining_aliases)?;
    }

    if layout.is_flow { strip_from_flow(input, layout) } else { strip_from_block(input, layout) }
}

fn is_removed(layout: &Layout, index: usize) -> bool {
    layout.own_entries.binary_search(&index).is_ok()
}

/// Returns the end of an entry's value. `is_in_flow` says whether its mapping is written in braces.
fn entry_end(input: &[u8], entry: &Entry, is_in_flow: bool) -> Option<usize> {
    match entry.form {
        Form::Block => block_end(input, entry),
        Form::Collection if !is_in_flow => Some(collection_end(input, entry)),
        // An entry without a value ends after its colon, or after its key if it has no colon.
        _ if entry.value.is_empty() => {
            let after_colon = text::colon_after(input, entry.key.end).map(|colon| colon + 1);
            Some(after_colon.unwrap_or(entry.key.end).max(entry.value.end))
        }
        _ => Some(entry.value.end),
    }
}

/// The text before a key on its line, in block style.
struct LinePrefix {
    line_start: usize,
    /// The width of the indentation and dashes, which is the mapping's column.
    column: usize,
    /// Whether the entry is the first of a list item, and shares its line with the dash.
    has_dash: bool,
}

/// Measures the text before a key, unless it has anything but indentation, dashes and a `?`.
fn line_prefix(input: &[u8], entry: &Entry) -> Option<LinePrefix> {
    let line_start = text::line_start(input, entry.key.start);
    let before = &input[line_start..entry.key.start];
    let column = before.iter().take_while(|byte| matches!(byte, b' ' | b'-')).count();

    // The `?` of an explicit key (`? image`) belongs to the entry.
    match &before[column..] {
        [] => {}
        [b'?', rest @ ..] if is_spaces(rest) => {}
        _ => return None,
    }
    Some(LinePrefix { line_start, column, has_dash: before[..column].contains(&b'-') })
}

fn is_spaces(bytes: &[u8]) -> bool {
    bytes.iter().all(|&byte| byte == b' ')
}

fn strip_from_block(input: &[u8], layout: &Layout) -> Result<Vec<Replacement>, Obstacle> {
    let removes_all = layout.own_entries.len() == layout.entries.len();
    let mut changes = Vec::new();
    // The indentation and dash of a list item, if a removed entry shares its line with them.
    let mut dash: Option<Range<usize>> = None;

    for &index in &layout.own_entries {
        let entry = &layout.entries[index];
        let obstacle = Obstacle { offset: entry.key.start, reason: "it shares its line" };
        let prefix = line_prefix(input, entry).ok_or(obstacle)?;
        let value_end = entry_end(input, entry, layout.is_flow).ok_or(obstacle)?;
        let line_end = text::line_end_after_trivia(input, value_end).ok_or(obstacle)?;
        let entry_start = prefix.line_start + prefix.column;

        if prefix.has_dash {
            dash = Some(prefix.line_start..entry_start);
        } else if index == 0 && removes_all {
            // A block mapping without entries would be null.
            changes.push(Replacement::new(entry_start..line_end, "{}".to_owned()));
            continue;
        }

        // If the file has no final line break, remove the preceding break to keep it that way,
        // unless that break belongs to a block scalar.
        let end = text::after_break(input, line_end);
        let lacks_line_break = end == line_end;
        let follows_block_scalar = index > 0 && layout.entries[index - 1].form == Form::Block;
        let start = if lacks_line_break && !prefix.has_dash && !follows_block_scalar {
            text::before_break(input, prefix.line_start)
        } else {
            prefix.line_start
        };
        changes.push(Replacement::delete(start..end));
    }

    if let Some(dash) = dash {
        changes.push(move_dash(input, layout, &dash)?);
    }
    Ok(changes)
}

/// Moves the list item's dash from the removed entry to the first remaining one.
fn move_dash(input: &[u8], layout: &Layout, dash: &Range<usize>) -> Result<Replacement, Obstacle> {
    let obstacle = |offset| Obstacle { offset, reason: "there is no key to move the dash to" };
    let next = (0..layout.entries.len())
        .find(|&index| !is_removed(layout, index))
        .map(|index| &layout.entries[index])
        .ok_or_else(|| obstacle(dash.start))?;

    let next_start = text::line_start(input, next.key.start);
    let indent = next_start..next_start + dash.len();
    if !input.get(indent.clone()).is_some_and(is_spaces) {
        return Err(obstacle(next.key.start));
    }
    Ok(Replacement::new(indent, String::from_utf8_lossy(&input[dash.clone()]).into_owned()))
}

fn strip_from_flow(input: &[u8], layout: &Layout) -> Result<Vec<Replacement>, Obstacle> {
    let mut changes = Vec::new();
    // An entry starts after the opening brace or the preceding comma.
    let mut start = text::skip_trivia(input, layout.offset + 1);
    // The comma after the latest entry that is kept.
    let mut kept_comma = None;

    for (index, entry) in layout.entries.iter().enumerate() {
        let obstacle =
            Obstacle { offset: entry.key.start, reason: "the flow mapping is written oddly" };
        let end = entry_end(input, entry, layout.is_flow).ok_or(obstacle)?;
        let after = text::skip_trivia(input, end);
        let comma = if input.get(after) == Some(&b',') { Some(after) } else { None };
        let is_last = index + 1 == layout.entries.len();
        // Either would mean that the entries are not separated as this function assumes.
        if (comma.is_none() && !is_last) || start > entry.key.start {
            return Err(obstacle);
        }

        if is_removed(layout, index) {
            match (comma, kept_comma) {
                (Some(comma), _) => changes.push(remove_with_comma(input, start, comma + 1)),
                (None, Some(kept)) => changes.extend(remove_last(input, kept, start, end)),
                // This is the last entry, and all others are removed too.
                (None, None) => changes.push(Replacement::delete(start..end)),
            }
        } else {
            kept_comma = comma;
        }
        start = text::skip_trivia(input, comma.map_or(after, |comma| comma + 1));
    }
    Ok(changes)
}

/// Removes an entry whose comma ends at `end`, and the spaces that would be left over.
fn remove_with_comma(input: &[u8], start: usize, end: usize) -> Replacement {
    let range = with_rest_of_line(input, start, end)
        .unwrap_or_else(|| start..text::skip_blanks(input, end));
    Replacement::delete(range)
}

/// Widens the range of an entry that is the last on its line, so that it includes the spaces before
/// it and the comment after it. If the entry is alone on the line, the line break is included too.
/// Returns `None` if something else follows on the line.
fn with_rest_of_line(input: &[u8], start: usize, end: usize) -> Option<Range<usize>> {
    let line_end = text::line_end_after_trivia(input, end)?;
    let before = text::skip_blanks_back(input, start);
    let starts_line = before > 0 && matches!(input[before - 1], b'\n' | b'\r');
    if starts_line {
        return Some(before..text::after_break(input, line_end));
    }
    Some(before..line_end)
}

/// Removes the last entry, which has no trailing comma, and the comma before it.
fn remove_last(input: &[u8], comma: usize, start: usize, end: usize) -> Vec<Replacement> {
    let directly_follows_comma =
        input[comma + 1..start].iter().all(|byte| matches!(byte, b' ' | b'\t'));
    if directly_follows_comma {
        let end = text::line_end_after_trivia(input, end).unwrap_or(end);
        return vec![Replacement::delete(comma..end)];
    }

    // Line breaks, comments or other removed entries lie between the comma and this entry. Those
    // entries have changes of their own, so the comma and this entry are removed separately.
    let after_blanks = text::skip_blanks(input, comma + 1);
    let comma_end = match input.get(after_blanks) {
        Some(b'#' | b'\n' | b'\r') | None => comma + 1,
        Some(_) => after_blanks,
    };
    let entry = with_rest_of_line(input, start, end).unwrap_or(start..end);
    vec![
        Replacement::delete(comma..comma_end),
        Replacement::delete(entry.start.max(comma_end)..entry.end),
    ]
}
