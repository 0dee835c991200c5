//! What a verb is about to write. The terminal shows it as lines, and the dashboard as a list.

use serde::{Deserialize, Serialize};

use super::{Line, Paint};

const INDENT: &str = "  ";
const LABEL_WIDTH: usize = 14;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// Names the action, the target and the cluster: `Roll back shop/web in context prod-eu`.
    pub heading: String,
    pub rows: Vec<Row>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Row {
    /// It is empty if the text continues the row before.
    pub label: String,
    pub text: String,
    /// Whether it only adds a detail to the row before.
    is_detail: bool,
    /// Whether the verb goes on even if this has changed since the person saw it.
    #[serde(default)]
    is_advisory: bool,
}

pub fn row(label: &str, text: impl Into<String>) -> Row {
    Row { label: label.to_owned(), text: text.into(), is_detail: false, is_advisory: false }
}

pub fn detail_row(label: &str, text: impl Into<String>) -> Row {
    Row { is_detail: true, ..row(label, text) }
}

/// A row whose change must not stop an urgent verb.
pub fn advisory_row(label: &str, text: impl Into<String>) -> Row {
    Row { is_advisory: true, ..row(label, text) }
}

impl Plan {
    /// Whether a person who has agreed to `other` has agreed to this plan too.
    pub fn is_covered_by(&self, other: &Self) -> bool {
        self.heading == other.heading && self.binding_rows().eq(other.binding_rows())
    }

    fn binding_rows(&self) -> impl Iterator<Item = &Row> {
        self.rows.iter().filter(|row| !row.is_advisory)
    }

    pub fn lines(&self) -> Vec<Line> {
        let mut lines = vec![Line::styled(Paint::Bold, &self.heading), Line::new()];
        lines.extend(self.rows.iter().map(Row::line));
        lines.push(Line::new());
        lines
    }
}

impl Row {
    pub fn line(&self) -> Line {
        let label =
            if self.is_detail { format!("{INDENT}{}", self.label) } else { self.label.clone() };
        Line::styled(Paint::Dim, format!("{INDENT}{label:<LABEL_WIDTH$}"))
            .plain(&self.text)
            .with_hanging_indent(INDENT.len() + LABEL_WIDTH)
    }
}
