//! The API server: everything that Belay's operator reads from it, and everything
//! that it writes.
//!
//! * [`client()`] makes the one client; [`ServerClock`] tells the server's time.
//! * [`Writer`] carries out one [`Step`](belay_engine::plan::Step) and writes the ReleaseTarget. Its
//!   [`WriteError`] says by its [`Class`] what may follow.
//! * [`Scalers`] reads a ScaledObject and its HPA, [`PauseKeys`] tells whose pause it has.
//! * [`PodWatch`] watches the pods of one workload while that is needed.
//! * [`keyring`] reads pull secrets, [`check_crds`] the version of the CRDs.
//! * [`Election`] elects this operator's leader by a Lease, [`LeaseObserver`] looks at those of others.
//! * [`Stopper`] stops another operator.
//! * [`Events`] tells users what was done.
//!
//! Nothing is decided here: only lists and watches are repeated, and no call is left out because of what an object holds.

mod analysis;
mod client;
mod clock;
mod error;
mod events;
#[cfg(test)]
mod fake;
mod lease;
mod lists;
mod pace;
mod pods;
mod scaler;
mod schema;
mod secrets;
mod send;
mod stop;
pub mod watch;
mod write;

pub use self::{
    analysis::{AnalysisRun, analysis_templates},
    client::{client, over, transport},
    clock::{ServerClock, Steady},
    error::{Class, WriteError},
    events::Events,
    lease::{Election, LEASE_RETRY, Lead, LeaseObserver, LeaseState, LeaseTerms, Role},
    pods::{NoSelector, PodWatch, PodsOf},
    scaler::{Found, PauseKeys, ScaledObject, Scalers},
    schema::{SchemaProblem, check_crds},
    secrets::{SecretsError, keyring},
    stop::Stopper,
    write::{Done, Place, Writer, WriterSettings},
};
