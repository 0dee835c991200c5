//! What `belay` itself writes to a live workload, before Helm does.
//!
//! The [`mark`] tells the operator which images an upgrade or its rollback may write. A [`loan`]
//! lets that rollback change an image of the operator's. A [`handover`] gives a part of the
//! workload to another field manager.

pub mod handover;
pub mod loan;
pub mod mark;
