//! Belay's API: the four kinds of the group `belay.dev`, their conditions, reasons and gates, the
//! annotation keys, and the deterministic names of objects.
//!
//! Rules that the API server can enforce are part of the CRDs ([`crd::all`]): lengths, patterns,
//! list keys, defaults and CEL. The operator enforces rules that involve several objects.
//!
//! Every set of values is an enum, with methods that say how to treat each value. A status may hold
//! values from a newer operator, so status fields use [`Open`].
//!
//! This crate is internal to Belay's programs. Its items may change in any version.

pub mod annotations;
pub mod chart_values;
pub mod conditions;
pub mod crd;
pub mod duration;
pub mod limits;
pub mod names;
mod next_step;
pub mod policy;
pub mod reasons;
pub mod reference;
pub mod release;
pub mod rollback;
mod schema;
pub mod settings;
pub mod shell;
// Many editors and ignore files skip a folder that is called `target`.
#[path = "release_target/mod.rs"]
pub mod target;
pub mod values;

pub use crate::{
    annotations::AnnotationPrefix,
    duration::Duration,
    names::{ShortHash, Signature, TargetName},
    next_step::NextStep,
    policy::AutomatedRollbackPolicy,
    release::Release,
    rollback::Rollback,
    target::ReleaseTarget,
    values::{NamedValue, Open, UnknownValue},
};

/// The API group of all kinds.
pub const GROUP: &str = "belay.dev";

/// The only API version that is served.
pub const VERSION: &str = "v1alpha1";
