//! What a person must see of a run: one problem on each line, marked, and the worst first.

use belay_render_rules::one_line;

/// How bad a line is, with the worst first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Level {
    Error,
    Warning,
    Hint,
    /// It is only in the report.
    Note,
}

impl Level {
    /// Formats a line of this level.
    pub(crate) fn mark(self, text: &str) -> String {
        let word = match self {
            Self::Error => "error",
            Self::Warning => "warning",
            Self::Hint => "hint",
            Self::Note => "note",
        };
        format!("{word}: {}", one_line(text))
    }
}

/// The problems that have not failed the run.
#[derive(Debug, Clone, Default)]
pub struct Problems {
    /// They report a harm, so `--strict` refuses them.
    pub warnings: Vec<String>,
    pub hints: Vec<String>,
}

impl Problems {
    pub(crate) fn lines(&self) -> Vec<String> {
        let warnings = self.warnings.iter().map(|warning| Level::Warning.mark(warning));
        warnings.chain(self.hints.iter().map(|hint| Level::Hint.mark(hint))).collect()
    }

    pub(super) fn level_of(&self, note: &String) -> Level {
        if self.warnings.contains(note) {
            Level::Warning
        } else if self.hints.contains(note) {
            Level::Hint
        } else {
            Level::Note
        }
    }
}
