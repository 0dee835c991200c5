//! Checks the edited bytes before they are written.
//!
//! Editing bytes can go wrong in ways that the editing code does not notice, and Helm would apply
//! the result. So each edited document is scanned again. A second parser, which shares no code with
//! the scanner, also reads it before and after the edit, and only the intended fields may differ.
//! The number of documents and the bytes of all other documents must be unchanged.

mod node;

use std::{collections::BTreeMap, fmt};

use belay_ownership::FieldPath;
use serde::Deserialize as _;
use serde_json::Value;

use self::node::TypedNode;
use crate::{
    parallel::map_chunks,
    scan::{self, Form, Manifest, ScanError, ScannedWorkload},
    splice::{Edit, EditOutcome, Spliced},
    split::{self, Document},
};

/// Why the output must not be written. Documents are counted from 1.
#[derive(Debug, thiserror::Error)]
pub enum VerifyError {
    /// A document without an edit has changed, or the result does not belong to these edits.
    #[error("compare the output with the input: bytes differ outside of the edits")]
    OtherBytes,
    /// A document was lost, emptied or added.
    #[error("count the documents of the output: {output} with content, {input} in the input")]
    Count { input: usize, output: usize },
    /// The scanner cannot read a document after its edit.
    #[error("read document {document} of the manifest again after its edit")]
    Scan {
        document: usize,
        #[source]
        cause: ScanError,
    },
    /// The second parser cannot read a document, before or after its edit.
    #[error("read document {document} of the manifest with the second reader, {when} its edit")]
    Unreadable {
        document: usize,
        when: Stage,
        #[source]
        cause: serde_yaml::Error,
    },
    /// An edited field does not have the intended value.
    #[error("read {subject} again: it is not what it was meant to be ({reader})")]
    Value { subject: String, reader: Reader },
    /// An edited document differs in more than the intended fields.
    #[error("compare document {document} of the manifest: it differs outside the edits ({reader})")]
    ExtraChange { document: usize, reader: Reader },
}

/// Which of the two readers noticed a difference.
#[derive(Debug, Clone, Copy)]
pub enum Reader {
    Scanner,
    SecondParser,
}

impl fmt::Display for Reader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Scanner => "scan",
            Self::SecondParser => "second",
        })
    }
}

/// Whether a document is read before or after its edit.
#[derive(Debug, Clone, Copy)]
pub enum Stage {
    Before,
    After,
}

impl fmt::Display for Stage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Before => "before",
            Self::After => "after",
        })
    }
}

/// What an edited field must look like in the output.
struct Expected<'e> {
    /// The field's name in errors.
    subject: &'e str,
    /// `None` if the field was removed.
    value: Option<&'e Value>,
}

/// The edited fields of one document.
type ExpectedValues<'e> = BTreeMap<&'e FieldPath, Expected<'e>>;

/// Checks the result of [`crate::splice::apply`] against `edits`.
///
/// # Errors
///
/// Fails if the bytes are wrong or cannot be checked. They must then not be written.
pub fn check(
    manifest: &Manifest<'_>,
    edits: &[Edit],
    spliced: &Spliced<'_>,
) -> Result<(), VerifyError> {
    let output = spliced.bytes.as_ref();
    if spliced.outcomes.len() != edits.len() {
        return Err(VerifyError::OtherBytes);
    }

    let edited = expected_by_document(edits, &spliced.outcomes);
    if edited.is_empty() {
        return if output == manifest.input { Ok(()) } else { Err(VerifyError::OtherBytes) };
    }

    let output_documents = split::split(output);
    check_documents(manifest, &output_documents, output, &edited)?;

    let edited: Vec<_> = edited.iter().collect();
    map_chunks(&edited, |chunk| {
        chunk.iter().try_for_each(|&(&index, fields)| {
            check_edited_document(manifest, index, fields, &output_documents[index], output)
        })
    })?;
    Ok(())
}

/// Checks that adding comments changed no value.
pub fn check_same_values(input: &[u8], output: &[u8]) -> Result<(), VerifyError> {
    let before = split::split(input);
    let after = split::split(output);
    if before.len() != after.len() {
        return Err(VerifyError::Count { input: before.len(), output: after.len() });
    }

    let changed: Vec<usize> = (0..before.len())
        .filter(|&index| before[index].body(input) != after[index].body(output))
        .collect();
    let no_edits = ExpectedValues::new();
    map_chunks(&changed, |chunk| {
        chunk.iter().try_for_each(|&index| {
            check_values(index, &no_edits, before[index].body(input), after[index].body(output))
        })
    })?;
    Ok(())
}

/// Whether the second parser can read the first document of a text.
pub(crate) fn is_readable(text: &str) -> bool {
    TypedNode::parse(text).is_ok()
}

/// Groups the edits that changed something by the index of their document.
fn expected_by_document<'e>(
    edits: &'e [Edit],
    outcomes: &[EditOutcome],
) -> BTreeMap<usize, ExpectedValues<'e>> {
    let mut documents = BTreeMap::<usize, ExpectedValues<'_>>::new();
    for (Edit { field, action }, outcome) in edits.iter().zip(outcomes) {
        let value = match outcome {
            EditOutcome::Unchanged => continue,
            EditOutcome::Stripped => None,
            EditOutcome::Preserved | EditOutcome::PreservedInstead(_) => Some(action.value()),
        };
        let expected = Expected { subject: &field.subject, value };
        documents.entry(field.document).or_default().insert(&field.path, expected);
    }
    documents
}

/// Checks that no document was lost, emptied or added, and that only the edited ones differ.
fn check_documents(
    manifest: &Manifest<'_>,
    output_documents: &[Document],
    output: &[u8],
    edited: &BTreeMap<usize, ExpectedValues<'_>>,
) -> Result<(), VerifyError> {
    let input_count = split::count(&manifest.documents);
    let output_count = split::count(output_documents);
    if input_count != output_count || manifest.documents.len() != output_documents.len() {
        return Err(VerifyError::Count { input: input_count, output: output_count });
    }

    for (index, (old, new)) in manifest.documents.iter().zip(output_documents).enumerate() {
        let differs = manifest.input[old.range.clone()] != output[new.range.clone()];
        if (differs && !edited.contains_key(&index)) || old.has_content != new.has_content {
            return Err(VerifyError::OtherBytes);
        }
    }
    Ok(())
}

fn check_edited_document(
    manifest: &Manifest<'_>,
    index: usize,
    fields: &ExpectedValues<'_>,
    after: &Document,
    output: &[u8],
) -> Result<(), VerifyError> {
    let has_workloads =
        manifest.workloads.binary_search_by_key(&index, |workload| workload.document).is_ok();
    if has_workloads {
        let rescanned = scan::read_document(output, after, index, &manifest.prefix)
            .map_err(|cause| VerifyError::Scan { document: index + 1, cause })?;
        check_workloads(manifest, index, fields, &rescanned)?;
    }

    let before = manifest.documents[index].body(manifest.input);
    check_values(index, fields, before, after.body(output))
}

/// Checks that the scanner finds the same containers again, with the intended images.
fn check_workloads(
    manifest: &Manifest<'_>,
    document: usize,
    fields: &ExpectedValues<'_>,
    rescanned: &[ScannedWorkload],
) -> Result<(), VerifyError> {
    let reader = Reader::Scanner;
    let extra_change = || VerifyError::ExtraChange { document: document + 1, reader };

    // Workloads are sorted by document.
    let first = manifest.workloads.partition_point(|workload| workload.document < document);
    let old_workloads =
        manifest.workloads[first..].iter().take_while(|workload| workload.document == document);
    let mut new_workloads = rescanned.iter();

    for old_workload in old_workloads {
        let new_workload = new_workloads.next().ok_or_else(extra_change)?;
        if !is_same_workload(old_workload, new_workload) {
            return Err(extra_change());
        }

        for (old, new) in old_workload.containers.iter().zip(&new_workload.containers) {
            if old.list != new.list || old.name != new.name {
                return Err(extra_change());
            }

            let expected_image = match fields.get(&old_workload.image_path(old)) {
                Some(expected) => expected.value.and_then(Value::as_str),
                None => old.image.as_deref(),
            };
            // Check the image here too, because the second parser ignores tags such as `!!binary`.
            let became_unusable = new.form() == Some(Form::Unusable) && new.form() != old.form();
            if new.image.as_deref() != expected_image || became_unusable {
                let subject = old_workload.image_field(old).subject;
                return Err(VerifyError::Value { subject, reader });
            }
        }
    }

    if new_workloads.next().is_some() {
        return Err(extra_change());
    }
    Ok(())
}

fn is_same_workload(old: &ScannedWorkload, new: &ScannedWorkload) -> bool {
    old.kind == new.kind
        && old.name == new.name
        && old.namespace == new.namespace
        && old.list_indices == new.list_indices
        && old.is_hook == new.is_hook
        && old.containers.len() == new.containers.len()
}

/// Checks that the second parser sees the intended values, and no other change.
fn check_values(
    index: usize,
    fields: &ExpectedValues<'_>,
    before: &[u8],
    after: &[u8],
) -> Result<(), VerifyError> {
    let document = index + 1;
    let reader = Reader::SecondParser;
    let mut before = parse(before, document, Stage::Before)?;
    let mut after = parse(after, document, Stage::After)?;

    // Take the edited fields out of both documents. What remains must then be equal.
    for (path, &Expected { subject, value }) in fields {
        let wrong_value = || VerifyError::Value { subject: subject.to_owned(), reader };

        // If a key is repeated, a preserve replaces the last entry and a strip removes them all.
        let mut expected = before.take(path).ok_or_else(wrong_value)?;
        if let Some(value) = value {
            expected.pop();
            expected.push(TypedNode::deserialize(value).map_err(|_| wrong_value())?);
        } else {
            expected.clear();
        }

        if after.take(path) != Some(expected) {
            return Err(wrong_value());
        }
    }

    if before != after {
        return Err(VerifyError::ExtraChange { document, reader });
    }
    Ok(())
}

fn parse(body: &[u8], document: usize, when: Stage) -> Result<TypedNode, VerifyError> {
    let text = String::from_utf8_lossy(body);
    TypedNode::parse(&text).map_err(|cause| VerifyError::Unreadable { document, when, cause })
}

#[cfg(test)]
mod tests;
