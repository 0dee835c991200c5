//! Messages for users, which a status and a notification show in different ways.

use std::fmt;

/// A cause, and the advice that goes with it.
///
/// A status shows both parts. A notification shows only the cause, and gets its next step from
/// [`crate::advice`], which checks that the step is safe.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Message {
    pub cause: String,
    /// A command to run, with a few words before it.
    pub advice: Option<String>,
    /// The advised command alone, if it is urgent and only the plan can work it out.
    /// `status`, `why` and notifications all propose it as the next step.
    pub command: Option<String>,
}

impl Message {
    pub(crate) fn with_advice(cause: impl Into<String>, advice: impl Into<String>) -> Self {
        Self { cause: cause.into(), advice: Some(advice.into()), command: None }
    }

    /// A message that advises a command. `purpose` comes before the command, as in "to go on".
    pub(crate) fn with_command(cause: impl Into<String>, purpose: &str, command: String) -> Self {
        let message = Self::with_advice(cause, format!("{purpose}: {command}"));
        Self { command: Some(command), ..message }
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
