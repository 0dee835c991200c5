//! Tests edits of fields other than images. The golden tests cover images.

use belay_ownership::FieldPath;
use rstest::rstest;
use serde_json::json;

use super::{
    Action::{Preserve, Strip},
    *,
};
use crate::{scan, verify};

/// Applies `action` to keys of the mapping `m`, and verifies the result. Spaces separate the keys.
fn edited(input: &str, keys: &str, action: &Action) -> Result<String, SpliceError> {
    let manifest = scan::read(input.as_bytes(), "belay.dev").unwrap();
    let edit = |key| {
        let field = manifest.locate_field(0, FieldPath::of_fields(["m", key]), String::new());
        Edit { field, action: action.clone() }
    };
    let edits: Vec<_> = keys.split(' ').map(edit).collect();

    let spliced = apply(&manifest, &edits)?;
    verify::check(&manifest, &edits, &spliced).unwrap();
    Ok(String::from_utf8(spliced.bytes.into_owned()).unwrap())
}

#[rstest]
#[case::a_number("m:\n  a: '2' # c\n", "a", Preserve(json!(5)), "m:\n  a: 5 # c\n")]
#[case::empty("m:\n  a:\n  b: 1\n", "a", Preserve(json!(0)), "m:\n  a: 0\n  b: 1\n")]
#[case::added("m: # c\n  # d\n  b: 1\n", "a", Preserve(json!(5)), "m: # c\n  # d\n  a: 5\n  b: 1\n")]
#[case::added_to_json(r#"{"m": {"b": 1}}"#, "a", Preserve(json!(5)), r#"{"m": {"a": 5, "b": 1}}"#)]
#[case::merged("x: &x {a: 1}\nm:\n  <<: *x\n", "a", Strip(json!(5)), "x: &x {a: 1}\nm:\n  <<: *x\n  a: 5\n")]
#[case::dots("m:\n  a: {b: 1}\n  a.b: 1\n", "a.b", Strip(json!(5)), "m:\n  a: {b: 1}\n")]
#[case::a_port_as_key("m:\n  80: a\n", "80", Preserve(json!("1")), "m:\n  80: \"1\"\n")]
#[case::lines("m:\n  a: 'x'\n", "a", Preserve(json!("\n---\n\u{85}")), "m:\n  a: \"\\n---\\n\\u0085\"\n")]
#[case::a_list("m:\n  a:\n  - x\n\n  - k: |\n     t\n  # c\n  b: 1\n", "a", Preserve(json!([{ "k": 1 }])), "m:\n  a: [{\"k\":1}]\n  # c\n  b: 1\n")]
#[case::flow_items_stripped("m:\n  a:\n  - {k: 1}\n  - [2]\n---\nz: 1\n", "a", Strip(json!([])), "m:\n  {}\n---\nz: 1\n")]
#[case::flow_items_preserved("m:\n  a:\n  - {k: 1}\n  b: 1\n", "a", Preserve(json!([2])), "m:\n  a: [2]\n  b: 1\n")]
#[case::a_flow_list("m:\n  a: [] # c\n", "a", Preserve(json!(["no"])), "m:\n  a: [\"no\"] # c\n")]
#[case::a_map("m:\n  b: 1\n  a:\n    k: v\nz: 1\n", "a", Strip(json!({})), "m:\n  b: 1\nz: 1\n")]
#[case::every_entry("m:\n  a: 1\n  b: 2\nz: 1\n", "b a", Strip(json!(5)), "m:\n  {}\nz: 1\n")]
#[case::neighbours("m: {a: 1, b: [2], c: 3}\n", "b c", Strip(json!(5)), "m: {a: 1}\n")]
#[case::absent("m:\n  b: 1\n", "a", Strip(json!(5)), "m:\n  b: 1\n")]
fn an_edit_changes_only_its_field(
    #[case] input: &str,
    #[case] keys: &str,
    #[case] action: Action,
    #[case] expected: &str,
) {
    for end in ["\n", "\r\n"] {
        assert_eq!(
            edited(&input.replace('\n', end), keys, &action),
            Ok(expected.replace('\n', end))
        );
    }
}

#[rstest]
#[case("m: &m {a: 1}\nx: *m\n", "through an alias")]
#[case("m: {a: &a 1}\nx: *a\n", "its anchor")]
#[case("m: []\n", "not an entry of a mapping")]
fn a_shared_or_unreachable_field_is_refused(#[case] input: &str, #[case] why: &str) {
    let error = edited(input, "a", &Strip(json!(5))).unwrap_err().to_string();
    assert!(error.contains(why), "{error}");
}
