//! Edits the bytes of the given fields and nothing else.
//!
//! Nothing is serialized again: each edit replaces a few byte ranges. Check the result with
//! [`crate::verify`] before writing it.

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

pub use self::comment::add_comments;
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
    /// Builds an image edit. `target` is an index into [`Manifest::targets`].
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

/// The result of an edit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    Preserved,
    Stripped,
    /// The field could not be removed, so the live value was written. Holds the reason, as part of
    /// a sentence.
    PreservedInstead(&'static str),
    /// The field already has the live value, or stays absent.
    Unchanged,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Spliced<'a> {
    /// Borrowed if nothing changed.
    pub bytes: Cow<'a, [u8]>,
    /// One per edit, in order.
    pub outcomes: Vec<Outcome>,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SpliceError {
    /// The manifest is written in a way that prevents the edit.
    #[error("edit {subject} at {position}: {what}")]
    Impossible {
        subject: String,
        /// Relative to the whole input.
        position: Position,
        what: &'static str,
    },
    /// The live image is empty or contains invalid characters.
    #[error("edit {subject}: the live image {image:?} is no image reference")]
    Unwritable { subject: String, image: String },
    #[error("edit {0}: it is named twice")]
    Twice(String),
}

/// A replacement for a range of the input.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Change {
    range: Range<usize>,
    text: String,
}

impl Change {
    pub(crate) fn new(range: Range<usize>, text: String) -> Self {
        Self { range, text }
    }
}

/// For each document and anchor, how many of its aliases are replaced.
type Replaced = BTreeMap<(usize, usize), usize>;

/// For each mapping, by offset: the entries to remove, and the combined changes. They are computed
/// together because commas and dashes depend on which entries remain.
type Strips = BTreeMap<usize, (Vec<usize>, Vec<Change>)>;

/// Applies `edits` to the manifest. If nothing changes, the result borrows the input.
///
/// # Errors
///
/// Fails if any edit is impossible.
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
            change(manifest.input, edit, &replaced, &mut strips).map_err(|obstacle| {
                SpliceError::Impossible {
                    subject: subject(),
                    position: Position::of(manifest.input, obstacle.at),
                    what: obstacle.what,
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

/// Counts the aliases that the edits replace. An anchored value may be edited if all its aliases
/// are replaced too.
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
) -> Result<(Outcome, Vec<Change>), Obstacle> {
    let Field { document, path, layout, is_image, .. } = &edit.field;
    let has_obstacle = layout.obstacle.is_some();
    let stays_absent = !layout.is_present() && (*is_image || edit.strips() && !has_obstacle);
    if stays_absent || has_obstacle && !edit.strips() && edit.is_written() {
        return Ok((Outcome::Unchanged, Vec::new()));
    }
    if let Some(obstacle) = layout.obstacle {
        return Err(obstacle);
    }
    let Some(Element::Field(key)) = path.elements().last() else {
        return Err(Obstacle { at: layout.at, what: "it has no key" });
    };
    let remaining_aliases = |entry: &Entry| {
        let gone = replaced.get(&(*document, entry.anchor)).copied().unwrap_or_default();
        entry.uses.saturating_sub(gone)
    };
    let mut instead = None;
    if edit.strips() {
        let so_far = strips.entry(layout.at).or_default();
        let mut together = Layout { own: [&so_far.0[..], &layout.own].concat(), ..layout.clone() };
        together.own.sort_unstable();
        match strip::strip(input, &together, remaining_aliases) {
            Ok(changes) => {
                *so_far = (together.own, changes);
                return Ok((Outcome::Stripped, Vec::new()));
            }
            Err(obstacle) => instead = Some(obstacle.what),
        }
    }
    Ok(
        match (
            preserve::preserve(input, layout, key, edit.action.value(), remaining_aliases)?,
            instead,
        ) {
            (Some(changes), Some(what)) => (Outcome::PreservedInstead(what), changes),
            (Some(changes), None) => (Outcome::Preserved, changes),
            (None, _) => (Outcome::Unchanged, Vec::new()),
        },
    )
}

pub(crate) fn replace(input: &[u8], mut changes: Vec<Change>) -> Vec<u8> {
    changes.sort_by_key(|change| (change.range.start, change.range.end));
    let added: usize = changes.iter().map(|change| change.text.len()).sum();
    let mut output = Vec::with_capacity(input.len() + added);
    let mut done = 0;
    for change in changes {
        // Overlapping changes would be a bug in this module, which `verify` would catch.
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
