//! Exit codes. The help and the reference are generated from this table.

use std::process::ExitCode;

/// How a run of the plugin ends. [`Exit::describe`] gives the meaning of each code.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exit {
    Done = 0,
    Error = 1,
    Usage = 2,
    /// The command has worked, but has found a problem, such as a stalled target.
    Bad = 3,
    Conflict = 4,
    Timeout = 124,
    Interrupted = 130,
    /// The code that a shell reports for a process killed by SIGPIPE.
    ClosedPipe = 141,
}

impl Exit {
    /// All codes, in ascending order.
    pub const ALL: [Self; 8] = [
        Self::Done,
        Self::Error,
        Self::Usage,
        Self::Bad,
        Self::Conflict,
        Self::Timeout,
        Self::Interrupted,
        Self::ClosedPipe,
    ];

    /// Returns the description in the help.
    pub const fn describe(self) -> &'static str {
        match self {
            Self::Done => "done, the condition is met, or there was nothing to do",
            Self::Error => {
                "an error, such as not found or forbidden; for history --diff --exit-code, \
                 a difference"
            }
            Self::Usage => "wrong usage, or a confirmation was needed and not given",
            Self::Bad => "the target, Rollback or check has a problem",
            Self::Conflict => "a write failed with a conflict",
            Self::Timeout => "--timeout passed",
            Self::Interrupted => "interrupted",
            Self::ClosedPipe => "the output pipe was closed",
        }
    }

    pub const fn code(self) -> u8 {
        self as u8
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        exit.code().into()
    }
}
