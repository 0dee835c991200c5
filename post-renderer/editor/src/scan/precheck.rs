//! Rules out documents by substring search.
//!
//! A chart may render thousands of documents, and few of them are workloads. A document that lacks
//! the words every workload has, its kind and `containers`, does not need to be parsed.

use memchr::{memchr_iter, memmem::Finder};

use crate::scan::WorkloadKind;

/// Substring searchers, built once per stream.
pub(crate) struct Precheck {
    containers: Finder<'static>,
    kinds: [Finder<'static>; WorkloadKind::ALL.len()],
}

impl Precheck {
    pub(crate) fn new() -> Self {
        let kinds = WorkloadKind::ALL.map(|kind| Finder::new(kind.as_str()));
        // Without its first letter, the word also matches `initContainers`.
        Self { containers: Finder::new("ontainers"), kinds }
    }

    /// Whether `body` may contain a workload. There are no false negatives: only escapes in double
    /// quotes can disguise a word, and a document with such escapes is always parsed.
    pub(crate) fn can_hold_workload(&self, body: &[u8]) -> bool {
        if self.containers.find(body).is_some()
            && self.kinds.iter().any(|kind| kind.find(body).is_some())
        {
            return true;
        }
        has_escaped_letters(body)
    }
}

/// Whether an escape in a double-quoted scalar could encode a letter or join two lines.
fn has_escaped_letters(body: &[u8]) -> bool {
    memchr_iter(b'\\', body).any(|offset| may_hide_letter(&body[offset + 1..]))
}

/// Whether the bytes after a backslash are the code of a letter, or a line break.
fn may_hide_letter(escaped: &[u8]) -> bool {
    // An escape such as `\x41` gives a character's code, with a fixed number of hex digits.
    let hex = match escaped {
        [b'x', rest @ ..] => rest.get(..2),
        [b'u', rest @ ..] => rest.get(..4),
        [b'U', rest @ ..] => rest.get(..8),
        [b'\n' | b'\r', ..] => return true,
        _ => return false,
    };

    hex.and_then(|hex| std::str::from_utf8(hex).ok())
        .and_then(|hex| u32::from_str_radix(hex, 16).ok())
        .and_then(char::from_u32)
        .is_some_and(|character| character.is_ascii_alphabetic())
}

/// Whether an unparsable document looks like a workload, or like a List that may hold one. Its
/// `kind` must be at column 0, or anywhere if the document is in flow style.
pub(crate) fn looks_like_workload(body: &[u8]) -> bool {
    let is_flow = body.trim_ascii_start().first() == Some(&b'{');
    Finder::new("kind").find_iter(body).any(|offset| {
        let is_quoted = offset > 0 && matches!(body[offset - 1], b'"' | b'\'');
        let key_start = if is_quoted { offset - 1 } else { offset };
        let at_line_start = key_start == 0 || matches!(body[key_start - 1], b'\n' | b'\r');
        (is_flow || at_line_start) && names_workload_or_list(&body[offset + "kind".len()..])
    })
}

/// Whether the text after a `kind` key names a workload or a List, as in `": "Deployment"`.
fn names_workload_or_list(after_key: &[u8]) -> bool {
    let line = after_key.split(|byte| matches!(byte, b'\n' | b'\r')).next().unwrap_or_default();
    let Some(value) = skip_quote(line).trim_ascii_start().strip_prefix(b":") else { return false };

    let value = skip_quote(value.trim_ascii_start());
    let end = value.iter().position(|byte| !byte.is_ascii_alphanumeric()).unwrap_or(value.len());
    let word = &value[..end];
    WorkloadKind::ALL.iter().any(|kind| kind.as_str().as_bytes() == word) || word.ends_with(b"List")
}

fn skip_quote(text: &[u8]) -> &[u8] {
    match text {
        [b'"' | b'\'', rest @ ..] => rest,
        _ => text,
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("kind: Deployment\ncontainers:\n", true)]
    #[case("kind: DaemonSet\ninitContainers:\n", true)]
    #[case("kind: ConfigMap\ncontainers:\n", false)]
    #[case("kind: Deployment\nspec: {}\n", false)]
    #[case(r#""k\x69nd": "Job""#, true)]
    #[case("\"kind\": \"Deploy\\\nment\"", true)]
    #[case(r#"data: "\u003cb\u003e \U0001F600 \n \\d""#, false)]
    fn only_a_document_that_may_hold_a_workload_is_parsed(
        #[case] body: &str,
        #[case] expected: bool,
    ) {
        assert_eq!(Precheck::new().can_hold_workload(body.as_bytes()), expected);
    }

    #[rstest]
    #[case("a: 1\nkind: Deployment\n", true)]
    #[case("'kind' : \"StatefulSet\"\n", true)]
    #[case("kind: List\n", true)]
    #[case("{\"a\": 1, \"kind\": \"DaemonSet\"", true)]
    #[case("kind: ConfigMap\ndata:\n  x: |\n    kind: Deployment\n", false)]
    #[case("mankind: Deployment\n", false)]
    fn an_invalid_workload_is_recognized_by_its_kind(#[case] body: &str, #[case] expected: bool) {
        assert_eq!(looks_like_workload(body.as_bytes()), expected);
    }
}
