//! The slow searches. This module's name puts them into a group that CI runs, and that
//! `cargo xtask test` leaves out.

mod cuts;
mod numbering;
mod situations;

use crate::random::Sequence;

/// Long runs have found faults with these seeds, which the first `SEQUENCES` do not reach. If a
/// change makes sequences draw differently, these seeds no longer reproduce those faults.
#[test]
fn rare_faults_stay_fixed() {
    let seeds = [
        369, 465, 469, 1589, 1776, 2576, 2621, 3295, 4569, 5876, 7665, 7702, 9024, 9773, 9982,
        10094, 16854, 17053, 18043, 18622, 30933, 32883, 38639, 57222, 62952, 65115, 135_086,
        153_319, 169_098, 171_955,
    ];
    for seed in seeds {
        assert_eq!(
            Sequence::new(seed, true, false).run(),
            Ok(()),
            "BELAY_MODEL_CALM=1 BELAY_MODEL_SEED={seed}"
        );
    }
    for seed in [188, 210, 514, 2671, 4620, 4768, 5286, 11751, 12797, 18620] {
        assert_eq!(Sequence::new(seed, false, false).run(), Ok(()), "BELAY_MODEL_SEED={seed}");
    }
}
