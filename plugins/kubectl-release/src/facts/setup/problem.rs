//! A fault in the setup, with the commands that correct it.

use belay_api::shell::ClusterFlags;
use belay_engine::advice::{Placeholders, Suggestion};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetupProblem {
    pub message: String,
    /// The commands that correct it, to be run in this order.
    pub fixes: Vec<Suggestion>,
    /// Whether the problem is only suspected, because nothing has failed yet.
    pub is_guess: bool,
}

impl SetupProblem {
    pub fn certain(message: String, fixes: Vec<Suggestion>) -> Self {
        Self { message, fixes, is_guess: false }
    }

    /// Returns all of its fixes as one command line, if it has any.
    pub fn command(&self, flags: &ClusterFlags) -> Option<String> {
        let placeholders = Placeholders { cluster: Some(flags), ..Placeholders::default() };
        let commands: Vec<_> = self.fixes.iter().filter_map(|fix| placeholders.show(fix)).collect();
        if commands.is_empty() { None } else { Some(commands.join(" && ")) }
    }
}
