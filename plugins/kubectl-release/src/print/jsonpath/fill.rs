//! Evaluates a parsed template against a value.

use std::cmp::Ordering;

use serde_json::Value;

use super::{End, Node, Part};
use crate::print::json;

/// Why a template cannot be evaluated against a value.
#[derive(Debug, thiserror::Error)]
pub enum FillError {
    #[error("{0:?} means nothing; a field has a dot")]
    UnknownWord(String),
    #[error("{0} is not a list")]
    NotAList(String),
    #[error("there is no index {index} in a list of {length}")]
    NoIndex { index: i64, length: i64 },
    #[error("a list of {length} has no slice from {start} to {end}")]
    NoSlice { start: i64, end: i64, length: i64 },
    #[error("the step {0} of a slice is less than 1")]
    InvalidStep(i64),
    #[error("a filter compares one value with another, not {0}")]
    SeveralOperands(usize),
    #[error("{left} and {right} cannot be compared")]
    Incomparable { left: String, right: String },
}

/// The values that the steps so far have selected.
type Selection<'v> = Vec<&'v Value>;

/// Appends the output of `parts` for `value` to `text`.
pub(super) fn parts(parts: &[Part], value: &Value, text: &mut String) -> Result<(), FillError> {
    for part in parts {
        match part {
            Part::Text(literal) => text.push_str(literal),
            Part::Action(nodes) => {
                let selection = walk(nodes, vec![value])?;
                let words: Vec<String> = selection.iter().map(|value| shown(value)).collect();
                text.push_str(&words.join(" "));
            }
            Part::Range(nodes, inner) => {
                for item in walk(nodes, vec![value])? {
                    self::parts(inner, item, text)?;
                }
            }
        }
    }
    Ok(())
}

fn walk<'v>(nodes: &'v [Node], start: Selection<'v>) -> Result<Selection<'v>, FillError> {
    nodes.iter().try_fold(start, |selection, node| step(node, selection))
}

fn step<'v>(node: &'v Node, input: Selection<'v>) -> Result<Selection<'v>, FillError> {
    Ok(match node {
        Node::Text(text) => vec![text],
        Node::Literal(value) => vec![value; input.len()],
        Node::Unknown(word) => return Err(FillError::UnknownWord(word.clone())),
        Node::Field(name) => input.into_iter().filter_map(|value| value.get(name)).collect(),
        Node::Wildcard => input.into_iter().flat_map(children).collect(),
        Node::Descend => input.into_iter().flat_map(descendants).collect(),
        Node::Union(branches) => {
            let mut selected = Vec::new();
            for branch in branches {
                selected.append(&mut walk(branch, input.clone())?);
            }
            selected
        }
        Node::Slice { from, to, step } => {
            let mut selected = Vec::new();
            for value in lists(input)? {
                let range = bounds(length(value), *from, *to, *step)?;
                selected.extend(range.into_iter().filter_map(|index| value.get(index)));
            }
            selected
        }
        Node::Filter { left, test } => {
            let mut selected = Vec::new();
            for value in lists(input)? {
                for item in children(value) {
                    if passes(item, left, test.as_ref())? {
                        selected.push(item);
                    }
                }
            }
            selected
        }
    })
}

/// Returns the values of an object, sorted by key, or the items of a list.
fn children(value: &Value) -> Vec<&Value> {
    match value {
        Value::Object(members) => {
            let mut members: Vec<_> = members.iter().collect();
            members.sort_unstable_by_key(|(name, _)| *name);
            members.into_iter().map(|(_, value)| value).collect()
        }
        Value::Array(items) => items.iter().collect(),
        _ => Vec::new(),
    }
}

/// Returns the value and all its descendants, except those without children.
fn descendants(value: &Value) -> Vec<&Value> {
    let inner = children(value);
    if inner.is_empty() {
        return Vec::new();
    }
    std::iter::once(value).chain(inner.into_iter().flat_map(descendants)).collect()
}

/// Skips nulls, and fails on any other value that is not a list.
fn lists(input: Selection<'_>) -> Result<Selection<'_>, FillError> {
    let values: Selection<'_> = input.into_iter().filter(|value| !value.is_null()).collect();
    match values.iter().find(|value| !value.is_array()) {
        Some(other) => Err(FillError::NotAList(clipped(other))),
        None => Ok(values),
    }
}

fn clipped(value: &Value) -> String {
    let text = shown(value);
    let clipped: String = text.chars().take(60).collect();
    if clipped.len() < text.len() { format!("{clipped}…") } else { clipped }
}

fn length(value: &Value) -> i64 {
    value.as_array().map_or(0, |list| i64::try_from(list.len()).unwrap_or(i64::MAX))
}

/// Returns the indices that a slice selects.
fn bounds(
    length: i64,
    from: Option<i64>,
    to: End,
    step: Option<i64>,
) -> Result<Vec<usize>, FillError> {
    let start = from.unwrap_or(0);
    let end = match to {
        End::Index => start.saturating_add(1),
        End::Open => length,
        End::At(end) => end,
    };

    let counts_from_end = end < 0 || (end == 0 && to == End::Index);
    let end = if counts_from_end { end.saturating_add(length) } else { end };
    let start = if start < 0 { start.saturating_add(length) } else { start };

    if start == end {
        return Ok(Vec::new());
    }
    if !(0..length).contains(&start) || !(0..=length).contains(&end) || start > end {
        return Err(match to {
            End::Index => FillError::NoIndex { index: from.unwrap_or(0), length },
            End::Open | End::At(_) => FillError::NoSlice { start, end, length },
        });
    }

    let step = step.unwrap_or(1);
    if step < 1 {
        return Err(FillError::InvalidStep(step));
    }
    let indices = (start..end).step_by(usize::try_from(step).unwrap_or(usize::MAX));
    Ok(indices.filter_map(|index| usize::try_from(index).ok()).collect())
}

/// Whether a list's item passes a filter.
fn passes(
    item: &Value,
    left: &[Node],
    test: Option<&(String, Vec<Node>)>,
) -> Result<bool, FillError> {
    let Some((operator, right)) = test else {
        return Ok(walk(left, vec![item]).is_ok_and(|selection| !selection.is_empty()));
    };
    let Some(left) = operand(left, item)? else { return Ok(false) };
    let Some(right) = operand(right, item)? else { return Ok(false) };

    let is_equality = matches!(operator.as_str(), "==" | "!=");
    let Some(order) = compare(left, right, is_equality) else {
        return Err(FillError::Incomparable { left: clipped(left), right: clipped(right) });
    };

    Ok(match operator.as_str() {
        "<" => order.is_lt(),
        ">" => order.is_gt(),
        "==" => order.is_eq(),
        "!=" => order.is_ne(),
        "<=" => order.is_le(),
        _ => order.is_ge(),
    })
}

/// Evaluates one side of a comparison, which may select at most one value.
fn operand<'v>(nodes: &'v [Node], item: &'v Value) -> Result<Option<&'v Value>, FillError> {
    let mut selection = walk(nodes, vec![item])?;
    if selection.len() > 1 {
        return Err(FillError::SeveralOperands(selection.len()));
    }
    Ok(selection.pop())
}

/// As in Go, values of different types cannot be compared, not even an integer with a float.
fn compare(left: &Value, right: &Value, is_equality: bool) -> Option<Ordering> {
    match (left, right) {
        (Value::String(left), Value::String(right)) => Some(left.cmp(right)),
        (Value::Bool(left), Value::Bool(right)) if is_equality => Some(left.cmp(right)),
        (Value::Number(left), Value::Number(right)) => match (left.is_f64(), right.is_f64()) {
            (true, true) => left.as_f64()?.partial_cmp(&right.as_f64()?),
            (false, false) => Some(left.as_i128()?.cmp(&right.as_i128()?)),
            _ => None,
        },
        _ => None,
    }
}

fn shown(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        other => json::compact(other),
    }
}
