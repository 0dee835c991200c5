//! Parses a template.

use serde_json::Value;

use super::{End, Node, Part};

/// Why a template cannot be parsed.
#[derive(Debug, thiserror::Error)]
pub enum ParseError {
    #[error("there are too many ranges within each other")]
    TooDeep,
    #[error("{{end}} without {{range}}")]
    EndWithoutRange,
    #[error("{{range}} without {{end}}")]
    RangeWithoutEnd,
    #[error("..: it cannot descend twice")]
    DoubleDescent,
    #[error("an action is not closed by {0}")]
    UnclosedAction(char),
    #[error("unexpected {0:?} in an action")]
    UnexpectedCharacter(char),
    #[error("{0:?} is not a number")]
    InvalidNumber(String),
    #[error("a text is not closed by {0}")]
    UnclosedText(char),
    #[error("an escape in a text is not known")]
    UnknownEscape,
    #[error("[{0} is not closed by ]")]
    UnclosedBracket(String),
    #[error("[{0}] is not an index")]
    InvalidIndex(String),
    #[error("[?({0} is not closed by )]")]
    UnclosedFilter(String),
    #[error("{0:?} is not a comparison")]
    InvalidOperator(String),
    #[error("[?({0})] compares with nothing")]
    MissingOperand(String),
}

pub(super) fn template(text: &str) -> Result<Vec<Part>, ParseError> {
    Ok(parts(&mut &*text, 0)?.0)
}

/// The maximum nesting of ranges. It bounds the recursion.
const MAX_DEPTH: usize = 64;

/// The maximum nesting of ranges without `{end}`.
const MAX_OPEN_DEPTH: usize = 4;

/// Parses up to the `{end}` of the current range, and returns whether it was found.
fn parts(rest: &mut &str, depth: usize) -> Result<(Vec<Part>, bool), ParseError> {
    let mut parsed = Vec::new();
    if depth > MAX_DEPTH {
        return Err(ParseError::TooDeep);
    }

    while !rest.is_empty() {
        let Some((text, tail)) = rest.split_once('{') else {
            parsed.push(Part::Text((*rest).to_owned()));
            *rest = "";
            break;
        };
        if !text.is_empty() {
            parsed.push(Part::Text(text.to_owned()));
        }

        *rest = tail;
        let mut nodes = action(rest, Some('}'))?;
        match nodes.first() {
            Some(Node::Unknown(word)) if word == "end" => {
                return if depth > 0 {
                    Ok((parsed, true))
                } else {
                    Err(ParseError::EndWithoutRange)
                };
            }
            Some(Node::Unknown(word)) if word == "range" => {
                nodes.remove(0);
                let (inner, is_closed) = parts(rest, depth + 1)?;
                parsed.push(Part::Range(nodes, inner.clone()));
                if !is_closed {
                    // Without `{end}`, kubectl evaluates the parts once more after the range.
                    if depth > MAX_OPEN_DEPTH {
                        return Err(ParseError::RangeWithoutEnd);
                    }
                    parsed.extend(inner);
                }
            }
            _ => parsed.push(Part::Action(nodes)),
        }
    }
    Ok((parsed, false))
}

/// Parses an action up to `close`, or to the end of the text.
fn action(rest: &mut &str, close: Option<char>) -> Result<Vec<Node>, ParseError> {
    let mut nodes = Vec::new();
    loop {
        if let Some(tail) = rest.strip_prefix("[?(") {
            *rest = tail;
            nodes.push(filter(rest)?);
            continue;
        }
        if let Some(tail) = rest.strip_prefix("..") {
            if nodes.last() == Some(&Node::Descend) {
                return Err(ParseError::DoubleDescent);
            }
            *rest = tail;
            nodes.push(Node::Descend);
            if rest.starts_with(is_word) {
                nodes.push(field(rest));
            }
            continue;
        }

        let Some(first) = rest.chars().next() else {
            return match close {
                None => Ok(nodes),
                Some(close) => Err(ParseError::UnclosedAction(close)),
            };
        };
        match first {
            '+' | '-' | '0'..='9' => {
                nodes.push(number(rest)?);
                continue;
            }
            first if is_word(first) => {
                nodes.push(word(rest));
                continue;
            }
            _ => *rest = rest.get(first.len_utf8()..).unwrap_or_default(),
        }

        match first {
            first if Some(first) == close => return Ok(nodes),
            ' ' | '@' | '$' => {}
            '[' => nodes.append(&mut bracket(rest)?),
            '"' | '\'' => nodes.push(quoted(rest, first)?),
            '.' => nodes.push(field(rest)),
            other => return Err(ParseError::UnexpectedCharacter(other)),
        }
    }
}

fn is_word(char: char) -> bool {
    char == '_' || char.is_alphanumeric()
}

fn ends_word(char: char) -> bool {
    matches!(char, ' ' | '\t' | '\r' | '\n' | '.' | ',' | '[' | ']' | '$' | '@' | '{' | '}')
}

/// Removes and returns the text before `end`.
fn take<'t>(rest: &mut &'t str, end: usize) -> &'t str {
    let (text, tail) = rest.split_at_checked(end).unwrap_or((rest, ""));
    *rest = tail;
    text
}

/// Parses a field name after its dot. A backslash escapes the next character.
fn field(rest: &mut &str) -> Node {
    let mut chars = rest.char_indices();
    let mut end = rest.len();
    while let Some((index, char)) = chars.next() {
        if char == '\\' {
            chars.next();
        } else if ends_word(char) {
            end = index;
            break;
        }
    }
    match take(rest, end) {
        "*" => Node::Wildcard,
        name => Node::Field(name.replace('\\', "")),
    }
}

fn word(rest: &mut &str) -> Node {
    let end = rest.find(ends_word).unwrap_or(rest.len());
    match take(rest, end) {
        "true" => Node::Literal(Value::Bool(true)),
        "false" => Node::Literal(Value::Bool(false)),
        other => Node::Unknown(other.to_owned()),
    }
}

fn number(rest: &mut &str) -> Result<Node, ParseError> {
    let sign = usize::from(rest.starts_with(['+', '-']));
    let is_other = |char: char| char != '.' && !char.is_ascii_digit();
    let digits = rest.get(sign..).unwrap_or_default();
    let text = take(rest, digits.find(is_other).map_or(rest.len(), |end| sign + end));

    if let Ok(integer) = text.parse::<i64>() {
        return Ok(Node::Literal(integer.into()));
    }
    let float = text.parse::<f64>().map_err(|_| ParseError::InvalidNumber(text.to_owned()))?;
    Ok(Node::Literal(float.into()))
}

/// Parses a string up to its closing quote, with Go's escapes.
fn quoted(rest: &mut &str, quote: char) -> Result<Node, ParseError> {
    let mut text = String::new();
    let mut chars = rest.chars();
    loop {
        match chars.next() {
            None | Some('\n') => return Err(ParseError::UnclosedText(quote)),
            Some(char) if char == quote => break,
            Some('\\') => text.push(escaped(&mut chars, quote)?),
            Some(char) => text.push(char),
        }
    }
    *rest = chars.as_str();
    Ok(Node::Text(text.into()))
}

fn escaped(chars: &mut std::str::Chars<'_>, quote: char) -> Result<char, ParseError> {
    let digits = match chars.next() {
        Some('a') => return Ok('\u{7}'),
        Some('b') => return Ok('\u{8}'),
        Some('f') => return Ok('\u{c}'),
        Some('n') => return Ok('\n'),
        Some('r') => return Ok('\r'),
        Some('t') => return Ok('\t'),
        Some('v') => return Ok('\u{b}'),
        Some(char) if char == quote || char == '\\' => return Ok(char),
        Some('x') => 2,
        Some('u') => 4,
        Some('U') => 8,
        _ => 0,
    };
    let digits: String = chars.by_ref().take(digits).collect();
    let char = u32::from_str_radix(&digits, 16).ok().and_then(char::from_u32);
    char.ok_or(ParseError::UnknownEscape)
}

/// Parses a bracket expression that is not a filter.
fn bracket(rest: &mut &str) -> Result<Vec<Node>, ParseError> {
    let end = rest.find(['\n', ']']).filter(|end| rest[*end..].starts_with(']'));
    let end = end.ok_or_else(|| ParseError::UnclosedBracket((*rest).to_owned()))?;
    let text = take(rest, end);
    take(rest, 1);
    bracket_content(text)
}

/// Parses the text between brackets: a union, a quoted field name, an index or a slice.
fn bracket_content(text: &str) -> Result<Vec<Node>, ParseError> {
    if text.contains(',') {
        let branches = text.split(',').map(|branch| bracket_content(branch.trim_matches(' ')));
        return Ok(vec![Node::Union(branches.collect::<Result<_, _>>()?)]);
    }

    let name = text.strip_prefix('\'').and_then(|text| text.strip_suffix('\''));
    if let Some(name) = name.filter(|name| !name.contains('\'')) {
        return action(&mut format!(".{name}").as_str(), None);
    }
    slice(if text == "*" { ":" } else { text }).map(|slice| vec![slice])
}

/// Parses `[index]` or `[from:to:step]`, in which each number is optional.
fn slice(text: &str) -> Result<Node, ParseError> {
    let number = |text: &str| match text {
        "" => Ok(None),
        text => {
            text.parse::<i64>().map(Some).map_err(|_| ParseError::InvalidIndex(text.to_owned()))
        }
    };

    let mut numbers = text.split(':').map(number);
    let from = numbers.next().transpose()?.flatten();
    let to = match numbers.next().transpose()? {
        None => End::Index,
        Some(None) => End::Open,
        Some(Some(to)) => End::At(to),
    };
    let step = numbers.next().transpose()?.flatten();
    if numbers.next().is_some() {
        return Err(ParseError::InvalidIndex(text.to_owned()));
    }
    Ok(Node::Slice { from, to, step })
}

/// Parses a filter after its `[?(`.
fn filter(rest: &mut &str) -> Result<Node, ParseError> {
    let unclosed = || ParseError::UnclosedFilter((*rest).to_owned());
    let end = end_of_filter(rest).ok_or_else(unclosed)?;
    let text = rest.get(..end).unwrap_or_default();
    let tail = rest.get(end..).and_then(|tail| tail.strip_prefix(")]")).ok_or_else(unclosed)?;

    let is_operator = |char| matches!(char, '!' | '<' | '>' | '=');
    let node = match text.find(is_operator) {
        Some(start) if start > 0 => {
            let (left, right) = text.split_at(start);
            let length = right.find(|char| !is_operator(char)).unwrap_or(right.len());
            let (operator, right) = right.split_at(length);
            if !matches!(operator, "<" | ">" | "==" | "!=" | "<=" | ">=") {
                return Err(ParseError::InvalidOperator(operator.to_owned()));
            }
            if right.is_empty() {
                return Err(ParseError::MissingOperand(text.to_owned()));
            }
            let right = action(&mut &*right, None)?;
            Node::Filter {
                left: action(&mut &*left, None)?,
                test: Some((operator.to_owned(), right)),
            }
        }
        _ => Node::Filter { left: action(&mut &*text, None)?, test: None },
    };
    *rest = tail;
    Ok(node)
}

/// Finds the parenthesis that closes a filter, skipping quoted text.
fn end_of_filter(text: &str) -> Option<usize> {
    let mut quote = None;
    let mut is_escaped = false;
    for (index, char) in text.char_indices() {
        match (quote, char) {
            (_, '\n') => return None,
            _ if is_escaped => is_escaped = false,
            (Some(_), '\\') => is_escaped = true,
            (Some(open), _) if open == char => quote = None,
            (None, '"' | '\'') => quote = Some(char),
            (None, ')') => return Some(index),
            _ => {}
        }
    }
    None
}
