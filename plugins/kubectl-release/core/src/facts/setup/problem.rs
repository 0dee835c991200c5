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

    /// Returns all of its fixes as one line. A sentence after a command is a comment of the shell.
    pub fn fix(&self, flags: &ClusterFlags) -> Option<String> {
        let placeholders = Placeholders { cluster: Some(flags), ..Placeholders::default() };
        let mut line = String::new();
        let mut is_after_command = false;
        for ShownStep { suggestion, text } in placeholders.show_all(self.fixes.clone()) {
            line.push_str(match (is_after_command, suggestion.is_command()) {
                _ if line.is_empty() => "",
                (true, true) => " && ",
                (true, false) => "  # ",
                (false, _) => ", and run: ",
            });
            line.push_str(&text);
            is_after_command = suggestion.is_command();
        }
        if line.is_empty() { None } else { Some(line) }
    }
}
