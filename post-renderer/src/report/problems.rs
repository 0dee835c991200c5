//! What a person must see of a run: each problem on a marked line, and each way out below it.

use std::{collections::BTreeMap, fmt};

use belay_render_rules::{message::Message, one_line};
use serde::{Serialize, Serializer};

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

    /// Formats a problem of this level, and then its ways out.
    pub(crate) fn mark_message(self, message: &Message) -> Vec<String> {
        [self.mark(&message.problem)].into_iter().chain(mark_ways(message)).collect()
    }
}

fn mark_ways(message: &Message) -> impl Iterator<Item = String> {
    message.ways.iter().map(|way| Level::Hint.mark(&way.to_string()))
}

/// The problems that have not failed the run.
#[derive(Debug, Clone, Default)]
pub struct Problems {
    /// They report a harm, so `--strict` refuses them.
    pub warnings: Vec<Message>,
    pub hints: Vec<Message>,
    /// Each one that is also a note, by that note. It has the worse level if it is both.
    by_note: BTreeMap<String, (Level, Message)>,
}

impl Problems {
    pub(crate) fn lines(&self) -> Vec<String> {
        let warnings =
            self.warnings.iter().flat_map(|warning| Level::Warning.mark_message(warning));
        warnings.chain(self.hints.iter().flat_map(|hint| Level::Hint.mark_message(hint))).collect()
    }

    /// Returns the problem's note, if the problem is new.
    pub(super) fn add(&mut self, level: Level, message: Message) -> Option<String> {
        let note = message.to_one_line();
        if self.level_of(&note) <= level {
            return None;
        }

        self.by_note.insert(note.clone(), (level, message.clone()));
        let list = if level == Level::Warning { &mut self.warnings } else { &mut self.hints };
        list.push(message);
        Some(note)
    }

    pub(super) fn level_of(&self, note: &str) -> Level {
        self.by_note.get(note).map_or(Level::Note, |(level, _)| *level)
    }

    pub(super) fn lines_of(&self, note: &str) -> Vec<String> {
        match self.by_note.get(note) {
            Some((level, message)) => level.mark_message(message),
            None => vec![Level::Note.mark(note)],
        }
    }
}

/// Why a run has failed.
#[derive(Debug, Clone)]
pub struct Failure {
    pub messages: Vec<Message>,
    /// A last line that says where the report is. The report itself has none.
    pub place_of_report: Option<String>,
}

impl Failure {
    pub(crate) fn lines(&self) -> Vec<String> {
        let lines = self.messages.iter().flat_map(|message| Level::Error.mark_message(message));
        lines.chain(self.place_of_report.clone()).collect()
    }
}

/// Formats the same lines, but without the mark of an error.
impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut lines = Vec::new();
        for message in &self.messages {
            lines.push(one_line(&message.problem));
            lines.extend(mark_ways(message));
        }
        lines.extend(self.place_of_report.clone());
        f.write_str(&lines.join("\n"))
    }
}

impl Serialize for Failure {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}
