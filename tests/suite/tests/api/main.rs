//! Belay's kinds on the real API server: every rule that
//! a CRD can carry, once accepted and once refused.

mod bed;
mod crds;
mod policy;
mod release;
mod release_status;
mod rollback;
mod target;
