//! Formats a reason's description and next steps, which `belay-api` defines.

use belay_api::{NamedValue, NextStep, values::parse};

use super::{Placeholders, Suggestion};

/// What a reason means, and what to do about it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Explanation {
    sentence: &'static str,
    next_steps: &'static [NextStep],
}

/// Explains a reason from a status. Returns `None` for a reason that only a newer operator knows.
pub fn explain<T: NamedValue>(reason: &str) -> Option<Explanation> {
    parse::<T>(reason).ok().map(Explanation::from_reason)
}

impl Explanation {
    pub fn from_reason(reason: impl NamedValue) -> Self {
        Self { sentence: reason.describe(), next_steps: reason.steps() }
    }

    /// Returns the description as a clause: in lower case, and without the condition's status or a
    /// full stop.
    pub fn clause(self) -> String {
        let description = match self.sentence.split_once(": ") {
            Some(("True" | "False" | "Unknown", description)) => description,
            _ => self.sentence,
        };
        let mut clause = description.trim_end_matches('.').to_owned();

        let starts_with_name =
            ["Belay", "GitHub", "Helm"].iter().any(|name| clause.starts_with(name));
        if !starts_with_name && let Some(first_letter) = clause.get_mut(..1) {
            first_letter.make_ascii_lowercase();
        }
        clause
    }

    /// Returns the next steps that fit one target.
    pub fn suggestions(self, placeholders: &Placeholders<'_>) -> Vec<Suggestion> {
        self.next_steps.iter().flat_map(|step| placeholders.suggest(*step)).collect()
    }

    /// Returns those steps as text, without the commands that could not be pasted.
    pub fn commands_for(self, placeholders: &Placeholders<'_>) -> Vec<String> {
        self.suggestions(placeholders).iter().filter_map(|step| placeholders.show(step)).collect()
    }
}
