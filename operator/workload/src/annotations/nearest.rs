//! Suggests the annotation that a misspelt one was meant to be.

use belay_api::{NamedValue as _, annotations::AnnotationKey};

/// Returns the annotation with the most similar name, if it is similar enough.
pub fn nearest(name: &str) -> Option<AnnotationKey> {
    let length = name.chars().count();
    let near = |known: &AnnotationKey| {
        let known = known.as_str();
        let distance = distance(name, known);
        // Allow one typo in a short name and two in a longer one, but never a wholly different
        // word.
        let most = if length.min(known.len()) < 5 { 1 } else { 2 };
        (distance <= most && distance < known.len()).then_some(distance)
    };
    AnnotationKey::of_workloads()
        .filter_map(|known| near(&known).map(|distance| (distance, known)))
        .min_by_key(|(distance, _)| *distance)
        .map(|(_, known)| known)
}

/// If `name` resembles `approval`, `window` or `min-age`, by its spelling or by a word in it, returns that
/// annotation.
pub(super) fn nearest_gate(name: &str) -> Option<AnnotationKey> {
    use AnnotationKey::{Approval, MinAge, Window};
    let lower = name.to_lowercase();
    let by_word = [
        (Approval, lower.contains("approv")),
        (Window, lower.contains("window")),
        (MinAge, lower.starts_with("min") && lower.ends_with("age")),
    ];
    let near = nearest(name);
    by_word.into_iter().find(|(key, has_word)| *has_word || near == Some(*key)).map(|(key, _)| key)
}

/// The edit distance, counting a swap of neighbours as one edit. Ignores case, `-`, `_` and `.`.
fn distance(one: &str, other: &str) -> usize {
    let letters = |text: &str| {
        let all = text.chars().filter(|c| !matches!(c, '-' | '_' | '.'));
        all.flat_map(char::to_lowercase).take(MAX_LENGTH).collect::<String>()
    };
    strsim::osa_distance(&letters(one), &letters(other))
}

/// Names are truncated to this length, which exceeds every known name, to bound the work.
const MAX_LENGTH: usize = 40;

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
    fn a_slip_is_traced_to_what_was_meant(
        #[case] name: &str,
        #[case] expected: Option<AnnotationKey>,
    ) {
        assert_eq!(nearest(name), expected);
    }
}
