//! KEDA's ScaledObjects: their cached form, fresh reads of one and its HPA, and the annotations and
//! field manager that identify this operator's pauses.

mod list;
mod object;
mod read;
#[cfg(test)]
mod tests;

pub(super) use self::object::{KINDS, holds_scale_in};
pub use self::{
    list::Found,
    object::{PauseKeys, ScaledObject},
    read::Scalers,
};
