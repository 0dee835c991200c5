//! Exit codes. The reference is generated from this table.

use std::process::ExitCode;

/// How `belay` ends. On anything but [`Done`](Self::Done), Helm fails and applies nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exit {
    Done,
    Failed,
    Usage,
}

impl Exit {
    /// In the order of their codes.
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
            Self::Done => "the manifests are written; with `--explain`, the report",
            Self::Failed => {
                "`belay` refused the upgrade or failed, or it stopped because of a signal, its \
                 `--timeout` or the end of Helm; standard error says why, and standard output ends \
                 with a line that is not YAML"
            }
            Self::Usage => {
                "an option or a variable is unknown, or has a value that cannot be read; standard \
                 output again ends with a line that is not YAML"
            }
        }
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        exit.code().into()
    }
}
