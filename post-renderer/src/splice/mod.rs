//! Edits the bytes of the named fields and no others.
//!
//! Nothing is serialised: each edit is a few replaced byte ranges. What comes out is to be checked
//! with [`crate::verify`] before it is written anywhere.

mod comment;
mod preserve;
mod scalar;
mod strip;
mod text;

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

use belay_engine::image::is_writable;
use belay_ownership::Element;
use serde_json::Value;

pub use self::comment::add_comments;
use crate::scan::{Entry, Field, Form, Hindrance, Layout, Manifest, Position};

/// What to do with a field, and its live value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action<V = Value> {
    /// Write the live value.
    Preserve(V),
    /// Take the field out; where that cannot be done cleanly, write the live value.
    Strip(V),
}

impl<V> Action<V> {
    /// The live value.
    pub fn value(&self) -> &V {
        let (Self::Preserve(value) | Self::Strip(value)) = self;
        value
    }
}

/// An edit of one field.
#[derive(Debug, Clone)]
pub struct Edit {
    /// The field, of the manifest that is edited.
    pub field: Field,
    /// What to do.
    pub action: Action,
}

impl Edit {
    /// An edit of the image of a container, by its place in [`Manifest::targets`].
    pub fn image(
        manifest: &Manifest<'_>,
        target: usize,
        container: usize,
        action: Action<&str>,
    ) -> Self {
        let target = &manifest.targets[target];
        let action = match action {
            Action::Preserve(image) => Action::Preserve(image.into()),
            Action::Strip(image) => Action::Strip(image.into()),
        };
        Self { field: target.image(&target.containers[container]), action }
    }

    fn strips(&self) -> bool {
        matches!(self.action, Action::Strip(_))
    }

    fn is_written(&self) -> bool {
        self.field.layout.text().is_some_and(|text| self.action.value() == text)
    }
}

/// What became of an edit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// The live value is written.
    Preserved,
    /// The field is gone.
    Stripped,
    /// The field could not be taken out, so the live value is written; why, as part of a sentence.
    PreservedInstead(&'static str),
    /// There was nothing to change: the live value is there already, or the field stays absent.
    Unchanged,
}

/// Edited bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Spliced<'a> {
    /// Borrowed where nothing changed.
    pub bytes: Cow<'a, [u8]>,
    /// One for each edit, in their order.
    pub outcomes: Vec<Outcome>,
}

/// An edit that cannot be made.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SpliceError {
    /// The way the manifest is written rules the edit out.
    #[error("edit {subject} at {position}: {what}")]
    Impossible {
        /// The field.
        subject: String,
        /// Where the hindrance is, in the whole input.
        position: Position,
        /// The hindrance.
        what: &'static str,
    },
    /// The live image is empty or has characters that no image has.
    #[error("edit {subject}: the live image {image:?} is no image reference")]
    Unwritable {
        /// The field.
        subject: String,
        /// The live image.
        image: String,
    },
    /// Two edits name one field.
    #[error("edit {0}: it is named twice")]
    Twice(String),
}

/// A replaced range of the input.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Change {
    range: Range<usize>,
    text: String,
}

impl Change {
    fn new(range: Range<usize>, text: String) -> Self {
        Self { range, text }
    }
}

/// An anchor of a document, and how many of its aliases are replaced.
type Replaced = BTreeMap<(usize, usize), usize>;

/// By the start of a mapping: the entries that go, and the changes for all of them. Commas and dashes
/// depend on which entries stay.
type Strips = BTreeMap<usize, (Vec<usize>, Vec<Change>)>;

/// Applies `edits` to the manifest. Without any, or where none changes anything, the bytes are
/// those of the input.
///
/// # Errors
/// An edit is impossible; nothing is edited then.
pub fn apply<'a>(manifest: &Manifest<'a>, edits: &[Edit]) -> Result<Spliced<'a>, SpliceError> {
    let replaced = replaced_aliases(edits)?;
    let mut strips = Strips::new();
    let mut changes = Vec::new();
    let mut outcomes = Vec::with_capacity(edits.len());
    for edit in edits {
        let subject = || edit.field.subject.clone();
        let image = edit.action.value().as_str().unwrap_or_default();
        if edit.field.is_image && !is_writable(image) {
            return Err(SpliceError::Unwritable { subject: subject(), image: image.to_owned() });
        }
        let (outcome, mut own) =
            change(manifest.input, edit, &replaced, &mut strips).map_err(|hindrance| {
                SpliceError::Impossible {
                    subject: subject(),
                    position: Position::of(manifest.input, hindrance.at),
                    what: hindrance.what,
                }
            })?;
        outcomes.push(outcome);
        changes.append(&mut own);
    }
    changes.extend(strips.into_values().flat_map(|(_, changes)| changes));
    let bytes = if changes.is_empty() {
        Cow::Borrowed(manifest.input)
    } else {
        Cow::Owned(replace(manifest.input, changes))
    };
    Ok(Spliced { bytes, outcomes })
}

/// Counts the aliases that the edits replace: an anchor that only these read may be edited.
fn replaced_aliases(edits: &[Edit]) -> Result<Replaced, SpliceError> {
    let mut seen = BTreeSet::new();
    let mut replaced = Replaced::new();
    for edit in edits {
        let Field { document, path, subject, layout, .. } = &edit.field;
        if !seen.insert((document, path)) {
            return Err(SpliceError::Twice(subject.clone()));
        }
        let stripped = edit.strips() && layout.merge.is_none();
        for (place, &index) in layout.own.iter().enumerate() {
            let entry = &layout.entries[index];
            let goes = stripped || place + 1 == layout.own.len() && !edit.is_written();
            if entry.form == Form::Alias && goes {
                *replaced.entry((*document, entry.anchor)).or_default() += 1;
            }
        }
    }
    Ok(replaced)
}

fn change(
    input: &[u8],
    edit: &Edit,
    replaced: &Replaced,
    strips: &mut Strips,
) -> Result<(Outcome, Vec<Change>), Hindrance> {
    let Field { document, path, layout, is_image, .. } = &edit.field;
    let is_hindered = layout.hindrance.is_some();
    let stays_absent = !layout.is_present() && (*is_image || edit.strips() && !is_hindered);
    if stays_absent || is_hindered && !edit.strips() && edit.is_written() {
        return Ok((Outcome::Unchanged, Vec::new()));
    }
    if let Some(hindrance) = layout.hindrance {
        return Err(hindrance);
    }
    let Some(Element::Field(key)) = path.elements().last() else {
        return Err(Hindrance { at: layout.at, what: "it has no key" });
    };
    let survivors = |entry: &Entry| {
        let gone = replaced.get(&(*document, entry.anchor)).copied().unwrap_or_default();
        entry.uses.saturating_sub(gone)
    };
    let mut instead = None;
    if edit.strips() {
        let so_far = strips.entry(layout.at).or_default();
        let mut together = Layout { own: [&so_far.0[..], &layout.own].concat(), ..layout.clone() };
        together.own.sort_unstable();
        match strip::strip(input, &together, survivors) {
            Ok(changes) => {
                *so_far = (together.own, changes);
                return Ok((Outcome::Stripped, Vec::new()));
            }
            Err(hindrance) => instead = Some(hindrance.what),
        }
    }
    Ok(match (preserve::preserve(input, layout, key, edit.action.value(), survivors)?, instead) {
        (Some(changes), Some(what)) => (Outcome::PreservedInstead(what), changes),
        (Some(changes), None) => (Outcome::Preserved, changes),
        (None, _) => (Outcome::Unchanged, Vec::new()),
    })
}

fn replace(input: &[u8], mut changes: Vec<Change>) -> Vec<u8> {
    changes.sort_by_key(|change| (change.range.start, change.range.end));
    let added: usize = changes.iter().map(|change| change.text.len()).sum();
    let mut output = Vec::with_capacity(input.len() + added);
    let mut done = 0;
    for change in changes {
        // Two changes that overlap would be a mistake of this module; `verify` finds it.
        let start = change.range.start.max(done);
        output.extend_from_slice(&input[done..start]);
        output.extend_from_slice(change.text.as_bytes());
        done = change.range.end.max(done);
    }
    output.extend_from_slice(&input[done..]);
    output
}

#[cfg(test)]
mod tests;
