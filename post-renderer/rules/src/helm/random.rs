//! Recognizes a field for which a template renders a new value each time.
//!
//! A chart that calls `randAlphaNum` changes its password at every upgrade, so `doctor` advises
//! `--keep-field` for it. Only plain cases count, because that advice would lose the chart's later
//! changes to a field that is not random.

use belay_ownership::{Element, FieldPath};
use serde_json::Value;

#[rustfmt::skip]
const RANDOM_FUNCTIONS: &[&str] = &[
    "genCA", "genCAWithKey", "genPrivateKey", "genSelfSignedCert", "genSelfSignedCertWithKey",
    "genSignedCert", "genSignedCertWithKey", "randAlpha", "randAlphaNum", "randAscii", "randBytes",
    "randNumeric", "uuidv4",
];

/// Functions that turn a random value into another random value.
const FILTERS: &[&str] =
    &["b64enc", "quote", "squote", "lower", "upper", "trim", "toString", "toJson", "sha256sum"];

/// How many variables a value may pass through. This also ends the search in `$a = $a`.
const MAX_DEPTH: usize = 4;

/// How many lines may render a field, or assign a variable. This bounds the search.
const MAX_ALTERNATIVES: usize = 8;

/// Whether the field is random: in every line of the template that could render it, the whole value
/// comes from a random function.
pub(crate) fn is_random(template: &str, object: &Value, path: &FieldPath) -> bool {
    let Some(Element::Field(key)) = path.elements().last() else { return false };
    let pipelines: Option<Vec<_>> = template
        .split("\n---")
        .filter(|document| may_render(document, object))
        .flat_map(str::lines)
        .flat_map(|line| values_of(key, line))
        .map(sole_pipeline)
        .collect();
    pipelines.is_some_and(|pipelines| all_yield_random(template, &pipelines, MAX_DEPTH))
}

/// Whether a document of a template may have the object's kind.
fn may_render(document: &str, object: &Value) -> bool {
    let kind = document.lines().find_map(|line| line.strip_prefix("kind:"));
    kind.is_none_or(|kind| kind.contains("{{") || object["kind"] == kind.trim().trim_matches('"'))
}

/// Returns what stands between `{{` and `}}`, if that makes up the whole value.
fn sole_pipeline(value: &str) -> Option<&str> {
    let padding = [' ', '"', '\''];
    let (pipeline, rest) = value.trim_matches(padding).strip_prefix("{{")?.split_once("}}")?;
    match rest.trim_start_matches(padding).chars().next() {
        None | Some(',' | '}' | '#') => Some(pipeline),
        Some(_) => None,
    }
}

/// Returns what follows `KEY:` in a line, in block or flow style.
fn values_of<'l>(key: &'l str, line: &'l str) -> impl Iterator<Item = &'l str> {
    line.match_indices(key).filter_map(move |(start, _)| {
        let before = line[..start].chars().next_back();
        if before.is_some_and(|letter| !" {,\"'".contains(letter)) {
            return None;
        }
        line[start + key.len()..].trim_start_matches(['"', '\'']).strip_prefix(':')
    })
}

fn all_yield_random(template: &str, pipelines: &[&str], depth: usize) -> bool {
    (1..=MAX_ALTERNATIVES).contains(&pipelines.len())
        && pipelines.iter().all(|pipeline| yields_random(template, pipeline, depth))
}

/// Whether a pipeline starts with a random function, or with a variable that is only ever given
/// one.
fn yields_random(template: &str, pipeline: &str, depth: usize) -> bool {
    let mut commands = pipeline.trim_matches([' ', '-']).split('|');
    let mut words = commands.next().unwrap_or_default().split([' ', '(', ')']);
    // A filter may also be called as a function, as in `b64enc (randAlpha 8)`.
    let first = words.find(|word| !word.is_empty() && !FILTERS.contains(word)).unwrap_or_default();

    // A variable may be followed by a field, as in `$ca.Cert`.
    let name = first.split('.').next().unwrap_or_default();
    let starts_random = if name.starts_with('$') && depth > 0 {
        let assigned: Vec<_> = assignments(template, name).collect();
        all_yield_random(template, &assigned, depth - 1)
    } else {
        RANDOM_FUNCTIONS.contains(&first)
    };
    starts_random && commands.all(|command| FILTERS.contains(&command.trim()))
}

/// Returns the pipelines that a template assigns to a variable.
fn assignments<'t>(template: &'t str, variable: &'t str) -> impl Iterator<Item = &'t str> {
    template.split("{{").filter_map(move |action| {
        let (action, _) = action.split_once("}}")?;
        let rest = action.trim_start_matches([' ', '-']).strip_prefix(variable)?.trim_start();
        rest.strip_prefix(":=").or_else(|| rest.strip_prefix('='))
    })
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
    fn a_field_is_random_only_if_its_whole_value_is(
        #[case] template: &str,
        #[case] expected: bool,
    ) {
        let path = FieldPath::of_fields(["data", "a.key"]);
        assert_eq!(is_random(template, &json!({ "kind": "Secret" }), &path), expected);
    }
}
