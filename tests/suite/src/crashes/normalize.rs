//! Removes from objects the values that differ between runs.

use serde_json::{Map, Value};

/// Fields with timestamps, IDs and counters that come from the API server or the clock.
const VOLATILE_FIELDS: [&str; 18] = [
    "belay.dev/saved-status",
    "uid",
    "resourceVersion",
    "creationTimestamp",
    "generation",
    "observedGeneration",
    "generateName",
    "lastTransitionTime",
    "startTime",
    "endTime",
    "completionTime",
    "nextAttemptTime",
    "transitionTime",
    "time",
    "since",
    "until",
    "attemptCount",
    "deployment.kubernetes.io/revision",
];

/// Names that differ between runs, each with its constant replacement.
#[derive(Debug, Clone, Default)]
pub struct Names(pub Vec<(String, &'static str)>);

impl Names {
    /// Replaces the names, and removes digests and timestamps.
    pub(super) fn text(&self, text: &str) -> String {
        let mut text = text.to_owned();
        for (real, shown) in &self.0 {
            if text.contains(real.as_str()) {
                text = text.replace(real.as_str(), shown);
            }
        }
        without_times_and_pods(&without_digests(&text))
    }

    /// Like `text`, and also drops the volatile fields. JSON inside a string is normalized as JSON.
    pub fn value(&self, value: &Value) -> Value {
        match value {
            Value::Object(fields) => {
                let kept =
                    fields.iter().filter(|(key, _)| !VOLATILE_FIELDS.contains(&key.as_str()));
                Value::Object(
                    kept.map(|(key, value)| (key.clone(), self.value(value)))
                        .collect::<Map<_, _>>(),
                )
            }
            Value::Array(items) => {
                // A run gets this note only if it lasts long enough, as it may during a restart.
                let kept = items.iter().filter(|item| item["type"] != "PodProblem");
                Value::Array(kept.map(|item| self.value(item)).collect())
            }
            Value::String(text) => match serde_json::from_str::<Value>(text) {
                Ok(inner @ (Value::Object(_) | Value::Array(_))) => {
                    Value::String(self.value(&inner).to_string())
                }
                _ => Value::String(self.text(text)),
            },
            other => other.clone(),
        }
    }
}

/// Images contain the namespace's name, so their digests differ between runs.
fn without_digests(text: &str) -> String {
    const PREFIX: &str = "sha256:";
    let mut parts = text.split(PREFIX);
    let mut plain = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        plain.push_str(PREFIX);
        plain.push_str(part.trim_start_matches(|letter: char| letter.is_ascii_hexdigit()));
    }
    plain
}

fn without_times_and_pods(text: &str) -> String {
    text.split(' ').map(without_time_or_pod).collect::<Vec<_>>().join(" ")
}

fn without_time_or_pod(word: &str) -> String {
    let bare = word.trim_matches(|letter: char| !letter.is_ascii_alphanumeric());
    if bare.len() > 10 && bare.parse::<jiff::Timestamp>().is_ok() {
        return word.replace(bare, "TIME");
    }
    match bare.strip_prefix("web-").and_then(|rest| rest.split_once('-')) {
        Some((set, pod)) if pod.len() == 5 && is_generated(set) && is_generated(pod) => {
            word.replace(bare, "POD")
        }
        _ => word.to_owned(),
    }
}

/// Whether a controller generated this part of a pod's name. Such parts have no vowels, and no
/// digits that look like one.
fn is_generated(part: &str) -> bool {
    part.bytes().all(|byte| b"bcdfghjklmnpqrstvwxz2456789".contains(&byte))
}
