//! Tests with generated repositories. The generator knows each tag's variant and scheme, while
//! Belay sees only the tag's text.

use proptest::{
    prelude::*,
    test_runner::{Config, RngSeed},
};

use super::tags::{following, list_only};
use crate::case::image;

#[derive(Debug, Clone, PartialEq, Eq)]
struct Family {
    scheme: usize,
    variant: String,
}

const SCHEMES: usize = 7;

impl Family {
    /// A higher `step` gives a higher version.
    fn tag(&self, step: u32, commit: &str) -> String {
        let version = match self.scheme {
            0 => format!("3.{}.{}", step / 4, step % 4),
            1 => format!("3.202403{:02}.0", step + 1),
            2 => format!("3.4.2403{:02}", step + 1),
            3 => format!("2025.{}.{}", step / 4 + 1, step % 4),
            4 => format!("3.{}", step + 30),
            5 => format!("3.{}.{}-{commit}", step / 4, step % 4),
            _ => format!("main-{commit}-{}", step + 95),
        };
        version + &self.variant
    }
}

/// The words start with `q` or `z`, so that none is in Belay's lists of known words.
fn variants() -> impl Strategy<Value = Vec<String>> {
    ("-[qz][g-p]{2,5}[-.]?", 1..30_u32, 1..9_u32, "-[qz][g-p]{2,5}").prop_map(
        |(word, number, more, other)| {
            vec![
                String::new(),
                format!("{word}{number}"),
                format!("{word}{}", number + more),
                other,
            ]
        },
    )
}

fn commit() -> impl Strategy<Value = String> {
    prop_oneof!["[0-9a-f]{7}", "[0-9]{7}", "[05-9][0-9]{7}", "[0-9a-f]{40}"]
}

proptest! {
    #![proptest_config(Config {
        cases: 128,
        rng_seed: RngSeed::Fixed(40),
        failure_persistence: None,
        ..Config::default()
    })]

    #[test]
    fn a_similar_tag_is_deployed_or_named_and_no_other_family_is_deployed(
        variants in variants(),
        (scheme, variant) in (0..SCHEMES, 0..4_usize),
        others in prop::collection::vec((0..SCHEMES, 0..4_usize, 0..20_u32, commit()), 0..25),
        commits in [commit(), commit()],
        new_variant in 0..4_usize,
    ) {
        let family = |scheme, variant: usize| Family { scheme, variant: variants[variant].clone() };
        let own = family(scheme, variant);
        let mut tags = vec![(own.clone(), 8, own.tag(8, &commits[0]))];
        for (scheme, variant, step, commit) in &others {
            let family = family(*scheme, *variant);
            if !tags.iter().any(|(known_family, at, _)| (known_family, at) == (&family, step)) {
                tags.push((family.clone(), *step, family.tag(*step, commit)));
            }
        }
        let mut case = following(&tags[0].2, &[("range", ">=1")]);
        let new = family(scheme, new_variant);
        for pushed in [None, Some((new.clone(), 24, new.tag(24, &commits[1])))] {
            tags.extend(pushed.clone());
            list_only(&mut case, &tags.iter().map(|(.., tag)| tag.as_str()).collect::<Vec<_>>());
            let highest = tags.iter().filter(|entry| entry.0 == own).max_by_key(|entry| entry.1).unwrap();
            prop_assert_eq!(case.live(), image(&highest.2));
            if let Some((_, _, tag)) = pushed.filter(|(family, ..)| *family != own) {
                let candidates = case.status().candidates.clone();
                let named = candidates.iter().find(|candidate| candidate.tag == tag);
                prop_assert!(named.is_some_and(|candidate| candidate.message.is_some()), "{tag} {candidates:#?}");
                prop_assert!(case.reason("NextReleaseUnclear").is_some());
            }
        }
    }
}
