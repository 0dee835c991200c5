//! Everything that the operator reads from the API server or writes to it.
//!
//! - [`build_client`] builds the client, and [`ServerClock`] tracks the server's time.
//! - [`Writer`] carries out one [`Step`](belay_engine::plan::Step) and writes the ReleaseTarget.
//!   The [`ErrorClass`] of a [`RequestError`] says whether to retry.
//! - [`Reader`] reads workloads, Releases and Rollbacks from the API server, not from the caches.
//! - [`ScalerReader`] reads a ScaledObject and its HPA, and [`PauseKeys`] tells who owns its pause.
//! - [`PodWatch`] watches the pods of one workload during a rollout.
//! - [`read_keyring`] reads pull secrets, and [`check_crds`] checks the version of the CRDs.
//! - [`Election`] elects this operator's leader, and [`LeaseObserver`] observes the Leases of other
//!   installations.
//! - [`OperatorStopper`] stops another operator.
//! - [`Events`] publishes events.
//!
//! This module makes no decisions. It retries only lists and watches, and never skips a request
//! because of an object's content.

mod analysis;
mod analysis_templates;
mod client;
mod clock;
mod error;
mod events;
#[cfg(test)]
mod fake;
mod lease;
mod lists;
mod migration;
mod pace;
mod pods;
mod read;
mod scaler;
mod schema;
mod secrets;
mod send;
mod slim;
mod stop;
mod unreadable;
pub mod watch;
mod watch_events;
mod write;

pub use self::{
    analysis::AnalysisRun,
    analysis_templates::{TemplatesUnknown, list_analysis_templates},
    client::{build_client, build_client_with_transport, build_transport},
    clock::{JumpGuard, ServerClock},
    error::{ErrorClass, RequestError},
    events::{Events, workload_reference},
    lease::{
        Election, LEASE_RETRY, Leadership, LeaseObserver, LeaseSettings, LeaseState, Restores, Role,
    },
    migration::read_migration,
    pods::{NoSelector, PodSelector, PodWatch},
    read::Reader,
    scaler::{ClaimedScaledObject, PauseKeys, ScaledObject, ScalerReader},
    schema::{SchemaProblem, check_crds},
    secrets::{SecretsError, read_keyring},
    slim::{SlimRelease, SlimTarget},
    stop::OperatorStopper,
    write::{WriteResult, WriteScope, Writer, WriterSettings},
};
