//! Finds the annotations that are meant for Belay, but that it does not know.
//!
//! Ignoring `rnage` or `dry-run` would deploy a version that was meant to wait, so they stop
//! updates. Every name under `belay.dev` is meant for Belay. A team's own keys may share any other
//! prefix, and an ordinary word such as `stage` is only two letters from `image`. So there a name
//! counts only if it is a setting's but for case, separators, two swapped letters or a plural.

use belay_api::{
    AnnotationPrefix, NamedValue as _,
    annotations::{AnnotationKey, DEFAULT_PREFIX},
};

use super::{AnnotationProblem, OWN_ANNOTATIONS};
use crate::text::excerpt;

/// More would not fit into the message of a condition.
const MAX_REPORTED: usize = 10;
/// Names are truncated to this length, which exceeds every known name, to bound the work.
const MAX_LENGTH: usize = 40;
/// A name with fewer characters may have only one typo.
const MIN_LENGTH_FOR_TWO_TYPOS: usize = 5;

/// Whether the annotation of this name, without the prefix, stops a followed workload's updates.
pub fn is_unknown(prefix: &AnnotationPrefix, name: &str) -> bool {
    let mut known = AnnotationKey::of_workloads().chain(OWN_ANNOTATIONS);
    if known.any(|key| key.as_str() == name) {
        return false;
    }

    prefix.as_str() == DEFAULT_PREFIX
        || AnnotationKey::of_workloads().any(|key| is_near_miss(name, key.as_str()))
}

fn is_near_miss(name: &str, known: &str) -> bool {
    let name = normalize(name);
    let known = normalize(known);
    let singular = name.strip_suffix('s').unwrap_or(&name);
    if singular == known.strip_suffix('s').unwrap_or(&known) {
        return true;
    }

    // Only a swap of neighbours is one edit that changes two places.
    strsim::osa_distance(&name, &known) == 1 && strsim::hamming(&name, &known) == Ok(2)
}

/// Describes the unknown ones among a followed workload's annotations. `names` lack the prefix.
pub fn unknown_annotations<'n>(
    prefix: &AnnotationPrefix,
    names: impl IntoIterator<Item = &'n str>,
) -> Vec<AnnotationProblem> {
    let unknown = names.into_iter().filter(|name| is_unknown(prefix, name));
    unknown.take(MAX_REPORTED).map(|name| describe(prefix, name)).collect()
}

fn describe(prefix: &AnnotationPrefix, name: &str) -> AnnotationProblem {
    // A setting that only happens to be the least different one would be bad advice.
    let problem = match misspelt_setting(name).or_else(|| contained_setting(name)) {
        Some(meant) => format!("it is unknown; is {} meant?", prefix.key(meant)),
        None => "it is unknown, and resembles no setting, so remove it".to_owned(),
    };
    AnnotationProblem::new(format!("{prefix}/{}", excerpt(name)), None, problem)
}

/// Returns the setting with the most similar name, if it is similar enough.
fn misspelt_setting(name: &str) -> Option<AnnotationKey> {
    AnnotationKey::of_workloads()
        .filter_map(|key| Some((key, count_typos(name, key.as_str())?)))
        .min_by_key(|(_, typos)| *typos)
        .map(|(key, _)| key)
}

/// Returns the longest setting whose name is a part of `name`, as in `require-approval`.
fn contained_setting(name: &str) -> Option<AnnotationKey> {
    let name = normalize(name);
    AnnotationKey::of_workloads()
        .filter(|key| name.contains(&normalize(key.as_str())))
        .max_by_key(|key| key.as_str().len())
}

/// Counts the edits that turn `name` into `known`, where swapping two neighbours is one edit.
/// Returns `None` if there are too many for `name` to be a misspelling.
fn count_typos(name: &str, known: &str) -> Option<usize> {
    let typos = strsim::osa_distance(&normalize(name), &normalize(known));

    let is_short = name.chars().count().min(known.len()) < MIN_LENGTH_FOR_TWO_TYPOS;
    let allowed = if is_short { 1 } else { 2 };
    if typos <= allowed { Some(typos) } else { None }
}

/// Removes the differences that do not count as typos: case, `-`, `_` and `.`.
fn normalize(name: &str) -> String {
    name.chars()
        .filter(|character| !matches!(character, '-' | '_' | '.'))
        .flat_map(char::to_lowercase)
        .take(MAX_LENGTH)
        .collect()
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("rage", Some(AnnotationKey::Range))]
    #[case("rnage", Some(AnnotationKey::Range))]
    #[case("ranges", Some(AnnotationKey::Range))]
    #[case("Range", Some(AnnotationKey::Range))]
    #[case("containers", Some(AnnotationKey::Container))]
    #[case("minAge", Some(AnnotationKey::MinAge))]
    #[case("min_age", Some(AnnotationKey::MinAge))]
    #[case("scaled-object", Some(AnnotationKey::ScaledObject))]
    #[case("onfailure", Some(AnnotationKey::OnFailure))]
    #[case("tag-patern", Some(AnnotationKey::TagPattern))]
    #[case("held", Some(AnnotationKey::Hold))]
    #[case("holds", Some(AnnotationKey::Hold))]
    #[case("hook", Some(AnnotationKey::Hooks))]
    #[case("groups", Some(AnnotationKey::Group))]
    #[case("x", None)]
    #[case("", None)]
    #[case("note", None)]
    #[case("something-else", None)]
    #[case(&"range".repeat(1000), None)]
    fn misspelt_name_gives_the_nearest_annotation(
        #[case] name: &str,
        #[case] expected: Option<AnnotationKey>,
    ) {
        assert_eq!(misspelt_setting(name), expected);
    }

    #[rstest]
    #[case::setting("range", false, false)]
    #[case::written_by_belay("release", false, false)]
    #[case::a_swap("rnage", true, true)]
    #[case::case_and_separators("Min_Age", true, true)]
    #[case::a_plural("containers", true, true)]
    #[case::a_singular("hook", true, true)]
    #[case::near_image("stage", true, false)]
    #[case::near_approval("approver", true, false)]
    #[case::near_range("change", true, false)]
    #[case::near_mode("model", true, false)]
    #[case::one_other_letter("node", true, false)]
    #[case::invented("dry-run", true, false)]
    #[case::of_a_team("approval-board", true, false)]
    #[case::of_a_namespace("release-limit", true, false)]
    fn under_another_prefix_only_a_near_miss_is_unknown(
        #[case] name: &str,
        #[case] by_default: bool,
        #[case] elsewhere: bool,
    ) {
        assert_eq!(is_unknown(&AnnotationPrefix::default(), name), by_default);
        assert_eq!(is_unknown(&"example.com".parse().unwrap(), name), elsewhere);
    }
}
