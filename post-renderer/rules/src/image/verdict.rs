//! Decisions about an image, and their lines in the report.

use super::ImageQuestion;
use crate::problem::Problem;

/// What to do with one container's image.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ImageDecision {
    /// Write the live image into the manifest.
    Preserve { image: String },
    /// Remove the image from the manifest.
    Strip {
        /// The live image, which is written if the field cannot be removed cleanly.
        image: String,
    },
    /// Leave the manifest unchanged.
    Pass,
    /// Fail the run.
    Fail { reason: String },
}

impl ImageDecision {
    /// The live image, if it is kept.
    pub fn image(&self) -> Option<&str> {
        match self {
            Self::Preserve { image } | Self::Strip { image } => Some(image),
            Self::Pass | Self::Fail { .. } => None,
        }
    }

    pub fn verb(&self) -> &'static str {
        match self {
            Self::Preserve { .. } => "preserve",
            Self::Strip { .. } => "strip",
            Self::Pass => "pass",
            Self::Fail { .. } => "fail",
        }
    }
}

/// A decision with its messages.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ImageVerdict {
    pub decision: ImageDecision,
    /// The container's line in the report, such as `preserve Deployment shop/web app
    /// ghcr.io/acme/web:1.0.0 -> ghcr.io/acme/web:1.4.2 (belay-operator, Apply)`.
    pub sentence: String,
    /// What a person should know about the decision. Some are only hints.
    pub warnings: Vec<Problem>,
    /// Whether the chart's image replaces the running one because an option lets it.
    pub is_accepted: bool,
    /// Why the run is refused or fails, if that is the decision.
    pub failure: Option<Problem>,
}

impl ImageVerdict {
    pub fn new(question: &ImageQuestion<'_>, decision: ImageDecision, reason: &str) -> Self {
        let container = question.container;
        let chart = question.chart_image.map_or("(no image)", str::trim);
        let arrow = match decision.image() {
            Some(image) => format!(" -> {image}"),
            None => String::new(),
        };
        let verb = decision.verb();
        let workload = question.object_name();

        let sentence = format!("{verb} {workload} {container} {chart}{arrow} ({reason})");
        Self {
            decision,
            sentence: one_line(&sentence),
            warnings: Vec::new(),
            is_accepted: false,
            failure: None,
        }
    }
}

/// Replaces control characters, so that external text cannot add a line or move the terminal's
/// cursor.
pub fn one_line(text: &str) -> String {
    text.replace(char::is_control, "\u{fffd}")
}
