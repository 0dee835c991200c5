//! Refuses a run in which `belay` cannot read the live image, or cannot write it into the manifest.
//!
//! Passing the chart's image instead could replace the running version with an older one.

use crate::{
    object::ObjectName,
    problem::{Harm, ImageHarm, Problem, Way},
};

/// `reason` is the error of the read.
pub(crate) fn refuse_unreadable_workload(workload: ObjectName<'_>, reason: &str) -> Problem {
    let harm = Harm::Image(ImageHarm::UnreadableWorkload);
    Problem::new(workload, harm, vec![Way::correct(&reason)])
}

/// The container's live image has characters that no image reference has.
pub(crate) fn refuse_unwritable_image(workload: ObjectName<'_>, container: String) -> Problem {
    Problem::new(workload, Harm::Image(ImageHarm::UnwritableImage { container }), Vec::new())
}
