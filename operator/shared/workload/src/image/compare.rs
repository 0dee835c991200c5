//! Answers each form of the question "is this the same image?".
//!
//! One image has many spellings. The operator adds a digest to a tag, an admission webhook may add
//! one too or redirect the image to a mirror, and a chart may render only the tag or only the
//! digest. Which of these differences count depends on the question, so each has its own function.
//!
//! The functions take images as a manifest has them, and compare them as [`ImageRef`]s. A text that
//! is no reference, such as a placeholder, is at most the same as itself.

use super::{ImageRef, without_digest};
use crate::order::Order;

/// Whether both are in one repository. A mirror is another one.
pub fn has_same_repository(left: &str, right: &str) -> bool {
    left == right || both(left, right, |left, right| left.repository() == right.repository())
}

/// Whether they differ at most in their version, or in a mirror that serves one of them.
pub fn is_same_product(order: &Order, left: &str, right: &str) -> bool {
    both(left, right, |left, right| is_mirror(left, right) && !left.is_other_variant(right, order))
}

/// Whether they are the same, but for a digest that only one of them has. With such a digest, a
/// mirror's copy counts as the same too.
pub fn is_same_version(left: &str, right: &str) -> bool {
    left == right || is_pinned_as(left, right) || is_pinned_as(right, left)
}

/// Whether `pinned` is `bare`, or a mirror's copy of it, with a digest added.
pub fn is_pinned_as(bare: &str, pinned: &str) -> bool {
    both(bare, pinned, |bare, pinned| adds_digest(bare, pinned) && is_mirror(bare, pinned))
}

/// Whether `pinned` has the tag of `bare` with a digest added, in whichever repository.
pub fn is_tag_pinned_as(bare: &str, pinned: &str) -> bool {
    both(bare, pinned, adds_digest)
}

/// Whether `wanted` asks for nothing else than `running`, whichever repository serves that. The
/// digests decide if both have one, and otherwise the tags.
pub fn is_satisfied_by(wanted: &str, running: &str) -> bool {
    both(wanted, running, |wanted, running| match (wanted.digest(), running.digest()) {
        (Some(wanted), Some(running)) => wanted == running,
        _ => wanted.pulled_tag() == running.pulled_tag(),
    })
}

/// Whether `wanted` certainly means the image that `ran`, in the same repository. A tag without a
/// version, such as `main`, means none of its digests.
pub fn identifies(wanted: &str, ran: &str) -> bool {
    wanted == ran
        || both(wanted, ran, |wanted, ran| {
            let is_same = match wanted.digest() {
                Some(digest) => ran.digest() == Some(digest),
                None => adds_digest(wanted, ran) && wanted.has_version(),
            };
            is_same && wanted.repository() == ran.repository()
        })
}

/// Whether `image` is `written` letter for letter, or that with a digest added. The chart's guard
/// has the same rule.
pub fn is_spelled_as(written: &str, image: &str) -> bool {
    image == written || without_digest(image) == written
}

/// Whether admission may have turned `written` into `stored`. A webhook can add a digest, and
/// redirect the image to a mirror that keeps only the last part of its name.
pub fn may_be_stored_as(written: &str, stored: &str) -> bool {
    written == stored
        || both(written, stored, |written, stored| {
            written.repository().name() == stored.repository().name()
                && written.tag() == stored.tag()
                && written.digest().is_none_or(|digest| stored.digest() == Some(digest))
        })
}

/// Asks `question`, if both texts are references.
fn both(left: &str, right: &str, question: impl FnOnce(&ImageRef, &ImageRef) -> bool) -> bool {
    match (ImageRef::from_manifest(left), ImageRef::from_manifest(right)) {
        (Some(left), Some(right)) => question(&left, &right),
        _ => false,
    }
}

fn is_mirror(left: &ImageRef, right: &ImageRef) -> bool {
    left.repository().is_mirror_ignoring_prefix(right.repository())
}

fn adds_digest(bare: &ImageRef, pinned: &ImageRef) -> bool {
    bare.digest().is_none() && pinned.digest().is_some() && pinned.tag() == Some(bare.pulled_tag())
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    type Question = fn(&str, &str) -> bool;

    const QUESTIONS: [(&str, Question); 9] = [
        ("repository", has_same_repository),
        ("product", |left, right| is_same_product(&Order::default(), left, right)),
        ("version", is_same_version),
        ("pinned", is_pinned_as),
        ("tag-pinned", is_tag_pinned_as),
        ("satisfied", is_satisfied_by),
        ("identifies", identifies),
        ("spelled", is_spelled_as),
        ("stored", may_be_stored_as),
    ];

    /// `#` starts a digest. `expected` lists the questions whose answer is yes.
    #[rstest]
    #[case::same(
        "a.io/web:1.0",
        "a.io/web:1.0",
        "repository product version satisfied identifies spelled stored"
    )]
    #[case::another_spelling(
        "web:1.0",
        "docker.io/library/web:1.0",
        "repository product satisfied stored"
    )]
    #[case::another_version("a.io/web:1.0", "a.io/web:1.1", "repository product")]
    #[case::a_longer_tag("a.io/web:1.1", "a.io/web:1.10#1", "repository product")]
    #[case::another_variant("a.io/web:1.0-alpine", "a.io/web:1.0-slim", "repository")]
    #[case::another_name("a.io/web:1.0", "a.io/api:1.0#1", "tag-pinned satisfied")]
    #[case::a_mirror("a.io/web:1.0", "b.io/a/web:1.0", "product satisfied stored")]
    #[case::a_pinned_mirror(
        "a.io/web:1.0",
        "b.io/a/web:1.0#1",
        "product version pinned tag-pinned satisfied stored"
    )]
    #[case::a_pinned_version(
        "web:1.0",
        "web:1.0#1",
        "repository product version pinned tag-pinned satisfied identifies spelled stored"
    )]
    #[case::a_pinned_branch(
        "web:main",
        "web:main#1",
        "repository product version pinned tag-pinned satisfied spelled stored"
    )]
    #[case::no_tag("web", "web:latest#1", "repository product version pinned tag-pinned satisfied")]
    #[case::a_new_digest("web:1.0#1", "web:1.0", "repository product version satisfied")]
    #[case::another_digest("web:main#1", "web:main#2", "repository product")]
    #[case::only_a_digest("web#1", "web:1.0#1", "repository product satisfied identifies")]
    #[case::a_placeholder("TO BE SET", "web:1.0", "")]
    #[case::two_placeholders("TO BE SET", "{{ image }}", "")]
    #[case::one_placeholder(
        "TO BE SET",
        "TO BE SET",
        "repository version identifies spelled stored"
    )]
    fn each_question_ignores_its_own_differences(
        #[case] left: &str,
        #[case] right: &str,
        #[case] expected: &str,
    ) {
        let digest = format!("@sha256:{}", "c".repeat(63));
        let left = left.replace('#', &digest);
        let right = right.replace('#', &digest);

        let answered = QUESTIONS.iter().filter(|(_, question)| question(&left, &right));

        assert_eq!(answered.map(|(name, _)| *name).collect::<Vec<_>>().join(" "), expected);
    }
}
