//! Exit codes: the one table, from which help and reference are made too.

use std::process::ExitCode;

/// How a run ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exit {
    /// Done, the condition is met, or there was nothing to do.
    Done = 0,
    /// An error: the API server, permissions, the connection, or something was not found.
    Error = 1,
    /// Wrong usage, or a confirmation was needed and not given.
    Usage = 2,
    /// The target, Rollback or check has a problem.
    Bad = 3,
    /// A write was refused by a conflict.
    Conflict = 4,
    /// `--timeout` passed.
    Timeout = 124,
    /// Interrupted by the user.
    Interrupted = 130,
    /// Nobody reads the output any more: what a shell reports of a program that SIGPIPE ended.
    ClosedPipe = 141,
}

impl Exit {
    /// All of them, in the order of their numbers.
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

    /// What it means, in words of the help.
    pub const fn describe(self) -> &'static str {
        match self {
            Self::Done => "done, the condition is met, or there was nothing to do",
            Self::Error => {
                "an error, such as not found or forbidden; for history --diff --exit-code, a difference"
            }
            Self::Usage => "wrong usage, or a confirmation was needed and not given",
            Self::Bad => "the target, Rollback or check has a problem",
            Self::Conflict => "a write failed with a conflict",
            Self::Timeout => "--timeout passed",
            Self::Interrupted => "interrupted",
            Self::ClosedPipe => "the output pipe was closed",
        }
    }

    /// The number.
    pub const fn code(self) -> u8 {
        self as u8
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        exit.code().into()
    }
}
