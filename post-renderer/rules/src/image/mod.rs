//! The image of a container: whether Helm may overwrite it, and what follows from keeping it.
//!
//! [`decide()`] holds the main rule, which answers an [`ImageQuestion`] with an [`ImageVerdict`].
//! [`accept`] and [`recreated`] can change that verdict. [`kept`] works out what a kept image means
//! for the rest of the chart.

pub mod accept;
mod chart_image;
pub mod chart_tag;
mod decide;
pub mod kept;
pub mod kept_index;
mod question;
pub mod recreated;
#[cfg(test)]
mod tests;
mod verdict;

pub use self::{
    decide::decide,
    question::{Followed, ImageQuestion, LiveContainer, LiveObject, LiveState, Owner, Role},
    verdict::{ImageDecision, ImageVerdict, one_line},
};
