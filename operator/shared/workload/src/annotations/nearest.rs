//! Suggests the annotation that a misspelt one was meant to be.

use belay_api::{NamedValue as _, annotations::AnnotationKey};

/// Names are truncated to this length, which exceeds every known name, to bound the work.
const MAX_LENGTH: usize = 40;
/// A name with fewer characters may have only one typo.
const MIN_LENGTH_FOR_TWO_TYPOS: usize = 5;

/// Returns the annotation with the most similar name, if it is similar enough.
pub fn nearest_annotation(name: &str) -> Option<AnnotationKey> {
    AnnotationKey::of_workloads()
        .filter_map(|key| Some((key, count_typos(name, key.as_str())?)))
        .min_by_key(|(_, typos)| *typos)
        .map(|(key, _)| key)
}

/// If `name` resembles `approval`, `window` or `min-age`, by its spelling or by a word in it,
/// returns that annotation. The match is looser than for other annotations, because ignoring a
/// misspelt gate would deploy a version that was meant to wait.
pub(super) fn nearest_gate(name: &str) -> Option<AnnotationKey> {
    use AnnotationKey::{Approval, MinAge, Window};

    let by_spelling = nearest_annotation(name);
    let name = name.to_lowercase();

    if by_spelling == Some(Approval) || name.contains("approv") {
        Some(Approval)
    } else if by_spelling == Some(Window) || name.contains("window") {
        Some(Window)
    } else if by_spelling == Some(MinAge) || (name.starts_with("min") && name.ends_with("age")) {
        Some(MinAge)
    } else {
        None
    }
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
        assert_eq!(nearest_annotation(name), expected);
    }
}
