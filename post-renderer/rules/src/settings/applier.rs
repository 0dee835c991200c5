//! The words in which `belay` speaks of the program that applies its output.
//!
//! A person who pipes plain manifests into kubectl has no chart, makes no upgrade, and cannot use
//! Helm's flags.

use belay_api::shell::quote;

/// The program that applies the manifests.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Applier {
    #[default]
    Helm,
    Kubectl,
}

impl Applier {
    pub fn name(self) -> &'static str {
        match self {
            Self::Helm => "Helm",
            Self::Kubectl => "kubectl",
        }
    }

    /// What the images and settings in the input come from.
    pub fn source(self) -> &'static str {
        match self {
            Self::Helm => "chart",
            Self::Kubectl => "manifest",
        }
    }

    /// The command that changes existing objects. The word serves as a verb and as a noun.
    pub fn command(self) -> &'static str {
        match self {
            Self::Helm => "upgrade",
            Self::Kubectl => "apply",
        }
    }

    /// Where a person edits Belay's annotations.
    pub(crate) fn place_of_settings(self) -> &'static str {
        match self {
            Self::Helm => "the chart's values",
            Self::Kubectl => "the manifest",
        }
    }

    /// One of `belay`'s options, as the user passes it.
    pub(crate) fn option(self, option: &str) -> String {
        match self {
            Self::Helm => quote(&format!("--post-renderer-args={option}")).into_owned(),
            Self::Kubectl => format!("belay {}", quote(option)),
        }
    }
}
