//! One numbered step, and how it is printed.

use belay_plugin_core::{
    Console, Error,
    print::{Line, clean},
};

/// The width of a step's number, as in `1. `.
const INDENT: usize = 3;

#[derive(Clone)]
pub(super) struct Step {
    text: String,
    parts: Vec<Part>,
}

#[derive(Clone)]
enum Part {
    Paragraph(String),
    List(Vec<String>),
    /// Commands or values. They are never wrapped, because that would break a paste.
    Lines(Vec<String>),
}

impl Step {
    pub(super) fn new(text: impl Into<String>, lines: impl IntoIterator<Item = String>) -> Self {
        Self { text: text.into(), parts: Vec::new() }.with_lines(lines)
    }

    /// Adds a paragraph, and the commands or values that it introduces.
    pub(super) fn then(
        mut self,
        text: impl Into<String>,
        lines: impl IntoIterator<Item = String>,
    ) -> Self {
        self.parts.push(Part::Paragraph(text.into()));
        self.with_lines(lines)
    }

    pub(super) fn with_list(mut self, items: Vec<String>) -> Self {
        if !items.is_empty() {
            self.parts.push(Part::List(items));
        }
        self
    }

    fn with_lines(mut self, lines: impl IntoIterator<Item = String>) -> Self {
        let lines = Vec::from_iter(lines);
        if !lines.is_empty() {
            self.parts.push(Part::Lines(lines));
        }
        self
    }

    pub(super) fn print(&self, number: usize, out: &mut Console) -> Result<(), Error> {
        let margin = " ".repeat(INDENT);
        out.print_line(Line::from(format!("{number}. {}", self.text)).with_hanging_indent(INDENT))?;

        for part in &self.parts {
            out.print_line("")?;
            match part {
                Part::Paragraph(text) => {
                    let line = Line::from(format!("{margin}{text}"));
                    out.print_line(line.with_hanging_indent(INDENT))?;
                }
                Part::List(items) => {
                    for item in items {
                        let line = Line::from(format!("{margin}- {item}"));
                        out.print_line(line.with_hanging_indent(INDENT + 2))?;
                    }
                }
                Part::Lines(lines) => {
                    for line in lines {
                        out.write_raw(&format!("{}\n", clean::line(line)))?;
                    }
                }
            }
        }
        Ok(())
    }
}

/// Joins names as in `a, b and c`.
pub(super) fn name_all(names: impl IntoIterator<Item = String>) -> String {
    let mut names = Vec::from_iter(names);
    let last = names.pop().unwrap_or_default();
    if names.is_empty() { last } else { format!("{} and {last}", names.join(", ")) }
}
