//! What the editor must do for any input. The fuzzer, the test of its seeds and the post-renderer's
//! property tests all include this file.

use belay_editor::{
    scan::{self, Field, Form, Manifest},
    splice::{self, Action, Edit, EditOutcome},
    split,
    verify::{self, Stage, VerifyError},
};
use belay_ownership::FieldPath;

/// More edits per input would only slow the fuzzer down.
const MAX_EDITS: usize = 32;

/// Splits, scans, edits and verifies `data` as a manifest.
///
/// # Panics
///
/// Panics if the documents do not add up to the input, if bytes change without an edit, if a
/// verified edit loses a document or misses its image, or if editing an ordinary image breaks a
/// document that both parsers could read. Those are the scanner's parser, and the independent one
/// with which `verify` checks an edit.
pub(crate) fn fuzz(data: &[u8]) {
    check_split(data);
    let Ok(manifest) = scan::read(data, "belay.dev") else { return };
    check_untouched(&manifest);
    edit_other_fields(&manifest);
    edit_images(&manifest);
}

/// Edits a number and two collections of each workload. That may fail, but must not panic.
fn edit_other_fields(manifest: &Manifest<'_>) {
    for workload in manifest.workloads.iter().take(MAX_EDITS) {
        for key in ["replicas", "selector", "template"] {
            let path = workload.in_document(&FieldPath::of_fields(["spec", key]));
            let field = manifest.locate_field(workload.document, path, String::new());
            for action in [Action::Preserve(5.into()), Action::Strip(5.into())] {
                let edits = [Edit { field: field.clone(), action }];
                if let Ok(spliced) = splice::apply(manifest, &edits) {
                    let _ = verify::check(manifest, &edits, &spliced);
                }
            }
        }
    }
}

/// Edits the images all at once, and then each by itself.
fn edit_images(manifest: &Manifest<'_>) {
    // The second image would be a number without quotes, and the third is full of YAML's syntax.
    for image in ["ghcr.io/acme/web:1.4.2", "1.10", "it's \"odd\", {#}: *x"] {
        for action in [Action::Preserve(image), Action::Strip(image)] {
            let edits = image_edits(manifest, action);
            check_edits(manifest, &edits);
            for edit in edits {
                check_edits(manifest, &[edit]);
            }
        }
    }
}

fn image_edits(manifest: &Manifest<'_>, action: Action<&str>) -> Vec<Edit> {
    let edits = manifest.workloads.iter().enumerate().flat_map(|(workload_index, workload)| {
        (0..workload.containers.len()).map(move |container_index| {
            Edit::image(manifest, workload_index, container_index, action)
        })
    });
    edits.take(MAX_EDITS).collect()
}

fn check_split(data: &[u8]) {
    let documents = split::split(data);
    let mut end = 0;
    for (index, document) in documents.iter().enumerate() {
        assert_eq!(document.range.start, end, "a gap before document {index}");
        assert!(document.range.end > end, "document {index} is empty");
        assert!(
            document.range.contains(&document.body_start)
                || document.body_start == document.range.end
        );
        assert!(index == 0 || data[document.range.clone()].starts_with(b"---"));
        end = document.range.end;
    }
    assert_eq!(end, data.len(), "bytes after the last document");
}

fn check_untouched(manifest: &Manifest<'_>) {
    let spliced = splice::apply(manifest, &[]).unwrap_or_else(|error| panic!("{error}"));
    assert_eq!(spliced.bytes, manifest.input, "bytes change without a decision");
    verify::check(manifest, &[], &spliced).unwrap_or_else(|error| panic!("{error}"));
}

fn check_edits(manifest: &Manifest<'_>, edits: &[Edit]) {
    let Ok(spliced) = splice::apply(manifest, edits) else { return };
    match verify::check(manifest, edits, &spliced) {
        Ok(()) => check_verified(manifest, edits, &spliced),
        // An edit may fail if only one parser can read the document, or if the two disagree.
        // Otherwise ordinary images must be editable.
        Err(VerifyError::Unreadable { when: Stage::Before, .. }) => {}
        Err(error) => assert!(
            !edits.iter().all(|edit| is_ordinary(manifest, edit)),
            "{error:?}\n{}",
            String::from_utf8_lossy(&spliced.bytes)
        ),
    }
}

/// Whether the edit preserves a plain or quoted scalar in a document of ordinary ASCII characters.
fn is_ordinary(manifest: &Manifest<'_>, edit: &Edit) -> bool {
    let document = &manifest.documents[edit.field.document];
    // Parsers disagree about where an anchor or a tag ends.
    let is_ordinary_byte =
        |byte: &u8| matches!(byte, b' '..=b'~' | b'\n') && !b"&*!%@`".contains(byte);
    matches!(edit.action, Action::Preserve(..))
        && document.body(manifest.input).iter().all(is_ordinary_byte)
        && matches!(
            edit.field.layout.entry().map(|entry| entry.form),
            Some(Form::Plain | Form::SingleQuoted | Form::DoubleQuoted)
        )
}

fn check_verified(manifest: &Manifest<'_>, edits: &[Edit], spliced: &splice::Spliced<'_>) {
    let rescanned = scan::read(&spliced.bytes, "belay.dev")
        .unwrap_or_else(|error| panic!("the output cannot be read: {error}"));
    assert_eq!(
        split::count(&manifest.documents),
        split::count(&rescanned.documents),
        "a document is lost"
    );

    for (edit, outcome) in edits.iter().zip(&spliced.outcomes) {
        let Field { document, path, layout, .. } = &edit.field;
        let after = rescanned.locate_field(*document, path.clone(), String::new()).layout;
        match outcome {
            EditOutcome::Stripped => assert!(!after.is_present()),
            EditOutcome::Preserved | EditOutcome::PreservedInstead(_) => {
                assert_eq!(after.text(), edit.action.value().as_str());
            }
            EditOutcome::Unchanged => {
                assert!(layout.obstacle.is_some() || after.text() == layout.text());
            }
        }
    }
}
