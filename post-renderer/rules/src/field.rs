//! Decisions about a field of any object, and the formatting of its values.

use belay_ownership::{Element, FieldPath, Identity};
use serde_json::Value;

use super::{Apply, Mode, Settings, is_helm, memo::Memo, one_line, replicas};

/// Values are truncated to this many characters in the report.
const MAX_SHOWN_CHARS: usize = 120;

/// How many characters are shown before the first difference of two long values.
const LEAD_CHARS: usize = 30;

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
    /// A warning for the user. It is the rest of a sentence whose subject is the field.
    pub warning: Option<String>,
    /// Whether KEDA scales the workload, and so starts it from 0 replicas when there is work.
    pub has_keda: bool,
}

impl FieldVerdict {
    pub(crate) fn new(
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
            warning: None,
            has_keda: false,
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
        let values = if self.decision.keeps() {
            shown(kind, [&self.chart, &self.live]).join(" -> ")
        } else {
            shortened(&text(kind, &self.chart), 0)
        };
        let reason = &self.reason;
        one_line(&format!("{word} {kind} {namespace}{slash}{name} {field} {values} ({reason})"))
    }

    /// Formats the warnings about this field. They never show a value of a Secret.
    pub fn warnings(
        &self,
        (kind, namespace, name): (&str, &str, &str),
        settings: &Settings,
    ) -> Vec<String> {
        let slash = if namespace.is_empty() { "" } else { "/" };
        let object = format!("{kind} {namespace}{slash}{name}");
        let own = self.warning.iter().map(|warning| format!("{} of {object} {warning}", self.path));
        let stays_stopped = self.decision.keeps()
            && self.path == replicas::path()
            && self.live == 0
            && !self.has_keda
            && self.chart != 0;
        let stopped = stays_stopped.then(|| {
            let start = replicas::how_to_start((kind, namespace, name), &self.chart, settings);
            format!("{object} stays at 0 replicas ({}); {start}", self.reason)
        });
        own.chain(stopped).collect()
    }
}

/// Returns the index of the item that `element` selects, if `list` is a list and has one.
pub fn item_index(list: &Value, element: &Element) -> Option<usize> {
    let items = list.as_array()?;
    let selected = FieldPath::new(vec![element.clone()]).value_in(list)?;
    items.iter().position(|item| std::ptr::eq(item, selected))
}

pub(crate) fn kind_and_name(object: &Value) -> (&str, &str) {
    let [kind, name] = [&object["kind"], &object["metadata"]["name"]].map(Value::as_str);
    (kind.unwrap_or_default(), name.unwrap_or_default())
}

/// Whether the values of objects of this kind must not be printed.
pub fn is_secret(kind: &str) -> bool {
    kind == "Secret"
}

/// Formats two values of a field, hiding them if `kind` is Secret. Long ones start shortly before
/// their first difference.
pub fn shown(kind: &str, values: [&Value; 2]) -> [String; 2] {
    let [one, other] = values.map(|value| text(kind, value));
    let same = one.chars().zip(other.chars()).take_while(|(a, b)| a == b).count();
    let is_long =
        one != other && [&one, &other].iter().any(|it| it.chars().count() > MAX_SHOWN_CHARS);
    let from = if is_long { same.saturating_sub(LEAD_CHARS) } else { 0 };
    [shortened(&one, from), shortened(&other, from)]
}

fn text(kind: &str, value: &Value) -> String {
    match value {
        Value::Null => "(none)".to_owned(),
        _ if is_secret(kind) => "(hidden)".to_owned(),
        Value::String(text) if !text.is_empty() && !text.contains(char::is_whitespace) => {
            text.clone()
        }
        other => other.to_string(),
    }
}

fn shortened(text: &str, from: usize) -> String {
    let mut rest = text.chars().skip(from);
    let part: String = rest.by_ref().take(MAX_SHOWN_CHARS).collect();
    let dots = |is_cut| if is_cut { "..." } else { "" };
    format!("{}{part}{}", dots(from > 0), dots(rest.next().is_some()))
}

impl Settings {
    /// Chooses how to keep a field that another manager owns, and that therefore survives a strip.
    pub(crate) fn keep(&self) -> FieldDecision {
        if self.may_strip() && self.mode != Mode::Preserve {
            FieldDecision::Strip
        } else {
            FieldDecision::Preserve
        }
    }

    /// Whether Helm may fail on a field that another manager owns.
    pub(crate) fn may_conflict(&self) -> bool {
        self.apply != Apply::ClientSide && !self.force_conflicts
    }

    pub(crate) fn may_strip(&self) -> bool {
        self.apply == Apply::ServerSide && !self.force && !self.may_vanish
    }

    pub(crate) fn is_helm(&self, owner: &Identity) -> bool {
        self.is_helm_manager(owner.manager())
    }

    /// Whether a field manager is Helm, by one of its usual names or by that of this run.
    pub fn is_helm_manager(&self, manager: &str) -> bool {
        is_helm(manager) || manager == self.helm
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_values_are_shown_where_they_differ() {
        let [one, other] = ["1", "2"].map(|it| Value::from(format!("{0}{it}{0}", "é".repeat(200))));
        let expected =
            ["1", "2"].map(|it| format!("...{}{it}{}...", "é".repeat(30), "é".repeat(89)));
        assert_eq!(shown("ConfigMap", [&one, &other]), expected);
        assert_eq!(shown("Secret", [&one, &other]), ["(hidden)"; 2]);
        assert_eq!(shown("ConfigMap", [&"a".into(), &Value::Null]), ["a", "(none)"]);
    }
}
