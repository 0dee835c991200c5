//! Exit codes. The reference is generated from this table.

use std::process::ExitCode;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exit {
    Done,
    Failed,
    Usage,
}

impl Exit {
    /// All codes, in ascending order.
    pub const ALL: [Self; 3] = [Self::Done, Self::Failed, Self::Usage];

    pub const fn code(self) -> u8 {
        match self {
            Self::Done => 0,
            Self::Failed => 1,
            Self::Usage => 2,
        }
    }

    /// The description in the reference.
    pub const fn describe(self) -> &'static str {
        match self {
            Self::Done => {
                "`run` stopped after SIGTERM or SIGINT; `explain` has printed its result; \
                 `release-pauses` has left no pause"
            }
            Self::Failed => {
                "an error, printed to standard error: `run` cannot start or go on, `explain` \
                 cannot read the repository, `release-pauses` has left pauses or cannot list \
                 them"
            }
            Self::Usage => "an option or a variable is unknown, or has a value that cannot be read",
        }
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        exit.code().into()
    }
}
