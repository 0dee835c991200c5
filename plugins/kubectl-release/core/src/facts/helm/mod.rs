//! Reads Helm's release records, predicts what its next upgrade does to an image, and plans the
//! undoing of an upgrade.

pub mod chart;
pub mod command;
pub mod declared;
pub mod deployed;
pub mod forecast;
mod hooks;
pub mod k3s;
mod parsed;
pub mod predict;
pub mod record;
mod release;
pub mod review;
pub mod revisions;
pub mod undo;

pub use self::{
    chart::ChartImage,
    declared::DeclaredImage,
    forecast::Forecast,
    parsed::ParsedRecord,
    predict::UpgradeOutcome,
    record::{ApplyMethod, Record},
    release::{HelmRelease, HelmReleases, RELEASE_NAMESPACE},
};
