//! Parses a template of kubectl's `-o jsonpath`, which is text with *actions* in braces. Most
//! functions take the text that remains as `rest`, and remove from it what they have parsed.

use serde_json::Value;

use super::{Comparison, Node, Operator, Part, SliceEnd};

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

pub(super) fn parse_template(text: &str) -> Result<Vec<Part>, ParseError> {
    let mut rest = text;
    Ok(parse_block(&mut rest, 0)?.parts)
}

/// The maximum nesting of ranges. It bounds the recursion.
const MAX_DEPTH: usize = 64;

/// The maximum nesting of ranges without `{end}`. The parts of such a range are kept twice, so the
/// parsed template doubles in size with each level.
const MAX_OPEN_DEPTH: usize = 4;

/// The body of a range, or the whole template.
struct Block {
    parts: Vec<Part>,
    /// Whether it ends with `{end}`.
    is_closed: bool,
}

/// Parses up to the `{end}` of the current range, or to the end of the text.
fn parse_block(rest: &mut &str, depth: usize) -> Result<Block, ParseError> {
    if depth > MAX_DEPTH {
        return Err(ParseError::TooDeep);
    }

    let mut parts = Vec::new();
    while !rest.is_empty() {
        let Some((text, tail)) = rest.split_once('{') else {
            parts.push(Part::Text((*rest).to_owned()));
            *rest = "";
            break;
        };
        if !text.is_empty() {
            parts.push(Part::Text(text.to_owned()));
        }

        *rest = tail;
        let mut nodes = parse_action(rest, Some('}'))?;
        match nodes.first() {
            Some(Node::Unknown(word)) if word == "end" => {
                if depth == 0 {
                    return Err(ParseError::EndWithoutRange);
                }
                return Ok(Block { parts, is_closed: true });
            }
            Some(Node::Unknown(word)) if word == "range" => {
                nodes.remove(0);
                let body = parse_block(rest, depth + 1)?;
                parts.push(Part::Range(nodes, body.parts.clone()));
                if !body.is_closed {
                    // Without `{end}`, kubectl evaluates the parts once more after the range.
                    if depth > MAX_OPEN_DEPTH {
                        return Err(ParseError::RangeWithoutEnd);
                    }
                    parts.extend(body.parts);
                }
            }
            _ => parts.push(Part::Action(nodes)),
        }
    }
    Ok(Block { parts, is_closed: false })
}

/// Parses all of `text` as one action without braces.
fn parse_whole_action(text: &str) -> Result<Vec<Node>, ParseError> {
    let mut rest = text;
    parse_action(&mut rest, None)
}

/// Parses an action up to `close`, or to the end of the text.
fn parse_action(rest: &mut &str, close: Option<char>) -> Result<Vec<Node>, ParseError> {
    let mut nodes = Vec::new();
    loop {
        if let Some(tail) = rest.strip_prefix("[?(") {
            *rest = tail;
            nodes.push(parse_filter(rest)?);
            continue;
        }
        if let Some(tail) = rest.strip_prefix("..") {
            if nodes.last() == Some(&Node::Descend) {
                return Err(ParseError::DoubleDescent);
            }
            *rest = tail;
            nodes.push(Node::Descend);
            if rest.starts_with(is_word_char) {
                nodes.push(parse_field(rest));
            }
            continue;
        }

        let Some(first) = rest.chars().next() else {
            return match close {
                None => Ok(nodes),
                Some(close) => Err(ParseError::UnclosedAction(close)),
            };
        };
        // A number or a word is parsed with its first character. Any other character is removed.
        match first {
            '+' | '-' | '0'..='9' => {
                nodes.push(parse_number(rest)?);
                continue;
            }
            first if is_word_char(first) => {
                nodes.push(parse_word(rest));
                continue;
            }
            _ => *rest = rest.get(first.len_utf8()..).unwrap_or_default(),
        }

        match first {
            first if Some(first) == close => return Ok(nodes),
            ' ' | '@' | '$' => {}
            '[' => nodes.append(&mut parse_bracket(rest)?),
            '"' | '\'' => nodes.push(parse_quoted(rest, first)?),
            '.' => nodes.push(parse_field(rest)),
            other => return Err(ParseError::UnexpectedCharacter(other)),
        }
    }
}

fn is_word_char(char: char) -> bool {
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
fn parse_field(rest: &mut &str) -> Node {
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

fn parse_word(rest: &mut &str) -> Node {
    let end = rest.find(ends_word).unwrap_or(rest.len());
    match take(rest, end) {
        "true" => Node::Literal(Value::Bool(true)),
        "false" => Node::Literal(Value::Bool(false)),
        other => Node::Unknown(other.to_owned()),
    }
}

fn parse_number(rest: &mut &str) -> Result<Node, ParseError> {
    let unsigned = rest.strip_prefix(['+', '-']).unwrap_or(rest);
    let after_digits =
        unsigned.trim_start_matches(|char: char| char == '.' || char.is_ascii_digit());
    let length = rest.len() - after_digits.len();
    let text = take(rest, length);

    if let Ok(integer) = text.parse::<i64>() {
        return Ok(Node::Literal(integer.into()));
    }
    let float = text.parse::<f64>().map_err(|_| ParseError::InvalidNumber(text.to_owned()))?;
    Ok(Node::Literal(float.into()))
}

/// Parses a string up to its closing quote, with Go's escapes.
fn parse_quoted(rest: &mut &str, quote: char) -> Result<Node, ParseError> {
    let mut text = String::new();
    let mut chars = rest.chars();
    loop {
        match chars.next() {
            None | Some('\n') => return Err(ParseError::UnclosedText(quote)),
            Some(char) if char == quote => break,
            Some('\\') => text.push(parse_escape(&mut chars, quote)?),
            Some(char) => text.push(char),
        }
    }
    *rest = chars.as_str();
    Ok(Node::Text(text.into()))
}

/// Parses what follows a backslash.
fn parse_escape(chars: &mut std::str::Chars<'_>, quote: char) -> Result<char, ParseError> {
    let digit_count = match chars.next() {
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
        _ => return Err(ParseError::UnknownEscape),
    };

    let digits: String = chars.by_ref().take(digit_count).collect();
    let char = u32::from_str_radix(&digits, 16).ok().and_then(char::from_u32);
    char.ok_or(ParseError::UnknownEscape)
}

/// Parses a bracket expression that is not a filter.
fn parse_bracket(rest: &mut &str) -> Result<Vec<Node>, ParseError> {
    let end = match rest.find(['\n', ']']) {
        Some(end) if rest[end..].starts_with(']') => end,
        _ => return Err(ParseError::UnclosedBracket((*rest).to_owned())),
    };

    let text = take(rest, end);
    take(rest, "]".len());
    parse_bracket_content(text)
}

/// Parses the text between brackets: a union, a quoted field name, an index or a slice.
fn parse_bracket_content(text: &str) -> Result<Vec<Node>, ParseError> {
    if text.contains(',') {
        let branches =
            text.split(',').map(|branch| parse_bracket_content(branch.trim_matches(' ')));
        return Ok(vec![Node::Union(branches.collect::<Result<_, _>>()?)]);
    }

    let name = text.strip_prefix('\'').and_then(|text| text.strip_suffix('\''));
    if let Some(name) = name.filter(|name| !name.contains('\'')) {
        // As in kubectl, the quotes do not protect a dot: `['a.b']` means `.a.b`.
        return parse_whole_action(&format!(".{name}"));
    }

    // `[*]` selects the whole list, as the slice `[:]` does.
    let slice = if text == "*" { ":" } else { text };
    Ok(vec![parse_slice(slice)?])
}

/// Parses `[index]` or `[start:end:step]`, in which each number is optional.
fn parse_slice(text: &str) -> Result<Node, ParseError> {
    let mut numbers = text.split(':');
    let start = parse_optional_index(numbers.next().unwrap_or_default())?;
    let end = match numbers.next() {
        Some(number) => parse_optional_index(number)?.map_or(SliceEnd::Open, SliceEnd::Before),
        None => SliceEnd::Index,
    };
    let step = parse_optional_index(numbers.next().unwrap_or_default())?;

    if numbers.next().is_some() {
        return Err(ParseError::InvalidIndex(text.to_owned()));
    }
    Ok(Node::Slice { start, end, step })
}

fn parse_optional_index(text: &str) -> Result<Option<i64>, ParseError> {
    if text.is_empty() {
        return Ok(None);
    }
    text.parse().map(Some).map_err(|_| ParseError::InvalidIndex(text.to_owned()))
}

/// Parses a filter after its `[?(`.
fn parse_filter(rest: &mut &str) -> Result<Node, ParseError> {
    let end = match end_of_filter(rest) {
        Some(end) if rest[end..].starts_with(")]") => end,
        _ => return Err(ParseError::UnclosedFilter((*rest).to_owned())),
    };

    let text = take(rest, end);
    take(rest, ")]".len());
    parse_filter_content(text)
}

/// Parses the text between a filter's parentheses, such as `@.name=="web"` or `@.name`.
fn parse_filter_content(text: &str) -> Result<Node, ParseError> {
    const OPERATOR_CHARS: [char; 4] = ['!', '<', '>', '='];

    let (left, tail) = match text.find(OPERATOR_CHARS) {
        Some(start) if start > 0 => text.split_at(start),
        _ => return Ok(Node::Filter { left: parse_whole_action(text)?, comparison: None }),
    };

    let right = tail.trim_start_matches(OPERATOR_CHARS);
    let operator = match &tail[..tail.len() - right.len()] {
        "<" => Operator::Less,
        ">" => Operator::Greater,
        "==" => Operator::Equal,
        "!=" => Operator::NotEqual,
        "<=" => Operator::LessOrEqual,
        ">=" => Operator::GreaterOrEqual,
        other => return Err(ParseError::InvalidOperator(other.to_owned())),
    };
    if right.is_empty() {
        return Err(ParseError::MissingOperand(text.to_owned()));
    }

    let comparison = Comparison { operator, right: parse_whole_action(right)? };
    Ok(Node::Filter { left: parse_whole_action(left)?, comparison: Some(comparison) })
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
