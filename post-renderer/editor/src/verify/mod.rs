//! Checks the edited bytes before they are written.
//!
//! Each edited document is scanned again. A second parser, which shares no code with the scanner,
//! also reads it before and after the edit, and only the intended fields may differ. The number of
//! documents and the bytes of all other documents must be unchanged.

mod node;

use std::collections::BTreeMap;

use belay_ownership::FieldPath;
use serde::Deserialize as _;
use serde_json::Value;

use self::node::Node;
use crate::{
    parallel::map_chunks,
    scan::{self, Form, Manifest, ScanError, Target},
    splice::{Edit, Outcome, Spliced},
    split::{self, Document},
};

/// Why the output must not be written. Documents are counted from 1.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum VerifyError {
    #[error("compare the output with the input: bytes differ outside of the edits")]
    OtherBytes,
    #[error("count the documents of the output: {output} with content, {input} in the input")]
    Count { input: usize, output: usize },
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
        /// `before` or `after`.
        when: &'static str,
        #[source]
        cause: serde_yaml::Error,
    },
    #[error("read {subject} again: it is not what it was meant to be ({reader})")]
    Value { subject: String, reader: &'static str },
    /// An edited document differs in more than the intended fields.
    #[error("compare document {document} of the manifest: more than the edits differs ({reader})")]
    ExtraChange { document: usize, reader: &'static str },
}

/// The edited fields of one document, each with its name for errors and its expected value.
type ExpectedValues<'e> = BTreeMap<&'e FieldPath, (&'e str, Option<&'e Value>)>;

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
    let mut edited = BTreeMap::<usize, ExpectedValues<'_>>::new();
    for (edit, outcome) in edits.iter().zip(&spliced.outcomes) {
        if *outcome != Outcome::Unchanged {
            let value = (*outcome != Outcome::Stripped).then_some(edit.action.value());
            let field = &edit.field;
            edited.entry(field.document).or_default().insert(&field.path, (&field.subject, value));
        }
    }
    if edited.is_empty() {
        return if output == manifest.input { Ok(()) } else { Err(VerifyError::OtherBytes) };
    }
    let after = split::split(output);
    check_documents(manifest, &after, output, &edited)?;
    let check = |&(&index, fields): &(&usize, &ExpectedValues<'_>)| {
        if manifest.targets.binary_search_by_key(&index, |target| target.document).is_ok() {
            let targets = scan::read_document(output, &after[index], index, &manifest.prefix)
                .map_err(|cause| VerifyError::Scan { document: index + 1, cause })?;
            check_targets(manifest, index, fields, &targets)?;
        }
        let before = manifest.documents[index].body(manifest.input);
        check_values(index, fields, (before, after[index].body(output)))
    };
    map_chunks(&edited.iter().collect::<Vec<_>>(), |chunk| chunk.iter().try_for_each(check))
        .map(drop)
}

/// Checks that adding comments changed no value.
pub fn same_values(input: &[u8], output: &[u8]) -> Result<(), VerifyError> {
    let (before, after) = (split::split(input), split::split(output));
    if before.len() != after.len() {
        return Err(VerifyError::Count { input: before.len(), output: after.len() });
    }
    let bodies = before.iter().zip(&after).map(|(old, new)| (old.body(input), new.body(output)));
    let changed: Vec<_> = bodies.enumerate().filter(|(_, (old, new))| old != new).collect();
    let check = |&(index, bodies): &_| check_values(index, &ExpectedValues::new(), bodies);
    map_chunks(&changed, |chunk| chunk.iter().try_for_each(check)).map(drop)
}

/// Whether the second parser can read the first document of a text.
pub(crate) fn is_readable(text: &str) -> bool {
    Node::read(text).is_ok()
}

fn check_documents(
    manifest: &Manifest<'_>,
    after: &[Document],
    output: &[u8],
    edited: &BTreeMap<usize, ExpectedValues<'_>>,
) -> Result<(), VerifyError> {
    let counts = (split::count(&manifest.documents), split::count(after));
    if counts.0 != counts.1 || manifest.documents.len() != after.len() {
        return Err(VerifyError::Count { input: counts.0, output: counts.1 });
    }
    for (index, (old, new)) in manifest.documents.iter().zip(after).enumerate() {
        let same = manifest.input[old.range.clone()] == output[new.range.clone()];
        if !same && !edited.contains_key(&index) || old.has_content != new.has_content {
            return Err(VerifyError::OtherBytes);
        }
    }
    Ok(())
}

/// Checks that the scanner finds the same containers again, with the intended images.
fn check_targets(
    manifest: &Manifest<'_>,
    document: usize,
    expected: &ExpectedValues<'_>,
    scanned: &[Target],
) -> Result<(), VerifyError> {
    let more = || VerifyError::ExtraChange { document: document + 1, reader: "scan" };
    // Targets are sorted by document.
    let first = manifest.targets.partition_point(|target| target.document < document);
    let old = manifest.targets[first..].iter().take_while(|old| old.document == document);
    let mut new = scanned.iter();
    for target in old {
        let again = new.next().filter(|again| same_target(target, again)).ok_or_else(more)?;
        for (old, new) in target.containers.iter().zip(&again.containers) {
            let expected = expected
                .get(&target.image_path(old))
                .map_or(old.image.as_deref(), |(_, value)| value.and_then(Value::as_str));
            if (old.list, &old.name) != (new.list, &new.name) {
                return Err(more());
            }
            // Check the image here too, because the second parser ignores tags such as `!!binary`.
            let is_spoilt = new.form() == Some(Form::Unusable) && new.form() != old.form();
            if new.image.as_deref() != expected || is_spoilt {
                let subject = target.image(old).subject;
                return Err(VerifyError::Value { subject, reader: "scan" });
            }
        }
    }
    new.next().map_or(Ok(()), |_| Err(more()))
}

fn same_target(old: &Target, new: &Target) -> bool {
    (old.kind, &old.name, &old.namespace, &old.items, old.hook, old.containers.len())
        == (new.kind, &new.name, &new.namespace, &new.items, new.hook, new.containers.len())
}

/// Checks that the second parser sees the intended values, and no other change.
fn check_values(
    index: usize,
    fields: &ExpectedValues<'_>,
    (before, after): (&[u8], &[u8]),
) -> Result<(), VerifyError> {
    let (document, reader) = (index + 1, "second");
    let read = |body, when| {
        Node::read(&String::from_utf8_lossy(body)).map_err(|cause| VerifyError::Unreadable {
            document,
            when,
            cause,
        })
    };
    let mut before = read(before, "before")?;
    let mut after = read(after, "after")?;
    for (path, &(subject, value)) in fields {
        let wrong = || VerifyError::Value { subject: subject.to_owned(), reader };
        let mut expected = before.take(path).ok_or_else(wrong)?;
        // If a key is repeated, a preserve replaces the last entry and a strip removes them all.
        expected.truncate(value.map_or(0, |_| expected.len().saturating_sub(1)));
        expected.extend(value.map(Node::deserialize).transpose().map_err(|_| wrong())?);
        if after.take(path) != Some(expected) {
            return Err(wrong());
        }
    }
    if before == after { Ok(()) } else { Err(VerifyError::ExtraChange { document, reader }) }
}

#[cfg(test)]
mod tests;
