//! Leases: this operator's own elects its leader, and those of other installations show whether
//! they are running.

mod election;
mod lead;
mod observer;
#[cfg(test)]
mod tests;

pub use self::{
    election::{Election, LEASE_RETRY, LeaseSettings},
    lead::{Leadership, Role},
    observer::{LeaseObserver, LeaseState},
};
