//! Builds an AnalysisRun's spec from a template, and validates it as Argo Rollouts would.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::text;

/// Fails if the run would never produce a result. `supplied` returns the arguments that Belay fills
/// in.
pub(super) fn run_spec(
    template: &Value,
    supplied: impl Fn(&str) -> Option<String>,
) -> Result<Value, String> {
    let list = |field: &str| template[field].as_array().map(Vec::as_slice).unwrap_or_default();
    if !list("templates").is_empty() {
        return Err("it refers to other templates; label those instead".to_owned());
    }
    let args = list("args").iter().map(|argument| {
        let name = text(&argument["name"]);
        match supplied(name) {
            Some(value) => Ok(json!({ "name": name, "value": value })),
            // Only a Rollout can resolve a `fieldRef`.
            None if argument["value"].is_null()
                && argument["valueFrom"]["secretKeyRef"].is_null() =>
            {
                Err(format!("the argument {name:?} has no value; give it a default"))
            }
            None => Ok(argument.clone()),
        }
    });
    let args = args.collect::<Result<Vec<_>, _>>()?;
    // Argo Rollouts also validates a metric's limits without reading Secrets.
    let values =
        args.iter().map(|one| (text(&one["name"]), one["value"].as_str().unwrap_or("secret")));
    let values = values.collect();
    for metric in list("metrics") {
        let name = &metric["name"];
        let metric = resolve(metric, &values).map_err(|tag| {
            format!("the metric {name} uses {{{{{tag}}}}}, which is not among its arguments")
        })?;
        if is_endless(&metric) {
            return Err(format!("the metric {name} never ends; give it a count"));
        }
    }
    Ok(json!({
        "args": args,
        "metrics": list("metrics"),
        "dryRun": list("dryRun"),
        "measurementRetention": list("measurementRetention"),
    }))
}

/// Replaces each `{{args.NAME}}`. The error is the first placeholder that matches no argument.
fn resolve(value: &Value, args: &BTreeMap<&str, &str>) -> Result<Value, String> {
    Ok(match value {
        Value::String(all) => {
            let (mut done, mut rest) = (String::new(), all.as_str());
            while let Some((before, after)) = rest.split_once("{{") {
                let (tag, after) = after.split_once("}}").unwrap_or(("", ""));
                let value = tag.trim().strip_prefix("args.").and_then(|name| args.get(name));
                done.extend([before, value.ok_or_else(|| format!("{tag:.100}"))?]);
                rest = after;
            }
            (done + rest).into()
        }
        Value::Array(all) => all.iter().map(|one| resolve(one, args)).collect::<Result<_, _>>()?,
        Value::Object(all) => all
            .iter()
            .map(|(key, one)| Ok((key.clone(), resolve(one, args)?)))
            .collect::<Result<_, String>>()?,
        other => other.clone(),
    })
}

/// Without a `count`, a repeated metric ends only at `consecutiveSuccessLimit` for a good release,
/// or at `failureLimit` for a bad one. A `failureLimit` of -1 disables that limit.
fn is_endless(metric: &Value) -> bool {
    let number = |field: &str| {
        metric[field].as_i64().or_else(|| text(&metric[field]).parse().ok()).unwrap_or_default()
    };
    !text(&metric["interval"]).is_empty()
        && number("count") == 0
        && (number("consecutiveSuccessLimit") <= 0 || number("failureLimit") < 0)
}
