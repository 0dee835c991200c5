//! Leases: this operator's own, which elects its leader, and those of other installations,
//! which tell whether they live.

mod election;
mod lead;
mod observer;
#[cfg(test)]
mod tests;

pub use self::{
    election::{Election, LEASE_RETRY, LeaseTerms},
    lead::{Lead, Role},
    observer::{LeaseObserver, LeaseState},
};
