//! Belay's kinds on the real API server. Each validation rule of a CRD has an accepted and a
//! rejected case.

mod bed;
mod crds;
mod policy;
mod release;
mod release_status;
mod rollback;
mod target;
