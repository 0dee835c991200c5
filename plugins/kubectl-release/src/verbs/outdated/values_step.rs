//! The step that gives the workloads their annotations and their running tag, through the values
//! of their Helm release.
//!
//! A pipeline may always have passed the tag with `--set`, and stop doing so once Belay chooses the
//! versions. So the tag must be in the values, and not on one command line.

use std::collections::BTreeMap;

use belay_api::{AnnotationPrefix, annotations::AnnotationKey};
use serde_json::Value;

use super::step::{Step, name_all};
use crate::facts::{
    outdated::ImageUse,
    values::{Key, KeyLookup, Setting},
};

/// The key that `helm create` uses.
const USUAL_KEY: &str = "podAnnotations";

/// The lines of YAML that go below each mapping, by the names that lead to it.
type Mappings<'a> = BTreeMap<Vec<&'a str>, Vec<String>>;

/// What is known about the keys of the members' chart.
pub(super) struct ChartKeys {
    /// Each member, with the key of its pod annotations if that is known.
    annotations: Vec<(String, Option<Key>)>,
    /// The values with which Helm keeps the running versions, if their keys are known.
    running_tags: Option<Vec<Setting>>,
}

impl ChartKeys {
    pub(super) fn unknown(members: &[&ImageUse]) -> Self {
        let annotations = members.iter().map(|member| (member.workload(), None)).collect();
        Self { annotations, running_tags: None }
    }

    pub(super) fn find(members: &[&ImageUse], lookup: &KeyLookup<'_>) -> Self {
        let ids: Vec<_> = members.iter().map(|member| member.container_id()).collect();
        let images: Vec<_> =
            members.iter().map(|member| (member.container_id(), member.image.as_str())).collect();
        let workloads = members.iter().map(|member| member.workload());

        let is_fixed_tag = false;
        Self {
            annotations: workloads.zip(lookup.pod_annotations_keys(&ids)).collect(),
            running_tags: lookup.values_for(&images, is_fixed_tag),
        }
    }

    /// Returns `None` if the values lack nothing.
    pub(super) fn build_step(
        &self,
        settings: &[(AnnotationKey, String)],
        running_tag: &str,
        prefix: &AnnotationPrefix,
    ) -> Option<Step> {
        let mut mappings = Mappings::new();
        let mut remarks = Vec::from_iter(self.add_tags(&mut mappings, running_tag));
        if !settings.is_empty() {
            remarks.extend(self.add_annotations(&mut mappings, settings, prefix));
        }

        let mut remarks = remarks.into_iter();
        let step = if mappings.is_empty() {
            Step::new(remarks.next()?, [])
        } else {
            Step::new("Merge these into the release's values:", nest(&mappings))
        };
        Some(remarks.fold(step, |step, remark| step.then(remark, [])))
    }

    /// Returns a sentence about the tags that cannot be merged.
    fn add_tags<'k>(&'k self, mappings: &mut Mappings<'k>, running_tag: &str) -> Option<String> {
        let Some(tags) = &self.running_tags else {
            return Some(format!(
                "In the release's values, set the chart's key for the tag, such as image.tag, to \
                 the running {running_tag}, because your file may have an older one."
            ));
        };

        let mut in_lists = Vec::new();
        for Setting { key, value } in tags {
            match key.names().as_deref() {
                Some([parents @ .., name]) => {
                    mappings.entry(parents.to_vec()).or_default().push(format_line(name, value));
                }
                _ => in_lists.push(format!("{key} to {}", Value::from(value.as_str()))),
            }
        }
        if in_lists.is_empty() {
            return None;
        }
        Some(format!(
            "In the release's values, set {}, because your file may have an older tag than the \
             one that runs.",
            name_all(in_lists)
        ))
    }

    /// Returns a sentence about the workloads whose key is unknown.
    fn add_annotations<'k>(
        &'k self,
        mappings: &mut Mappings<'k>,
        settings: &[(AnnotationKey, String)],
        prefix: &AnnotationPrefix,
    ) -> Option<String> {
        let lines: Vec<_> =
            settings.iter().map(|(key, value)| format_line(&prefix.key(*key), value)).collect();
        let mut known: Vec<_> =
            self.annotations.iter().filter_map(|(_, key)| key.as_ref()?.names()).collect();
        if known.is_empty() {
            known.push(vec![USUAL_KEY]);
        }
        mappings.extend(known.into_iter().map(|names| (names, lines.clone())));

        let unknown = self.annotations.iter().filter(|(_, key)| key.is_none());
        let unknown = name_all(unknown.map(|(workload, _)| workload.clone()));
        if unknown.is_empty() {
            return None;
        }
        Some(format!(
            "The annotations must reach {unknown}, and the chart may have another key for that, \
             such as server.podAnnotations. `helm show values CHART` shows it. If there is none, \
             write them into the workload's template."
        ))
    }
}

fn format_line(name: &str, value: &str) -> String {
    format!("{name}: {}", Value::from(value))
}

/// Formats the mappings as one document of YAML.
fn nest(mappings: &Mappings<'_>) -> Vec<String> {
    let mut lines = Vec::new();
    let mut previous: &[&str] = &[];
    for (names, own_lines) in mappings {
        let shared = names.iter().zip(previous).take_while(|(own, other)| own == other).count();
        for (depth, name) in names.iter().enumerate().skip(shared) {
            lines.push(format!("{}{name}:", "  ".repeat(depth)));
        }

        let margin = "  ".repeat(names.len());
        lines.extend(own_lines.iter().map(|line| format!("{margin}{line}")));
        previous = names;
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_with_one_parent_are_written_below_it() {
        let keys = [vec![], vec!["app"], vec!["app", "mail", "pod"], vec!["app", "web", "pod"]];
        let mappings = keys.map(|names| (names, vec!["a: b".to_owned()])).into();
        assert_eq!(
            nest(&mappings).join("\n"),
            "a: b\napp:\n  a: b\n  mail:\n    pod:\n      a: b\n  web:\n    pod:\n      a: b"
        );
    }

    #[test]
    fn a_tag_in_a_list_is_named_in_words_because_helm_merges_no_lists() {
        let tag = |key: &str| Setting { key: key.parse().unwrap(), value: "1.10".to_owned() };
        let running_tags = Some(vec![tag("apps[1].tag"), tag("image.tag")]);
        let keys = ChartKeys { annotations: Vec::new(), running_tags };
        let mut mappings = Mappings::new();

        let remark = keys.add_tags(&mut mappings, "1.10").unwrap();

        assert!(remark.contains("set apps[1].tag to \"1.10\","), "{remark}");
        assert_eq!(nest(&mappings), ["image:", "  tag: \"1.10\""]);
    }
}
