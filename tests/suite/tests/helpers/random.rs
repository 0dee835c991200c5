//! The generator of seeded random numbers.

use belay_suite::random::SplitMix64;

#[test]
fn the_sequence_is_that_of_the_reference_implementation() {
    let mut random = SplitMix64::new(1_234_567);
    let numbers: Vec<_> = (0..3).map(|_| random.next_u64()).collect();
    assert_eq!(
        numbers,
        [6_457_827_717_110_365_317, 3_203_168_211_198_807_973, 9_817_491_932_198_370_423]
    );
}

#[test]
fn every_number_below_the_end_comes_up() {
    let mut random = SplitMix64::new(1);
    let mut seen = [false; 7];
    (0..200).for_each(|_| seen[random.below(7)] = true);
    assert_eq!(seen, [true; 7]);
}
