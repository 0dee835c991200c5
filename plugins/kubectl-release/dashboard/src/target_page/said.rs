//! Remembers what a page has said, so that it says each fact once.
//!
//! The operator's messages quote each other. The message of a crash is part of the target's state,
//! of the failed Release, and of the Rollback's reason.

use crate::words::sentence;

#[derive(Default)]
pub(super) struct Said(Vec<String>);

impl Said {
    pub(super) fn has(&self, text: &str) -> bool {
        let text = comparable(text);
        self.0.iter().any(|said| said.contains(&text))
    }

    /// Returns whether the page has yet to say this. From then on, it counts as said.
    pub(super) fn is_new(&mut self, text: &str) -> bool {
        if text.is_empty() || self.has(text) {
            return false;
        }
        self.0.push(comparable(text));
        true
    }
}

fn comparable(text: &str) -> String {
    sentence(text).to_lowercase()
}
