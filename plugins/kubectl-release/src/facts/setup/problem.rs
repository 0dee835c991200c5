//! A fault in the setup, with the commands that correct it.

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetupProblem {
    pub message: String,
    /// The commands that correct it, to be run in this order.
    pub fixes: Vec<String>,
    /// Whether the problem is only suspected, because nothing has failed yet.
    pub is_guess: bool,
}

impl SetupProblem {
    pub(super) fn certain(message: String, fixes: Vec<String>) -> Self {
        Self { message, fixes, is_guess: false }
    }
}
