//! Tests that wrong output is detected.

use std::borrow::Cow;

use rstest::rstest;

use super::*;
use crate::splice::{self, Action};

const INPUT: &str = "---
apiVersion: v1
kind: ConfigMap
data: {a: '1'}
---
x: &x {tty: true, image: no}
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  template:
    spec:
      containers:
      - name: app
        image: web:1
        stdin: yes
        <<: {tty: *x}
      - name: side
        image: side:1
";

/// Checks `output` as the result of `action` on the first container of `INPUT`.
fn check_output(
    action: Action<&str>,
    outcome: EditOutcome,
    output: &str,
) -> Result<(), VerifyError> {
    let manifest = scan::read(INPUT.as_bytes(), "belay.dev").unwrap();
    let edits = [Edit::image(&manifest, 0, 0, action)];
    let spliced =
        Spliced { bytes: Cow::Owned(output.as_bytes().to_vec()), outcomes: vec![outcome] };
    check(&manifest, &edits, &spliced)
}

/// Checks an output that has the intended image, and also `from` replaced by `to`.
fn check_with_change(from: &str, to: &str) -> Result<(), VerifyError> {
    let output = INPUT.replace("web:1", "web:2");
    assert!(output.contains(from), "{from:?} is not in the output");
    check_output(Action::Preserve("web:2"), EditOutcome::Preserved, &output.replacen(from, to, 1))
}

#[rstest]
#[case::the_same(r"\ud83d\ude80", true)]
#[case::another_character(r"\ud83d\ude81", false)]
#[case::half_of_one(r"\ud83d", false)]
fn json_may_escape_a_character_as_a_pair(#[case] in_output: &str, #[case] is_same: bool) {
    let json = |text: &str| format!(r#"{{"data": {{"motto": "\u00e4\u00f6 {text} \\u"}}}}"#);
    let input = json(r"\ud83d\ude80");
    let output = json(in_output) + "\n# a comment\n";

    assert_eq!(check_same_values(input.as_bytes(), output.as_bytes()).is_ok(), is_same);
}

/// Edits enough documents that the work is split across cores.
#[test]
fn many_edited_documents_are_all_checked() {
    let renamed = |index: usize| INPUT.replace("name: web}", &format!("name: web-{index}}}"));
    let input: String = (0..40).map(renamed).collect();
    let manifest = scan::read(input.as_bytes(), "belay.dev").unwrap();
    let action = Action::Preserve("web:2");
    let edits: Vec<_> =
        (0..40).map(|workload| Edit::image(&manifest, workload, 0, action)).collect();
    let good = splice::apply(&manifest, &edits).unwrap();
    check(&manifest, &edits, &good).unwrap();

    for corrupted in [0, 21, 39] {
        let mut text = String::from_utf8(good.bytes.to_vec()).unwrap();
        let offset = text.find(&format!("name: web-{corrupted}}}")).unwrap();
        let tty = text[..offset].rfind("tty: true").unwrap();
        text.replace_range(tty..tty + "tty: true".len(), "tty: null");
        let bad = Spliced { bytes: Cow::Owned(text.into_bytes()), outcomes: good.outcomes.clone() };
        check(&manifest, &edits, &bad).unwrap_err();
    }
}

#[test]
fn the_intended_edit_passes() {
    check_with_change("", "").unwrap();
    let stripped = INPUT.replace("        image: web:1\n", "");
    check_output(Action::Strip("web:2"), EditOutcome::Stripped, &stripped).unwrap();
    check_output(Action::Preserve("web:1"), EditOutcome::Unchanged, INPUT).unwrap();
}

#[rstest]
#[case::another_document("a: '1'", "a: '2'", "bytes differ outside")]
#[case::its_comments("---\napiVersion: v1", "---\n# c\napiVersion: v1", "bytes differ outside")]
#[case::a_lost_document(
    "---\napiVersion: v1\nkind: ConfigMap\ndata: {a: '1'}\n",
    "",
    "count the documents"
)]
#[case::an_emptied_document(
    "apiVersion: v1\nkind: ConfigMap\ndata: {a: '1'}\n",
    "#\n",
    "count the documents"
)]
#[case::a_new_document("stdin: yes\n", "stdin: yes\n---\n", "count the documents")]
#[case::the_wrong_image("web:2", "web:3", "read the image of Deployment web app")]
#[case::the_old_image("web:2", "web:1", "read the image of Deployment web app")]
#[case::another_image("side:1", "side:2", "read the image of Deployment web side")]
#[case::both_images("side:1", "web:2", "read the image of Deployment web side")]
#[case::another_leaf("stdin: yes", "stdin: no", "it differs outside the edits")]
#[case::a_style_that_changes_the_type("tty: true", "tty: 'true'", "it differs outside the edits")]
#[case::a_new_key("stdin: yes", "stdin: yes\n        args: []", "it differs outside the edits")]
#[case::a_lost_key("        stdin: yes\n", "", "it differs outside the edits")]
#[case::what_an_alias_reads("tty: true", "tty: false", "it differs outside the edits")]
#[case::a_name("name: web", "name: wob", "it differs outside the edits")]
#[case::the_kind("kind: Deployment", "kind: DaemonSet", "it differs outside the edits")]
#[case::a_second_image("stdin: yes", "stdin: yes\n        image: web:2", "read the image")]
#[case::an_image_that_is_no_string("web:2", "!!binary web:2", "read the image")]
#[case::broken_yaml("stdin: yes", "stdin: [", "read document 2 of the manifest again")]
fn any_change_beyond_the_edit_fails(#[case] from: &str, #[case] to: &str, #[case] expected: &str) {
    let error = check_with_change(from, to).unwrap_err().to_string();
    assert!(error.contains(expected), "{error}");
}

#[test]
fn a_strip_that_leaves_the_image_fails() {
    let output = INPUT.replace("web:1", "web:2");
    let strip = check_output(Action::Strip("web:2"), EditOutcome::Stripped, &output);
    assert!(strip.is_err());
}

#[test]
fn a_change_without_an_edit_fails() {
    let manifest = scan::read(INPUT.as_bytes(), "belay.dev").unwrap();
    let spliced = Spliced { bytes: Cow::Borrowed(b"x"), outcomes: Vec::new() };
    assert!(matches!(check(&manifest, &[], &spliced), Err(VerifyError::OtherBytes)));
}

#[test]
fn only_the_last_entry_of_a_repeated_key_may_change() {
    let input = INPUT.replace("stdin: yes", "stdin: yes\n        stdin: no\n        image: web:1");
    let manifest = scan::read(input.as_bytes(), "belay.dev").unwrap();
    let edits = [Edit::image(&manifest, 0, 0, Action::Preserve("web:2"))];
    let spliced = splice::apply(&manifest, &edits).unwrap();
    check(&manifest, &edits, &spliced).unwrap();

    let first = input.replacen("web:1", "web:2", 1);
    let wrong = Spliced { bytes: Cow::Borrowed(first.as_bytes()), ..spliced };
    assert!(check(&manifest, &edits, &wrong).is_err());
}
