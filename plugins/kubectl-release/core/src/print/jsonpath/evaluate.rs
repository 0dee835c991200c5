//! Evaluates a parsed template of `-o jsonpath` against a value, by the rules of kubectl's Go code.

use std::cmp::Ordering;

use serde_json::Value;

use super::{Comparison, Node, Operator, Part, SliceEnd};
use crate::print::json;

/// Why a template cannot be evaluated against a value.
#[derive(Debug, thiserror::Error)]
pub enum EvaluationError {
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

/// How many characters of a value an error quotes.
const MAX_QUOTED_CHARS: usize = 60;

/// The values that the steps so far have selected.
type Selection<'v> = Vec<&'v Value>;

/// Appends the output of `parts` for `value` to `text`.
pub(super) fn append_output(
    parts: &[Part],
    value: &Value,
    text: &mut String,
) -> Result<(), EvaluationError> {
    for part in parts {
        match part {
            Part::Text(literal) => text.push_str(literal),
            Part::Action(nodes) => {
                let selection = select(nodes, vec![value])?;
                let words: Vec<String> = selection.iter().map(|value| to_text(value)).collect();
                text.push_str(&words.join(" "));
            }
            Part::Range(nodes, inner) => {
                for item in select(nodes, vec![value])? {
                    append_output(inner, item, text)?;
                }
            }
        }
    }
    Ok(())
}

fn select<'v>(nodes: &'v [Node], start: Selection<'v>) -> Result<Selection<'v>, EvaluationError> {
    nodes.iter().try_fold(start, |selection, node| apply_node(node, selection))
}

fn apply_node<'v>(node: &'v Node, input: Selection<'v>) -> Result<Selection<'v>, EvaluationError> {
    Ok(match node {
        Node::Text(text) => vec![text],
        Node::Literal(value) => vec![value; input.len()],
        Node::Unknown(word) => return Err(EvaluationError::UnknownWord(word.clone())),
        Node::Field(name) => input.into_iter().filter_map(|value| value.get(name)).collect(),
        Node::Wildcard => input.into_iter().flat_map(children).collect(),
        Node::Descend => input.into_iter().flat_map(descendants).collect(),
        Node::Union(branches) => {
            let mut selected = Vec::new();
            for branch in branches {
                selected.append(&mut select(branch, input.clone())?);
            }
            selected
        }
        Node::Slice { start, end, step } => {
            let mut selected = Vec::new();
            for list in require_lists(input)? {
                let indices = slice_indices(length(list), *start, *end, *step)?;
                selected.extend(indices.into_iter().filter_map(|index| list.get(index)));
            }
            selected
        }
        Node::Filter { left, comparison } => {
            let mut selected = Vec::new();
            for list in require_lists(input)? {
                for item in children(list) {
                    if passes_filter(item, left, comparison.as_ref())? {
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

/// Returns the lists in `input`. It skips nulls, and fails on any other value.
fn require_lists(input: Selection<'_>) -> Result<Selection<'_>, EvaluationError> {
    let values: Selection<'_> = input.into_iter().filter(|value| !value.is_null()).collect();
    match values.iter().find(|value| !value.is_array()) {
        Some(other) => Err(EvaluationError::NotAList(to_short_text(other))),
        None => Ok(values),
    }
}

fn to_short_text(value: &Value) -> String {
    let text = to_text(value);
    let clipped: String = text.chars().take(MAX_QUOTED_CHARS).collect();
    if clipped.len() < text.len() { format!("{clipped}…") } else { clipped }
}

fn length(value: &Value) -> i64 {
    value.as_array().map_or(0, |list| i64::try_from(list.len()).unwrap_or(i64::MAX))
}

/// Returns the indices that a slice selects.
fn slice_indices(
    length: i64,
    given_start: Option<i64>,
    given_end: SliceEnd,
    step: Option<i64>,
) -> Result<Vec<usize>, EvaluationError> {
    let start = given_start.unwrap_or(0);
    let end = match given_end {
        SliceEnd::Index => start.saturating_add(1),
        SliceEnd::Open => length,
        SliceEnd::Before(end) => end,
    };

    // Negative numbers count from the end of the list. The end of the index -1 is 0, and does too.
    let counts_from_end = end < 0 || (end == 0 && given_end == SliceEnd::Index);
    let end = if counts_from_end { end.saturating_add(length) } else { end };
    let start = if start < 0 { start.saturating_add(length) } else { start };

    if start == end {
        return Ok(Vec::new());
    }
    if !(0..length).contains(&start) || !(0..=length).contains(&end) || start > end {
        return Err(match given_end {
            SliceEnd::Index => EvaluationError::NoIndex { index: given_start.unwrap_or(0), length },
            SliceEnd::Open | SliceEnd::Before(_) => EvaluationError::NoSlice { start, end, length },
        });
    }

    let step = step.unwrap_or(1);
    if step < 1 {
        return Err(EvaluationError::InvalidStep(step));
    }
    let indices = (start..end).step_by(usize::try_from(step).unwrap_or(usize::MAX));
    Ok(indices.filter_map(|index| usize::try_from(index).ok()).collect())
}

fn passes_filter(
    item: &Value,
    left: &[Node],
    comparison: Option<&Comparison>,
) -> Result<bool, EvaluationError> {
    let Some(Comparison { operator, right }) = comparison else {
        return Ok(select(left, vec![item]).is_ok_and(|selection| !selection.is_empty()));
    };
    let Some(left) = evaluate_operand(left, item)? else { return Ok(false) };
    let Some(right) = evaluate_operand(right, item)? else { return Ok(false) };

    let Some(order) = compare(left, right, *operator) else {
        return Err(EvaluationError::Incomparable {
            left: to_short_text(left),
            right: to_short_text(right),
        });
    };
    Ok(match operator {
        Operator::Less => order.is_lt(),
        Operator::Greater => order.is_gt(),
        Operator::Equal => order.is_eq(),
        Operator::NotEqual => order.is_ne(),
        Operator::LessOrEqual => order.is_le(),
        Operator::GreaterOrEqual => order.is_ge(),
    })
}

/// Evaluates one side of a comparison, which may select at most one value.
fn evaluate_operand<'v>(
    nodes: &'v [Node],
    item: &'v Value,
) -> Result<Option<&'v Value>, EvaluationError> {
    let mut selection = select(nodes, vec![item])?;
    if selection.len() > 1 {
        return Err(EvaluationError::SeveralOperands(selection.len()));
    }
    Ok(selection.pop())
}

/// Orders two values. As in Go, values of different types cannot be compared, not even an integer
/// with a float.
fn compare(left: &Value, right: &Value, operator: Operator) -> Option<Ordering> {
    let is_equality = matches!(operator, Operator::Equal | Operator::NotEqual);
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

fn to_text(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        other => json::to_compact_string(other),
    }
}
