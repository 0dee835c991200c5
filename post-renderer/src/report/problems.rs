//! What a person must see of a run: one problem on each line, marked, and the worst first.

use std::collections::BTreeMap;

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
    /// The level of each one that is also a note, or the worse one if a text is both.
    levels: BTreeMap<String, Level>,
}

impl Problems {
    pub(crate) fn lines(&self) -> Vec<String> {
        let warnings = self.warnings.iter().map(|warning| Level::Warning.mark(warning));
        warnings.chain(self.hints.iter().map(|hint| Level::Hint.mark(hint))).collect()
    }

    /// Returns whether the problem is new.
    pub(super) fn add(&mut self, level: Level, text: &str) -> bool {
        if self.level_of(text) <= level {
            return false;
        }

        self.levels.insert(text.to_owned(), level);
        let list = if level == Level::Warning { &mut self.warnings } else { &mut self.hints };
        list.push(text.to_owned());
        true
    }

    pub(super) fn level_of(&self, note: &str) -> Level {
        self.levels.get(note).copied().unwrap_or(Level::Note)
    }
}
