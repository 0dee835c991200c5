//! A decision, and the line of the report that states it.

use super::Question;

/// What is done with the image of one container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Decision {
    /// Write the live image into the manifest.
    Preserve {
        /// The live image.
        image: String,
    },
    /// Take the image out of the manifest.
    Strip {
        /// The live image, for where it cannot be taken out cleanly.
        image: String,
    },
    /// Leave the manifest as it is.
    Pass {
        /// What the user should know.
        warning: Option<String>,
    },
    /// End the run.
    Fail {
        /// Why.
        why: String,
    },
}

impl Decision {
    /// Pass without a warning.
    pub const PASS: Self = Self::Pass { warning: None };

    /// The live image, if it is kept.
    pub fn image(&self) -> Option<&str> {
        match self {
            Self::Preserve { image } | Self::Strip { image } => Some(image),
            Self::Pass { .. } | Self::Fail { .. } => None,
        }
    }

    /// The word for it in the report.
    pub fn word(&self) -> &'static str {
        match self {
            Self::Preserve { .. } => "preserve",
            Self::Strip { .. } => "strip",
            Self::Pass { .. } => "pass",
            Self::Fail { .. } => "fail",
        }
    }
}

/// A decision with its words.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Verdict {
    /// The decision.
    pub decision: Decision,
    /// The one line of the report about this container:
    /// `preserve Deployment shop/web app ghcr.io/acme/web:1.0.0 -> ghcr.io/acme/web:1.4.2
    /// (belay-operator, Apply)`.
    pub sentence: String,
    /// Lines for the log besides: an overridden version, a warning about a preserved image.
    pub notes: Vec<String>,
    /// The note about a higher version of the chart, if it is ignored.
    pub overridden: Option<String>,
}

impl Verdict {
    pub(super) fn new(question: &Question<'_>, decision: Decision, reason: &str) -> Self {
        let Question { kind, namespace, name, container, .. } = question;
        let chart = question.chart_image.map_or("(no image)", str::trim);
        let arrow = decision.image().map(|image| format!(" -> {image}")).unwrap_or_default();
        let word = decision.word();
        // Nothing tells it where no cluster is asked.
        let slash = if namespace.is_empty() { "" } else { "/" };
        let warning = match &decision {
            Decision::Pass { warning: Some(warning) } if warning != reason => {
                format!("; warning: {warning}")
            }
            _ => String::new(),
        };
        let sentence = format!(
            "{word} {kind} {namespace}{slash}{name} {container} {chart}{arrow} ({reason}{warning})"
        );
        Self { decision, sentence: one_line(&sentence), notes: Vec::new(), overridden: None }
    }
}

/// A value of a manifest or a server must not make a second line, or move a terminal's cursor.
pub fn one_line(words: &str) -> String {
    words.replace(char::is_control, "\u{fffd}")
}
