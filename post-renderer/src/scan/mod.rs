//! Finds the workloads of a stream, and where the images of their containers stand.
//!
//! A document that is no target never fails the run, whatever is in it; a target that cannot be
//! read does. Nothing is decided here, and what makes an edit hard is only noted: most containers
//! are never edited.

mod extract;
mod field;
mod layout;
mod libyaml;
mod objects;
mod precheck;
mod tree;

use std::{borrow::Cow, collections::BTreeMap, fmt};

use belay_connect::dialect::{Keep, respelled};
pub use belay_engine::workload::WorkloadKind;
use memchr::memmem::Finder;

pub(crate) use self::layout::{Entry, Layout};
pub use self::{
    field::Field,
    layout::{Form, Hindrance},
    objects::Object,
};
use crate::{
    MAX_INPUT,
    scan::{
        extract::Extractor,
        precheck::{Precheck, looks_like_target},
        tree::Broken,
    },
    shares::in_shares,
    split::{Document, split},
};

/// Helm 4's name of the template that a document came from.
pub const FILENAME_ANNOTATION: &str = "postrenderer.helm.sh/postrender-filename";

/// What makes a document a hook of Helm's, if its own metadata says so.
pub const HOOK_ANNOTATION: &str = "helm.sh/hook";

const MOST_ALIASED: usize = 400_000;
const TOO_MANY_ALIASES: &str = "the aliases of its document expand to more than 400,000 nodes";
const NOT_STANDARD: &str = "what stands there is not standard YAML, and readers differ about it";

/// A stream of documents with its targets.
#[derive(Debug, Clone)]
pub struct Manifest<'a> {
    /// The bytes as they came.
    pub input: &'a [u8],
    /// All documents, in order.
    pub documents: Vec<Document>,
    /// The workloads among them, in order.
    pub targets: Vec<Target>,
    pub(crate) prefix: Cow<'a, str>,
}

/// A workload in the manifest.
#[derive(Debug, Clone)]
pub struct Target {
    /// Which document it stands in.
    pub document: usize,
    pub kind: WorkloadKind,
    /// Its name. Helm 4 passes documents without one.
    pub name: Option<String>,
    /// Its own namespace; charts rarely write one.
    pub namespace: Option<String>,
    /// Whether it is a hook of Helm's by its own metadata; Helm 4 passes hooks.
    pub hook: bool,
    /// The template it came from: the mark of Helm 4's input.
    pub filename: Option<String>,
    /// Belay's annotations, without the prefix: `image`, `repo`, …
    pub annotations: BTreeMap<String, String>,
    /// `spec.replicas`, as it is written; empty for null.
    pub replicas: Option<String>,
    /// Its containers, then its init containers.
    pub containers: Vec<Container>,
    /// The indices of `items` that lead to it inside Lists; empty outside.
    pub(crate) items: Vec<usize>,
}

/// The lists of a pod template that hold containers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ContainerList {
    /// `containers`
    Containers,
    /// `initContainers`
    InitContainers,
}

impl ContainerList {
    /// The key in the pod template.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Containers => "containers",
            Self::InitContainers => "initContainers",
        }
    }
}

/// A container of a target.
#[derive(Debug, Clone)]
pub struct Container {
    /// The list it is in. Names are compared within one list.
    pub list: ContainerList,
    /// Its place in the list; only to find it again, never to match it with a live container.
    pub index: usize,
    /// Its name; without one it matches nothing.
    pub name: Option<String>,
    /// The image that a Go reader sees: that of the last key, or of a merge key. `None`: absent,
    /// empty or null.
    pub image: Option<String>,
    /// Whether `image` is written, be it empty or null, or comes from a merge key. An absent image
    /// is never added.
    pub has_image: bool,
    pub(crate) layout: Layout,
}

impl Container {
    /// How the image that counts is written; `None` where the container has no such key itself.
    pub fn form(&self) -> Option<Form> {
        self.layout.entry().map(|entry| entry.form)
    }
}

/// A line and a column, both from 1; columns count characters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Position {
    /// The line.
    pub line: usize,
    /// The column.
    pub column: usize,
}

impl Position {
    /// The position of a byte of `input`.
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

/// What is wrong with a document, in the words of the parser.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Syntax(String);

/// A manifest that cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ScanError {
    /// The input is larger than [`MAX_INPUT`].
    #[error("read a manifest of {0} bytes: more than {MAX_INPUT} are refused")]
    TooLarge(usize),
    /// The input has objects in an encoding that kubectl reads and this does not.
    #[error(
        "read the manifests: they are UTF-16; convert them to UTF-8, for example with `iconv -f UTF-16 -t UTF-8`"
    )]
    Utf16,
    /// A document that is, or looks like, a target cannot be read.
    #[error("read the workload in document {document} of the manifest, at {position}")]
    Unreadable {
        /// The document, counted from 1.
        document: usize,
        /// Where, in the whole input.
        position: Position,
        /// What is wrong there.
        #[source]
        cause: Syntax,
    },
}

/// Splits `input` and finds its targets. `prefix` is that of Belay's annotations, without a slash.
///
/// # Errors
/// The input is too large, or a target cannot be read.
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
    let shares = in_shares(&wanted, |share| {
        let read = |&index: &usize| read_document(input, &documents[index], index, &prefix);
        share.iter().map(read).collect::<Result<Vec<_>, _>>()
    })?;
    let targets = shares.into_iter().flatten().flatten().collect();
    Ok(Manifest { input, documents, targets, prefix })
}

/// Finds the targets of one document; `index` is only for errors and for [`Target::document`].
pub(crate) fn read_document(
    input: &[u8],
    document: &Document,
    index: usize,
    prefix: &str,
) -> Result<Vec<Target>, ScanError> {
    let body = document.body(input);
    let unreadable = |broken: Broken| ScanError::Unreadable {
        document: index + 1,
        position: Position::of(input, broken.at),
        cause: Syntax(broken.what),
    };
    let text = match std::str::from_utf8(body) {
        Ok(text) => text,
        Err(error) if looks_like_target(body) => {
            let at = document.body + error.valid_up_to();
            return Err(unreadable(Broken { at, what: "not UTF-8".to_owned() }));
        }
        Err(_) => return Ok(Vec::new()),
    };
    let odd = odd_line_break(body);
    let first = match targets_in(text, document.body, index, prefix) {
        Ok(Some(targets)) if odd.is_none() => return Ok(targets),
        other => other,
    };
    let text = respelled(text, Keep::Spans);
    let second = match &text {
        Cow::Borrowed(_) => first,
        Cow::Owned(text) => targets_in(text, document.body, index, prefix),
    };
    let by_libyaml = |at| without_spans(&text, at, index, prefix);
    match second {
        // An odd line break may hide a workload from all but Helm's kind of reader.
        Ok(targets) => {
            Ok(odd.and_then(|at| by_libyaml(document.body + at)).or(targets).unwrap_or_default())
        }
        Err(broken) if broken.is_too_deep() => Err(unreadable(broken)),
        Err(broken) => by_libyaml(broken.at).ok_or_else(|| unreadable(broken)),
    }
}

/// `None` for a broken document that is no workload.
fn targets_in(
    text: &str,
    base: usize,
    index: usize,
    prefix: &str,
) -> Result<Option<Vec<Target>>, Broken> {
    let (tree, result) = tree::build(text, base, tree::Keep::Workloads);
    let extractor = Extractor::new(&tree, index, prefix);
    if let Err(broken) = result {
        let ours =
            extractor.is_target_so_far().unwrap_or_else(|| looks_like_target(text.as_bytes()));
        return if ours { Err(broken) } else { Ok(None) };
    }
    let mut targets = extractor.targets()?;
    if !targets.is_empty()
        && let Some(at) = odd_line_break(text.as_bytes())
    {
        let what = "U+0085, U+2028 or U+2029, which some YAML readers take for the end of a line";
        return Err(Broken { at: base + at, what: what.to_owned() });
    }
    // Only the check of an edit expands them.
    if tree.aliased > MOST_ALIASED {
        hinder(&mut targets, base, TOO_MANY_ALIASES);
    }
    Ok(Some(targets))
}

/// The targets of a document that only Helm's kind of reader takes. They can be decided about, not edited.
fn without_spans(text: &str, at: usize, index: usize, prefix: &str) -> Option<Vec<Target>> {
    let json = libyaml::as_json(text)?.replace(['\u{85}', '\u{2028}', '\u{2029}'], " ");
    let mut targets = targets_in(&json, 0, index, prefix).ok()??;
    hinder(&mut targets, at, NOT_STANDARD);
    Some(targets)
}

fn hinder(targets: &mut [Target], at: usize, what: &'static str) {
    for container in targets.iter_mut().flat_map(|target| &mut target.containers) {
        container.layout.hindrance = Some(Hindrance { at, what });
    }
}

/// Readers of the libyaml family break lines at these, others do not: what such a document means
/// depends on who reads it.
fn odd_line_break(body: &[u8]) -> Option<usize> {
    if body.is_ascii() {
        return None;
    }
    ["\u{85}", "\u{2028}", "\u{2029}"].iter().find_map(|odd| Finder::new(odd).find(body))
}

#[cfg(test)]
mod tests;
