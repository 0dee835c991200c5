//! Edits the bytes of the given fields and nothing else.
//!
//! Serializing a document again could change its comments, quotes and even its values. So each edit
//! replaces only a few byte ranges. Check the result with [`crate::verify`] before writing it.

mod comment;
pub(crate) mod preserve;
pub(crate) mod scalar;
mod strip;
pub(crate) mod text;

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

use belay_ownership::Element;
use belay_workload::image::is_writable;
use serde_json::Value;

pub use self::comment::{Comment, add_comments};
use crate::scan::{Entry, Field, Form, Layout, Manifest, Obstacle, Position};

/// What to do with a field. Both variants carry the live value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action<V = Value> {
    /// Write the live value.
    Preserve(V),
    /// Remove the field. If that cannot be done cleanly, write the live value.
    Strip(V),
}

impl<V> Action<V> {
    pub fn value(&self) -> &V {
        let (Self::Preserve(value) | Self::Strip(value)) = self;
        value
    }
}

#[derive(Debug, Clone)]
pub struct Edit {
    /// Must come from the manifest that is being edited.
    pub field: Field,
    pub action: Action,
}

impl Edit {
    /// Builds an edit of a container's image. The indices refer to [`Manifest::workloads`], and to
    /// the containers of that workload.
    pub fn image(
        manifest: &Manifest<'_>,
        workload_index: usize,
        container_index: usize,
        action: Action<&str>,
    ) -> Self {
        let workload = &manifest.workloads[workload_index];
        let action = match action {
            Action::Preserve(image) => Action::Preserve(image.into()),
            Action::Strip(image) => Action::Strip(image.into()),
        };
        Self { field: workload.image_field(&workload.containers[container_index]), action }
    }

    fn is_strip(&self) -> bool {
        matches!(self.action, Action::Strip(_))
    }

    /// Whether the manifest already has the live value, which must be a string.
    fn already_has_value(&self) -> bool {
        self.field.layout.text().is_some_and(|text| self.action.value() == text)
    }
}

/// The result of an edit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EditOutcome {
    Preserved,
    Stripped,
    /// The field could not be removed, so the live value was written. Holds the reason, as part of
    /// a sentence.
    PreservedInstead(&'static str),
    /// The field already has the live value, or stays absent.
    Unchanged,
}

/// The manifest after all edits.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Spliced<'a> {
    /// Borrowed if nothing changed.
    pub bytes: Cow<'a, [u8]>,
    /// One per edit, in order.
    pub outcomes: Vec<EditOutcome>,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SpliceError {
    /// The manifest is written in a way that prevents the edit.
    #[error("edit {subject} at {position}: {reason}")]
    Impossible {
        subject: String,
        /// Relative to the whole input.
        position: Position,
        reason: &'static str,
    },
    /// The live image is empty or contains invalid characters.
    #[error("edit {subject}: the live image {image:?} is not an image reference")]
    Unwritable { subject: String, image: String },
    /// Two edits name the same field. Holds its [`Field::subject`].
    #[error("edit {0}: it is named twice")]
    Twice(String),
}

/// A replacement for a range of the input.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Replacement {
    range: Range<usize>,
    text: String,
}

impl Replacement {
    pub(crate) fn new(range: Range<usize>, text: String) -> Self {
        Self { range, text }
    }

    pub(crate) fn insert(offset: usize, text: String) -> Self {
        Self::new(offset..offset, text)
    }

    fn delete(range: Range<usize>) -> Self {
        Self::new(range, String::new())
    }
}

/// Counts the aliases that the edits overwrite or remove.
///
/// Editing a value that has an anchor would also change its aliases. So it is only allowed if the
/// edits replace all of them too.
struct ReplacedAliases {
    counts: BTreeMap<AnchorInDocument, usize>,
}

/// Identifies an anchor in the whole manifest. Each document numbers its anchors anew.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct AnchorInDocument {
    document: usize,
    anchor: usize,
}

impl ReplacedAliases {
    fn count(edits: &[Edit]) -> Self {
        let mut counts = BTreeMap::new();
        for edit in edits {
            let Field { document, layout, .. } = &edit.field;
            // A field that a merge key also supplies cannot be stripped, so it is overwritten
            // instead.
            let is_removed = edit.is_strip() && layout.merge.is_none();
            for (position, &index) in layout.own_entries.iter().enumerate() {
                // If a key is repeated, only its last entry is overwritten.
                let is_last = position + 1 == layout.own_entries.len();
                let is_replaced = is_removed || (is_last && !edit.already_has_value());
                let entry = &layout.entries[index];
                if entry.form == Form::Alias && is_replaced {
                    let anchor = AnchorInDocument { document: *document, anchor: entry.anchor };
                    *counts.entry(anchor).or_default() += 1;
                }
            }
        }
        Self { counts }
    }

    /// Returns how many aliases still refer to the entry's anchor after the edits.
    fn remaining(&self, document: usize, entry: &Entry) -> usize {
        let anchor = AnchorInDocument { document, anchor: entry.anchor };
        let replaced = self.counts.get(&anchor).copied().unwrap_or_default();
        entry.alias_count.saturating_sub(replaced)
    }
}

/// The entries that are removed from one mapping. Their changes are computed together, because
/// commas and dashes depend on which entries remain.
#[derive(Default)]
struct Removal {
    /// The indices of the entries, in order.
    entries: Vec<usize>,
    changes: Vec<Replacement>,
}

/// Collects the changes of all edits.
struct Splicer<'a> {
    input: &'a [u8],
    aliases: ReplacedAliases,
    /// The changes that write values.
    writes: Vec<Replacement>,
    /// The removal from each mapping, by the mapping's offset.
    removals: BTreeMap<usize, Removal>,
}

/// Applies `edits` to the manifest. If nothing changes, the result borrows the input.
///
/// # Errors
///
/// Fails if any edit is impossible.
pub fn apply<'a>(manifest: &Manifest<'a>, edits: &[Edit]) -> Result<Spliced<'a>, SpliceError> {
    refuse_duplicates(edits)?;

    let mut splicer = Splicer {
        input: manifest.input,
        aliases: ReplacedAliases::count(edits),
        writes: Vec::new(),
        removals: BTreeMap::new(),
    };
    let mut outcomes = Vec::with_capacity(edits.len());
    for edit in edits {
        refuse_unwritable_image(edit)?;
        let outcome = splicer.add(edit).map_err(|obstacle| SpliceError::Impossible {
            subject: edit.field.subject.clone(),
            position: Position::from_offset(manifest.input, obstacle.offset),
            reason: obstacle.reason,
        })?;
        outcomes.push(outcome);
    }

    Ok(Spliced { bytes: splicer.finish(), outcomes })
}

fn refuse_duplicates(edits: &[Edit]) -> Result<(), SpliceError> {
    let mut seen = BTreeSet::new();
    for Edit { field, .. } in edits {
        if !seen.insert((field.document, &field.path)) {
            return Err(SpliceError::Twice(field.subject.clone()));
        }
    }
    Ok(())
}

fn refuse_unwritable_image(edit: &Edit) -> Result<(), SpliceError> {
    // A value that is not a string counts as an empty image, which is not writable.
    let image = edit.action.value().as_str().unwrap_or_default();
    if edit.field.is_image && !is_writable(image) {
        let subject = edit.field.subject.clone();
        return Err(SpliceError::Unwritable { subject, image: image.to_owned() });
    }
    Ok(())
}

impl<'a> Splicer<'a> {
    /// Collects the changes that one edit needs.
    fn add(&mut self, edit: &Edit) -> Result<EditOutcome, Obstacle> {
        let Field { document, path, layout, is_image, .. } = &edit.field;

        // An absent image is never added.
        if *is_image && !layout.is_present() {
            return Ok(EditOutcome::Unchanged);
        }
        if let Some(obstacle) = layout.obstacle {
            // The obstacle does not matter if there is nothing to write.
            if !edit.is_strip() && edit.already_has_value() {
                return Ok(EditOutcome::Unchanged);
            }
            return Err(obstacle);
        }
        if edit.is_strip() && !layout.is_present() {
            return Ok(EditOutcome::Unchanged);
        }
        let Some(Element::Field(key)) = path.elements().last() else {
            return Err(Obstacle { offset: layout.offset, reason: "it has no key" });
        };

        // If a strip is impossible, the edit falls back to writing the live value.
        let outcome = if edit.is_strip() {
            match self.remove(*document, layout) {
                Ok(()) => return Ok(EditOutcome::Stripped),
                Err(obstacle) => EditOutcome::PreservedInstead(obstacle.reason),
            }
        } else {
            EditOutcome::Preserved
        };

        let changes = preserve::preserve(self.input, layout, key, edit.action.value(), |entry| {
            self.aliases.remaining(*document, entry)
        })?;
        let Some(changes) = changes else { return Ok(EditOutcome::Unchanged) };
        self.writes.extend(changes);
        Ok(outcome)
    }

    /// Adds the field to the removal from its mapping. After an error, that removal is as before.
    fn remove(&mut self, document: usize, layout: &Layout) -> Result<(), Obstacle> {
        let removal = self.removals.entry(layout.offset).or_default();
        let mut entries = [&removal.entries[..], &layout.own_entries].concat();
        entries.sort_unstable();

        // `strip` removes the layout's own entries, so it gets those of all removed fields at once.
        let combined = Layout { own_entries: entries, ..layout.clone() };
        let changes =
            strip::strip(self.input, &combined, |entry| self.aliases.remaining(document, entry))?;
        *removal = Removal { entries: combined.own_entries, changes };
        Ok(())
    }

    fn finish(self) -> Cow<'a, [u8]> {
        let mut changes = self.writes;
        changes.extend(self.removals.into_values().flat_map(|removal| removal.changes));
        if changes.is_empty() {
            return Cow::Borrowed(self.input);
        }
        Cow::Owned(replace(self.input, changes))
    }
}

/// Returns a copy of `input` with the changes applied. They may be given in any order.
pub(crate) fn replace(input: &[u8], mut changes: Vec<Replacement>) -> Vec<u8> {
    changes.sort_by_key(|change| (change.range.start, change.range.end));
    let added: usize = changes.iter().map(|change| change.text.len()).sum();
    let mut output = Vec::with_capacity(input.len() + added);

    let mut consumed = 0;
    for change in changes {
        // Overlapping changes would be a bug in this module, which `verify` would catch.
        let start = change.range.start.max(consumed);
        output.extend_from_slice(&input[consumed..start]);
        output.extend_from_slice(change.text.as_bytes());
        consumed = change.range.end.max(consumed);
    }
    output.extend_from_slice(&input[consumed..]);
    output
}

#[cfg(test)]
mod tests;
