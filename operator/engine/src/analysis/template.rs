//! Builds an AnalysisRun's spec from a template, and validates it as Argo Rollouts would.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::support::json::{list, text};

/// The longest quotation of an unknown placeholder in a message.
const MAX_PLACEHOLDER: usize = 100;

/// Why a run of a template would never produce a result.
#[derive(Debug, thiserror::Error)]
pub(super) enum UnusableTemplate {
    #[error("it refers to other templates; label those instead")]
    Nested,
    #[error("the argument {0:?} has no value; give it a default")]
    NoValue(String),
    #[error("the metric {metric} uses {{{{{placeholder}}}}}, which is not among its arguments")]
    UnknownArgument { metric: String, placeholder: String },
    #[error("the metric {0} never ends; give it a count")]
    Endless(String),
}

/// The text between the braces of a placeholder that matches no argument.
struct UnknownPlaceholder(String);

/// Builds the spec. `supplied` returns the value of an argument that Belay fills in.
pub(super) fn build_run_spec(
    template: &Value,
    supplied: impl Fn(&str) -> Option<String>,
) -> Result<Value, UnusableTemplate> {
    if !list(&template["templates"]).is_empty() {
        return Err(UnusableTemplate::Nested);
    }

    let args = fill_arguments(list(&template["args"]), supplied)?;
    let metrics = list(&template["metrics"]);
    validate_metrics(metrics, &args)?;

    Ok(json!({
        "args": args,
        "metrics": metrics,
        "dryRun": list(&template["dryRun"]),
        "measurementRetention": list(&template["measurementRetention"]),
    }))
}

/// Gives each declared argument its value. One that Belay supplies replaces the template's default.
fn fill_arguments(
    declared: &[Value],
    supplied: impl Fn(&str) -> Option<String>,
) -> Result<Vec<Value>, UnusableTemplate> {
    let mut args = Vec::new();
    for argument in declared {
        let name = text(&argument["name"]);
        // A `fieldRef` does not count, because only a Rollout can resolve one.
        let has_value =
            !argument["value"].is_null() || !argument["valueFrom"]["secretKeyRef"].is_null();
        match supplied(name) {
            Some(value) => args.push(json!({ "name": name, "value": value })),
            None if has_value => args.push(argument.clone()),
            None => return Err(UnusableTemplate::NoValue(name.to_owned())),
        }
    }
    Ok(args)
}

fn validate_metrics(metrics: &[Value], args: &[Value]) -> Result<(), UnusableTemplate> {
    // An argument from a Secret has no value here, so a fixed word stands in for it. Argo Rollouts
    // also validates a metric's limits without reading Secrets.
    let values = args
        .iter()
        .map(|argument| (text(&argument["name"]), argument["value"].as_str().unwrap_or("secret")))
        .collect();

    for metric in metrics {
        let name = &metric["name"];
        let resolved = resolve(metric, &values).map_err(|UnknownPlaceholder(placeholder)| {
            UnusableTemplate::UnknownArgument { metric: name.to_string(), placeholder }
        })?;
        if is_endless(&resolved) {
            return Err(UnusableTemplate::Endless(name.to_string()));
        }
    }
    Ok(())
}

/// Replaces each `{{args.NAME}}` in every string of `value`.
fn resolve(value: &Value, args: &BTreeMap<&str, &str>) -> Result<Value, UnknownPlaceholder> {
    match value {
        Value::String(text) => resolve_text(text, args).map(Value::String),
        Value::Array(items) => items.iter().map(|item| resolve(item, args)).collect(),
        Value::Object(fields) => {
            fields.iter().map(|(key, field)| Ok((key.clone(), resolve(field, args)?))).collect()
        }
        other => Ok(other.clone()),
    }
}

fn resolve_text(text: &str, args: &BTreeMap<&str, &str>) -> Result<String, UnknownPlaceholder> {
    let mut resolved = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once("{{") {
        // Without its closing braces, a placeholder counts as empty, and so matches no argument.
        let (placeholder, after) = after.split_once("}}").unwrap_or(("", ""));
        let name = placeholder.trim().strip_prefix("args.");
        let Some(value) = name.and_then(|name| args.get(name)) else {
            return Err(UnknownPlaceholder(format!("{placeholder:.MAX_PLACEHOLDER$}")));
        };

        resolved.push_str(before);
        resolved.push_str(value);
        rest = after;
    }
    Ok(resolved + rest)
}

/// Whether a metric may be measured forever.
///
/// Without a `count`, a repeated metric ends only at `consecutiveSuccessLimit` for a good release,
/// or at `failureLimit` for a bad one. A `failureLimit` of -1 disables that limit.
fn is_endless(metric: &Value) -> bool {
    let is_repeated = !text(&metric["interval"]).is_empty();
    let has_count = number(&metric["count"]) != 0;
    let has_both_limits =
        number(&metric["consecutiveSuccessLimit"]) > 0 && number(&metric["failureLimit"]) >= 0;
    is_repeated && !has_count && !has_both_limits
}

/// Reads a number that may be written as a string. Anything else counts as 0.
fn number(value: &Value) -> i64 {
    value.as_i64().or_else(|| text(value).parse().ok()).unwrap_or_default()
}
