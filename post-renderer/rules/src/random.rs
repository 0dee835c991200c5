//! Recognizes a field for which a template renders a new value each time.
//!
//! Only plain cases count. Advice to keep a field that is not random would lose the chart's later
//! changes to it.

use belay_ownership::{Element, FieldPath};
use serde_json::Value;

const FUNCTIONS: &str = "genCA genCAWithKey genPrivateKey genSelfSignedCert genSelfSignedCertWithKey \
    genSignedCert genSignedCertWithKey randAlpha randAlphaNum randAscii randBytes randNumeric uuidv4";

/// Functions that turn a random value into another random value.
const FILTERS: &str = "b64enc quote squote lower upper trim toString toJson sha256sum";

/// How many variables a value may pass through.
const MAX_DEPTH: usize = 4;

/// Whether the field is random: in every line of the template that could render it, the whole value comes
/// from a random function.
pub(crate) fn is_random(template: &str, object: &Value, path: &FieldPath) -> bool {
    let Some(Element::Field(key)) = path.elements().last() else { return false };
    let may_be_it = |document: &&str| {
        let kind = document.lines().find_map(|line| line.strip_prefix("kind:"));
        kind.is_none_or(|kind| {
            kind.contains("{{") || object["kind"] == kind.trim().trim_matches('"')
        })
    };
    let lines = template.split("\n---").filter(may_be_it).flat_map(str::lines);
    let values = lines.flat_map(|line| values_of(key, line));
    all(values, |value| {
        let action = value.trim_matches([' ', '"', '\'']).strip_prefix("{{");
        let action = action.and_then(|action| action.split_once("}}"));
        action.is_some_and(|(pipeline, rest)| {
            let is_whole = rest.trim_start_matches([' ', '"', '\'']).chars().next();
            matches!(is_whole, None | Some(',' | '}' | '#'))
                && yields_random(template, pipeline, MAX_DEPTH)
        })
    })
}

/// Returns what follows `KEY:` in a line, in block or flow style.
fn values_of<'l>(key: &'l str, line: &'l str) -> impl Iterator<Item = &'l str> {
    line.match_indices(key).filter_map(move |(at, _)| {
        let starts = line[..at].chars().next_back().is_none_or(|it| " {,\"'".contains(it));
        line[at + key.len()..].trim_start_matches(['"', '\'']).strip_prefix(':').filter(|_| starts)
    })
}

/// Whether a pipeline starts with a random function, or with a variable that is only ever given one.
fn yields_random(template: &str, pipeline: &str, depth: usize) -> bool {
    let is_in = |list: &str, word: &str| list.split_whitespace().any(|known| known == word);
    let mut commands = pipeline.trim_matches([' ', '-']).split('|');
    let mut words = commands.next().unwrap_or_default().split([' ', '(', ')']);
    let first = words.find(|word| !word.is_empty() && !is_in(FILTERS, word)).unwrap_or_default();
    let variable = first.split('.').next().filter(|name| name.starts_with('$') && depth > 0);
    let is_source = variable.map_or_else(
        || is_in(FUNCTIONS, first),
        |name| {
            let assigned = template.split("{{").filter_map(|action| {
                let rest = action.split_once("}}")?.0.trim_start_matches([' ', '-']);
                let rest = rest.strip_prefix(name)?.trim_start();
                rest.strip_prefix(":=").or_else(|| rest.strip_prefix('='))
            });
            all(assigned, |pipeline| yields_random(template, pipeline, depth - 1))
        },
    );
    is_source && commands.all(|command| is_in(FILTERS, command.trim()))
}

/// Whether there are one to eight items, and all pass the test. The upper limit bounds the search through
/// variables.
fn all<'t>(items: impl Iterator<Item = &'t str>, test: impl Fn(&str) -> bool) -> bool {
    let items: Vec<_> = items.collect();
    (1..=8).contains(&items.len()) && items.into_iter().all(test)
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;

    use super::*;

    #[rstest]
    #[case("  a.key: {{ randAlpha 9 }}", true)]
    #[case("data: {'a.key': \"{{- uuidv4 | b64enc -}}\", b: c}", true)]
    #[case("{{ $ca := genCA \"a\" 9 }}\n{{ $crt := $ca.Cert }}\n  a.key: {{ b64enc $crt }}", true)]
    #[case("  a.key: {{ uuidv4 }}\n---\nkind: ConfigMap\n  a.key: fixed", true)]
    #[case("  other: {{ randAlpha 9 }}\n  a.key: |\n    port = {{ .Values.port }}", false)]
    #[case("  data.key: {{ randAlpha 9 }}", false)]
    #[case("  a.key: {{ randAlpha 9 }}@{{ .Values.host }}", false)]
    #[case("  a.key: {{ .Values.key | default (randAlpha 9) }}", false)]
    #[case("  a.key: {{ randAlpha 9 | coalesce .Values.key }}", false)]
    #[case("  a.key: {{ randAlpha 9 }}\n{{ else }}\n  a.key: {{ .Values.key }}", false)]
    #[case("{{ $k := uuidv4 }}{{ $k = .Values.key }}\n  a.key: {{ $k }}", false)]
    #[case("{{ $k := $k }}\n  a.key: {{ $k }}", false)]
    fn only_a_value_that_is_all_random_counts(#[case] template: &str, #[case] expected: bool) {
        let path = FieldPath::of_fields(["data", "a.key"]);
        assert_eq!(is_random(template, &json!({ "kind": "Secret" }), &path), expected);
    }
}
