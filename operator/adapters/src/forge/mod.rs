//! GitHub: which releases a repository has, and which repository it is.
//!
//! * [`Client`] sends one request with one credential: bounded, conditional, within the
//!   credential's [`Budget`], never twice. It answers with an [`Answer`].
//! * [`Forge`] reads what is known of one repository: its identity, its latest release, its listed
//!   pages; a rename is followed by the numeric id.
//! * [`Poller`] reads each repository once for all of its followers, when [`next_poll`] says.
//!
//! Whatever could not be read is an [`Unknown`] with the reason; only what GitHub said is a value.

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
mod wire;

pub use belay_engine::{
    annotations::RepoSlug,
    selection::{ForgeAsk, Wants},
};

pub use self::{
    answer::{Answer, Page},
    budget::{Budget, Quota},
    client::Client,
    credential::{AppKey, Credential},
    error::ForgeError,
    poller::{Poller, PollerSettings, Totals, View},
    reading::{Identity, Reading, ReleaseBody, Requests, Unknown},
    repository::Forge,
    schedule::{Outcome, Pace, next_poll},
    settings::Settings,
};
