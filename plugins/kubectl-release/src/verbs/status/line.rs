//! Prints a watch as one line per change, for logs.

use belay_api::target::ProgressingReason;

use super::{
    tree,
    view::{Options, TargetView, seconds},
};
use crate::{facts::summary::Summary, print::Line};

/// The width of the longest common status, `Progressing`.
const STATUS_WIDTH: usize = 11;

/// Remembers the last line, to suppress repeats.
#[derive(Debug, Default)]
pub(super) struct Lines {
    last: Option<String>,
    change: Option<String>,
}

impl Lines {
    /// Returns the next line, unless it repeats the previous one.
    pub(super) fn next(&mut self, view: &TargetView<'_>, options: &Options) -> Option<Line> {
        let unknown = view.snapshot.outage().map(|outage| Summary::unknown(&outage.fact));
        let change = view.change().filter(|_| unknown.is_none());
        let summary = unknown.as_ref().unwrap_or(&view.summary);
        let text = text(view, summary);
        let key = format!("{} {text}", change.as_deref().unwrap_or_default());
        if self.last.as_ref() == Some(&key) {
            return None;
        }
        let is_new = change.is_some() && change != self.change;
        let shown = match change.as_ref().filter(|_| is_new) {
            Some(change) if text.is_empty() => change.clone(),
            Some(change) => format!("{change} {text}"),
            None => text,
        };
        let snapshot = view.snapshot;
        let word = &summary.word;
        let line = format!(
            "{} {}/{} {word:STATUS_WIDTH$} {shown}",
            seconds(options.now),
            snapshot.namespace,
            snapshot.name
        );
        self.last = Some(key);
        self.change = change;
        Some(Line::new().with(summary.icon().paint(), line.trim_end().to_owned()))
    }
}

/// Describes the progress or the problem, without anything that changes merely with time.
fn text(view: &TargetView<'_>, summary: &Summary) -> String {
    let mut text = String::new();
    if let Some(cause) = &summary.stalled {
        text = cause.sentence();
    } else if let Some(cause) = &summary.progressing {
        text = match cause.reason {
            Some(ProgressingReason::Rolling) => updated(view),
            _ => format!("{} {}", cause.word, updated(view)),
        };
    } else if !summary.is_ready() {
        text.clone_from(&summary.message);
    } else if let Some(reverted) = view.reverted() {
        text = reverted.line;
    } else if let Some(running) = view.status.current.as_ref().and_then(|it| it.tag.as_ref()) {
        // The live image may be a later one, of which the status says nothing yet.
        let has_no_pods =
            view.live.as_ref().is_some_and(|live| live.has_replicas() && live.replicas.wanted == 0);
        let state = if has_no_pods { "is in place; there are no replicas" } else { "runs" };
        text = format!("{running} {state}");
    }
    for pod in tree::trouble(view) {
        let words = pod.brief();
        text = if text.is_empty() { words } else { format!("{text}; {words}") };
    }
    text
}

fn updated(view: &TargetView<'_>) -> String {
    let Some(live) = &view.live else { return String::new() };
    let replicas = live.replicas;
    let updated = if replicas.is_observed { replicas.updated } else { 0 };
    format!("{updated}/{} updated", replicas.wanted)
}
