//! Removes entries from a mapping.

use std::ops::Range;

use crate::{
    scan::{Entry, Form, Layout, Obstacle},
    splice::{
        Change,
        preserve::{block_end, collection_end},
        text,
    },
};

/// Returns the changes that remove the field. After an error, the field may still be preserved.
pub(super) fn strip(
    input: &[u8],
    layout: &Layout,
    remaining_aliases: impl Fn(&Entry) -> usize,
) -> Result<Vec<Change>, Obstacle> {
    if let Some(merge) = &layout.merge {
        let at = layout.entries[merge.entry].key.start;
        return Err(Obstacle { at, what: "a merge key brings it back" });
    }
    let own = || layout.own.iter().map(|&index| &layout.entries[index]);
    if let Some(entry) = own().find(|entry| entry.form == Form::Unusable) {
        return Err(Obstacle { at: entry.key.start, what: "a value has a tag" });
    }
    if let Some(entry) =
        own().find(|entry| entry.form != Form::Alias && remaining_aliases(entry) > 0)
    {
        let what = "an alias elsewhere reads its anchor";
        return Err(Obstacle { at: entry.value.start, what });
    }
    if layout.flow { flow(input, layout) } else { block(input, layout) }
}

fn goes(layout: &Layout, index: usize) -> bool {
    layout.own.binary_search(&index).is_ok()
}

/// Returns the end of an entry's value.
fn entry_end(input: &[u8], entry: &Entry, flow: bool) -> Option<usize> {
    match entry.form {
        Form::Block => block_end(input, entry),
        Form::Collection if !flow => Some(collection_end(input, entry)),
        _ if entry.value.is_empty() => {
            let colon = text::colon_after(input, entry.key.end).map(|colon| colon + 1);
            Some(colon.unwrap_or(entry.key.end).max(entry.value.end))
        }
        _ => Some(entry.value.end),
    }
}

/// The text before a key on its line, in block style.
struct LinePrefix {
    line_start: usize,
    /// The width of the indentation and dashes, which is the mapping's column.
    column: usize,
    dashed: bool,
}

fn line_prefix(input: &[u8], entry: &Entry) -> Option<LinePrefix> {
    let line_start = text::line_start(input, entry.key.start);
    let before = &input[line_start..entry.key.start];
    let column = before.iter().take_while(|byte| matches!(byte, b' ' | b'-')).count();
    // The `?` of an explicit key (`? image`) belongs to the entry. Anything else is unexpected.
    let explicit =
        matches!(before[column..], [b'?', ..] if before[column + 1..].iter().all(|b| *b == b' '));
    (column == before.len() || explicit).then(|| LinePrefix {
        line_start,
        column,
        dashed: before[..column].contains(&b'-'),
    })
}

fn block(input: &[u8], layout: &Layout) -> Result<Vec<Change>, Obstacle> {
    let mut changes = Vec::new();
    let mut dash: Option<Range<usize>> = None;
    for &index in &layout.own {
        let entry = &layout.entries[index];
        let odd = Obstacle { at: entry.key.start, what: "it shares its line" };
        let Some(line_prefix) = line_prefix(input, entry) else { return Err(odd) };
        let Some(line_end) =
            entry_end(input, entry, layout.flow).and_then(|end| text::rest_is_trivia(input, end))
        else {
            return Err(odd);
        };
        if index == 0 && layout.own.len() == layout.entries.len() && !line_prefix.dashed {
            // A block mapping without entries would be null.
            changes.push(Change::new(
                line_prefix.line_start + line_prefix.column..line_end,
                "{}".to_owned(),
            ));
            continue;
        }
        if line_prefix.dashed {
            dash = Some(line_prefix.line_start..line_prefix.line_start + line_prefix.column);
        }
        let end = text::after_break(input, line_end);
        // If the file has no final line break, remove the preceding break to keep it that way,
        // unless that break belongs to a block scalar.
        let after_block = index > 0 && layout.entries[index - 1].form == Form::Block;
        let start = if end == line_end && !line_prefix.dashed && !after_block {
            text::before_break(input, line_prefix.line_start)
        } else {
            line_prefix.line_start
        };
        changes.push(Change::new(start..end, String::new()));
    }
    if let Some(dash) = dash {
        changes.push(move_dash(input, layout, &dash)?);
    }
    Ok(changes)
}

/// Moves the list item's dash from the removed entry to the first remaining one.
fn move_dash(input: &[u8], layout: &Layout, dash: &Range<usize>) -> Result<Change, Obstacle> {
    let obstacle = |at| Obstacle { at, what: "there is no key to move the dash to" };
    let next = (0..layout.entries.len())
        .find(|&index| !goes(layout, index))
        .map(|index| &layout.entries[index])
        .ok_or_else(|| obstacle(dash.start))?;
    let next_start = text::line_start(input, next.key.start);
    let indent = next_start..next_start + dash.len();
    let is_indent = input.get(indent.clone()).is_some_and(|bytes| bytes.iter().all(|b| *b == b' '));
    let prefix = String::from_utf8_lossy(&input[dash.clone()]).into_owned();
    if is_indent { Ok(Change::new(indent, prefix)) } else { Err(obstacle(next.key.start)) }
}

fn flow(input: &[u8], layout: &Layout) -> Result<Vec<Change>, Obstacle> {
    let mut changes = Vec::new();
    // The entry starts after the opening brace or the preceding comma.
    let mut start = text::skip_trivia(input, layout.at + 1);
    // The comma after the last remaining entry.
    let mut kept_comma = None;
    let last = layout.entries.len().saturating_sub(1);
    for (index, entry) in layout.entries.iter().enumerate() {
        let odd = Obstacle { at: entry.key.start, what: "the flow mapping is written oddly" };
        let Some(end) = entry_end(input, entry, layout.flow) else { return Err(odd) };
        let after = text::skip_trivia(input, end);
        let comma = (input.get(after) == Some(&b',')).then_some(after);
        if comma.is_none() && index != last || start > entry.key.start {
            return Err(odd);
        }
        if goes(layout, index) {
            match (comma, kept_comma) {
                (Some(comma), _) => changes.push(remove(input, start, comma + 1, true)),
                (None, Some(kept)) => {
                    changes.append(&mut remove_last(input, kept, start, end));
                }
                (None, None) => changes.push(Change::new(start..end, String::new())),
            }
        } else {
            kept_comma = comma;
        }
        start = text::skip_trivia(input, comma.map_or(after, |comma| comma + 1));
    }
    Ok(changes)
}

/// Removes an entry and its comma, or the whole line if the entry is alone on it.
fn remove(input: &[u8], start: usize, end: usize, comma: bool) -> Change {
    let before = text::skip_blanks_back(input, start);
    let starts_line = before > 0 && matches!(input[before - 1], b'\n' | b'\r');
    let range = match text::rest_is_trivia(input, end) {
        Some(line_end) if starts_line => before..text::after_break(input, line_end),
        // The entry ends a shared line: also remove its comment and the spaces before it.
        Some(line_end) => before..line_end,
        None if comma => start..text::skip_blanks(input, end),
        None => start..end,
    };
    Change::new(range, String::new())
}

/// Removes the last entry, which has no trailing comma, and the comma before it.
fn remove_last(input: &[u8], comma: usize, start: usize, end: usize) -> Vec<Change> {
    if input[comma + 1..start].iter().all(|byte| matches!(byte, b' ' | b'\t')) {
        let line_end = text::rest_is_trivia(input, end).filter(|&line_end| line_end > end);
        return vec![Change::new(comma..line_end.unwrap_or(end), String::new())];
    }
    let after = text::skip_blanks(input, comma + 1);
    let comma_end = match input.get(after) {
        Some(b'#' | b'\n' | b'\r') | None => comma + 1,
        Some(_) => after,
    };
    let mut changes = vec![Change::new(comma..comma_end, String::new())];
    let entry = remove(input, start, end, false);
    // Anything between the comma and this entry is another entry, which is removed separately.
    changes.push(Change::new(entry.range.start.max(comma_end)..entry.range.end, entry.text));
    changes
}
