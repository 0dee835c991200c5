//! Reads a GitHub repository's releases and identity. *Forge* is the general word for a service
//! that hosts repositories, and GitHub is the only one that Belay supports.
//!
//! - [`ForgeClient`] sends one conditional request with one credential, within its [`Budget`], and
//!   returns a [`ForgeResponse`]. It never retries.
//! - [`Forge`] reads one repository: its identity, its latest release and its list of releases. It
//!   follows a rename by the numeric id.
//! - [`Poller`] polls each repository once for all its followers, at the time that [`next_poll`]
//!   computes.
//!
//! Anything that could not be read is a [`ReadFailure`] with the reason, never an empty value.

mod bodies;
mod budget;
mod client;
mod credential;
mod deployments;
mod error;
mod etags;
mod installations;
mod poll_result;
mod poller;
mod poller_state;
mod reader;
mod repository;
mod response;
mod schedule;
mod session;
mod settings;
mod transport;
mod versions;

pub use belay_engine::{
    annotations::RepoSlug,
    selection::{ReleaseQuery, WantedReleases},
};

pub use self::{
    bodies::ReleaseBody,
    budget::{Budget, Quota},
    client::ForgeClient,
    credential::{AppKey, ForgeCredential},
    error::ForgeError,
    poll_result::{PollResult, ReadFailure, RepoIdentity, RequestCounts},
    poller::{Poller, PollerSettings},
    poller_state::{LastPoll, LastRead, PollTotals},
    repository::Forge,
    response::{ForgeResponse, Page},
    schedule::{PollOutcome, PollPace, next_poll},
    settings::ForgeSettings,
};
