//! The operator uses Leases for two things: to elect a leader among its own pods, and to tell
//! whether another installation is running.

mod election;
pub(super) mod fields;
mod leadership;
mod observer;
#[cfg(test)]
mod tests;

pub use self::{
    election::{Election, LEASE_RETRY, LeaseSettings},
    leadership::{Leadership, Restores, Role},
    observer::{LeaseObserver, LeaseState},
};
