//! A fault in the setup, with the commands that correct it.

use belay_api::shell::ClusterFlags;
use belay_engine::advice::{Placeholders, ShownStep, Suggestion};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetupProblem {
    pub message: String,
    /// The steps that correct it, in their order.
    pub fixes: Vec<Suggestion>,
    /// Whether the problem is only suspected, because nothing has failed yet.
    pub is_guess: bool,
}

impl SetupProblem {
    pub fn certain(message: String, fixes: Vec<Suggestion>) -> Self {
        Self { message, fixes, is_guess: false }
    }

    /// Returns all of its fixes as one line, which ends with the commands.
    pub fn fix(&self, flags: &ClusterFlags) -> Option<String> {
        let placeholders = Placeholders { cluster: Some(flags), ..Placeholders::default() };
        let mut line = String::new();
        let mut separator = "";
        for ShownStep { suggestion, text } in placeholders.show_all(self.fixes.clone()) {
            line.extend([separator, &text]);
            separator = if suggestion.is_command() { " && " } else { ", and run: " };
        }
        if line.is_empty() { None } else { Some(line) }
    }
}
