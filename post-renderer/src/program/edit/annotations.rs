//! Sets annotations on workloads.

use std::borrow::Cow;

use belay_connect::error_chain;
use belay_ownership::{Element, FieldPath};
use belay_workload::is_setting;
use serde_json::{Map, Value};

use crate::{
    report::Report,
    scan::{Manifest, Target},
    splice::{self, Action, Edit},
    verify,
};

/// Copies Belay's settings from each pod template to its workload, because many charts let users
/// annotate only the pods. The result is borrowed if there is nothing to copy.
pub(crate) fn copy_from_pods<'i>(
    manifest: &Manifest<'i>,
    report: &mut Report,
) -> Result<Cow<'i, [u8]>, String> {
    let mut all = Vec::new();
    for target in manifest.targets.iter().filter(|target| !target.hook) {
        let copies: Map<_, _> = target
            .pod_annotations
            .iter()
            .filter(|(name, _)| is_setting(name) && !target.annotations.contains_key(*name))
            .map(|(name, value)| (format!("{}/{name}", manifest.prefix), value.as_str().into()))
            .collect();
        if !copies.is_empty() {
            let workload =
                format!("{} {}", target.kind, target.name.as_deref().unwrap_or("(no name)"));
            let keys = copies.keys().map(String::as_str).collect::<Vec<_>>().join(", ");
            report.notes.push(format!("{workload} gets {keys} from its pod template"));
            all.extend(edits(manifest, target, copies));
        }
    }
    let failed = |why| format!("{why}; set Belay's annotations on the workload itself");
    let spliced = splice::apply(manifest, &all).map_err(|error| failed(error_chain(&error)))?;
    if !all.is_empty() {
        verify::check(manifest, &all, &spliced).map_err(|error| failed(error_chain(&error)))?;
    }
    Ok(spliced.bytes)
}

pub(super) fn edits(
    manifest: &Manifest<'_>,
    target: &Target,
    annotations: Map<String, Value>,
) -> Vec<Edit> {
    let workload = format!("{} {}", target.kind, target.name.as_deref().unwrap_or("(no name)"));
    let map = target.in_document(&FieldPath::of_fields(["metadata", "annotations"]));
    let edit = |path, value| Edit {
        field: manifest.field(target.document, path, format!("the annotations of {workload}")),
        action: Action::Preserve(value),
    };
    if target.has_annotations {
        let entry = |(key, value): (String, _)| edit(map.clone().join(Element::field(&key)), value);
        annotations.into_iter().map(entry).collect()
    } else {
        vec![edit(map, annotations.into())]
    }
}

#[cfg(test)]
mod tests {
    use belay_connect::file;
    use rstest::rstest;
    use serde_json::json;

    use super::*;
    use crate::scan;

    #[rstest]
    #[case::absent("metadata:\n  name: a", json!({}))]
    #[case::null("metadata:\n  annotations:\n  name: a", json!({}))]
    #[case::empty("metadata: {name: a, annotations: {}}", json!({}))]
    #[case::flow("metadata: {annotations: {b: c}}", json!({ "b": "c" }))]
    #[case::its_own_wins("metadata:\n  annotations:\n    belay.dev/hold: x", json!({ "belay.dev/hold": "x" }))]
    fn what_users_write_is_copied(#[case] metadata: &str, #[case] own: Value) {
        let copies = json!({ "belay.dev/hold": "true", "belay.dev/range": ">=1, <2 #", "belay.dev/aproval": "all" });
        let mut of_pods = copies.clone();
        (of_pods["belay.dev/release"], of_pods["other"]) = ("r".into(), "o".into());
        let template =
            json!({ "metadata": { "annotations": of_pods }, "spec": { "containers": [] } });
        let spec = json!({ "jobTemplate": { "spec": { "template": template } } });
        let input = format!("apiVersion: batch/v1\nkind: CronJob\n{metadata}\nspec: {spec}\n");
        let manifest = scan::read(input.as_bytes(), "belay.dev").unwrap();
        let output =
            file::objects(&copy_from_pods(&manifest, &mut Report::new()).unwrap()).unwrap();
        let expected: Map<_, _> =
            [copies, own].iter().filter_map(Value::as_object).flat_map(Map::clone).collect();
        assert_eq!(output[0]["metadata"]["annotations"], Value::from(expected));
        assert_eq!(output[0]["spec"], spec);
    }
}
