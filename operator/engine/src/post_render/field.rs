//! Decisions about a field of any object, and the formatting of its values.

use belay_ownership::{Element, FieldPath, Identity};
use serde_json::Value;

use super::{Apply, Mode, Settings, history::UnknownPrevious, is_helm, memo::Memo, one_line};

/// Values are truncated to this many characters in the report.
const MAX_SHOWN_CHARS: usize = 120;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FieldDecision {
    /// Write the live value, even if the manifest lacks the field.
    Preserve,
    /// Remove the field from the manifest.
    Strip,
    /// Leave the manifest unchanged.
    Pass,
    /// Fail the run.
    Fail,
}

impl FieldDecision {
    /// Whether the live value is kept.
    pub fn keeps(self) -> bool {
        matches!(self, Self::Preserve | Self::Strip)
    }
}

/// Why a read failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub enum FetchError {
    /// RBAC denied it. The message names the missing permission.
    Forbidden(String),
    Failed(String),
}

/// A decision and its inputs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FieldVerdict {
    pub decision: FieldDecision,
    /// The field's path in the manifest.
    pub path: FieldPath,
    /// The container's name, if the field is the image of a hook or Job.
    pub container: Option<String>,
    /// The value in the manifest, or null.
    pub chart: Value,
    /// The value to keep, or null if it is unknown.
    pub live: Value,
    /// Who set that value, or why it is not kept.
    pub reason: String,
    /// Records the chart's value for the next upgrade.
    pub memo: Option<Memo>,
    /// Set if the live value is kept although the chart may have changed the field.
    pub unknown_previous: Option<UnknownPrevious>,
}

impl FieldVerdict {
    pub(super) fn new(
        decision: FieldDecision,
        path: FieldPath,
        (chart, live): (Value, Value),
        reason: String,
    ) -> Self {
        Self {
            decision,
            path,
            container: None,
            chart,
            live,
            reason,
            memo: None,
            unknown_previous: None,
        }
    }

    /// Formats the line in the report, such as `preserve Deployment shop/web .spec.replicas 2 -> 5
    /// (HorizontalPodAutoscaler web)`.
    pub fn sentence(&self, kind: &str, namespace: &str, name: &str) -> String {
        let word = match self.decision {
            FieldDecision::Preserve => "preserve",
            FieldDecision::Strip => "strip",
            FieldDecision::Pass => "pass",
            FieldDecision::Fail => "fail",
        };
        let slash = if namespace.is_empty() { "" } else { "/" };
        let field = self.container.clone().unwrap_or_else(|| self.path.to_string());
        let mut values = shown(kind, &self.chart);
        if self.decision.keeps() {
            values = format!("{values} -> {}", shown(kind, &self.live));
        }
        let reason = &self.reason;
        one_line(&format!("{word} {kind} {namespace}{slash}{name} {field} {values} ({reason})"))
    }
}

/// Returns the index of the item that `element` selects, if `list` is a list and has one.
pub fn item_index(list: &Value, element: &Element) -> Option<usize> {
    let items = list.as_array()?;
    let selected = FieldPath::new(vec![element.clone()]).value_in(list)?;
    items.iter().position(|item| std::ptr::eq(item, selected))
}

pub(super) fn kind_and_name(object: &Value) -> (&str, &str) {
    let [kind, name] = [&object["kind"], &object["metadata"]["name"]].map(Value::as_str);
    (kind.unwrap_or_default(), name.unwrap_or_default())
}

/// Whether the values of objects of this kind must not be printed.
pub fn is_secret(kind: &str) -> bool {
    kind == "Secret"
}

/// Formats a value for the report, hiding it if `kind` is Secret.
pub fn shown(kind: &str, value: &Value) -> String {
    let text = match value {
        Value::Null => return "(none)".to_owned(),
        _ if is_secret(kind) => return "(hidden)".to_owned(),
        Value::String(text) if !text.is_empty() && !text.contains(char::is_whitespace) => {
            text.clone()
        }
        other => other.to_string(),
    };
    match text.char_indices().nth(MAX_SHOWN_CHARS) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text,
    }
}

impl Settings {
    /// Chooses how to keep a field that another manager owns, and that therefore survives a strip.
    pub(super) fn keep(&self) -> FieldDecision {
        match (self.apply, self.mode) {
            (Apply::ServerSide, Mode::Auto | Mode::Strip) if !self.force => FieldDecision::Strip,
            _ => FieldDecision::Preserve,
        }
    }

    pub(super) fn is_helm(&self, owner: &Identity) -> bool {
        is_helm(owner.manager()) || owner.manager() == self.helm
    }
}
