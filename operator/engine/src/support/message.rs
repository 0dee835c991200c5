//! Messages for users, which a status and a notification show in different ways.

use std::fmt;

/// A cause, and the advice that goes with it.
///
/// A status shows both parts. A notification shows only the cause, and gets its next step from
/// [`crate::advice`], which checks that the step is safe.
///
/// Neither part contains a command, because the operator cannot know which context its reader
/// needs.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Message {
    pub cause: String,
    /// What a person can do, in words.
    pub advice: Option<String>,
    /// The next step, if only the plan can work it out. It goes into the note `NextCommand`, and
    /// the plugin adds its own context to it.
    pub command: Option<String>,
}

impl Message {
    pub(crate) fn with_advice(cause: impl Into<String>, advice: impl Into<String>) -> Self {
        Self { cause: cause.into(), advice: Some(advice.into()), command: None }
    }

    pub(crate) fn with_command(cause: impl Into<String>, command: String) -> Self {
        Self { cause: cause.into(), advice: None, command: Some(command) }
    }
}

impl<Text: AsRef<str>> From<Text> for Message {
    fn from(cause: Text) -> Self {
        Self { cause: cause.as_ref().to_owned(), ..Self::default() }
    }
}

impl fmt::Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.cause)?;
        if let Some(advice) = &self.advice {
            write!(f, "; {advice}")?;
        }
        Ok(())
    }
}
