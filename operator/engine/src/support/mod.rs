//! Small tools that several subjects use. None of them knows about targets or Releases.

pub mod backoff;
pub mod commits;
pub(crate) mod fact;
pub(crate) mod json;
pub mod message;
pub(crate) mod text;
pub(crate) mod time;
