//! Finds the workloads in a YAML stream, and the offsets of their containers' images.
//!
//! An unreadable target fails the run, but no other document does. Obstacles to editing are only
//! recorded here, because most containers are never edited.

mod extract;
mod field;
mod layout;
mod libyaml;
mod objects;
pub(crate) mod origin;
mod precheck;
mod tree;

use std::{borrow::Cow, collections::BTreeMap, fmt};

use belay_connect::dialect::{Keep, to_standard_yaml};
use belay_workload::ContainerName;
use memchr::memmem::Finder;

pub use belay_workload::WorkloadKind;

pub(crate) use self::layout::{Entry, Layout};
pub use self::{
    field::Field,
    layout::{Form, Obstacle},
    objects::Object,
};
use crate::{
    MAX_INPUT,
    parallel::map_chunks,
    scan::{
        extract::Extractor,
        precheck::{Precheck, looks_like_target},
        tree::ParseError,
    },
    split::{Document, split},
};

/// Helm 4 sets this annotation to the template that produced the document.
pub const FILENAME_ANNOTATION: &str = "postrenderer.helm.sh/postrender-filename";

/// Marks an object as a Helm hook.
pub const HOOK_ANNOTATION: &str = belay_render_rules::hooks::ANNOTATION;

const MAX_ALIASED_NODES: usize = 400_000;
const TOO_MANY_ALIASES: &str = "the aliases of its document expand to more than 400,000 nodes";
const NOT_STANDARD: &str = "what stands there is not standard YAML, and readers differ about it";

/// A YAML stream and the workloads in it.
#[derive(Debug, Clone)]
pub struct Manifest<'a> {
    pub input: &'a [u8],
    pub documents: Vec<Document>,
    /// In document order.
    pub targets: Vec<Target>,
    /// Belay's annotation prefix, without a slash.
    pub prefix: Cow<'a, str>,
}

/// A workload in the manifest.
#[derive(Debug, Clone)]
pub struct Target {
    /// The document's index.
    pub document: usize,
    pub kind: WorkloadKind,
    /// Optional, because Helm 4 passes documents without a name.
    pub name: Option<String>,
    /// `metadata.namespace`, which charts rarely set.
    pub namespace: Option<String>,
    /// Whether it has Helm's hook annotation. Helm 4 passes hooks to the post-renderer.
    pub hook: bool,
    /// The template that produced it. Only Helm 4 sets this.
    pub filename: Option<String>,
    /// Belay's annotations, without the prefix: `image`, `repo`, …
    pub annotations: BTreeMap<String, String>,
    /// Whether it has any annotation, Belay's or not.
    pub has_annotations: bool,
    /// Belay's annotations on the pod template.
    pub pod_annotations: BTreeMap<String, String>,
    /// The text of `spec.replicas`. Empty for null.
    pub replicas: Option<String>,
    /// The containers, then the init containers.
    pub containers: Vec<Container>,
    /// Its index in the `items` of each enclosing List.
    pub(crate) items: Vec<usize>,
}

/// The container lists of a pod template.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ContainerList {
    Containers,
    InitContainers,
}

impl ContainerList {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Containers => "containers",
            Self::InitContainers => "initContainers",
        }
    }
}

#[derive(Debug, Clone)]
pub struct Container {
    /// Container names are only compared within one list.
    pub list: ContainerList,
    /// The index in that list. Never use it to match a live container.
    pub index: usize,
    /// A container without a name matches no live container.
    pub name: Option<String>,
    /// The image as a Go parser would see it: from the last `image` key, or from a merge key.
    /// `None` if absent, empty or null.
    pub image: Option<String>,
    /// Whether `image` is present, even as empty or null or through a merge key. An absent image is
    /// never added.
    pub has_image: bool,
    pub(crate) layout: Layout,
}

impl Container {
    /// Its name as the annotation `container` spells it.
    pub fn full_name(&self) -> ContainerName {
        let is_init = self.list == ContainerList::InitContainers;
        ContainerName { is_init, name: self.name.clone().unwrap_or_default() }
    }

    /// How the effective image is written. `None` if the container has no `image` key of its own.
    pub fn form(&self) -> Option<Form> {
        self.layout.entry().map(|entry| entry.form)
    }
}

/// A line and a column, both counted from 1. Columns count characters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Position {
    pub line: usize,
    pub column: usize,
}

impl Position {
    /// Converts a byte offset into `input`.
    pub fn of(input: &[u8], at: usize) -> Self {
        let before = &input[..at.min(input.len())];
        let line_start = memchr::memrchr(b'\n', before).map_or(0, |newline| newline + 1);
        let is_start = |byte: &&u8| **byte & 0b1100_0000 != 0b1000_0000;
        Self {
            line: memchr::memchr_iter(b'\n', before).count() + 1,
            column: before[line_start..].iter().filter(is_start).count() + 1,
        }
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}, column {}", self.line, self.column)
    }
}

/// The parser's error message.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Syntax(String);

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ScanError {
    #[error("read a manifest of {0} bytes: more than {MAX_INPUT} are refused")]
    TooLarge(usize),
    /// The input is UTF-16, which kubectl accepts but this scanner does not.
    #[error(
        "read the manifests: they are UTF-16; convert them to UTF-8, for example with `iconv -f UTF-16 -t UTF-8`"
    )]
    Utf16,
    /// A document that is, or looks like, a target cannot be parsed.
    #[error("read the workload in document {document} of the manifest, at {position}")]
    Unreadable {
        /// Counted from 1.
        document: usize,
        /// Relative to the whole input.
        position: Position,
        #[source]
        cause: Syntax,
    },
}

/// Splits `input` and finds its targets. `prefix` is Belay's annotation prefix, without a slash.
///
/// # Errors
///
/// Fails if the input is too large or a target cannot be parsed.
pub fn read<'a>(
    input: &'a [u8],
    prefix: impl Into<Cow<'a, str>>,
) -> Result<Manifest<'a>, ScanError> {
    if input.len() > MAX_INPUT {
        return Err(ScanError::TooLarge(input.len()));
    }
    if Finder::new("k\0i\0n\0d\0").find(input).is_some() {
        return Err(ScanError::Utf16);
    }
    let documents = split(input);
    let precheck = Precheck::new();
    let prefix = prefix.into();
    let wanted: Vec<usize> = (0..documents.len())
        .filter(|&index| precheck.can_hold_target(documents[index].body(input)))
        .collect();
    let chunks = map_chunks(&wanted, |chunk| {
        let read = |&index: &usize| read_document(input, &documents[index], index, &prefix);
        chunk.iter().map(read).collect::<Result<Vec<_>, _>>()
    })?;
    let targets = chunks.into_iter().flatten().flatten().collect();
    Ok(Manifest { input, documents, targets, prefix })
}

/// Finds the targets in one document. `index` is only used in errors and [`Target::document`].
pub(crate) fn read_document(
    input: &[u8],
    document: &Document,
    index: usize,
    prefix: &str,
) -> Result<Vec<Target>, ScanError> {
    let body = document.body(input);
    let unreadable = |parse_error: ParseError| ScanError::Unreadable {
        document: index + 1,
        position: Position::of(input, parse_error.at),
        cause: Syntax(parse_error.what),
    };
    let text = match std::str::from_utf8(body) {
        Ok(text) => text,
        Err(error) if looks_like_target(body) => {
            let at = document.body + error.valid_up_to();
            return Err(unreadable(ParseError { at, what: "not UTF-8".to_owned() }));
        }
        Err(_) => return Ok(Vec::new()),
    };
    let odd = unicode_line_break(body);
    let first = match targets_in(text, document.body, index, prefix) {
        Ok(Some(targets)) if odd.is_none() => return Ok(targets),
        other => other,
    };
    let text = to_standard_yaml(text, Keep::Spans);
    let second = match &text {
        Cow::Borrowed(_) => first,
        Cow::Owned(text) => targets_in(text, document.body, index, prefix),
    };
    let by_libyaml = |at| without_spans(&text, at, index, prefix);
    match second {
        // A Unicode line break can hide a workload from every parser but libyaml and Helm's.
        Ok(targets) => {
            Ok(odd.and_then(|at| by_libyaml(document.body + at)).or(targets).unwrap_or_default())
        }
        Err(parse_error) if parse_error.is_too_deep() => Err(unreadable(parse_error)),
        Err(parse_error) => by_libyaml(parse_error.at).ok_or_else(|| unreadable(parse_error)),
    }
}

/// Returns `None` for an invalid document that is not a workload.
fn targets_in(
    text: &str,
    base: usize,
    index: usize,
    prefix: &str,
) -> Result<Option<Vec<Target>>, ParseError> {
    let (tree, result) = tree::build(text, base, tree::Keep::Workloads);
    let extractor = Extractor::new(&tree, index, prefix);
    if let Err(parse_error) = result {
        let ours =
            extractor.is_target_so_far().unwrap_or_else(|| looks_like_target(text.as_bytes()));
        return if ours { Err(parse_error) } else { Ok(None) };
    }
    let mut targets = extractor.targets()?;
    if !targets.is_empty()
        && let Some(at) = unicode_line_break(text.as_bytes())
    {
        let what = "U+0085, U+2028 or U+2029, which some YAML readers take for the end of a line";
        return Err(ParseError { at: base + at, what: what.to_owned() });
    }
    // Only verifying an edit expands aliases, so only edits are refused.
    if tree.aliased > MAX_ALIASED_NODES {
        mark_uneditable(&mut targets, base, TOO_MANY_ALIASES);
    }
    Ok(Some(targets))
}

/// Finds the targets in a document that only libyaml and Helm accept. They get decisions, but
/// cannot be edited.
fn without_spans(text: &str, at: usize, index: usize, prefix: &str) -> Option<Vec<Target>> {
    let json = libyaml::as_json(text)?.replace(['\u{85}', '\u{2028}', '\u{2029}'], " ");
    let mut targets = targets_in(&json, 0, index, prefix).ok()??;
    mark_uneditable(&mut targets, at, NOT_STANDARD);
    Some(targets)
}

fn mark_uneditable(targets: &mut [Target], at: usize, what: &'static str) {
    for container in targets.iter_mut().flat_map(|target| &mut target.containers) {
        container.layout.obstacle = Some(Obstacle { at, what });
    }
}

/// Finds a character that libyaml and its ports treat as a line break and other parsers do not. It
/// makes the document ambiguous.
fn unicode_line_break(body: &[u8]) -> Option<usize> {
    if body.is_ascii() {
        return None;
    }
    ["\u{85}", "\u{2028}", "\u{2029}"].iter().find_map(|odd| Finder::new(odd).find(body))
}

#[cfg(test)]
mod tests;
