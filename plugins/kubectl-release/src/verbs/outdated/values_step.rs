//! The step that gives the workloads their annotations, through the values of their Helm release.

use std::collections::BTreeSet;

use belay_api::AnnotationPrefix;

use super::step::{Step, name_all};
use crate::facts::outdated::Advice;

/// The key that `helm create` uses.
const USUAL_KEY: &str = "podAnnotations";

/// `keys` has each workload, with the key of its pod annotations if that is known.
pub(super) fn build(
    keys: &[(String, Option<String>)],
    advice: &Advice,
    prefix: &AnnotationPrefix,
) -> Step {
    let settings: Vec<_> = advice
        .settings
        .iter()
        .map(|(key, value)| {
            format!("{}: {}", prefix.key(*key), serde_json::Value::from(value.as_str()))
        })
        .collect();
    let mut known: BTreeSet<_> = keys.iter().filter_map(|(_, key)| key.as_deref()).collect();
    if known.is_empty() {
        known.insert(USUAL_KEY);
    }
    let step = Step::new("Merge these into the release's values:", nest(&known, &settings));

    let unknown = keys.iter().filter(|(_, key)| key.is_none());
    let unknown = name_all(unknown.map(|(workload, _)| workload.clone()));
    if unknown.is_empty() {
        return step;
    }
    let text = format!(
        "The annotations must reach {unknown}, and the chart may have another key for that, such \
         as server.podAnnotations. `helm show values CHART` shows it. If there is none, write them \
         into the workload's template."
    );
    step.then(text, [])
}

/// Formats YAML that has the `settings` under each of the dotted `keys`.
fn nest(keys: &BTreeSet<&str>, settings: &[String]) -> Vec<String> {
    let mut lines = Vec::new();
    let mut previous = Vec::new();
    for key in keys {
        let names: Vec<_> = key.split('.').collect();
        let shared = names.iter().zip(&previous).take_while(|(own, other)| own == other).count();
        for (depth, name) in names.iter().enumerate().skip(shared) {
            lines.push(format!("{}{name}:", "  ".repeat(depth)));
        }

        let margin = "  ".repeat(names.len());
        lines.extend(settings.iter().map(|setting| format!("{margin}{setting}")));
        previous = names;
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_with_one_parent_are_written_below_it() {
        let keys = ["app.mail.pod", "app.web.pod", "pod"].into();
        assert_eq!(
            nest(&keys, &["a: b".to_owned()]).join("\n"),
            "app:\n  mail:\n    pod:\n      a: b\n  web:\n    pod:\n      a: b\npod:\n  a: b"
        );
    }
}
