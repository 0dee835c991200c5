//! Reads Helm's release records, and predicts what its next upgrade does to an image.

pub mod chart;
pub mod declared;
pub mod forecast;
pub mod predict;
pub mod record;
pub mod review;

pub use self::{
    chart::ChartImage,
    declared::Declared,
    forecast::{Forecast, Source},
    predict::{Major, Outcome, Renderer, UpgradeInputs, predict},
    record::{ApplyMethod, Record},
};

/// Helm's annotation for the release that an object belongs to.
pub const RELEASE_NAME: &str = "meta.helm.sh/release-name";

/// Helm's annotation for that release's namespace.
pub const RELEASE_NAMESPACE: &str = "meta.helm.sh/release-namespace";
