//! The fields other than a workload's images: whether Helm may overwrite them.
//!
//! [`jobs`], [`replicas`] and [`by_hand`] each hold the rule for one kind of field, and
//! [`Comparison::decide`] that for any field that a controller owns. They ask
//! [`history`](crate::history) whether the chart has changed the field. [`forecast`] predicts what
//! an upgrade without `belay` would do.

pub mod by_hand;
mod comparison;
pub mod forecast;
pub mod jobs;
mod owned;
pub mod replicas;
mod verdict;

pub(crate) use self::comparison::leaves;
pub use self::{
    comparison::{Comparison, OwnershipError},
    owned::SharedFields,
    verdict::{FetchError, FieldDecision, FieldVerdict, format_values},
};
