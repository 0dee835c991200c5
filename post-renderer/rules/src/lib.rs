//! Decides which fields Helm may write. `belay` acts on these rules, and `kubectl release` uses
//! them to predict what an upgrade will do.
//!
//! - [`decide`] holds the main rule, for the image of a container. [`accept`] and [`recreated`]
//!   can change its verdict, and [`kept`] works out what follows from keeping an image.
//! - Other fields have their own rules: [`jobs`], [`replicas`], [`by_hand`], and
//!   [`Comparison::decide`] for any field that a controller owns. They ask [`history`] whether the
//!   chart has changed the field.
//! - [`review`] looks at a [`chart`] as a whole, [`rollout`] at the live pods, and [`rollback`] at
//!   a later rollback. They only give advice.
//! - [`migration`] finds what a chart migrates with, and what the annotation `checked` says of it.
//! - [`refusal`] finds the upgrades that would run the wrong version or skip its migration.
//! - Every rule returns a [`problem`] as facts, and only [`message`] puts it into words.
//! - [`mark`], [`handover`] and [`loan`] say what `belay` itself writes to the cluster.
//!
//! Every function here is pure. This crate is internal to Belay's programs.

pub mod accept;
mod applier;
pub mod by_hand;
pub mod chart;
mod chart_image;
mod chart_index;
pub mod chart_tag;
pub mod chart_value;
mod comparison;
mod field;
pub mod forecast;
pub mod handover;
pub mod history;
pub mod hook_risk;
pub mod hooks;
mod image;
pub mod jobs;
pub mod kept;
pub mod kept_index;
pub mod loan;
pub mod mark;
pub mod message;
pub mod migration;
mod object;
mod owned;
pub mod owners;
pub mod problem;
mod question;
mod random;
pub mod record;
pub mod recreated;
pub mod refusal;
pub mod replicas;
mod report;
pub mod review;
pub mod rollback;
pub mod rollout;
mod settings;
pub mod versions;

use belay_workload::image::ImageRef;

pub use self::{
    applier::Applier,
    comparison::{Comparison, OwnershipError},
    field::{FetchError, FieldDecision, FieldVerdict, format_values, is_secret},
    image::decide,
    object::{ObjectName, item_index},
    owned::SharedFields,
    question::{Followed, ImageQuestion, LiveContainer, LiveObject, LiveState, Owner, Role},
    report::{ImageDecision, ImageVerdict, one_line},
    settings::{ApplyMode, Mode, Settings},
};

/// Parses an image as a chart renders it. Returns `None` for a placeholder such as `TO BE SET`.
fn parse_image(image: &str) -> Option<ImageRef> {
    ImageRef::from_manifest(image)
}

/// Returns the tag of an image, if it has one and is not a placeholder.
fn tag_of(image: &str) -> Option<String> {
    parse_image(image)?.tag().map(str::to_owned)
}

#[cfg(test)]
mod tests;
