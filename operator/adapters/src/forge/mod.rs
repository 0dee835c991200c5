//! Reads a GitHub repository's releases and identity.
//!
//! - [`Client`] sends one conditional request with one credential, within its [`Budget`], and
//!   returns an [`Answer`]. It never retries.
//! - [`Forge`] reads one repository: its identity, its latest release and its list of releases. It
//!   follows a rename by the numeric id.
//! - [`Poller`] polls each repository once for all its followers, at the time that [`next_poll`]
//!   computes.
//!
//! Anything that could not be read is an [`Unknown`] with the reason, never an empty value.

mod answer;
mod budget;
mod client;
mod credential;
mod deployments;
mod error;
mod etags;
mod installations;
mod poller;
mod reading;
mod repository;
mod schedule;
mod session;
mod settings;
mod versions;
mod wire;

pub use belay_engine::{
    annotations::RepoSlug,
    selection::{ReleaseQuery, Wants},
};

pub use self::{
    answer::{Answer, Page},
    budget::{Budget, Quota},
    client::Client,
    credential::{AppKey, Credential},
    error::ForgeError,
    poller::{Poller, PollerSettings, Totals, View},
    reading::{Identity, PollResult, ReleaseBody, Requests, Unknown},
    repository::Forge,
    schedule::{Outcome, Pace, next_poll},
    settings::Settings,
};
