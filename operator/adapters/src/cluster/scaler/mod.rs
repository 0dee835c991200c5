//! KEDA's ScaledObjects: their cached form, fresh reads of one and its HPA, and the annotations and
//! field manager that identify this operator's pauses.
//!
//! Belay pauses a ScaledObject during a rollout. It records in annotations on the ScaledObject who
//! has paused it and until when, and the code calls that record a *claim*.

mod list;
mod object;
mod pause_keys;
mod read;
#[cfg(test)]
mod tests;

pub(super) use self::pause_keys::SCALE_IN_PAUSES;
pub use self::{
    list::ClaimedScaledObject, object::ScaledObject, pause_keys::PauseKeys, read::ScalerReader,
};
